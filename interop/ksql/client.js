// npm's ksqldb-client, which speaks HTTP/2. Its argument is the server's address.
const assert = require("node:assert/strict");
const KsqldbClient = require("ksqldb-client");

const good = ({ status, error, data }) => {
  assert.equal(status, 200, JSON.stringify(error));
  return data;
};

const run = async (address) => {
  const client = new KsqldbClient({
    host: `http://${address.hostname}`,
    port: Number(address.port),
  });
  await client.connect();
  const columns =
    "(id INT KEY, text STRING) WITH (KAFKA_TOPIC='node', PARTITIONS=1, VALUE_FORMAT='JSON')";
  good(await client.executeStatement(`CREATE STREAM node ${columns};`));
  good(
    await client.executeStatement(
      "CREATE TABLE node_counts AS SELECT text, COUNT(*) AS n FROM node GROUP BY text;",
    ),
  );
  for (const id of [1, 2]) {
    good(await client.insertInto("node", { id, text: "a" }));
  }
  assert.ok((await client.insertInto("node", { id: "no number" })).error);

  const rows = [];
  const take = (data) => rows.push(...(data.rows ?? []));
  const earliest = { properties: { "auto.offset.reset": "earliest" } };
  good(await client.streamQuery("SELECT * FROM node EMIT CHANGES LIMIT 2;", take, earliest));
  assert.deepEqual(rows, [
    { ID: 1, TEXT: "a" },
    { ID: 2, TEXT: "a" },
  ]);

  const count = async () =>
    good(await client.query("SELECT n FROM node_counts WHERE text = 'a';")).rows;
  let counts = await count();
  while (counts[0]?.N !== 2) {
    await new Promise((resolve) => setTimeout(resolve, 50));
    counts = await count();
  }

  assert.ok((await client.listStreams()).some(({ name }) => name === "NODE"));
  assert.equal((await client.describeSource("node")).name, "NODE");
  const refused = await client.executeStatement("DROP STREAM nothing;");
  assert.equal(refused.error.error_code, 40001);
  await client.disconnect();
};

run(new URL(process.argv[2]));
