// A real PostgreSQL, which ends with this process.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually, freePort } from "./platform.mjs";

const PROGRAMS = "/usr/lib/postgresql/15/bin";

/** @param {string} statements They fill the database `postgres` of the user `ada`. */
export async function startPostgres(statements) {
  const data = mkdtempSync(join(tmpdir(), "mainstem-postgres-"));
  const port = String(await freePort());

  // PostgreSQL refuses to run as root.
  const isRoot = process.getuid() === 0;
  if (isRoot) execFileSync("chown", ["postgres", data]);
  const user = isRoot ? ["--reuid=postgres", "--regid=postgres", "--clear-groups"] : [];
  const program = (/** @type {string} */ name) => [
    ...user,
    "--pdeathsig=QUIT",
    `${PROGRAMS}/${name}`,
    "-D",
    data,
  ];

  execFileSync(
    "setpriv",
    [...program("initdb"), "--no-sync", "--locale=C", "--auth=trust", "-Uada"],
    { cwd: data },
  );
  const options = ["-F", "--wal_level=logical", "-k", data, "-h", "127.0.0.1", "-p", port];
  const server = spawn("setpriv", [...program("postgres"), ...options], {
    cwd: data,
    stdio: "ignore",
  });
  const ended = once(server, "exit");

  const url = `postgresql://ada@127.0.0.1:${port}/postgres`;
  await eventually("PostgreSQL is ready", () =>
    execFileSync(`${PROGRAMS}/pg_isready`, ["-d", url]),
  );
  execFileSync(`${PROGRAMS}/psql`, ["-X", url, "-c", statements]);

  const stop = async () => {
    server.kill("SIGQUIT");
    await ended;
    rmSync(data, { recursive: true });
  };
  return { url, stop };
}
