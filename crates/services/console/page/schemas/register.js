/** The dialog that checks and registers a schema. */
/** @import { SchemaVersion } from "../types.js" */
import { Failure, explain, get, send, url } from "../api.js";
import { address, go } from "../router.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, fieldRow, input, select, textArea } from "../ui/form.js";
import { pretty } from "../ui/json.js";
import { button, callout, withCode } from "../ui/layout.js";

/** @type {Record<string, string>} */
const FORMATS = { AVRO: "Avro", JSON: "JSON Schema", PROTOBUF: "Protobuf" };

/** @param {SchemaVersion} version */
export function formatName({ schemaType = "AVRO" }) {
  return FORMATS[schemaType] ?? schemaType;
}

/** Returns the sentence in a message such as `{errorType:'…', description:'…', additionalInfo:'…'}`. @param {string} message */
function reason(message) {
  if (/^\{(oldSchema|oldSchemaVersion|validateFields|compatibility)\b/.test(message)) return "";
  const description = /description: ?["']([^]*?)["'](, \w+:|\}$)/.exec(message)?.[1] ?? message;
  // Mainstem's registry has advice there, and Confluent's a single name.
  const advice = /additionalInfo:'(\S+ [^]*)'\}$/.exec(message)?.[1];
  return advice ? `${description}; ${advice}` : description;
}

/** Leaves the old schema out of a registry's refusal, and keeps its reasons. @param {unknown} error @returns {never} */
function shortened(error) {
  const details =
    error instanceof Failure && error.status === 409 && /details: \[([^]*)\]/.exec(error.message);
  if (!details) throw error;
  const reasons = details[1].split(/, (?=\{\w+:)/).map(reason);
  throw new Error(
    ["the schema is not compatible", ...reasons.filter(Boolean)].map(explain).join(" "),
  );
}

/** Returns the versions of a subject, which need not exist. @param {string} subject @returns {Promise<number[]>} */
async function versionsOf(subject) {
  const subjects = await get(url`registry/subjects?subjectPrefix=${subject}`);
  return subjects.includes(subject) ? get(url`registry/subjects/${subject}/versions`) : [];
}

/**
 * Fails if a registration has added no version. A registry answers a known schema with its id, as if it were new.
 * @param {string} subject @param {number} id @param {number[]} earlier The versions before the registration.
 */
async function requireNewVersion(subject, id, earlier) {
  if (earlier.length === 0) return;

  /** @type {{ subject: string, version: number }[]} */
  const uses = await get(url`registry/schemas/ids/${id}/versions`).catch(() => []);
  const known = uses.find((use) => use.subject === subject && earlier.includes(use.version));
  if (known)
    throw new Error(`this schema is version ${known.version} already, so no version was added`);
}

/** @param {SchemaVersion} [latest] The version that the new one begins as. */
export function registerSchema(latest) {
  const subject = input({
    required: true,
    value: latest?.subject,
    disabled: latest !== undefined,
    placeholder: "orders-value",
  });
  const format = select(Object.entries(FORMATS), latest?.schemaType);
  const verdict = h("div", { "aria-live": "polite" });
  const text = textArea(latest ? pretty(latest.schema) : "", {
    rows: 14,
    required: true,
    autofocus: latest !== undefined,
    oninput: () => fill(verdict),
  });
  const name = () => latest?.subject ?? subject.value.trim();
  const schema = () => ({
    schemaType: format.value,
    schema: text.value,
    references: latest?.references ?? [],
  });

  const check = async () => {
    if (!text.form?.reportValidity()) return;
    try {
      const { is_compatible, messages = [] } = await send(
        "POST",
        url`registry/compatibility/subjects/${name()}/versions?verbose=true`,
        schema(),
      );
      const reasons = /** @type {string[]} */ (messages)
        .map(reason)
        .filter(Boolean)
        .map((it) => h("p", {}, withCode(explain(it))));
      fill(
        verdict,
        is_compatible
          ? callout("good", "The schema is compatible.")
          : callout("warning", h("strong", {}, "The schema is not compatible."), reasons),
      );
    } catch (error) {
      const isFirst = error instanceof Failure && error.status === 404;
      fill(
        verdict,
        isFirst
          ? callout("plain", "This will be the subject's first version.")
          : callout("bad", withCode(explain(error))),
      );
    }
    verdict.scrollIntoView({ block: "nearest" });
  };
  ask({
    title: latest ? `New version of ${latest.subject}` : "Register a schema",
    body: [
      fieldRow(
        field("Subject", subject, !latest && "TOPIC-value or TOPIC-key"),
        field("Format", format),
      ),
      field("Schema", text),
      verdict,
    ],
    confirm: "Register",
    buttons: button("Check compatibility", check),
    run: async () => {
      fill(verdict);
      // Writing a subject needs no right to read it.
      const earlier = await versionsOf(name()).catch(() => []);
      const { id } = await send("POST", url`registry/subjects/${name()}/versions`, schema()).catch(
        shortened,
      );
      await requireNewVersion(name(), id, earlier);
      go(address(["schemas", name()]));
      return `The schema has the id ${id}.`;
    },
  });
}
