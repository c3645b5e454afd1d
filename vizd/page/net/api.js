/** HTTP requests to the daemon, and the token if the daemon requires one. */

const TOKEN_KEY = "norikv-viz-token";
/** Longer than the slowest answer takes. Requests to a daemon that hangs fail after this time. */
const TIMEOUT_MS = 15_000;

/** A failed request: `status` is the HTTP status (0: no answer), `message` is the daemon's error text. */
export class ApiError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

let ownToken = "";

/** The token is kept in this tab only. If the browser blocks storage, it is lost when the page is loaded again. */
export const token = {
  get() {
    try {
      return sessionStorage.getItem(TOKEN_KEY) ?? ownToken;
    } catch {
      return ownToken;
    }
  },
  set(text) {
    ownToken = text;
    try {
      sessionStorage.setItem(TOKEN_KEY, text);
    } catch {
      // The token is still in `ownToken`.
    }
  },
};

/** When the daemon last answered a request, by `performance.now()`, and the time that the answer named, in ms. */
export const answered = { at: -Infinity, serverMs: NaN };

/** GET `path`, relative to the page, with the parameters that are not undefined. Throws ApiError, or AbortError if `signal` aborts. */
export async function get(path, parameters = {}, signal = undefined) {
  return request(path, (response) => response.json(), parameters, signal);
}

/** The parameters for a range of time that includes [from, to]. */
export const whole = (from, to) => ({ from: Math.floor(from), to: Math.ceil(to) });

/** GET `path` and save the answer as a file. Throws ApiError. */
export async function download(path, fileName) {
  const address = URL.createObjectURL(await request(path, (response) => response.blob()));
  const link = Object.assign(document.createElement("a"), { href: address, download: fileName });
  link.click();
  URL.revokeObjectURL(address);
}

/** The URL of `path`, relative to the page. It has no user and password of the page: fetch() refuses such URLs. */
export function urlOf(path, query) {
  return Object.assign(new URL(path, document.baseURI), { search: String(query), username: "", password: "" });
}

async function request(path, read, parameters = {}, signal = undefined) {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== "");
  const url = urlOf(path, new URLSearchParams(given));
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const either = signal ? AbortSignal.any([signal, timeout]) : timeout;
  const sentToken = token.get();
  const headers = sentToken ? { "Vizd-Token": sentToken } : {};
  let response;
  try {
    response = await fetch(url, { headers, signal: either, cache: "no-store" });
    answered.at = performance.now();
    answered.serverMs = Date.parse(response.headers.get("Date"));
    if (response.ok) return await read(response);
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new ApiError(0, String(error.message ?? error));
  }
  const body = await response.json().catch(() => ({}));
  // Behind a proxy with a password, the daemon refuses a token with 403. A 401 without its error is from the proxy.
  const needsToken = body.error?.code === "UNAUTHENTICATED";
  // The refusal says nothing about a token that was entered meanwhile. So there is one retry for each entered token.
  if (needsToken && token.get() !== sentToken) return request(path, read, parameters, signal);
  const status = needsToken ? 401 : response.status === 401 ? 0 : response.status;
  throw new ApiError(status, body.error?.message ?? `HTTP ${response.status}`);
}

/** A series of requests in which each one cancels the previous one. */
export class Latest {
  #controller;

  /** The answer, or undefined if the request was cancelled or has failed. `failed` is called with an ApiError. */
  async ask(path, parameters, failed = undefined) {
    this.#controller?.abort();
    const controller = (this.#controller = new AbortController());
    try {
      const answer = await get(path, parameters, controller.signal);
      return controller === this.#controller ? answer : undefined;
    } catch (error) {
      if (controller === this.#controller && error instanceof ApiError) failed?.(error);
      return undefined;
    }
  }
}

/** Tells a view when to request its data again: if its subject or the shown time changes, and periodically while live. */
export class Refresh {
  key = "";
  #at = -Infinity;

  constructor(everyMs) {
    this.everyMs = everyMs;
  }

  /** The new `key` if a request is due; else undefined. The answer is outdated when `key` has changed again. */
  due(subject, time) {
    const [key, now] = [`${subject}/${time.instant ?? "live"}`, performance.now()];
    if (key === this.key && (!time.isLive || now - this.#at < this.everyMs)) return undefined;
    this.#at = now;
    return (this.key = key);
  }
}
