/** Sends requests to the console's server. All paths are relative to the base of the document. */
/** @import { Setup } from "./types.js" */

/** A request that has failed. Its status is 0 if there was no response. */
export class Failure extends Error {
  /** @param {number} status @param {string} message @param {{kind?: string, error_code?: number}} [body] */
  constructor(status, message, body = {}) {
    super(message);
    this.status = status;
    /** The console's name for an error to which a page reacts. */
    this.kind = body.kind;
    /** The code of an error that comes from Connect, SQL or the registry. */
    this.errorCode = body.error_code;
  }

  /** Whether the same request may succeed later. */
  get isOutage() {
    return this.status === 0 || this.status >= 500;
  }
}

/** What the console is connected to. It is filled before the first view is drawn. */
export const setup = /** @type {Setup} */ ({});

/** Sends `change` after each action, so that the views load their data again. */
export const changes = new EventTarget();

const UNREACHABLE = "The console's server does not answer.";

/**
 * A tag for templates that encodes each value as one part of a URL.
 * @param {TemplateStringsArray} parts @param {...(string | number)} values
 */
export function url(parts, ...values) {
  return String.raw({ raw: parts }, ...values.map(encodeURIComponent));
}

/** @param {string} path @param {RequestInit} options */
async function respond(path, options) {
  // A proxy may decode a slash in a name, so the server also gets the path as it was meant.
  const [route] = path.split("?");
  const headers = new Headers(options.headers);
  if (route.includes("%2F")) headers.set("Mainstem-Path", `/${route}`);
  const response = await fetch(path, { ...options, headers }).catch(broken);
  if (response.ok) return response;
  if (response.status === 401) dispatchEvent(new Event("unauthorized"));
  const text = await response.text().catch(broken);
  let body = { message: text.slice(0, 500), kind: undefined };
  try {
    body = JSON.parse(text) ?? body;
  } catch {
    // A proxy in between has answered with text.
  }
  throw new Failure(
    response.status,
    body.message || `The server answered with status ${response.status}.`,
    body,
  );
}

/** @param {Error} error @returns {never} */
function broken(error) {
  throw error.name === "AbortError" ? error : new Failure(0, UNREACHABLE);
}

/** @param {string} method @param {string} path @param {unknown} [body] @param {AbortSignal} [signal] @returns {Promise<any>} */
export async function send(method, path, body, signal) {
  const json =
    body === undefined
      ? {}
      : { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } };
  const text = await (await respond(path, { method, signal, ...json })).text().catch(broken);
  return text ? JSON.parse(text) : null;
}

/** @param {string} path @param {Blob} body */
export async function sendBytes(path, body) {
  await respond(path, {
    method: "POST",
    body,
    headers: { "Content-Type": "application/octet-stream" },
  });
}

/** For JSON whose numbers must not be rounded. @param {string} path @param {AbortSignal} signal */
export async function getText(path, signal) {
  return (await respond(path, { signal })).text().catch(broken);
}

/** The same for a request with a body. @param {string} path @param {unknown} body @param {AbortSignal} signal */
export async function postForText(path, body, signal) {
  const headers = { "Content-Type": "application/json" };
  const response = await respond(path, {
    method: "POST",
    body: JSON.stringify(body),
    headers,
    signal,
  });
  return response.text().catch(broken);
}

/** @param {string} path @param {AbortSignal} [signal] */
export function get(path, signal) {
  return send("GET", path, undefined, signal);
}

/** Exchanges a password for the cookie of a session. @param {string} user @param {string} password */
export async function logIn(user, password) {
  const utf8 = String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`));
  await respond("login", { method: "POST", headers: { Authorization: `Basic ${btoa(utf8)}` } });
}

/** Runs SQL statements that have no rows. @param {string} ksql @param {AbortSignal} [signal] @returns {Promise<any[]>} */
export function runSql(ksql, signal) {
  return send(
    "POST",
    "sql/ksql",
    { ksql, streamsProperties: { "auto.offset.reset": "earliest" } },
    signal,
  );
}

/** Yields the lines of JSON of a response as they arrive. @param {string} path @param {AbortSignal} signal */
export async function* lines(path, signal) {
  const body = /** @type {ReadableStream} */ ((await respond(path, { signal })).body);
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { value, done } = await reader.read().catch(broken);
    if (done) return;
    const pieces = value.split("\n");
    pieces[0] = rest + pieces[0];
    rest = pieces.pop() ?? "";
    for (const piece of pieces) yield JSON.parse(piece);
  }
}

/** Returns the message of an error as a sentence. A name at its start, such as `orders-0:`, keeps its case. @param {unknown} error */
export function explain(error) {
  const text = error instanceof Error ? error.message : String(error);
  return (
    text.replace(/^[a-z](?=[a-z]*(,? |$))/, (first) => first.toUpperCase()) +
    (/[.!?]$/.test(text) ? "" : ".")
  );
}
