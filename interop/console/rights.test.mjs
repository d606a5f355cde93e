// A console on a cluster with users and ACLs, a read-only console, and a broker that goes away.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import {
  Client,
  eventually,
  freePort,
  mainstem,
  scratch,
  start,
  startConsole,
} from "./platform.mjs";

const settings = join(scratch, "server.properties");
/** Stands for a Connect worker, with or without a login, and notes the requests that pass it. */
const requests = [];
const worker = createServer((request, response) => {
  const isRefused = request.url.startsWith("/closed") && !request.headers.authorization;
  if (request.method !== "GET")
    requests.push([request.method, request.url, request.headers.authorization]);
  response.writeHead(isRefused ? 401 : 200, { "Content-Type": "text/html" }).end("{}");
});
let broker, server, cluster, workers, admin, ui;

before(async () => {
  const port = await freePort();
  const module = "org.apache.kafka.common.security";
  writeFileSync(
    settings,
    `listeners=SASL_PLAINTEXT://127.0.0.1:${port}
    mainstem.admin.listener=127.0.0.1:${await freePort()}
    log.dirs=${join(scratch, "data")}
    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
    sasl.mechanism.inter.broker.protocol=PLAIN
    security.inter.broker.protocol=SASL_PLAINTEXT
    listener.name.sasl_plaintext.plain.sasl.jaas.config=${module}.plain.PlainLoginModule required username="admin" password="secret" user_admin="secret";
    listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=${module}.scram.ScramLoginModule required;
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    super.users=User:admin
    mainstem.audit.topic.enable=true
    offsets.topic.num.partitions=1
    offsets.topic.replication.factor=1`,
  );
  broker = await start(["server", settings]);
  const login = [
    "security.protocol=SASL_PLAINTEXT",
    "sasl.mechanism=PLAIN",
    "sasl.username=admin",
    "sasl.password=secret",
  ];
  cluster = ["-b", `127.0.0.1:${port}`, ...login.flatMap((setting) => ["-X", setting])];
  await eventually(
    "the broker serves",
    async () => (await mainstem(["topic", "list", ...cluster])) !== undefined,
  );
  await once(worker.listen(0, "127.0.0.1"), "listening");
  workers = ["open", "closed"].flatMap((name) => [
    "--connect",
    `${name}=http://127.0.0.1:${worker.address().port}/${name}`,
  ]);
  server = await startConsole([...cluster, ...workers]);
  admin = new Client(server.console, "admin:secret");
  for (const name of ["shop-orders", "salaries"]) {
    await admin.send("POST", "api/topics", { name });
    await admin.send("POST", `api/topics/${name}/records`, {
      value: { format: "text", text: `in ${name}` },
    });
  }
  const offsets = ["shop-orders", "salaries"].map((topic) => ({
    topic,
    partition: 0,
    offset: "0",
  }));
  for (const id of ["shop", "payroll"])
    await admin.send("POST", `api/group/offsets?id=${id}`, offsets);
  ui = await openBrowser(server.console);
});

/** @param {string} user @param {string} password */
async function signIn(user, password) {
  await ui.page.getByLabel("User name").fill(user);
  await ui.page.getByLabel("Password").fill(password);
  await ui.page.keyboard.press("Enter");
}

after(async () => {
  await Promise.all([ui?.close(), server?.stop(), broker?.stop()]);
  worker.close();
});

test("each cluster of a console has its own login", async (context) => {
  const settings = [
    `bootstrap.servers=${cluster[1]}`,
    ...cluster.filter((word) => word.includes("=")),
  ];
  const second = settings.flatMap((setting) => ["-X", `mainstem.console.cluster.b.${setting}`]);
  const both = await startConsole([...cluster, ...second]);
  context.after(() => both.stop());
  const roots = [both.console, `${both.console}/clusters/b`];
  for (const root of roots) {
    const { headers } = await new Client(root, "admin:secret").fetch("POST", "login");
    const [cookie] = headers.get("set-cookie").split(";");
    for (const other of roots) {
      assert.equal(
        (await fetch(`${other}/api/topics`, { headers: { cookie } })).status,
        other === root ? 200 : 401,
      );
    }
  }
});

