/** Creates and removes a demo: generated orders and customers, and SQL that adds them up. */
/** @import { Overview } from "../types.js" */
import { get, runSql, send, setup, url } from "../api.js";
import { address, go } from "../router.js";
import { announce, ask } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { button } from "../ui/layout.js";
import { whileBusy } from "../ui/running.js";
import { CONNECTORS, demoConnectors, removeDemo } from "./demo-parts.js";
import { KSQL_PIPELINE, pipeline } from "./demo-statements.js";

/** In milliseconds. */
const SCHEMA_TIMEOUT = 60_000;

/** @param {string} statements */
async function create(statements) {
  // An earlier attempt may have started some.
  const started = await demoConnectors();
  const missing = Object.keys(CONNECTORS).filter((name) => !started.includes(name));

  const { topics } = await get("api/topics");
  const taken = topics.find((/** @type {{ name: string }} */ it) => missing.includes(it.name));
  if (taken) throw new Error(`the demo needs the name ${taken.name}, which a topic has already`);

  for (const name of missing) await startConnector(name);
  await awaitSchemas();
  await runSql(statements);
}

/** Creates a connector with its topic, or neither. @param {string} name */
async function startConnector(name) {
  // The customers are written only once.
  const configs = name === "demo_customers" ? { "retention.ms": "-1" } : {};
  await send("POST", "api/topics", { name, partitions: 3, configs });

  try {
    await send("PUT", url`connect/${setup.connect[0]}/connectors/${name}/config`, {
      "connector.class": "io.confluent.kafka.connect.datagen.DatagenConnector",
      "kafka.topic": name,
      "key.converter": "org.apache.kafka.connect.storage.StringConverter",
      "value.converter": "io.confluent.connect.avro.AvroConverter",
      ...CONNECTORS[name],
    });
  } catch (error) {
    await send("DELETE", url`api/topics/${name}`);
    throw error;
  }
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

export function demoOffer() {
  const problem = h("div");
  let isBusy = false;

  /** @param {HTMLElement} pressed @param {string} statements */
  const start = async (pressed, statements) => {
    // The other button may be at work.
    if (isBusy) return;
    isBusy = true;
    await whileBusy(pressed, problem, async () => {
      await create(statements);
      announce("The demo is running.");
      if (element.isConnected) go(address(["flow"]));
    });
    isBusy = false;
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
    "This deletes the demo's topics with their records, and its connectors, schemas, SQL objects and SQLite file. If something of yours reads them, nothing is deleted.",
  );
  const askToRemove = () =>
    ask({
      title: "Remove the demo",
      body,
      confirm: "Remove the demo",
      isDestructive: true,
      run: removeDemo,
    });
  const removal = button("Remove the demo", askToRemove, { hidden: true });
  return {
    element,
    removal,
    /** @param {Overview} overview */
    update({ topics, hasDemoTopic }) {
      const isStarting = isBusy || (hasDemoTopic && problem.hasChildNodes());
      element.hidden = !setup.offersDemo || (topics > 0 && !isStarting);

      // Only the connectors tell whether that topic is the demo's. The next update asks again.
      if (!setup.offersDemo || !hasDemoTopic) removal.hidden = true;
      else if (removal.hidden)
        demoConnectors().then(
          (names) => (removal.hidden = names.length === 0),
          () => {},
        );
    },
  };
}
