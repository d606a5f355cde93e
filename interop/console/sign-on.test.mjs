// Single sign-on with a provider that is not ours, on a listener with only OAUTHBEARER, behind a proxy with a path.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, request as send } from "node:http";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { after, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { eventually, freePort, mainstem, scratch, start, startConsole } from "./platform.mjs";
import { RESOURCE, SECRET, startProvider } from "./provider.mjs";

const { LONG } = process.env;
/** The consoles behind the proxy, by the first segment of the path. */
const servers = {};
const proxy = createServer((request, response) => {
  const [, name, path] = /^\/([^/]*)(.*)/.exec(request.url);
  if (!servers[name]) return response.writeHead(204).end();
  const inner = send(
    servers[name].console + path,
    { method: request.method, headers: request.headers },
    (answer) => pipeline(answer, response.writeHead(answer.statusCode, answer.headers), () => {}),
  );
  request.pipe(inner.on("error", () => response.destroy()));
});
const words = (/** @type {string[]} */ settings) => settings.flatMap((setting) => ["-X", setting]);
let provider, broker, sql, admin, tokens, origin, ui;

/** @param {"console" | "public"} id @param {string[]} more */
async function startBehindProxy(id, more) {
  const own = [`issuer=${provider.issuer}`, `client.id=${id}`, `console.url=${origin}/${id}/`];
  servers[id] = await startConsole([
    ...words(own.map((setting) => `mainstem.console.oidc.${setting}`)),
    ...more,
  ]);
}

/** Presses the button of the login page, and types a name at the provider. @param {string} name */
async function signOn(name) {
  await ui.follow("Sign in with single sign-on");
  await ui.page.getByLabel("Name", { exact: true }).fill(name);
  await ui.page.keyboard.press("Enter");
}

async function signOut() {
  await ui.press("Sign out");
  await ui.press("Leave");
  await ui.seen("Sign in with single sign-on");
}

/** Returns a function that sends requests with the cookies that the browser has now. */
async function copyOfSession() {
  const cookies = await ui.page.context().cookies(`${origin}/console/`);
  const Cookie = cookies.map(({ name, value }) => `${name}=${value}`).join("; ");
  return (/** @type {string} */ path, method = "GET", more = {}, body = undefined) =>
    fetch(`${origin}/console/${path}`, { method, headers: { Cookie, ...more }, body });
}

/** @param {...RegExp} more */
const assertQuiet = (...more) =>
  ui.assertQuiet(new RegExp(`a request to ${provider.issuer}`), /status of 401/, ...more);

