/** Creates and removes a demo: generated orders and customers, a join, and a table of totals. It uses the public APIs only. */
/** @import { Overview } from "../types.js" */
import { Failure, explain, get, runSql, send, setup, url } from "../api.js";
import { address, go } from "../router.js";
import { announce, ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { button, callout } from "../ui/layout.js";

/** In milliseconds. */
const SCHEMA_TIMEOUT = 60_000;

/** Each has a topic of its own name. */
const CONNECTORS = {
  demo_customers: { quickstart: "shop_customers", "max.interval": "0", iterations: "40" },
  demo_orders: { quickstart: "shop_orders", "max.interval": "200" },
};

/** Kind, name and definition, in the order of their creation. */
const SOURCES = [
  [
    "TABLE",
    "demo_customers",
    "(id STRING PRIMARY KEY, name STRING, city STRING, level STRING) WITH (kafka_topic='demo_customers', value_format='AVRO')",
  ],
  [
    "STREAM",
    "demo_orders",
    "(order_id BIGINT, customer_id STRING KEY, item STRING, quantity INT, price DOUBLE) WITH (kafka_topic='demo_orders', value_format='AVRO')",
  ],
  [
    "STREAM",
    "demo_sales",
    `WITH (kafka_topic='demo_sales', value_format='JSON') AS
     SELECT o.customer_id, c.name, c.city, o.item, ROUND(o.quantity * o.price, 2) AS amount
     FROM demo_orders o JOIN demo_customers c ON o.customer_id = c.id EMIT CHANGES`,
  ],
  [
    "TABLE",
    "demo_totals",
    `WITH (kafka_topic='demo_totals', value_format='JSON') AS
     SELECT city, COUNT(*) AS orders, ROUND(SUM(amount), 2) AS total FROM demo_sales GROUP BY city EMIT CHANGES`,
  ],
];

/** @param {Promise<unknown>} request */
function unlessMissing(request) {
  return request.catch((error) => {
    if (!(error instanceof Failure && error.status === 404)) throw error;
  });
}

async function create() {
  const { topics } = await get("api/topics");
  for (const [name, settings] of Object.entries(CONNECTORS)) {
    const exists = topics.some((/** @type {{ name: string }} */ topic) => topic.name === name);
    if (!exists) await send("POST", "api/topics", { name, partitions: 3 });
    await send("PUT", url`connect/${setup.connect[0]}/connectors/${name}/config`, {
      "connector.class": "io.confluent.kafka.connect.datagen.DatagenConnector",
      "kafka.topic": name,
      "key.converter": "org.apache.kafka.connect.storage.StringConverter",
      "value.converter": "io.confluent.connect.avro.AvroConverter",
      ...settings,
    });
  }
  await awaitSchemas();
  await runSql(
    SOURCES.map(
      ([kind, name, definition]) => `CREATE ${kind} IF NOT EXISTS ${name} ${definition};`,
    ).join("\n"),
  );
}

/** SQL would register schemas of its own, and those of the connectors would then be refused. */
async function awaitSchemas() {
  for (const deadline = Date.now() + SCHEMA_TIMEOUT; Date.now() < deadline;) {
    const subjects = await get("registry/subjects");
    if (Object.keys(CONNECTORS).every((name) => subjects.includes(`${name}-value`))) return;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error("the connectors of the demo write no records; the page Connectors says why");
}

async function remove() {
  for (const name of Object.keys(CONNECTORS)) {
    // Without its offsets, a connector of the same name begins again.
    const path = url`connect/${setup.connect[0]}/connectors/${name}`;
    await unlessMissing(send("PUT", `${path}/stop`).then(() => send("DELETE", `${path}/offsets`)));
    await unlessMissing(send("DELETE", path));
  }
  for (const [kind, name] of SOURCES.toReversed()) await runSql(`DROP ${kind} IF EXISTS ${name};`);
  // The topic of the orders goes last, because it says that there is a demo.
  for (const name of ["demo_totals", "demo_sales", "demo_customers", "demo_orders"]) {
    await unlessMissing(send("DELETE", url`registry/subjects/${name}-value`));
    await unlessMissing(send("DELETE", url`api/topics/${name}`));
  }
  return "The demo was removed.";
}

export function demoOffer() {
  const problem = h("div");
  const start = async () => {
    if (starter.ariaBusy) return;
    starter.ariaBusy = "true";
    fill(problem);
    try {
      await create();
      announce("The demo is running.");
      if (element.isConnected) go(address(["flow"]));
    } catch (error) {
      fill(problem, callout("bad", explain(error)));
    }
    starter.ariaBusy = null;
  };
  const starter = button("Start the demo", start, { class: "main", icon: "play" });
  const element = h(
    "section",
    { class: "card offer-demo" },
    h(
      "div",
      {},
      h("h2", {}, "See it work"),
      h(
        "p",
        {},
        "The demo generates orders and customers, joins them with SQL, and keeps a table of totals. One click removes it again.",
      ),
      problem,
    ),
    starter,
  );
  const body = h(
    "p",
    {},
    `This deletes ${SOURCES.map(([, name]) => name).join(", ")}: the topics with their records, and their connectors, schemas and queries.`,
  );
  const askToRemove = () =>
    ask({
      title: "Remove the demo",
      body,
      confirm: "Remove the demo",
      isDestructive: true,
      run: remove,
    });
  const removal = button("Remove the demo", askToRemove, { hidden: true });
  return {
    element,
    removal,
    /** @param {Overview} overview */
    update({ topics, hasDemo }) {
      const isStarting = starter.ariaBusy !== null || (hasDemo && problem.hasChildNodes());
      element.hidden = !setup.offersDemo || (topics > 0 && !isStarting);
      removal.hidden = !setup.offersDemo || !hasDemo;
    },
  };
}
