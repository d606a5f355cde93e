/** Who holds the memory of the SQL server's process, which on most installations also runs a broker. */
/** @import { Column } from "../ui/table.js" */
import { getText } from "../api.js";
import { bytes } from "../ui/format.js";
import { card } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";

/** @typedef {{ name: string, samples: Record<string, number> }} MemoryPart */

const SAMPLE = /^mainstem_memory_(\w+)\{part="(\w+)"\} (\S+)$/gm;

/** @type {Column<MemoryPart>[]} */
const PARTS = [
  { title: "Part", value: ({ name }) => name },
  numberColumn("Held", ({ samples }) => samples.held_bytes, bytes),
  numberColumn("Default budget", ({ samples }) => samples.budget_bytes, bytes),
  numberColumn("Waiting", ({ samples }) => samples.waiting),
];

/** @param {string} metrics */
function partsOf(metrics) {
  /** @type {Map<string, MemoryPart>} */
  const parts = new Map();
  for (const [, metric, name, value] of metrics.matchAll(SAMPLE)) {
    const part = parts.get(name) ?? { name, samples: {} };
    part.samples[metric] = Number(value);
    parts.set(name, part);
  }
  return [...parts.values()];
}

/** @param {AbortSignal} signal */
export function memoryView(signal) {
  const label = "Memory of the SQL server's process";
  const table = new Table({ label, columns: PARTS, key: ({ name }) => name });
  const load = async () => partsOf(await getText("sql/metrics", signal));
  return live(signal, load, (parts) => table.update(parts), card(label, [], table.element), 5000);
}