test("a password begins a session, and signing out ends it with its live tail", async () => {
  await admin.send("POST", "api/users", {
    name: "zoë",
    password: "ü:1",
    mechanisms: ["SCRAM-SHA-512"],
  });
  await ui.visit("topics/salaries");
  await signIn("admin", "wrong");
  await ui.seen("The user name or the password is wrong.");
  await ui.assertUsable();
  await signIn("zoë", "ü:1");
  await ui.seen("You may not see this");
  await ui.press("Sign out");
  await admin.send("DELETE", "api/users?name=zo%C3%AB");
  await signIn("admin", "secret");
  await ui.seen("Signed in as admin");

  const [{ name, value }] = await ui.page.context().cookies();
  const request = (/** @type {string} */ path) =>
    fetch(`${server.console}/${path}`, { headers: { Cookie: `${name}=${value}` } });
  const tail = await request("api/topics/salaries/records?from=live");
  assert.equal(tail.status, 200);
  await ui.press("Sign out");
  await ui.seen("Sign in to Mainstem");
  assert.equal((await request("api/topics")).status, 401);
  if (process.env.LONG) await assert.rejects(tail.text());
  // On a busy machine the server has ended the tail by now.
  else await tail.body.cancel().catch(({ message }) => assert.equal(message, "terminated"));
  await signIn("admin", "secret");
  await ui.seen("Signed in as admin");
  ui.assertQuiet(/status of 40[13]/);
});

test("an administrator creates a user, ACLs and a quota", async () => {
  const { page, dialog, visit, seen, press, follow, confirm } = ui;
  await visit("security");
  await seen("Signed in as admin");
  await press("Create user");
  await ui.type("alice\twonder");
  await confirm("Create user");
  await follow("alice");
  await press("Create ACLs");
  await ui.type("alice\t\tshop-*\tshop");
  await seen("Allow User:alice to read: Each topic that begins with shop-", dialog);
  await confirm("Create ACLs");
  await page.getByRole("cell", { name: "Group shop", exact: true }).waitFor();
  await page.getByLabel("User", { exact: true }).fill("alice");
  await page.getByLabel("Resource name").fill("salaries");
  await press("Check");
  await seen("Denied.");
  await page.getByLabel("Readers of").fill("shop-orders");
  await press("List readers");
  await page.getByRole("cell", { name: /ALLOW User:alice .* allows it/ }).waitFor();
  await ui.assertUsable();
  await follow("Quotas");
  await press("Set quota");
  await ui.type("\talice\t1048576");
  await confirm("Save");
  await seen("Produce 1 MiB/s");
  assert.match(await mainstem(["quota", "list", ...cluster]), /alice.*producer_byte_rate.*1048576/);
  await eventually(
    "it is logged",
    async () => (await admin.get("api/audit?text=PREFIXED:shop-")).matches > 0,
  );
  await follow("Audit");
  await page.getByLabel("Contains").fill("CreateAcls");
  await press("Search");
  await page
    .getByRole("cell", { name: /TOPIC:PREFIXED:shop-; ALLOW User:alice/ })
    .first()
    .waitFor();
  await ui.look("audit");
  await ui.assertUsable();
  ui.assertQuiet();
});

test("a stranger gets nothing", async () => {
  for (const path of [
    "api/console",
    "api/topics",
    "api/topics/salaries/records",
    "metrics",
    "connect/open/connectors",
  ]) {
    assert.equal(await new Client(server.console).status("GET", path), 401, path);
  }
  assert.equal(await new Client(server.console, "admin:wrong").status("GET", "api/topics"), 401);
  const response = await new Client(server.console).fetch("POST", "login");
  assert.deepEqual([response.status, response.headers.get("Set-Cookie")], [401, null]);
  assert.match(response.headers.get("WWW-Authenticate"), /^Basic/);
});

test("a user sees and does only what the ACLs allow", async () => {
  const alice = new Client(server.console, "alice:wonder");
  await eventually("the lag is sampled", async () =>
    (await admin.get("api/groups")).groups.every(({ pace }) => pace.lag === 2),
  );
  const { topics } = await alice.get("api/topics");
  assert.deepEqual(
    topics.map(({ name, records, size, groups }) => [name, records, size, groups]),
    [["shop-orders", 1, null, 1]],
  );
  assert.equal((await alice.get("api/groups")).groups[0].pace.lag, 1);
  assert.equal((await alice.records("shop-orders"))[0].value.text, "in shop-orders");
  for (const path of [
    "overview",
    "groups",
    "group?id=shop",
    "topics/shop-orders",
    "findings",
    "brokers",
  ]) {
    assert.doesNotMatch(JSON.stringify(await alice.get(`api/${path}`)), /salaries|payroll/, path);
  }
  for (const [method, path, body] of [
    ["GET", "api/topics/salaries"],
    ["GET", "api/topics/salaries/records"],
    ["GET", "api/group?id=payroll"],
    ["GET", "api/acls"],
    ["GET", "api/users"],
    ["GET", "metrics"],
    ["POST", "api/topics", { name: "shop-new" }],
    ["POST", "api/topics/shop-orders/records", {}],
    ["POST", "api/topics/shop-orders/empty", { 0: "1" }],
    ["POST", "api/topics/shop-orders/configs", { "retention.ms": "1" }],
    ["POST", "api/users", { name: "admin", password: "mine", mechanisms: ["SCRAM-SHA-512"] }],
    ["DELETE", "api/topics/shop-orders"],
    ["DELETE", "connect/open/connectors/a"],
  ]) {
    assert.equal(await alice.status(method, path, body), 403, `${method} ${path}`);
  }
  // A server with a login judges the caller itself. One without gets no password.
  await alice.send("DELETE", "connect/closed/connectors/a%2Fb");
  const response = await admin.fetch("DELETE", "connect/open/connectors/c");
  assert.equal(response.headers.get("Content-Type"), "application/json");
  assert.deepEqual(requests.splice(0), [
    ["DELETE", "/closed/connectors/a%2Fb", alice.headers.Authorization],
    ["DELETE", "/open/connectors/c", undefined],
  ]);
  for (const path of ["connect/other/connectors", "registry/subjects", "sql/info"])
    assert.equal(await admin.status("GET", path), 404);
});