before(async () => {
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  origin = `http://127.0.0.1:${proxy.address().port}`;
  provider = await startProvider({ console: `${origin}/console`, public: `${origin}/public` });
  const [inside, outside] = [await freePort(), await freePort()];
  const module = "org.apache.kafka.common.security";
  const settings = join(scratch, "server.properties");
  writeFileSync(
    settings,
    `listeners=INSIDE://127.0.0.1:${inside},TOKENS://127.0.0.1:${outside}
    listener.security.protocol.map=INSIDE:SASL_PLAINTEXT,TOKENS:SASL_PLAINTEXT
    inter.broker.listener.name=INSIDE
    mainstem.admin.listener=127.0.0.1:${await freePort()}
    log.dirs=${join(scratch, "data")}
    sasl.enabled.mechanisms=PLAIN,OAUTHBEARER
    sasl.mechanism.inter.broker.protocol=PLAIN
    listener.name.tokens.sasl.enabled.mechanisms=OAUTHBEARER
    listener.name.inside.plain.sasl.jaas.config=${module}.plain.PlainLoginModule required username="admin" password="secret" user_admin="secret";
    sasl.oauthbearer.jwks.endpoint.url=${provider.issuer}/jwks
    sasl.oauthbearer.expected.issuer=${provider.issuer}
    sasl.oauthbearer.expected.audience=${RESOURCE}
    connections.max.reauth.ms=600000
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    super.users=User:admin;User:console
    offsets.topic.num.partitions=1
    transaction.state.log.num.partitions=1
    offsets.topic.replication.factor=1`,
  );
  broker = await start(["server", settings]);
  const sasl = "security.protocol=SASL_PLAINTEXT";
  admin = [
    "-b",
    `127.0.0.1:${inside}`,
    ...words([sasl, "sasl.mechanism=PLAIN", "sasl.username=admin", "sasl.password=secret"]),
  ];
  tokens = ["-b", `127.0.0.1:${outside}`, ...words([sasl, "sasl.mechanism=OAUTHBEARER"])];
  await eventually(
    "the broker serves",
    async () => (await mainstem(["topic", "list", ...admin])) !== undefined,
  );
  await mainstem(["topic", "create", "orders", "salaries", ...admin]);
  await mainstem(["produce", "orders", "the first order", ...admin]);
  await mainstem(["acl", "allow", "alice", "read", "--topic", "orders", ...admin]);
  const own = [`client.secret=${SECRET}`, `parameter.resource=${RESOURCE}`];
  const file = join(scratch, "console.properties");
  const oidc = (setting) => `mainstem.console.oidc.${setting}`;
  const second = [
    ...[
      ...own,
      `issuer=${provider.issuer}`,
      "client.id=console",
      `console.url=${origin}/console/clusters/b`,
    ].map(oidc),
    ...[`bootstrap.servers=${tokens[1]}`, sasl, "sasl.mechanism=OAUTHBEARER"],
  ];
  writeFileSync(
    file,
    [...own.map(oidc), ...second.map((it) => `mainstem.console.cluster.b.${it}`)].join("\r\n"),
  );
  const [sqlUrl, sqlFile] = [
    `http://127.0.0.1:${await freePort()}`,
    join(scratch, "sql.properties"),
  ];
  const login = admin.filter((word) => word.includes("=")).join("\n");
  writeFileSync(
    sqlFile,
    `bootstrap.servers=127.0.0.1:${inside}\n${login}\nlisteners=${sqlUrl}
    mainstem.http.authentication=cluster
    ksql.streams.state.dir=${join(scratch, "state")}`,
  );
  sql = await start(["sql", "server", sqlFile]);
  await eventually("SQL serves", async () => (await fetch(`${sqlUrl}/chc/ready`)).ok);
  await startBehindProxy("console", [...tokens, "-f", file, "--sql", sqlUrl]);
  ui = await openBrowser(`${origin}/console`);
});

after(async () => {
  await Promise.all([
    ui?.close(),
    ...[sql, broker, ...Object.values(servers)].map((server) => server?.stop()),
  ]);
  provider?.stop();
  proxy.close().closeAllConnections();
});

test("single sign-on leads to the view that was asked for, with the rights of the token", async () => {
  await ui.visit("topics/orders?text=first");
  await ui.seen("Sign in with single sign-on");
  assert.equal(await ui.page.getByLabel("Password").count(), 0);
  await ui.assertUsable();
  await signOn("alice");
  await ui.seen("the first order");
  await ui.seen("Signed in as alice@example");
  assert.equal(ui.page.url(), `${origin}/console/topics/orders?text=first`);
  const cookies = await ui.page.context().cookies(ui.page.url());
  assert.deepEqual(
    cookies.map(({ path, httpOnly, sameSite }) => [path, httpOnly, sameSite]),
    [["/console", true, "Lax"]],
  );
  const alice = await copyOfSession();
  const topics = async () => (await (await alice("api/topics")).json()).topics;
  await eventually(
    "the console samples with a token of its own",
    async () => (await topics())[0].records === 1,
  );
  assert.deepEqual(
    (await topics()).map(({ name }) => name),
    ["orders"],
  );
  assert.equal((await alice("api/topics/salaries/records")).status, 403);
  assert.equal((await alice("api/topics/orders", "DELETE")).status, 403);
  assert.equal((await alice("logout", "POST", { Origin: "http://other.localhost" })).status, 403);
  assertQuiet();
});

test("a further cluster has a single sign-on of its own", async () => {
  const first = ui.page.url();
  await ui.visit("clusters/b/topics/orders");
  await ui.follow("Sign in with single sign-on");
  await ui.seen("the first order");
  assert.equal(ui.page.url(), `${origin}/console/clusters/b/topics/orders`);
  await ui.page.goto(first);
  await ui.seen("the first order");
  assertQuiet();
});

