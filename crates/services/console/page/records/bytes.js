/** The bytes behind a key, a value or a header that is neither cut nor masked. */
/** @import { Field, Input, KafkaRecord } from "../types.js" */

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns what makes the server write the same bytes. @param {Field | null} field @returns {Input | null} */
export function exactCopy(field) {
  if (!field) return null;
  return field.base64 === undefined
    ? { format: "text", text: field.text }
    : { format: "base64", text: field.base64 };
}

/** Returns the bytes as text, or `null` if they are not UTF-8. @param {Field} field */
export function storedText({ text, base64 }) {
  if (base64 === undefined) return text;
  try {
    return UTF8.decode(Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0)));
  } catch {
    return null;
  }
}

/** @param {KafkaRecord} record */
export function isMasked({ key, value, headers }) {
  return [key, value, ...headers.map((header) => header.value)].some((field) => field?.isMasked);
}
