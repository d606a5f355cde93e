/** Compares two texts line by line. */

/** Longer changed parts are shown as removed and added, because the comparison needs the product of their lengths. */
const MAX_CELLS = 4_000_000;

/** @typedef {[sign: " " | "-" | "+", line: string]} Line */

/** Returns the lines of both texts in order. A comma at the end of a line is no change. @param {string} before @param {string} after */
export function diff(before, after) {
  const [oldLines, newLines] = [before, after].map((text) => text.split("\n"));
  const [a, b] = [oldLines, newLines].map((lines) => lines.map((line) => line.replace(/,$/, "")));
  let [start, endA, endB] = [0, a.length, b.length];
  while (start < endA && start < endB && a[start] === b[start]) start++;
  while (start < endA && start < endB && a[endA - 1] === b[endB - 1])
    [endA, endB] = [endA - 1, endB - 1];

  // The length of the longest common subsequence of the rests of both texts.
  const width = endB - start + 1;
  const isSmall = (endA - start + 1) * width <= MAX_CELLS;
  const lengths = new Uint16Array(isSmall ? (endA - start + 1) * width : 0);
  const common = (/** @type {number} */ i, /** @type {number} */ j) =>
    lengths[(i - start) * width + j - start] ?? 0;
  for (let i = endA - 1; isSmall && i >= start; i--) {
    for (let j = endB - 1; j >= start; j--) {
      lengths[(i - start) * width + j - start] =
        a[i] === b[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }

  /** @type {Line[]} */
  const lines = newLines.slice(0, start).map((line) => [" ", line]);
  for (let [i, j] = [start, start]; i < endA || j < endB;) {
    if (i < endA && j < endB && a[i] === b[j]) {
      lines.push([" ", newLines[j++]]);
      i++;
    } else if (i < endA && (j === endB || common(i + 1, j) >= common(i, j + 1)))
      lines.push(["-", oldLines[i++]]);
    else lines.push(["+", newLines[j++]]);
  }
  return lines.concat(newLines.slice(endB).map((line) => [" ", line]));
}
