// The server under test, and a browser for its page.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";

const { MAINSTEM, BOOTSTRAP, PACKAGES, CHROMIUM = "/usr/bin/chromium" } = process.env;
const packages = createRequire(`${PACKAGES}/`);
const { chromium } = packages("playwright-core");

/** What the check of accessibility does in a page. */
export const axe = packages("axe-core").source;

/** Longer than anything takes on a busy machine. */
export const SOON = 30_000;

/** A server for SQL that can be killed and started again at the same address. */
export class Server {
  #process;
  #port = 0;
  /** A Connect worker without connectors. The default address may belong to another program. */
  #worker = createServer(({ url }, response) =>
    response.end(url.includes("expand") ? "{}" : "[]"),
  ).unref();

  async start() {
    if (!this.#worker.listening) await once(this.#worker.listen(0, "127.0.0.1"), "listening");
    const settings = [
      `bootstrap.servers=${BOOTSTRAP}`,
      `listeners=http://127.0.0.1:${this.#port}`,
      `ksql.connect.url=http://127.0.0.1:${this.#worker.address().port}`,
    ];
    const overrides = settings.flatMap((setting) => ["--override", setting]);
    // The server ends with this process, however that ends.
    const command = ["--pdeathsig", "KILL", "--", MAINSTEM, "sql", "server", ...overrides];
    this.#process = spawn("setpriv", command, { stdio: ["ignore", "pipe", "inherit"] });
    let said = "";
    for await (const piece of this.#process.stdout) {
      said += piece;
      const ready = /ready at (http:\/\/127\.0\.0\.1:(\d+))/.exec(said);
      if (!ready) continue;
      [, this.address, this.#port] = ready;
      return;
    }
    assert.fail(`the server ended before it was ready: ${said}`);
  }

  async stop(signal) {
    const ended = once(this.#process, "exit");
    this.#process.kill(signal);
    await ended;
  }

  /** Writes lines into a topic, each as a record. */
  async produce(topic, lines) {
    const environment = { ...process.env, MAINSTEM_BOOTSTRAP_SERVER: BOOTSTRAP };
    const producer = spawn(MAINSTEM, ["produce", topic], {
      env: environment,
      stdio: ["pipe", "ignore", "inherit"],
    });
    producer.stdin.end(lines.join("\n"));
    const [status] = await once(producer, "exit");
    assert.equal(status, 0);
  }

  async ksql(statements) {
    const headers = { "Content-Type": "application/json" };
    const body = JSON.stringify({ ksql: statements });
    const response = await fetch(`${this.address}/ksql`, { method: "POST", headers, body });
    const answer = await response.json();
    assert.ok(response.ok, JSON.stringify(answer));
    return answer;
  }
}

/** Without what Chromium asks its makers at each start. */
const QUIET = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

export function browser() {
  return chromium.launch({ executablePath: CHROMIUM, args: QUIET });
}