test("a read-only console changes nothing, and offers no change", async (context) => {
  const readOnly = await startConsole([...cluster, ...workers, "--read-only"]);
  context.after(() => readOnly.stop());
  const client = new Client(readOnly.console, "admin:secret");
  assert.equal((await client.records("salaries")).length, 1);
  for (const [method, path, body] of [
    ["DELETE", "api/topics/salaries"],
    ["POST", "api/topics/salaries/records", {}],
    ["DELETE", "api/group?id=shop"],
    ["PUT", "connect/open/connectors/a/pause"],
  ]) {
    assert.equal(await client.status(method, path, body), 403, path);
  }
  assert.deepEqual(requests, []);
  await ui.page.goto(`${readOnly.console}/topics/salaries`);
  await signIn("admin", "secret");
  await ui.seen("in salaries");
  assert.equal(await ui.page.getByRole("button", { name: /Delete|Empty|Produce/ }).count(), 0);
  await ui.page.goto("about:blank");
  ui.assertQuiet(new RegExp(`a request to ${readOnly.console}`), /status of 401/);
});

test("a server with a private issuer is reached with a trust store, and not without", async (context) => {
  const folder = join(scratch, "certificates");
  await mainstem(["security", "init", folder]);
  const pem = readFileSync(join(folder, "node-1/node.pem"));
  const secure = createSecureServer({ key: pem, cert: pem }, (_, response) => response.end("[]"));
  await once(secure.listen(0, "localhost"), "listening");
  context.after(() => secure.close());
  const url = `https://localhost:${secure.address().port}`;
  const trust = (/** @type {string} */ prefix) => [
    "-X",
    `${prefix}.ssl.truststore.location=${join(folder, "ca.pem")}`,
  ];
  for (const [prefix, expected] of [
    ["mainstem.console", [200, 200]],
    ["schema.registry", [200, 503]],
  ]) {
    const other = await startConsole([
      ...cluster,
      "--registry",
      url,
      "--connect",
      url,
      ...trust(prefix),
    ]);
    context.after(() => other.stop());
    const status = (/** @type {string} */ path) =>
      new Client(other.console, "admin:secret").status("GET", path);
    assert.deepEqual(
      [await status("registry/subjects"), await status("connect/default/connectors")],
      expected,
    );
  }
});

test("an administrator deletes an ACL and a user", async () => {
  await ui.visit("security?tab=acls");
  await ui.press("Delete: Allow User:alice to read: Group shop");
  await ui.confirm("Delete ACL");
  await ui.follow("Users");
  await ui.press("Password of alice");
  await ui.type("other");
  await ui.confirm("Change password");
  await ui.press("Delete alice");
  await ui.confirm("Delete user");
  await ui.seen("No users with passwords");
  assert.deepEqual(
    (await admin.get("api/acls")).acls.map(({ name }) => name),
    ["shop-"],
  );
  ui.assertQuiet();
});

