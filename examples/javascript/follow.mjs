// Prints each event of the last minute, and then each new one, as a line of JSON: in order, and each once.
//
//     node follow.mjs http://localhost:9090
//
// It needs Node.js 22, or Node.js 20 with --experimental-websocket. A web page can import `follow` from this file.

const HISTORY_MS = 60_000;
const RETRY_MS = 1_000;
const CONNECT_TIMEOUT_MS = 5_000;
const PING_MS = 10_000;

/**
 * Call `onEvent` with each event, and `onProblem` with a text for each gap or error, until `signal` is aborted.
 *
 * @param {string} daemonUrl such as "http://localhost:9090"
 * @param {(event: import("./vizd.js").VizEvent) => void} onEvent
 * @param {object} [options]
 * @param {{ types?: string, nodes?: string, shards?: string }} [options.filter] such as `{ nodes: "1,2" }`
 * @param {(text: string) => void} [options.onProblem]
 * @param {AbortSignal} [options.signal]
 */
export async function follow(daemonUrl, onEvent, { filter = {}, onProblem = console.error, signal } = {}) {
  // A position covers only the live stream, so the client has to keep track of the history itself.
  let position; // Where the live stream continues.
  let past; // The range of the history that is still missing.

  function deliver(event) {
    try {
      if (!signal?.aborted) onEvent(event);
    } catch (error) {
      onProblem(`onEvent failed: ${error?.stack ?? error}`); // The other events of the batch must still arrive.
    }
  }

  function receive(message, { send, end }) {
    switch (message.type) {
      case "connected":
        // The history ends where the first connection's live stream begins. An empty log has no newest time.
        past ??= { from_ms: message.server_time_ms - HISTORY_MS, to_ms: message.newest_timestamp_ms ?? 0 };
        if (past.from_ms < past.to_ms) send({ type: "history", ...past });
        else send({ type: "resume", catch_up: true });
        break;
      case "batch":
        if (message.provisional) break; // These events come again when they are stored.
        message.data.events.forEach(deliver);
        if (message.history) past.from_ms = message.data.window_start + 1;
        break;
      case "history_end":
        if (message.cancelled) return end("the daemon has cancelled the history"); // It does that when it stops.
        past.from_ms = past.to_ms;
        send({ type: "resume", catch_up: true });
        break;
      case "gap":
        onProblem(`gap: ${JSON.stringify(message)}`);
        break;
      case "error":
        return end(message.message); // Such as "busy": too many histories. The next connection asks again.
    }
    position = message.position ?? position;
  }

  if (!/^(http|ws)s?:/.test(daemonUrl)) throw new Error(`${daemonUrl} is no URL: use http://HOST:PORT`);
  const url = daemonUrl.replace(/^http/, "ws").replace(/\/?$/, "/ws/events");
  while (!signal?.aborted) {
    // paused: new events wait in the log until the history is complete. max_lag_ms=0: skip none, however late.
    const parameters = { json: true, state: false, paused: true, max_lag_ms: 0, ...filter, position };
    const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== undefined));
    const reason = await runConnection(`${url}?${query}`, receive, signal);
    if (signal?.aborted) break;
    onProblem(`${daemonUrl}: ${reason}; connecting again`);
    // The random part keeps the dashboards from returning all at once after a restart.
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS * (0.5 + Math.random())));
  }
}

/** Pass each message of one connection to `receive`. The result says why the connection has ended. */
function runConnection(url, receive, signal) {
  return new Promise((resolve) => {
    const socket = new WebSocket(url);
    const send = (message) => socket.send(JSON.stringify(message));
    // Node.js 20 fires no event at all if the peer closes during the handshake.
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
    // In Node.js 22, no "close" follows this event.
    socket.onerror = () => end("the connection failed (if the daemon has refused it, its log output says why)");
    signal?.addEventListener("abort", end);
  });
}

// The command line. It runs neither in a browser, nor if another file imports this one.
const [, script, daemonUrl = "http://localhost:9090"] = globalThis.process?.argv ?? [];
const fileName = (path) => path?.split(/[\\/]/).at(-1);
if (script && fileName(script) === fileName(import.meta.filename ?? import.meta.url)) {
  if (!globalThis.WebSocket) throw new Error("no WebSocket: use Node.js 22, or add --experimental-websocket");
  process.stdout.on("error", (error) => {
    if (error.code !== "EPIPE") throw error;
    process.exit(); // The reader has ended, as `head` does.
  });
  follow(daemonUrl, (event) => console.log(JSON.stringify(event)));
}
