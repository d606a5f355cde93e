// @ts-check
// KafkaJS with TLS and SASL. dev/harness/src/interop/security.rs says what the arguments and the output are.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const VALUE = "x".repeat(100_000);

/**
 * @param {string} folder
 * @param {string[]} login
 * @returns {import("kafkajs").KafkaConfig}
 */
const settings = (folder, [address, protocol, mechanism, user, secret]) => {
  /** @type {(name: string) => Buffer} */
  const read = (name) => readFileSync(`${folder}/${name}`);
  const own =
    mechanism === "CERTIFICATE" ? { cert: read(`${user}.pem`), key: read(`${user}.key`) } : {};
  const sasl = /** @type {import("kafkajs").SASLOptions} */ ({
    mechanism: mechanism.toLowerCase(),
    username: user,
    password: secret,
    oauthBearerProvider: async () => ({ value: secret }),
  });
  return {
    brokers: [address],
    ssl: protocol.endsWith("SSL") && { ca: read("ca.pem"), ...own },
    sasl: protocol.startsWith("SASL") ? sasl : undefined,
    connectionTimeout: 10_000,
    reauthenticationThreshold: 500,
    logLevel: logLevel.NOTHING,
  };
};

/**
 * @param {Kafka} kafka
 * @param {string} topic
 * @param {number} pauseMs
 * @returns {Promise<void>}
 */
const exchange = async (kafka, topic, pauseMs) => {
  const producer = kafka.producer();
  await producer.connect();
  for (const pause of [0, pauseMs]) {
    await sleep(pause);
    await producer.send({ topic, messages: [{ partition: 0, value: VALUE }] });
  }
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic, fromBeginning: true });
  /** @type {string[]} */
  const values = [];
  await consumer.run({
    eachMessage: async ({ message }) => void values.push(String(message.value)),
  });
  while (values.length < 2) {
    await sleep(20);
  }
  await consumer.disconnect();
  assert.ok(values.every((value) => value === VALUE));
};

/** @returns {Promise<void>} */
const main = async () => {
  const [folder, ...logins] = process.argv.slice(2);
  for (const login of logins.map((text) => text.split(","))) {
    try {
      await exchange(new Kafka(settings(folder, login)), login[5], Number(login[6]));
      console.log("ok");
    } catch (error) {
      console.log(
        `${/authentication failed/i.test(String(error)) ? "refused" : "failed"}: ${error}`,
      );
    }
  }
  process.exit(0);
};

void main();
