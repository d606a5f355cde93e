/** Finds the records of a topic page by page, and follows it. It draws nothing. */
/** @import { KafkaRecord, Partition, Progress, RecordEvent } from "../types.js" */
import { Failure, lines, url } from "../api.js";

const PAGE = 50;
/** A live tail drops the oldest records beyond this. */
const MAX_LIVE_RECORDS = 500;

/** @param {string} topic @param {Record<string, string>} parameters @param {AbortSignal} signal @returns {AsyncGenerator<RecordEvent>} */
export async function* events(topic, parameters, signal) {
  const query = new URLSearchParams({ form: "readable", ...parameters });
  for await (const event of lines(`${url`api/topics/${topic}/records`}?${query}`, signal)) {
    if (event.error) throw new Failure(503, event.error);
    yield event;
    if (event.end) return;
  }
  throw new Failure(0, "The connection to the console's server broke.");
}

export const HELD_BACK =
  "An open transaction holds back newer records. To see them, include uncommitted records under Options.";

/** Whether the list has only a part of the record. @param {KafkaRecord} record */
export function isCut({ key, value, headers, hasMoreHeaders }) {
  return (
    hasMoreHeaders ||
    [key, value, ...headers.map((header) => header.value)].some((field) => field?.isCut)
  );
}

export class Search {
  /** @type {KafkaRecord[]} */
  records = [];
  /** @type {"searching" | "live" | "idle"} */
  state = "idle";
  /** What remains to be searched: `undefined` before the first round, and "" at the end. @type {string | undefined} */
  cursor;
  /** Whether a live tail has pushed records out of the list, so that older ones no longer follow its end. */
  hasDropped = false;
  scanned = 0;
  /** Records that match, and came too fast for a live tail. */
  omitted = 0;
  /** The share of the remaining offsets that the present response has searched. */
  done = 0;
  /** @type {string[]} */
  notes = [];
  warning = "";
  /** @type {Failure | undefined} */
  failure;
  /** Whether the latest request was that of a live tail. */
  wasLive = false;
  /** The part of `scanned` that lies before the cursor. The rest is read again after a break. */
  #settled = 0;
  #tail = "";
  /** The offsets that open transactions held back at the start, written as a cursor. */
  #held = "";
  #abort = new AbortController();
  #onchange;

  /** @param {string} topic @param {Record<string, string>} parameters Those of the route for records. @param {() => void} onchange */
  constructor(topic, parameters, onchange) {
    this.topic = topic;
    this.parameters = parameters;
    this.#onchange = onchange;
  }

  /** Whether an open transaction hides records that the live tail has not reached since. */
  get isHeldBack() {
    const starts = (/** @type {string} */ cursor) => cursor.match(/\d+_\d+(?=_)/g) ?? [];
    const tail = new Set(starts(this.#tail));
    return starts(this.#held).some((start) => tail.has(start));
  }

  stop() {
    this.#abort.abort();
    this.state = "idle";
    this.scanned = this.#settled;
    this.#onchange();
  }

  /** Searches until a page is full or the topic ends. Returns whether it was neither stopped nor has failed. */
  async loadPage() {
    const signal = this.#begin("searching");
    const wanted = this.records.length + PAGE;
    while (this.cursor !== "" && this.records.length < wanted && !this.failure && !signal.aborted) {
      const parameters = {
        ...this.parameters,
        limit: String(wanted - this.records.length),
        ...(this.cursor && { cursor: this.cursor }),
      };
      await this.#read(parameters, signal, (records, cursor) => {
        this.records = [...this.records, ...records];
        this.cursor = cursor;
      });
    }
    if (signal.aborted) return false;
    this.stop();
    return !this.failure;
  }

  /** Adds new records at the top until it is stopped or fails. The next call continues where it was. */
  async follow() {
    if (!this.#tail) return;
    const signal = this.#begin("live");
    const parameters = { ...this.parameters, from: "live", cursor: this.#tail };
    await this.#read(parameters, signal, (records, cursor) => {
      const limit = Math.max(MAX_LIVE_RECORDS, this.records.length);
      this.hasDropped ||= records.length + this.records.length > limit;
      this.records = [...records, ...this.records].slice(0, limit);
      this.#tail = cursor;
    });
    if (!signal.aborted) this.stop();
  }

  /** Removes the records that the topic no longer has. Returns whether there were any. @param {Partition[]} partitions */
  dropDeleted(partitions) {
    const starts = new Map(partitions.map(({ index, start }) => [index, BigInt(start ?? 0)]));
    const kept = this.records.filter(
      ({ partition, offset }) => BigInt(offset) >= (starts.get(partition) ?? 0n),
    );
    if (kept.length === this.records.length) return false;

    this.records = kept;
    return true;
  }

  /** Returns a record with all its bytes. @param {KafkaRecord} record @param {AbortSignal} signal */
  async whole(record, signal) {
    if (!isCut(record)) return record;
    const { keyFormat = "auto", valueFormat = "auto", form = "readable" } = this.parameters;
    const position = {
      from: "offset",
      at: record.offset,
      partition: String(record.partition),
      limit: "1",
    };
    for await (const event of events(
      this.topic,
      { ...position, keyFormat, valueFormat, form, uncommitted: "true", whole: "true" },
      signal,
    )) {
      if (event.record?.offset === record.offset) return event.record;
    }
    throw new Failure(404, `the record at offset ${record.offset} was deleted meanwhile`);
  }

  /** @param {"searching" | "live"} state */
  #begin(state) {
    this.#abort.abort();
    this.#abort = new AbortController();
    this.state = state;
    this.wasLive = state === "live";
    this.failure = undefined;
    this.#onchange();
    return this.#abort.signal;
  }

  /**
   * Reads one response. Records are taken together with the cursor behind them, so none is shown twice after a break.
   * @param {Record<string, string>} parameters @param {AbortSignal} signal @param {(records: KafkaRecord[], cursor: string) => void} take
   */
  async #read(parameters, signal, take) {
    const before = { scanned: this.#settled, omitted: this.omitted };
    let isAtCursor = false;
    /** @type {KafkaRecord[]} */
    const records = [];
    try {
      for await (const { start, record, cursor, progress, warning } of events(
        this.topic,
        parameters,
        signal,
      )) {
        if (signal.aborted) return;
        this.failure = undefined;
        if (start) [this.#tail, this.#held] = [start.tail, start.held];
        if (warning) this.warning = warning;
        if (record) records.push(record);
        if (cursor !== undefined) take(records.splice(0), cursor);
        if (progress) this.#note(progress, before, parameters.from === "live");
        if (progress && isAtCursor) this.#settled = this.scanned;
        isAtCursor = cursor !== undefined;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof Failure)) throw error;
      this.failure = error;
      this.#onchange();
    }
  }

  /** @param {Progress} progress @param {{ scanned: number, omitted: number }} before @param {boolean} isLive */
  #note({ scanned, omitted, done, notes }, before, isLive) {
    this.scanned = before.scanned + scanned;
    this.omitted = before.omitted + omitted;
    this.done = done ?? 0;
    if (!isLive || this.notes.length === 0) this.notes = notes;
    this.#onchange();
  }
}
