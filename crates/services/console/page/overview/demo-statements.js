/** The SQL of the demo, in each dialect. Both read the topics `demo_customers` and `demo_orders`. */

/**
 * Returns two sources, the views over them, and a sink.
 * The orders are added up before the join, so that the state does not grow with them.
 * @param {string | null} database The sink's SQLite file. A build without databases has none.
 */
export function pipeline(database) {
  const views = `
    CREATE SCHEMA IF NOT EXISTS demo;
    CREATE SOURCE IF NOT EXISTS demo.customers (id int PRIMARY KEY, name text, city text, level text)
      FROM KAFKA (topic = 'demo_customers', format = 'avro', key_format = 'text');
    CREATE SOURCE IF NOT EXISTS demo.orders
      (order_id bigint, customer_id int, item text, quantity int, price numeric(10, 2))
      FROM KAFKA (topic = 'demo_orders', format = 'avro');

    CREATE OR REPLACE VIEW demo.spending AS
      SELECT customer_id, sum(quantity * price) AS amount FROM demo.orders GROUP BY customer_id;
    CREATE MATERIALIZED VIEW IF NOT EXISTS demo.revenue AS
      SELECT city, sum(amount) AS total
      FROM demo.spending JOIN demo.customers ON id = customer_id GROUP BY city;`;
  if (!database) return views;

  return `${views}
    CREATE SINK IF NOT EXISTS demo.report FROM demo.revenue
      INTO JDBC (url = 'sqlite:${database.replaceAll("'", "''")}');`;
}

/** The relations of the pipeline, as the server lists them. */
export const RELATIONS = ["customers", "orders", "spending", "revenue", "report"].map(
  (name) => `demo.${name}`,
);

/** The source of the customers goes last, because it says that the pipeline exists. */
export const DROP_PIPELINE = `
  DROP SINK IF EXISTS demo.report;
  DROP MATERIALIZED VIEW IF EXISTS demo.revenue DELETE TOPIC;
  DROP VIEW IF EXISTS demo.spending;
  DROP SOURCE IF EXISTS demo.orders;
  DROP SOURCE IF EXISTS demo.customers;`;

/** Kind, name and definition, in the order of their creation. */
export const KSQL_OBJECTS = [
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

export const KSQL_PIPELINE = KSQL_OBJECTS.map(
  ([kind, name, definition]) => `CREATE ${kind} IF NOT EXISTS ${name} ${definition};`,
).join("\n");
