/** Writes numbers, sizes and times for people. An unknown value is a dash. */
/** @typedef {number | null | undefined} Maybe */

export const UNKNOWN = "–";

const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {Maybe} value */
export function count(value) {
  return value == null ? UNKNOWN : WHOLE.format(value);
}

/** @param {number} value @param {string} noun */
export function counted(value, noun) {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** Returns `1.23K` for 1234. @param {Maybe} value */
export function short(value) {
  return value == null
    ? UNKNOWN
    : SHORT.format(Math.abs(value) < 1 ? Math.round(value * 100) / 100 : value);
}

/** @param {Maybe} perSecond */
export function rate(perSecond) {
  return perSecond == null ? UNKNOWN : `${short(perSecond)}/s`;
}

/** @param {Maybe} value */
export function bytes(value) {
  if (value == null) return UNKNOWN;
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, value)) / 10));
  const scaled = value / 1024 ** power;
  return `${Number(scaled.toFixed(scaled < 100 ? 1 : 0))} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

/** @type {[number, string][]} */
const SPANS = [
  [86_400_000, "day"],
  [3_600_000, "h"],
  [60_000, "min"],
  [1000, "s"],
];

/** @param {Maybe} ms */
export function duration(ms) {
  if (ms == null) return UNKNOWN;
  const [length, unit] =
    SPANS.find(([length]) => ms >= length) ?? (ms === 0 ? [1, "s"] : [1, "ms"]);
  const value = Number((ms / length).toFixed(ms / length < 10 ? 1 : 0));
  return unit === "day"
    ? `${value.toLocaleString("en")} day${value === 1 ? "" : "s"}`
    : `${value} ${unit}`;
}

/** Returns `2026-12-26 14:03:05.120` in the browser's time zone. A number that is no time is returned as it is. @param {number | string} ms */
export function time(ms) {
  const date = new Date(Number(ms));
  const local = new Date(date.getTime() - date.getTimezoneOffset() * 60_000);
  if (Number(ms) < 0 || Number.isNaN(local.getTime())) return String(ms);
  return local.toISOString().slice(0, -1).replace("T", " ");
}

/** Returns the value of a setting in a unit that people use, or "" if it has none. @param {string} name @param {string | null} value */
export function settingInWords(name, value) {
  const unit = /\.(ms|bytes)$/.exec(name)?.[1];
  if (value === "9223372036854775807") return "Unlimited";
  if (!unit || !/^-?\d+$/.test(value ?? "")) return "";
  if (value === "-1" && /^(log\.)?retention\./.test(name)) return "Unlimited";
  if (Number(value) < 1000) return "";
  return unit === "ms" ? duration(Number(value)) : bytes(Number(value));
}

/** Each unit with the words for it. `m` is left out, because it could be months. @type {Record<string, [RegExp, number][]>} */
const UNITS = {
  ms: [
    [/^ms$/, 1],
    [/^(s|secs?|seconds?)$/, 1000],
    [/^(mins?|minutes?)$/, 60_000],
    [/^(h|hours?)$/, 3_600_000],
    [/^(d|days?)$/, 86_400_000],
    [/^(w|weeks?)$/, 604_800_000],
  ],
  bytes: ["b", "kib", "mib", "gib", "tib"].map((word, power) => [
    new RegExp(`^${word}$`),
    1024 ** power,
  ]),
};

/** Returns `604800000` for `7 days`, if the setting has that unit. Other text is returned as it is. @param {string} name @param {string} text */
export function settingFromWords(name, text) {
  const [, number, word] = /^\s*(\d+(?:\.\d+)?)\s*([a-z]+)\s*$/.exec(text.toLowerCase()) ?? [];
  const unit = UNITS[/\.(ms|bytes)$/.exec(name)?.[1] ?? ""]?.find(([pattern]) =>
    pattern.test(word ?? ""),
  );
  const value = Math.round(Number(number) * (unit?.[1] ?? NaN));
  return Number.isSafeInteger(value) ? String(value) : text;
}

/** Returns `Preparing rebalance` for `PreparingRebalance` and for `PREPARING_REBALANCE`. @param {string} name */
export function words(name) {
  const lower = name
    .replace(/([a-z])([A-Z])/g, "$1 $2")
    .replaceAll("_", " ")
    .toLowerCase();
  return lower.charAt(0).toUpperCase() + lower.slice(1);
}

/** Shows the spaces at the ends of a name, which make it another name. @param {string} name */
export function visibleName(name) {
  return name.replace(/^\s+|\s+$/g, (spaces) => "␣".repeat(spaces.length));
}

/** Joins words to a command line for a POSIX shell. @param {string[]} parts */
export function shell(parts) {
  return parts
    .map((part) => (/^[\w@%+=:,./-]+$/.test(part) ? part : `'${part.replaceAll("'", "'\\''")}'`))
    .join(" ");
}

export { FORMULA_NOTICE, csvLine } from "../../../sql/page/sql/files.js";

/** Reads lines of `name=value`. @param {string} text @returns {[string, string][]} */
export function pairs(text) {
  const lines = text.split(/\r?\n/).filter((line) => line.trim());
  return lines.map((line) => {
    const at = line.indexOf("=");
    if (at < 1) throw new Error(`write the line “${line}” as name=value`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
}

/** A number of records, with `~` if a part was estimated. @param {number | null} records @param {{ isEstimate: boolean }[]} parts */
export const recordCount = (records, parts) =>
  `${parts.some((part) => part.isEstimate) ? "~" : ""}${count(records)}`;
