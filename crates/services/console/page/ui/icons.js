/** Line icons on a grid of 24 units. */
import { svg } from "./dom.js";

/** @type {Record<string, string>} */
const PATHS = {
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  flow: "M3 4h5v5H3zM3 15h5v5H3zM16 9.5h5v5h-5zM8 6.5c5 0 3 5.5 8 5.5M8 17.5c5 0 3-5.5 8-5.5",
  relation: "M4 5h16v14H4zM4 10h16M4 14.5h16M10 10v9",
  topic: "M3 7h18v10H3zM8 7v10M12 7v10M16 7v10",
  group: "M6 8a3 3 0 1 0 6 0a3 3 0 1 0-6 0M3 20c0-7 12-7 12 0M15 5a3 3 0 0 1 0 6M18 15c2 1 3 3 3 5",
  query: "M3 5h18v14H3zM7 9.5l3 2.5l-3 2.5M13 15h4",
  connector: "M9 3v4M15 3v4M6 7h12v4a6 6 0 0 1-12 0zM12 17v4",
  schema: "M9 4C4 4 9 12 4 12c5 0 0 8 5 8M15 4c5 0 0 8 5 8c-5 0 0 8-5 8",
  broker: "M4 4h16v6.5H4zM4 13.5h16V20H4zM7.5 7.25h1M7.5 16.75h1",
  security: "M12 3l8 3v5c0 5-3 8-8 10c-5-2-8-5-8-10V6zM9 12l2 2l4-4",
  menu: "M4 7h16M4 12h16M4 17h16",
  plus: "M12 5v14M5 12h14",
  search: "M4 10.5a6.5 6.5 0 1 0 13 0a6.5 6.5 0 1 0-13 0M15.5 15.5L20 20",
  download: "M12 4v11M7 11l5 5l5-5M5 20h14",
  check: "M3 12a9 9 0 1 0 18 0a9 9 0 1 0-18 0M8 12l3 3l5-6",
  info: "M3 12a9 9 0 1 0 18 0a9 9 0 1 0-18 0M12 11v5M12 8v.1",
  warning: "M12 4L2.5 20h19zM12 10v4M12 17v.1",
  chevron: "M9 6l6 6l-6 6",
  play: "M8 5l11 7l-11 7z",
};

/** @param {string} name */
export function icon(name) {
  return svg(
    "svg",
    { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" },
    svg("path", { d: PATHS[name] }),
  );
}
