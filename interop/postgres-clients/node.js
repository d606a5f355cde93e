// Prints what node's `pg` reads. The argument is the URL of a server.
const { Client } = require("pg");

async function main() {
  const client = new Client({ connectionString: process.argv[2], statement_timeout: 60000 });
  await client.connect();
  const show = ({ command, rows, fields }) =>
    console.log(JSON.stringify([command, rows, fields.map((it) => it.dataTypeID)]));
  show(await client.query("SELECT * FROM kinds ORDER BY id"));
  for (let id = 0; id < 10; id++) {
    show(
      await client.query({
        name: "by key",
        text: "SELECT * FROM kinds WHERE id = $1",
        values: [id],
      }),
    );
  }
  const text = "SELECT id FROM orders WHERE placed > $1 AND country = ANY($2) ORDER BY id";
  show(await client.query({ text, values: [new Date(0), ["CH", "FR"]], rows: 7 }));
  await client
    .query("SELECT nothing FROM kinds")
    .catch((error) => console.log(error.code, error.position));
  await client.end();
}

main();
