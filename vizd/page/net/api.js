/** HTTP requests to the daemon, with the token. `wait.js` has their limits, and `requests.js` helps to repeat them. */
import { canCheck, isFromDaemon, isIncidentFile, isReport } from "./answer-check.js";
import { token } from "./token.js";
import { SILENCE_MS, Wait } from "./wait.js";

/** The paths whose requests can wait in a queue of the daemon, which sends nothing meanwhile. */
const COSTLY_PATH = /^api\/(history|state|shards|storage.*|incidents\/[^/]*\/file)$/;
/** As in the daemon, a range that has ended this long ago is about the past. */
const PRESENT_MS = 5_000;
/** The daemon's error codes after which a view does not repeat its request. Others can end with a restart. */
const PERMANENT_CODES = ["parameter", "not_found", "gone"];

/**
 * A failed request: `status` is the HTTP status (0: no usable answer), and `message` and `code` are from the body.
 * A proxy can answer with any status, so only the code says what the daemon means.
 */
export class ApiError extends Error {
  constructor(status, message, code = undefined, retryAfterS = undefined) {
    super(message);
    this.status = status;
    this.code = code;
    this.retryAfterS = retryAfterS;
  }

  /** Whether the daemon has refused the token, or the lack of one. After many wrong ones, it has another code. */
  get isWrongToken() {
    return ["UNAUTHENTICATED", "wrong_tokens"].includes(this.code);
  }

  /** Whether a later request may succeed, as after the error of a proxy, whatever its status. */
  get isTemporary() {
    return !PERMANENT_CODES.includes(this.code);
  }

  /** Whether the daemon or a proxy has refused the request, for another reason than too many requests. */
  get isRefusal() {
    return this.status >= 400 && this.status < 500 && this.status !== 429;
  }
}

/** The answer may be about a log that the daemon no longer has. The request can be repeated at once. */
export class DroppedAnswer extends ApiError {
  constructor() {
    super(0, "the daemon has started a new log");
  }
}

const foreignAnswer = () => new ApiError(0, "the answer is not from the daemon");

/** The last answer with data of the daemon: when it was complete, by `performance.now()`, and the daemon's time then. */
export const answered = { at: -Infinity, serverMs: NaN };

/** How often `dropAnswers` was called. */
let drops = 0;

/** Let each `get` that is under way throw DroppedAnswer. */
export function dropAnswers() {
  drops += 1;
}

/**
 * GET `path`, relative to the page, with the parameters that are not undefined. Throws ApiError, or AbortError if
 * `signal` aborts.
 * @param {{signal?: AbortSignal, onLong?: (wait: Wait) => void}} options a request about the past is patient if it has
 *   `onLong`, which has to offer the wait to the user
 */
export async function get(path, parameters = {}, options = {}) {
  const read = async (response, headersAt) => {
    const clockOffsetMs = Date.parse(response.headers.get("Date")) - headersAt;
    return { answer: await response.json(), clockOffsetMs };
  };
  const dropsBefore = drops;
  const onLong = isAboutThePast(parameters) ? options.onLong : undefined;
  const { answer, clockOffsetMs } = await request(path, read, { parameters, signal: options.signal, onLong });
  if (drops !== dropsBefore) throw new DroppedAnswer();
  if (!canCheck(path)) return answer;
  if (!isFromDaemon(path, answer)) throw foreignAnswer();
  answered.at = performance.now();
  answered.serverMs = answered.at + clockOffsetMs;
  return answer;
}

const readJson = (response) => response.json();

/**
 * Ask the daemon at `prefix` whose token this is, also if it has refused the page's. Returns `{name, has_operators}`.
 * Throws ApiError.
 */
export async function identify(sentToken, prefix = "") {
  const answer = await send(`${prefix}api/operator`, readJson, { sentToken });
  if (answer?.has_operators === undefined) throw foreignAnswer();
  return answer;
}

/**
 * Send an action, and return the silence or the acknowledgement that the daemon has stored or ended. Throws ApiError.
 * A refusal does not stop the page's other requests, because reading may need no token.
 */
export async function act(/** @type {ReturnType<Action["request"]>} */ [method, path, fields]) {
  // Some load balancers refuse a DELETE with a body.
  const content = method === "DELETE" ? { parameters: fields } : { body: JSON.stringify(fields) };
  const answer = await send(path, readJson, { method, ...content });
  if (answer?.until_ms === undefined) throw foreignAnswer();
  return answer;
}

/** The parameters `from` and `to` for a range that includes [from, to]. The daemon accepts only whole numbers. */
export const rangeParameters = (from, to) => ({ from: Math.floor(from), to: Math.ceil(to) });

/** GET the report of an incident, as Markdown. Throws ApiError. */
export async function getReport(id) {
  const text = await request(`api/incidents/${id}/report`, (response) => response.text());
  if (!isReport(text)) throw foreignAnswer();
  return text;
}

/**
 * GET the file of an incident, save it, and return its name, which includes the `part` of a long incident. `progress`
 * gets the bytes so far, and `signal` and `onLong` are as for `get`. Throws as that does.
 */
