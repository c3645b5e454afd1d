"""Random delays in the browser. They show where the page or a test depends on the order in which data arrives."""

__all__ = ["DELAY_AT_RANDOM"]

DELAY_AT_RANDOM = """{
const [plainFetch, plainTimeout, plainFrame] = [fetch, setTimeout, requestAnimationFrame];
const isSlow = {};
const delay = (kind, share = 1) => {
    isSlow[kind] ??= Math.random() < 0.3;
    return new Promise(go => plainTimeout(go, isSlow[kind] ? Math.random() * share * %d : 0));
};
window.fetch = (url, options) => {
    const late = () => delay(String(url).split("?")[0], 0.5);
    return late().then(() => plainFetch(url, options)).finally(late);
};
window.requestAnimationFrame = draw => delay("frames", 0.2).then(() => plainFrame(draw));
window.WebSocket = class extends WebSocket {
    #order = Promise.resolve();
    #listeners = {};
    set onmessage(listener) { super.onmessage = this.#delayed("message", listener); }
    set onclose(listener) { super.onclose = this.#delayed("close", listener); }
    #delayed(name, listener) {
        this.#listeners[name] = listener;
        return event => {
            this.#order = Promise.all([this.#order, delay(this.url)]).then(() => this.#listeners[name]?.(event));
        };
    }
};
}"""
"""Runs before the page; it needs the longest delay in milliseconds.

On each visit, it delays about a third of these: the answers of each path, the messages of each stream, and the frames.
Messages keep their order.
"""
