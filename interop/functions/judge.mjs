// Calls the functions of a template for each text on standard input.
import { readFileSync } from "node:fs";
import { WASI } from "node:wasi";

let reply;
const wasi = new WASI({ version: "preview1" });
const memory = () => Buffer.from(instance.exports.memory.buffer);
const { instance } = await WebAssembly.instantiate(readFileSync(process.argv[2]), {
  wasi_snapshot_preview1: wasi.wasiImport,
  env: { abort: () => process.exit(1) },
  mainstem_v1: {
    result: (pointer, length) => (reply = memory().toString("utf8", pointer, pointer + length)),
    null: () => (reply = null),
    fail: () => (reply = null),
  },
});
wasi.initialize(instance);

function call(name, text, convert, ...before) {
  const bytes = Buffer.from(text);
  const pointer = instance.exports.mainstem_buffer(bytes.length);
  bytes.copy(memory(), pointer);
  reply = undefined;
  const number = instance.exports[name](...before, pointer, bytes.length);
  return reply === undefined ? convert(number) : reply;
}

const results = (text) => [
  call("luhn", text, Boolean),
  call("initials", text),
  call("add_digits", text, Number, 5n),
];
console.log(JSON.stringify(JSON.parse(readFileSync(0, "utf8")).map(results)));