export async function downloadFile(id, { part = undefined, progress, signal, onLong }) {
  const read = async (response) => ({ headers: response.headers, blob: await response.blob() });
  const options = { parameters: { part }, progress, signal, onLong };
  const { headers, blob } = await request(`api/incidents/${id}/file`, read, options);
  if (!(await isIncidentFile(blob))) throw foreignAnswer();
  const name = /filename="(.+?)"/.exec(headers.get("Content-Disposition"))?.[1] ?? "incident.vizd";
  const link = document.createElement("a");
  link.href = URL.createObjectURL(blob);
  link.download = name;
  link.click();
  URL.revokeObjectURL(link.href);
  return name;
}

/** The URL of `path`, relative to the page. It has no user and password of the page: fetch() refuses such URLs. */
export function urlOf(path, query) {
  return Object.assign(new URL(path, document.baseURI), { search: String(query), username: "", password: "" });
}

/** Wait for the whole body, and return a copy of the response. Meanwhile, `arrived` is called with the bytes so far. */
async function receiveAll(response, arrived) {
  let bytes = 0;
  const transform = (chunk, output) => {
    bytes += chunk.byteLength;
    arrived(bytes);
    output.enqueue(chunk);
  };
  // The stream buffers everything, and is read only at the end. Firefox logs an error if it is aborted during a read.
  const { readable, writable } = new TransformStream({ transform }, undefined, { highWaterMark: Infinity });
  await response.body.pipeTo(writable);
  return new Response(readable, response);
}

/** As `send`, unless the token was refused: the daemon limits how often an address may send an invalid one. */
async function request(path, read, options = {}) {
  if (token.isRefused) throw new ApiError(401, "the daemon asks for a token", "UNAUTHENTICATED");
  const sentToken = token.get();
  try {
    return await send(path, read, { ...options, sentToken });
  } catch (error) {
    if (!error.isWrongToken) throw error;
    // If the user has entered another token meanwhile, try again with that one.
    if (token.get() !== sentToken) return request(path, read, options);
    token.onRefused();
    throw error;
  }
}

/**
 * Request `path`, and return what `read` makes of the response and the time at which its headers arrived.
 * @param {{parameters?: object, method?: string, body?: string, sentToken?: string, signal?: AbortSignal,
 *   progress?: (bytes: number) => void, onLong?: (wait: Wait) => void}} options
 */
async function send(path, read, options = {}) {
  const { parameters = {}, method, body, sentToken = token.get(), signal, progress, onLong } = options;
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== "");
  const url = urlOf(path, new URLSearchParams(given));
  // Not `Authorization`, which a proxy may need for its own password.
  const headers = sentToken ? { "Vizd-Token": sentToken } : {};
  if (body) headers["Content-Type"] = "application/json";
  const wait = new Wait(onLong && { isDaemonAlive, onLong, maxRepeats: maxRepeatsOf(path) });
  const arrived = (bytes) => {
    wait.dataArrived();
    progress?.(bytes);
  };
  const sendOnce = async (signalOfTry) => {
    let response;
    let refusal;
    try {
      response = await fetch(url, { method, body, headers, signal: signalOfTry, cache: "no-store" });
      const headersAt = performance.now();
      if (response.ok) return await read(await receiveAll(response, arrived), headersAt);
      refusal = await errorOf(response);
    } catch (error) {
      if (signal?.aborted) throw error;
      if (wait.hasTimedOut) throw new ApiError(0, `no data has arrived for ${SILENCE_MS / 1_000} s`);
      if (response) throw new ApiError(0, "the answer is incomplete, or not from the daemon");
      throw new ApiError(0, "the daemon can’t be reached");
    }
    const message = refusal.message ?? `HTTP ${response.status}`;
    throw new ApiError(errorStatus(response, refusal), message, refusal.code, response.headers.get("Retry-After") ?? 1);
  };
  return wait.run(sendOnce, signal);
}

/** How often a patient request is repeated without the user. A costly one loses its place in the queue each time. */
function maxRepeatsOf(path) {
  if (!COSTLY_PATH.test(path)) return Infinity;
  // The user has asked for a file, and has its buttons beside the notice.
  return path.endsWith("/file") ? 0 : 1;
}

/** Whether a request has the time `at`, or a range that has ended. Others must fail soon, or a live view would stand. */
function isAboutThePast({ at = undefined, to = Infinity }) {
  const serverNow = answered.serverMs + performance.now() - answered.at;
  return at !== undefined || to < serverNow - PRESENT_MS;
}

/** Whether the daemon answers a check of its health, which never waits. A proxy can answer in place of a dead one. */
async function isDaemonAlive(signal) {
  try {
    const response = await fetch(urlOf("health", ""), { signal, cache: "no-store" });
    const { status } = await response.json();
    return ["ok", "degraded", "unhealthy"].includes(status);
  } catch {
    return false;
  }
}

/** The `code` and the `message` of an error in the daemon's format; an empty object for any other body. */
async function errorOf(response) {
  const body = await response.json().catch(() => undefined);
  const { code, message } = body?.error ?? {};
  if (typeof message !== "string") return {};
  // Other servers use this format and this code too. The daemon's own 404 always starts alike.
  if (code === "not_found" && !message.startsWith("there is no ")) return { message };
  return { code, message };
}

function errorStatus(response, refusal) {
  // Behind a proxy with a password, the daemon refuses a token with 403.
  if (refusal.code === "UNAUTHENTICATED") return 401;
  // A 401 without the daemon's error is from the proxy, and a token would not help.
  return response.status === 401 ? 0 : response.status;
}
