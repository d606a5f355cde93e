/** The warning that a compacted topic has its keys in other partitions than the console would choose. */
/** @import { Input, Placement } from "../types.js" */
import { send, url } from "../api.js";

/**
 * Writing does not depend on the result, so a failure counts as no warning.
 * @param {string} topic @param {Input | null} key @returns {Promise<Placement>}
 */
export function placementOf(topic, key) {
  return send("POST", url`api/topics/${topic}/placement`, { key }).catch(() => ({
    warning: null,
    partition: null,
  }));
}