test("an administrator hands a connector over", async (context) => {
  const [file, address] = [
    join(scratch, "worker.properties"),
    `http://127.0.0.1:${await freePort()}`,
  ];
  const login = cluster.filter((word) => word.includes("="));
  const lines = ["", "producer.", "consumer.", "admin."].flatMap((prefix) =>
    login.map((it) => prefix + it),
  );
  lines.push(
    `bootstrap.servers=${cluster[1]}`,
    `listeners=${address}`,
    "mainstem.http.authentication=cluster",
  );
  lines.push(`offset.storage.file.filename=${file}.offsets`);
  lines.push(
    ...["key", "value"].map(
      (side) => `${side}.converter=org.apache.kafka.connect.json.JsonConverter`,
    ),
  );
  writeFileSync(file, lines.join("\n"));
  await mainstem([
    "acl",
    "allow",
    "bob",
    "all",
    "--topic",
    "shop-*",
    "--group",
    "connect-shop-*",
    ...cluster,
  ]);
  const servers = [
    await start(["connect", "run", file]),
    await startConsole([...cluster, "--connect", address]),
  ];
  context.after(() => Promise.all(servers.map((it) => it.stop())));
  const config = {
    "connector.class": "Datagen",
    "kafka.topic": "shop-orders",
    quickstart: "users",
  };
  const connector = { name: "shop-users", config, initial_state: "STOPPED" };
  await eventually("it is created", () =>
    new Client(address, "admin:secret").send("POST", "connectors", connector),
  );
  const previous = ui.page.url();
  await ui.page.goto(`${servers[1].console}/connectors/default/shop-users`);
  await signIn("admin", "secret");
  await ui.seen("Owned by User:admin");
  await ui.press("Hand over");
  await ui.dialog.getByLabel("New owner").fill("User:bob");
  await ui.confirm("Hand over");
  await ui.seen("Owned by User:bob");
  await ui.look("owner");
  await ui.page.goto(previous);
  ui.assertQuiet(new RegExp(`^a request to ${servers[1].console}/`), /status of 401/);
});

test("a name is trimmed, and a login sees neither more nor less for a mask", async (context) => {
  const masking = await startConsole([...cluster, "--mask", "staff=email"]);
  const own = await openBrowser(masking.console);
  context.after(() => Promise.all([own.close(), masking.stop()]));
  const enter = async (user, password) => {
    await own.page.getByLabel("User name").focus();
    await own.page.keyboard.type(user);
    await own.page.keyboard.press("Tab");
    await own.page.keyboard.type(`${password}\n`);
    await own.seen(`Signed in as ${user}`);
  };

  await admin.send("POST", "api/topics", { name: "staff" });
  await mainstem(["produce", "staff", '{"name":"Ada","email":"private"}', ...cluster]);
  await admin.send("POST", "api/users", {
    name: "carol",
    password: "hers",
    mechanisms: ["SCRAM-SHA-512"],
  });
  const rule = {
    principal: "User:carol",
    host: "*",
    operation: "READ",
    resourceType: "TOPIC",
    patternType: "LITERAL",
  };
  await admin.send("POST", "api/acls", [
    { ...rule, permission: "ALLOW", name: "staff" },
    { ...rule, permission: "DENY", name: "staff " },
  ]);

  await own.visit("topics/staff");
  await enter("carol", "hers");
  await own.seen("Ada");
  assert.doesNotMatch(await own.page.content(), /private/);
  await own.press("Produce record");
  await own.type("mine");
  await own.press("Produce", own.dialog);
  const refusal = await own.dialog.getByRole("alert").innerText();
  assert.match(refusal, /staff/);
  assert.doesNotMatch(refusal, /cluster/i);
  await own.press("Cancel", own.dialog);

  await own.press("Sign out");
  await enter("admin", "secret");
  await own.visit("security?tab=acls");
  await own.page.getByRole("cell", { name: "Topic staff␣", exact: true }).waitFor();
  await own.press("Create ACLs");
  await own.type("carol ");
  await own.dialog.getByLabel("Purpose").selectOption("other");
  await own.dialog.getByLabel("Permission").selectOption("DENY");
  await own.dialog.getByLabel("Resource name").fill("staff ");
  await own.confirm("Create ACLs");

  const carol = new Client(server.console, "carol:hers");
  await eventually(
    "the broker refuses her",
    async () => (await carol.status("GET", "api/topics/staff/records")) === 403,
  );
  own.assertQuiet(/status of 40[13]|ERR_INCOMPLETE_CHUNKED/);
});

// It waits for timeouts.
const longTest = process.env.LONG ? test : () => {};

longTest("a page says that the broker is away, and continues when it is back", async () => {
  await ui.visit("topics/salaries");
  await ui.seen("in salaries");
  await broker.stop();
  await ui.seen("This is the last known state");
  broker = await start(["server", settings]);
  await eventually(
    "the broker takes a record",
    async () => (await mainstem(["produce", "salaries", "afterwards", ...cluster])) !== undefined,
  );
  await ui.seen("afterwards");
  await ui.page.getByRole("alert").first().waitFor({ state: "detached" });
  assert.equal(await ui.page.getByText("in salaries").count(), 1);
  ui.assertQuiet(/status of 503|ERR_INCOMPLETE_CHUNKED/);
});
