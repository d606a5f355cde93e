// The processes under test, and the ways in which the tests talk to them without a browser.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { accessSync, constants, mkdtempSync, rmSync, statfsSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const { MAINSTEM, PREFERRED_SCRATCH } = process.env;
/** Longer than anything takes on a busy machine. */
const TIMEOUT = 60_000;

/** Whether a folder takes a gigabyte, and then has more free space than health asks for. @param {string} folder */
function hasRoom(folder) {
  try {
    accessSync(folder, constants.W_OK);
    const { bavail, blocks, bsize } = statfsSync(folder);
    return (bavail - blocks / 10) * bsize > 2 ** 30;
  } catch {
    return false;
  }
}

const parent = PREFERRED_SCRATCH && hasRoom(PREFERRED_SCRATCH) ? PREFERRED_SCRATCH : tmpdir();
export const scratch = mkdtempSync(join(parent, "mainstem-console-"));
process.on("exit", () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }));
/** No profile of the person who runs the tests counts. */
const env = { ...process.env, XDG_CONFIG_HOME: scratch, XDG_DATA_HOME: scratch };

/**
 * Starts a server, which ends with this process.
 * @param {string[]} words @param {RegExp} [ready] What it prints when it is ready.
 */
export async function start(words, ready) {
  const child = spawn("setpriv", ["--pdeathsig", "KILL", "--", MAINSTEM, ...words], { env });
  const ended = once(child, "exit");
  let [said, log] = ["", ""];
  child.stderr.on("data", (piece) => (log = (log + piece).slice(-4000)));
  child.stdout.on("data", (piece) => (said += piece));
  await eventually(`mainstem ${words[0]} is ready`, () => {
    if (child.exitCode !== null) throw new Fatal(`mainstem ${words[0]} has ended: ${log}`);
    return !ready || ready.test(said);
  });
  const stop = (signal = "SIGKILL") => (child.kill(signal), ended);
  return { pid: child.pid, said, stop };
}

/** Starts `mainstem dev` on free ports. */
export async function startDev() {
  const ports = ["kafka", "admin", "registry", "connect", "sql", "console"].flatMap((name) => [
    `--${name}-port`,
    "0",
  ]);
  const server = await start(
    ["dev", "--json", "--data-dir", mkdtempSync(join(scratch, "dev-")), ...ports],
    /\n/,
  );
  return { ...server, ...JSON.parse(server.said) };
}

/** Starts `mainstem console` on a free port. @param {string[]} words */
export async function startConsole(words) {
  const ready = /ready at (\S+)\n/;
  const server = await start(["console", "--port", "0", ...words], ready);
  return { ...server, console: ready.exec(server.said)[1] };
}

/** Runs a command, and returns what it prints. @param {string[]} words @param {string | Iterable<string>} [input] */
export async function mainstem(words, input = "") {
  const { said, complained, status } = await outcome(words, input);
  assert.equal(status, 0, `mainstem ${words.join(" ")}: ${complained}`);
  return said;
}

/** Runs a command that may fail. @param {string[]} words @param {string | Iterable<string>} [input] */
export async function outcome(words, input = "") {
  const child = spawn(MAINSTEM, words, { env });
  const results = Promise.all([text(child.stdout), text(child.stderr), once(child, "exit")]);
  for (const piece of typeof input === "string" ? [input].filter(Boolean) : input) {
    if (!child.stdin.write(piece)) await once(child.stdin, "drain");
  }
  child.stdin.end();
  const [said, complained, [status]] = await results;
  return { said, complained, status };
}

/** A connection keeps the port bound, so that no other process gets it. A server with SO_REUSEADDR can still listen there. */
export async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  connect(port, "127.0.0.1").unref();
  const [accepted] = await once(server, "connection");
  accepted.unref();
  server.close();
  return port;
}

/**
 * Sends OffsetCommit v2 for partition 0, because the commands refuse an offset outside the log.
 * @param {string} broker @param {string} group @param {string} topic @param {number} offset
 */
export async function commitOffset(broker, group, topic, offset) {
  const int = (bytes, value) => Buffer.from(value.toString(16).padStart(2 * bytes, "0"), "hex");
  const string = (value) => [int(2, value.length), Buffer.from(value)];
  const header = [int(2, 8), int(2, 2), int(4, 1), string("test")];
  const member = [string(group), Buffer.alloc(4, 255), string(""), Buffer.alloc(8, 255)];
  const offsets = [int(4, 1), string(topic), int(4, 1), int(4, 0), int(8, offset), string("")];
  const request = Buffer.concat([header, member, offsets].flat(2));
  const socket = connect(Number(broker.split(":")[1]), "127.0.0.1");
  socket.write(Buffer.concat([int(4, request.length), request]));
  const [response] = await once(socket, "data");
  socket.destroy();
  assert.equal(response.readInt16BE(response.length - 2), 0);
}

class Fatal extends Error {}

/** Returns the first result that is truthy. @template T @param {string} what @param {() => T | Promise<T>} look */
export async function eventually(what, look) {
  let cause;
  for (const deadline = Date.now() + TIMEOUT; Date.now() < deadline; await sleep(50)) {
    try {
      const found = await look();
      if (found) return found;
    } catch (error) {
      if (error instanceof Fatal) throw error;
      cause = error;
    }
  }
  throw new Error(`it never happened that ${what}`, { cause });
}

/** Sends requests to a console. */
export class Client {
  /** @param {string} address @param {string} [login] `USER:PASSWORD` */
  constructor(address, login) {
    this.address = address;
    this.headers = {
      "Content-Type": "application/json",
      ...(login && { Authorization: `Basic ${btoa(login)}` }),
    };
  }

  /** @param {string} method @param {string} path @param {unknown} [body] */
  fetch(method, path, body) {
    return fetch(`${this.address}/${path}`, {
      method,
      headers: this.headers,
      body: JSON.stringify(body),
    });
  }

  /** @param {string} method @param {string} path @param {unknown} [body] */
  async status(method, path, body) {
    const response = await this.fetch(method, path, body);
    await response.body?.cancel();
    return response.status;
  }

  /** Fails unless the request succeeds. @param {string} method @param {string} path @param {unknown} [body] */
  async send(method, path, body) {
    const response = await this.fetch(method, path, body);
    const answer = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${response.status} ${answer}`);
    return answer && JSON.parse(answer);
  }

  /** @param {string} path */
  get(path) {
    return this.send("GET", path);
  }

  /** Returns all records that a search finds, page by page. @param {string} topic @param {Record<string, string | number>} search */
  async records(topic, search = {}) {
    const found = [];
    for (let cursor; cursor !== "";) {
      const query = new URLSearchParams({ ...search, ...(cursor && { cursor }) });
      const lines = (await (await this.fetch("GET", `api/topics/${topic}/records?${query}`)).text())
        .trim()
        .split("\n");
      const events = lines.map((line) => JSON.parse(line));
      assert.ok(events.at(-1).end, lines.at(-1));
      found.push(...events.flatMap(({ record }) => record ?? []));
      cursor = events.findLast((event) => "cursor" in event).cursor;
    }
    return found;
  }
}
