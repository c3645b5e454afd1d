// Prints each event of the last minute, and then each new one, as a line of JSON: in order, and each once.
//
//     node follow.mjs http://localhost:9090
//
// It needs Node.js 26. A web page can import `follow` from this file, as leaders.html does.

const HISTORY_MS = 60_000;
const RETRY_MS = 1_000;
const CONNECT_TIMEOUT_MS = 5_000;
const PING_MS = 10_000;

/**
 * Call `onEvent` with each event, and `onProblem` with a text for each gap or error, until `signal` is aborted.
 *
 * @typedef {import("./vizd.js").VizEvent} VizEvent
 * @param {string} daemonUrl such as "http://localhost:9090"
 * @param {(event: VizEvent) => void} onEvent
 * @param {object} [options]
 * @param {{ types?: string, nodes?: string, shards?: string }} [options.filter] such as `{ types: "Raft,Swim" }`
 * @param {(events: VizEvent[]) => void} [options.onState] begin with the state instead of the last minute. It is called
 *   with the whole state, at the start and after each gap. That replaces all that the dashboard knows.
 * @param {(isConnected: boolean) => void} [options.onConnection] is called after the first attempt, and at each change
 * @param {(text: string) => void} [options.onProblem]
 * @param {string} [options.token] if the daemon requires one
 * @param {AbortSignal} [options.signal] after an abort, the next call of `follow` needs a new one
 */
export async function follow(daemonUrl, onEvent, options = {}) {
  const { filter = {}, onState, onConnection, onProblem = console.error, token, signal } = options;
  // A position covers only the live stream, so the client has to keep track of the history itself.
  let position; // Where the live stream continues.
  let past; // The range of the history that is still missing.
  let state; // The events of a state that is not complete yet.
  let wasConnected;

  function call(name, handler, value) {
    try {
      if (!signal?.aborted) handler?.(value);
    } catch (error) {
      onProblem(`${name} failed: ${error?.stack ?? error}`); // The next events must still arrive.
    }
  }

  function setConnected(isConnected) {
    if (isConnected !== wasConnected) call("onConnection", onConnection, isConnected);
    wasConnected = isConnected;
  }

  function requestHistory(connected, send) {
    // The history ends where the first connection's live stream begins. An empty log has no newest time.
    past ??= { from_ms: connected.server_time_ms - HISTORY_MS, to_ms: connected.newest_timestamp_ms ?? 0 };
    if (past.from_ms < past.to_ms) send({ type: "history", ...past });
    else send({ type: "resume", catch_up: true });
  }

  function receive(message, { send, end }) {
    switch (message.type) {
      case "connected":
        // Without a position, a state follows. The daemon sends an interrupted state again, from its beginning.
        if (onState) state = message.position ? undefined : [];
        else requestHistory(message, send);
        setConnected(true);
        break;
      case "batch":
        if (state) state.push(...message.data.events);
        else message.data.events.forEach((event) => call("onEvent", onEvent, event));
        if (message.history) past.from_ms = message.data.window_start + 1;
        break;
      case "history_end":
        if (message.cancelled) return end("the daemon has cancelled the history"); // It does that when it stops.
        past.from_ms = past.to_ms;
        send({ type: "resume", catch_up: true });
        break;
      case "gap":
        if (onState) state = [];
        onProblem(`gap: ${JSON.stringify(message)}`);
        break;
      case "error":
        return end(message.message); // Such as "busy": too many histories. The next connection asks again.
    }
    position = message.position ?? position;

    // A state ends at the next position after its gap: that of its last batch, or a message "position" if it is empty.
    if (state && message.position && message.type !== "gap") {
      call("onState", onState, state);
      state = undefined;
      if (message.truncated) onProblem("the state is incomplete: the daemon has dropped some of its events");
    }
  }

  if (!/^(http|ws)s?:/.test(daemonUrl)) throw new Error(`${daemonUrl} is no URL: use http://HOST:PORT`);
  const url = daemonUrl.replace(/^http/, "ws").replace(/\/?$/, "/ws/events");
  const protocols = token ? protocolsWith(token) : [];
  // paused: new events wait in the log until the history is complete.
  const start = onState ? { state: "all" } : { state: false, paused: true };
  while (!signal?.aborted) {
    // max_lag_ms=0: skip no event, however late.
    const parameters = { json: true, ...start, max_lag_ms: 0, ...filter, position };
    const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== undefined));
    const reason = await runConnection(new WebSocket(`${url}?${query}`, protocols), receive, signal);
    if (signal?.aborted) break;
    setConnected(false);
    onProblem(`${daemonUrl}: ${reason}; connecting again`);
    // The random part keeps the dashboards from returning all at once after a restart.
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS * (0.5 + Math.random())));
  }
}

/** Return the subprotocols that pass a token. A web page can't set the headers of a WebSocket. */
function protocolsWith(token) {
  const trimmed = token.trim(); // The text of a token file ends with a line break.
  // A browser's own error would show the token.
  if (!/^[\w-]+$/.test(trimmed)) throw new Error("the token is invalid: use one token of letters, digits, - and _");
  return ["norikv.viz.v1", `bearer.${trimmed}`];
}

/** Pass each message of one connection to `receive`. The result says why the connection has ended. */
function runConnection(socket, receive, signal) {
  return new Promise((resolve) => {
    const send = (message) => socket.send(JSON.stringify(message));
    // A peer can accept the connection, and never answer.
    let timer = setTimeout(end, CONNECT_TIMEOUT_MS, "no answer");

    function end(reason) {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      socket.onmessage = null; // The next connection delivers what is still on its way.
      socket.onerror = socket.onclose = () => {};
      socket.close();
      resolve(reason);
    }

    // A broken network closes nothing. Only a ping tells it from a cluster without events.
    function ping() {
      send({ type: "ping" });
      timer = setTimeout(end, PING_MS, "no answer to a ping");
    }

    socket.onmessage = ({ data }) => {
      clearTimeout(timer);
      timer = setTimeout(ping, PING_MS);
      receive(JSON.parse(data), { send, end });
    };
    socket.onclose = ({ code }) => end(`closed with code ${code}`);
    socket.onerror = () => end("the connection failed (if the daemon has refused it, its log output says why)");
    signal?.addEventListener("abort", end);
  });
}

// The command line. It runs neither in a browser, nor if another file imports this one.
if (import.meta.main) {
  const [daemonUrl = "http://localhost:9090"] = process.argv.slice(2);
  process.stdout.on("error", (error) => {
    if (error.code !== "EPIPE") throw error;
    process.exit(); // The reader has ended, as `head` does.
  });
  follow(daemonUrl, (event) => console.log(JSON.stringify(event)));
}