test("signing out ends the session here and at the provider", async () => {
  const alice = await copyOfSession();
  await signOut();
  assert.equal((await alice("api/topics")).status, 401);
  await signOn("");
  await ui.seen('The identity provider refused: "><b>no name</b>');
  assertQuiet(/status of 403/);
});

test("a callback counts only in the browser that began the sign-in", async () => {
  const { headers } = await fetch(`${origin}/console/oidc-start`, { redirect: "manual" });
  const state = new URL(headers.get("Location")).searchParams.get("state");
  const Cookie = headers.get("Set-Cookie").split(";")[0];
  for (const [query, headers, status, reason] of [
    [`state=${state}&code=a`, {}, 400, "began in another browser"],
    [
      `state=${state}&code=a&iss=http://other.localhost`,
      { Cookie },
      400,
      "from another identity provider",
    ],
    [`state=${state}&code=a`, { Cookie }, 403, "invalid_grant"],
  ]) {
    const response = await fetch(`${origin}/console/oidc-callback?${query}`, {
      headers,
      redirect: "manual",
    });
    assert.equal(response.status, status, query);
    assert.match(decodeURIComponent(await response.text()), new RegExp(reason));
    assert.doesNotMatch(response.headers.get("Set-Cookie") ?? "", /session/);
  }
});

test("a push query outlives its token", { skip: !LONG }, async () => {
  provider.lifetime = 20;
  await ui.visit("topics/orders");
  await signOn("alice");
  await ui.seen("the first order");
  const alice = await copyOfSession();
  const body = JSON.stringify({ sql: "PRINT 'orders' FROM BEGINNING LIMIT 2;" });
  const rows = (
    await alice("sql/query-stream", "POST", { "Content-Type": "application/json" }, body)
  ).text();
  // By then, the SQL server has checked the login again, and the broker's allowance for clocks has passed.
  const end = Date.now() + 75_000;
  for (let count = provider.renewals; Date.now() < end; count++) {
    await eventually("the token is renewed", () => provider.renewals > count);
  }
  await mainstem(["produce", "orders", "a late order", ...admin]);
  assert.match(await rows, /a late order/);
  await signOut();
  provider.renewals = 0;
  assertQuiet(/ERR_INCOMPLETE_CHUNKED/);
});

test("a session outlives its tokens and an outage of the provider, and ends with the account", async () => {
  provider.lifetime = 4;
  await ui.visit("topics/orders");
  await signOn("alice");
  await ui.seen("the first order");
  const alice = await copyOfSession();
  const status = async () => (await alice("api/console")).status;
  // This provider ends the session if a refresh token is used twice.
  await eventually(
    "tokens are renewed",
    async () => (await Promise.all([1, 2, 3].map(status))) && provider.renewals > 1,
  );
  await mainstem(["produce", "orders", "the second order", ...admin]);
  await ui.seen("the second order");
  if (LONG) {
    provider.isDown = true;
    await eventually("the token has expired", async () => (await status()) === 503);
    provider.isDown = false;
    await eventually("the session goes on", async () => (await status()) === 200);
  }
  provider.disabled.add("alice");
  await eventually("the session ends", async () => (await status()) === 401);
  await ui.seen("Your session has ended");
  assert.equal(await ui.page.getByText("the first order").count(), 0);
  assertQuiet(/status of 503|ERR_INCOMPLETE_CHUNKED/);
});

test("a client without a secret signs on, and a token for another audience is explained", async () => {
  provider.lifetime = 600;
  await ui.page.context().clearCookies();
  await startBehindProxy("public", [
    ...admin,
    "-X",
    "mainstem.console.oidc.parameter.resource=urn:other",
  ]);
  await ui.page.goto(`${origin}/public/`);
  await ui.page.getByLabel("Password").waitFor();
  await signOn("bob");
  await ui.seen("The cluster does not take your access token");
  assertQuiet(/status of 403/);
});
