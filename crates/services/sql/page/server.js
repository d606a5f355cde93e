/** Asks the server, and knows whether it is there. */
import { Watched } from "./watched.js";

/** What stands before the server's paths. The console passes them on below a path of its own. */
const ROOT = globalThis.document?.documentElement.dataset.sqlRoot ?? "";

/** `there`, `starting` or `away` */
export const presence = new Watched("there");

/** The request did not reach the server, or the answer did not reach the page. */
export class Unreachable extends Error {}

/** The server has refused a request, and says why. */
export class Refusal extends Error {
  constructor(status, answer) {
    super(answer.message ?? `The server answered with status ${status}.`);
    /** Answers to the statements before the one that failed. */
    this.entities = answer.entities ?? [];
  }
}

/** Sends a request with a JSON body, and returns the answer when it begins. */
export async function ask(path, body, signal) {
  let response;
  try {
    response = await fetch(ROOT + path, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(body),
      signal,
    });
  } catch (error) {
    if (error.name === "AbortError") throw error;
    lose();
    const isLate = error.name === "TimeoutError";
    throw new Unreachable(
      isLate ? "The server takes too long to answer." : "The server cannot be reached.",
    );
  }
  if (response.ok) return response;
  const answer = await response.json().catch(() => ({}));
  if (response.status === 503) lose();
  // The console then shows its login page.
  if (response.status === 401) dispatchEvent(new Event("unauthorized"));
  throw new Refusal(response.status, answer);
}

/** Returns the JSON at a path, or an empty object if the server does not tell. */
function told(path, signal) {
  return fetch(ROOT + path, { signal })
    .then((response) => response.json())
    .catch(() => ({}));
}

/** Returns the status of each query that runs for a materialized view, a sink or a frozen table. */
export async function viewStatuses(signal) {
  const { views = [] } = await told("/views", signal);
  return views.filter(({ isReplacement }) => !isReplacement);
}

/** Returns the sources, tables, views and sinks. With `asksConnect`, their connectors have a status. */
export async function relations({ asksConnect = false, signal = undefined } = {}) {
  const answer = await told(asksConnect ? "/relations?status=true" : "/relations", signal);
  return answer.relations ?? [];
}

/** Returns the name of the table or view whose history a topic is, if the server tells. */
export async function relationOfTopic(topic) {
  const isOwner = (it) => it.topic === topic && ["table", "materialized view"].includes(it.kind);
  return (await relations()).find(isOwner)?.name;
}

/** Whether the server takes requests now. */
export async function isThere() {
  return (await readiness()) === "there";
}

/** Waits for as long as the server is away, unless the signal ends that. */
export async function whenBack(signal) {
  const aborted = new Promise((_, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason), { once: true });
  });
  await Promise.race([returning, aborted]);
}

let returning;

/** Looks for the server until it is there. One broken connection does not mean that it is away. */
export function lose() {
  returning ??= lookForServer().finally(() => (returning = undefined));
}

async function lookForServer() {
  for (let wait = 500; ; wait = Math.min(wait * 1.5, 5000)) {
    await new Promise((resolve) => setTimeout(resolve, wait));
    const state = await readiness();
    if (state !== presence.value) presence.value = state;
    if (state === "there") return;
  }
}

async function readiness() {
  try {
    const response = await fetch(`${ROOT}/chc/ready`, { signal: AbortSignal.timeout(5000) });
    // The console refuses the request when the login has ended, which no waiting mends.
    return response.ok || [401, 403].includes(response.status) ? "there" : "starting";
  } catch {
    return "away";
  }
}
