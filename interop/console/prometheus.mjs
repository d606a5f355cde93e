// A real Prometheus with the rules that Mainstem ships.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Client, eventually, freePort, scratch } from "./platform.mjs";

const shipped = (name) => fileURLToPath(new URL(`../../packaging/${name}`, import.meta.url));
export const { panels } = JSON.parse(readFileSync(shipped("grafana-dashboard.json"), "utf8"));

/** @param {string[]} urls The servers to scrape. */
export async function startPrometheus(urls) {
  const [file, address] = [join(scratch, "prometheus.yml"), `127.0.0.1:${await freePort()}`];
  const targets = urls.map((url) => new URL(url).host);
  // A console needs longer while its cluster does not respond.
  const slow = { targets: [], labels: { __scrape_interval__: "6s", __scrape_timeout__: "6s" } };
  const config = {
    global: { scrape_interval: "2s", evaluation_interval: "1s" },
    rule_files: [shipped("prometheus-rules.yml")],
    scrape_configs: [{ job_name: "mainstem", static_configs: [{ targets }, slow] }],
  };
  writeFileSync(file, JSON.stringify(config));
  const options = [
    `--config.file=${file}`,
    `--storage.tsdb.path=${scratch}/tsdb`,
    `--web.listen-address=${address}`,
  ];
  const child = spawn(
    "setpriv",
    ["--pdeathsig", "KILL", "--", "prometheus", ...options, "--log.level=warn"],
    {
      stdio: ["ignore", "ignore", "inherit"],
    },
  );
  const api = new Client(`http://${address}/api/v1`);
  const query = async (text) =>
    (await api.get(`query?${new URLSearchParams({ query: text })}`)).data.result;
  const has = (text) =>
    eventually(`Prometheus has ${text}`, async () => (await query(text)).length > 0);
  await has(`sum(up) == ${urls.length}`).catch((error) => (child.kill(), assert.fail(error)));
  const add = (url) => {
    slow.targets.push(new URL(url).host);
    writeFileSync(file, JSON.stringify(config));
    child.kill("SIGHUP");
    return has(`sum(up) == ${targets.length + slow.targets.length}`);
  };
  return {
    has,
    add,
    groups: async () => (await api.get("rules")).data.groups,
    stop: () => child.kill(),
  };
}
