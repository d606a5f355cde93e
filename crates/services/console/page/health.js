/** Shows the health of all parts. It is loaded apart from the rest of a page, which may wait for a broker that is down. */
/** @import { Finding, Health } from "./types.js" */
/** @import { Content } from "./ui/dom.js" */
import { get, setup } from "./api.js";
import { pathOfFinding } from "./relations/directory.js";
import { knownDirectory } from "./relations/load.js";
import { address } from "./router.js";
import { fill, h } from "./ui/dom.js";
import { counted, words } from "./ui/format.js";
import { badge, callout, link, withCode } from "./ui/layout.js";
import { live } from "./ui/live.js";

const INTERVAL = 1000;
const MAX_FINDINGS = 200;
const SELECT_FOR_REASON = /^`SELECT [^]*` shows the reason$/;
/** The next steps whose results are on the page of a relation. */
const SHOWN_STEPS = [
  { statement: SELECT_FOR_REASON, text: "Show the reason" },
  { statement: /^`SHOW REJECTED ROWS /, text: "Show the rejected rows", tab: "rejected-rows" },
  { statement: /^`SHOW LATE ROWS /, text: "Show the late rows", tab: "late-rows" },
  { statement: /^`DESCRIBE [^]*` shows its declaration$/, text: "Show the definition" },
];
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

/** @param {Finding} finding */
export const isProblem = ({ status }) => status !== "healthy";

/** Whether only a query of the view tells why it has this finding. @param {Finding} finding */
export const lacksReason = ({ next_step }) => SELECT_FOR_REASON.test(next_step);

/**
 * Returns the section, and its fold with the findings that are not shown at once.
 * @param {AbortSignal} signal @param {number} unfolded How many problems are shown at once.
 * @param {(health: Health) => void} onchange
 */
export function healthView(signal, unfolded, onchange) {
  const parts = h("div", { class: "chips" });
  const urgent = h("div", { class: "findings" });
  const rest = h("div", { class: "findings" });
  const summary = h("summary");
  const fold = h("details", { class: "fold" }, summary, rest);

  const draw = (/** @type {Health} */ health) => {
    const { findings } = health;
    const statuses = Object.entries(health.parts);
    fill(
      parts,
      statuses.map(([part, status]) => badge(`${words(part)}: ${status}`, TONES[status])),
    );

    const view = (/** @type {Finding} */ it) => findingView(withRelationAsSubject(it));
    const isHealthy = !findings.some(isProblem);
    const first = findings.filter(isProblem).slice(0, unfolded);
    fill(
      urgent,
      isHealthy ? callout("good", h("strong", {}, "All parts are healthy.")) : first.map(view),
    );
    urgent.hidden = !urgent.hasChildNodes();

    const others = findings.filter((finding) => !first.includes(finding));
    const noun = first.length > 0 ? "more finding" : "finding";
    fold.hidden = others.length === 0;
    fill(summary, counted(others.length, isHealthy ? "note" : noun));
    fill(
      rest,
      others.slice(0, MAX_FINDINGS).map(view),
      others.length > MAX_FINDINGS && h("p", {}, withCode("`mainstem doctor` lists all.")),
    );
    onchange(health);
  };
  const element = h(
    "section",
    { class: "health", "aria-label": "Health" },
    watchFindings(signal, draw, [parts, urgent, fold]),
  );
  return { element, fold };
}

/** Names the source or the sink in the place of its connector, which nobody has named. @param {Finding} finding @returns {Finding} */
export function withRelationAsSubject(finding) {
  // With several Connect clusters, another one may have a connector of the same name.
  const owner =
    setup.connect.length === 1 &&
    knownDirectory().all.find(
      ({ connector }) => connector && finding.subject === `connector \`${connector.name}\``,
    );
  return owner ? { ...finding, subject: `${owner.kind} \`${owner.name}\`` } : finding;
}

/** Shows the findings about one connector. @param {AbortSignal} signal @param {string} cluster @param {string} name */
export function connectorFindings(signal, cluster, name) {
  const list = h("div", { class: "findings" });
  const isOwn = (/** @type {Finding} */ { server, subject }) =>
    server === cluster && subject === `connector \`${name}\``;
  return watchFindings(
    signal,
    ({ findings }) =>
      fill(
        list,
        findings.filter(isOwn).map((it) => findingView(it)),
      ),
    list,
  );
}

/**
 * A function as the source keeps a new view from beginning with an old response.
 * @param {AbortSignal} signal @param {(health: Health) => void} draw @param {Content} content
 */
export function watchFindings(signal, draw, content) {
  return live(signal, () => get("api/findings", signal), draw, content, INTERVAL, {
    isLongPoll: true,
  });
}

/** @param {Finding} finding @param {Content} [advice] Replaces its next step. */
export function findingView(finding, advice = adviceOf(finding)) {
  const { severity, subject, what, is_stale } = finding;
  const path = pathOfSubject(finding) ?? pathOfFinding(finding);
  const about = path ? [`${words(subject.split(" `")[0])} `, link(path)] : withCode(subject);
  return callout(
    severity === "note" ? "plain" : TONES[severity],
    h("p", {}, is_stale && [badge("Stale"), " "], h("strong", {}, about), " ", withCode(what), "."),
    advice && h("p", { class: "sentence quiet" }, advice),
  );
}

/** A next step is written for the prompt. Where a page shows what its statement would, it becomes a link. @param {Finding} finding @returns {Content} */
function adviceOf(finding) {
  const step = finding.next_step;
  const path = pathOfFinding(finding);
  const shown = SHOWN_STEPS.find(({ statement }) => statement.test(step));

  // A console with masks shows no rows of a relation.
  if (!path || !shown || setup.refusesUnmasked)
    return [...withCode(step), !step.endsWith("`") && "."];
  return h("a", { href: address(path, shown.tab ? { tab: shown.tab } : {}) }, shown.text);
}
