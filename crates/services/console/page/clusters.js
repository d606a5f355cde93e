/** The choice among the clusters of a console. The first is at its root, and each other one at `clusters/NAME/`. */
/** @import { Clusters } from "./types.js" */
import { field, select } from "./ui/form.js";

/** Choosing one loads the same section there, so nothing of this cluster stays on the screen. @param {Clusters} names */
export function clusterChoice({ cluster, clusters }) {
  if (clusters.length < 2) return null;
  const base = new URL(document.baseURI);
  const onchange = () => {
    const root = new URL(cluster === clusters[0] ? "./" : "../../", base);
    const [section] = location.pathname.slice(base.pathname.length).split("/");
    location.assign(
      `${root}${choice.selectedIndex === 0 ? "" : `clusters/${choice.value}/`}${section}`,
    );
    // The back button may show this page as it was left.
    choice.value = cluster;
  };
  /** @type {HTMLSelectElement} */
  const choice = select(
    clusters.map((name) => [name, name]),
    cluster,
    { onchange },
  );
  return field("Cluster", choice);
}
