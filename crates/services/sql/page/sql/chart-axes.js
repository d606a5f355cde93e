/** Chooses the range and the labels of an axis. It draws nothing. */

/** @typedef {{ min: number, max: number, ticks: { value: number, lines: string[] }[], angle?: number }} Axis */

export const LETTER_WIDTH = 7;
/** The most letters of a label that is turned. */
const TURNED_LETTERS = 12;
const LAST_LETTERS = 3;
/** The pixels that a label needs along the axis, if it is slanted or upright. */
const SLANTED_WIDTH = 18;
const UPRIGHT_WIDTH = 10;
const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000];
const CLOCK_STEPS = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500],
  ...[SECOND, MINUTE].flatMap((unit) => [1, 2, 5, 15, 30].map((count) => count * unit)),
  ...[1, 3, 6, 12, 24].map((count) => count * HOUR),
];
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 12 });
const WHOLE = new Intl.NumberFormat("en", { useGrouping: false, maximumSignificantDigits: 12 });
const SCIENTIFIC = new Intl.NumberFormat("en", {
  notation: "scientific",
  maximumSignificantDigits: 12,
});
/** Beyond these sizes, the arithmetic of an axis would overflow. */
const [SMALLEST, LARGEST] = [1e-300, 1e307];

/** Returns an axis between round numbers. @param {number} min @param {number} max @param {number} steps @returns {Axis} */
export function numberAxis(min, max, steps) {
  [min, max] = [min, max].map(withinLimits);

  // Values that differ only by rounding errors lie on one line.
  const margin = max - min > Math.abs(max) * 1e-11 ? 0 : Math.abs(max) / 10 || 1;
  const step = roundStep((max - min + 2 * margin) / steps);
  const values = multiples(
    step,
    Math.floor((min - margin) / step),
    Math.ceil((max + margin) / step),
  );

  const { format } = numberFormat(step);
  return {
    min: values[0],
    max: values.at(-1),
    ticks: values.map((value) => ({ value, lines: [format(value)] })),
  };
}

/** @param {number} value */
function withinLimits(value) {
  return Math.abs(value) < SMALLEST ? 0 : Math.max(-LARGEST, Math.min(value, LARGEST));
}

/** Keeps labels short, but a year must not become 2.026K. @param {number} step */
function numberFormat(step) {
  if (step < 1e-6 || step >= 1e15) return SCIENTIFIC;
  return step >= 1000 ? SHORT : WHOLE;
}

/** Labels are in UTC, with as much of the time as the step needs. @type {typeof numberAxis} */
export function timeAxis(min, max, steps) {
  if (min === max) return timeAxis(min - SECOND, max + SECOND, steps);

  const least = (max - min) / steps;
  const step = CLOCK_STEPS.find((step) => step >= least) ?? DAY * roundStep(least / DAY);
  const timeLength = [0, "00:00".length, "00:00:00".length][
    [DAY, MINUTE, SECOND].findIndex((unit) => step >= unit)
  ];
  const ticks = multiples(step, Math.ceil(min / step), Math.floor(max / step)).map((value) => {
    const [date, time] = new Date(value).toISOString().split(/[TZ]/);
    return { value, lines: [date, time.slice(0, timeLength)] };
  });
  return { min, max, ticks };
}

/** Turns the labels if they do not fit side by side. @param {string[]} labels @param {number} width @returns {Axis} */
export function labelAxis(labels, width) {
  const place = width / labels.length;
  const room = Math.floor(place / LETTER_WIDTH);
  const isTurned = room < TURNED_LETTERS && labels.some((label) => label.length > room);
  const turn = place < SLANTED_WIDTH ? 90 : 55;
  const angle = isTurned ? turn : 0;

  const letters = isTurned ? TURNED_LETTERS : room;
  const step = Math.ceil(UPRIGHT_WIDTH / place);
  const ticks = multiples(step, 0, Math.floor((labels.length - 1) / step)).map((value) => {
    const label = [...labels[value]];
    // Labels often differ only at their ends.
    const shown =
      label.length > letters
        ? [...label.slice(0, letters - LAST_LETTERS - 1), "…", ...label.slice(-LAST_LETTERS)]
        : label;
    return { value, lines: [shown.join("")] };
  });
  return { min: -0.5, max: labels.length - 0.5, ticks, angle };
}

/** Returns the next number that is 1, 2 or 5 times a power of ten. @param {number} least */
function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);
}

/** @param {number} step @param {number} first @param {number} last */
function multiples(step, first, last) {
  return Array.from({ length: last - first + 1 }, (_, index) => (first + index) * step);
}
