/** Shows the health of all parts. It is loaded apart from the rest of a page, which may wait for a broker that is down. */
/** @import { Finding, Health } from "./types.js" */
import { get } from "./api.js";
import { pathOfFinding } from "./relations/directory.js";
import { fill, h } from "./ui/dom.js";
import { counted, words } from "./ui/format.js";
import { badge, callout, link, withCode } from "./ui/layout.js";
import { live } from "./ui/live.js";

const INTERVAL = 1000;
const [FIRST_FINDINGS, MAX_FINDINGS] = [4, 200];
export const TONES = /** @type {const} */ ({
  broken: "bad",
  unknown: "warning",
  warning: "warning",
  healthy: "good",
});

/** Returns the parts of the address of what a finding is about. @param {Finding} finding */
function pathOfSubject({ subject, server }) {
  const [, kind, name] = /^(topic|group|connector) `([^]*)`$/.exec(subject) ?? [];
  if (kind === "connector") return ["connectors", server ?? "", name];
  return kind ? [`${kind}s`, name] : null;
}

/** @param {AbortSignal} signal @param {(health: Health) => void} onchange */
export function healthView(signal, onchange) {
  const [urgent, rest, summary] = [
    h("div", { class: "findings" }),
    h("div", { class: "findings" }),
    h("summary"),
  ];
  const [parts, more] = [
    h("div", { class: "chips" }),
    h("details", { class: "fold" }, summary, rest),
  ];
  const draw = (/** @type {Health} */ health) => {
    const { findings } = health;
    const statuses = Object.entries(health.parts);
    fill(
      parts,
      statuses.map(([part, status]) => badge(`${words(part)}: ${status}`, TONES[status])),
    );
    const first = findings.filter(({ status }) => status !== "healthy").slice(0, FIRST_FINDINGS);
    fill(
      urgent,
      first.length > 0
        ? first.map(findingView)
        : callout("good", h("strong", {}, "All parts are healthy.")),
    );
    const others = findings.filter((finding) => !first.includes(finding));
    more.hidden = others.length === 0;
    fill(summary, counted(others.length, first.length > 0 ? "more finding" : "note"));
    fill(
      rest,
      others.slice(0, MAX_FINDINGS).map(findingView),
      others.length > MAX_FINDINGS && h("p", {}, withCode("`mainstem doctor` lists all.")),
    );
    onchange(health);
  };
  return h(
    "section",
    { class: "health", "aria-label": "Health" },
    watchFindings(signal, draw, [parts, urgent, more]),
  );
}

/** Shows the findings about one connector. @param {AbortSignal} signal @param {string} cluster @param {string} name */
export function connectorFindings(signal, cluster, name) {
  const list = h("div", { class: "findings" });
  const isOwn = (/** @type {Finding} */ { server, subject }) =>
    server === cluster && subject === `connector \`${name}\``;
  return watchFindings(
    signal,
    ({ findings }) => fill(list, findings.filter(isOwn).map(findingView)),
    list,
  );
}

/**
 * A function as the source keeps a new view from beginning with an old response.
 * @param {AbortSignal} signal @param {(health: Health) => void} draw @param {import("./ui/dom.js").Content} content
 */
export function watchFindings(signal, draw, content) {
  return live(signal, () => get("api/findings", signal), draw, content, INTERVAL, {
    isLongPoll: true,
  });
}

/** @param {Finding} finding */
export function findingView(finding) {
  const { severity, subject, what, next_step, is_stale } = finding;
  const path = pathOfSubject(finding) ?? pathOfFinding(finding);
  const about = path ? [`${words(subject.split(" `")[0])} `, link(path)] : withCode(subject);
  return callout(
    severity === "note" ? "plain" : TONES[severity],
    h("p", {}, is_stale && [badge("Stale"), " "], h("strong", {}, about), " ", withCode(what), "."),
    h("p", { class: "sentence quiet" }, withCode(next_step), !next_step.endsWith("`") && "."),
  );
}
