/** Creates and removes a demo: generated orders and customers, and SQL that adds them up. It uses the public APIs only. */
/** @import { Overview } from "../types.js" */
import { Failure, explain, get, runSql, send, setup, url } from "../api.js";
import { address, go } from "../router.js";
import { announce, ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { button, callout } from "../ui/layout.js";
import { DROP_KSQL_PIPELINE, DROP_PIPELINE, KSQL_PIPELINE, pipeline } from "./demo-statements.js";

/** In milliseconds. */
const SCHEMA_TIMEOUT = 60_000;

/** Each has a topic of its own name. */
const CONNECTORS = {
  demo_customers: { quickstart: "shop_customers", "max.interval": "0", iterations: "40" },
  demo_orders: { quickstart: "shop_orders", "max.interval": "200" },
};

/** @param {Promise<unknown>} request */
function unlessMissing(request) {
  return request.catch((error) => {
    if (!(error instanceof Failure && error.status === 404)) throw error;
  });
}

/** @param {string} statements */
async function create(statements) {
  const { topics } = await get("api/topics");
  for (const [name, settings] of Object.entries(CONNECTORS)) {
    const exists = topics.some((/** @type {{ name: string }} */ topic) => topic.name === name);
    // The customers are written only once.
    const configs = name === "demo_customers" ? { "retention.ms": "-1" } : {};
    if (!exists) await send("POST", "api/topics", { name, partitions: 3, configs });
    await send("PUT", url`connect/${setup.connect[0]}/connectors/${name}/config`, {
      "connector.class": "io.confluent.kafka.connect.datagen.DatagenConnector",
      "kafka.topic": name,
      "key.converter": "org.apache.kafka.connect.storage.StringConverter",
      "value.converter": "io.confluent.connect.avro.AvroConverter",
      ...settings,
    });
  }
  await awaitSchemas();
  await runSql(statements);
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
  // Beside the demo in ksqlDB's dialect, a schema of this name would be somebody's own.
  const [{ rows }] = await send("POST", "sql/ksql?adhoc=true", { ksql: "SHOW SOURCES;" });
  const hasPipeline = rows.some(
    (/** @type {string[]} */ [name, , topic]) =>
      name === "demo.customers" && topic === "demo_customers",
  );
  if (hasPipeline) await runSql(DROP_PIPELINE);
  await runSql(DROP_KSQL_PIPELINE);

  for (const name of Object.keys(CONNECTORS)) {
    // Without its offsets, a connector of the same name begins again.
    const path = url`connect/${setup.connect[0]}/connectors/${name}`;
    await unlessMissing(send("PUT", `${path}/stop`).then(() => send("DELETE", `${path}/offsets`)));
    await unlessMissing(send("DELETE", path));
  }

  // The topic of the orders goes last, because it says that there is a demo.
  for (const name of ["demo_totals", "demo_sales", "demo_customers", "demo_orders"]) {
    await unlessMissing(send("DELETE", url`registry/subjects/${name}-value`));
    await unlessMissing(send("DELETE", url`api/topics/${name}`));
  }
  return "The demo was removed.";
}

export function demoOffer() {
  const problem = h("div");
  let isBusy = false;

  /** @param {HTMLElement} pressed @param {string} statements */
  const start = async (pressed, statements) => {
    if (isBusy) return;
    isBusy = true;
    pressed.ariaBusy = "true";
    fill(problem);

    try {
      await create(statements);
      announce("The demo is running.");
      if (element.isConnected) go(address(["flow"]));
    } catch (error) {
      fill(problem, callout("bad", explain(error)));
    }
    isBusy = false;
    pressed.ariaBusy = null;
  };

  /** @type {HTMLElement} */
  const starter = button(
    "Run a demo pipeline",
    () => start(starter, pipeline(setup.demoDatabase)),
    { class: "main", icon: "play" },
  );
  /** @type {HTMLElement} */
  const ksqlStarter = button("Start the demo", () => start(ksqlStarter, KSQL_PIPELINE));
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
        "Generated orders flow from a source through a materialized view",
        setup.demoDatabase && " into a SQLite file",
        ". One click removes the demo again.",
      ),
      h("p", { class: "quiet" }, "Coming from ksqlDB? ", ksqlStarter, " in its dialect."),
      problem,
    ),
    starter,
  );

  const body = h(
    "p",
    {},
    "This deletes the demo's topics with their records, and its connectors, schemas and SQL objects. A sink's file stays in the data folder.",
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
      const isStarting = isBusy || (hasDemo && problem.hasChildNodes());
      element.hidden = !setup.offersDemo || (topics > 0 && !isStarting);
      removal.hidden = !setup.offersDemo || !hasDemo;
    },
  };
}
