"""A clock for the page that a test can set forward, so that it need not wait for the page's timers."""

__all__ = ["SKIPPABLE_CLOCK"]

SKIPPABLE_CLOCK = """{
const [plainNow, plainSet, plainClear] = [performance.now.bind(performance), setTimeout, clearTimeout];
const [plainFrame, plainFetch] = [requestAnimationFrame, fetch];
const [timers, unanswered] = [new Map(), new Set()];
let [skippedMs, lastId] = [0, 0];
const now = () => plainNow() + skippedMs;

const schedule = (id, dueAt, run) => {
    plainClear(timers.get(id)?.plainId);
    timers.set(id, {dueAt, run, plainId: plainSet(() => { timers.delete(id); run(); }, Math.ceil(dueAt - now()))});
    return id;
};
performance.now = now;
window.requestAnimationFrame = draw => plainFrame(at => draw(at + skippedMs));
window.setTimeout = (run, ms = 0) => schedule(++lastId, now() + ms, run);
window.setInterval = (run, ms) => {
    const repeat = () => { schedule(id, now() + ms, repeat); run(); };
    const id = setTimeout(repeat, ms);
    return id;
};
window.clearTimeout = window.clearInterval = id => { plainClear(timers.get(id)?.plainId); timers.delete(id); };

window.fetch = (...request) => {
    unanswered.add(request);
    return plainFetch(...request).finally(() => unanswered.delete(request));
};
window.WebSocket = class extends WebSocket {
    constructor(...given) {
        super(...given);
        unanswered.add(this);
        this.addEventListener("close", () => unanswered.delete(this));
        this.addEventListener("message", ({data}) => /"type": ?"pong"/.test(data) && unanswered.delete(this));
    }
    send(text) {
        if (JSON.parse(text).type === "ping") unanswered.add(this);
        super.send(text);
    }
};

window.testClock = {
    awaitsDaemon: () => unanswered.size > 0,
    async answered() { while (unanswered.size) await new Promise(resume => plainSet(resume, 10)); },
    skip(ms) {
        skippedMs += ms;
        const inOrder = [...timers].sort(([, one], [, other]) => one.dueAt - other.dueAt);
        for (const [id, {dueAt, run}] of inOrder) schedule(id, dueAt, run);
        return new Promise(resume => plainSet(resume));
    },
};
}"""
"""Runs before the page, and defines ``testClock``. Between two skips, the clock and the timers run as usual.

- ``skip(ms)`` sets ``performance.now()`` forward. Its promise resolves when each timer that became due has run once.
- ``awaitsDaemon()`` says whether a request, a handshake or a ping is on the network. A skip would make its answer seem
  late. What ``breaks.py`` lets hang does not count. ``answered()`` resolves when there is none.
"""
