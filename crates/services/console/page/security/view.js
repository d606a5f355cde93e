/** Users, ACLs, quotas and the audit log. */
/** @import { Visit } from "../types.js" */
import { page, tabs } from "../ui/layout.js";
import { aclsTab } from "./acls.js";
import { auditTab } from "./audit.js";
import { quotasTab } from "./quotas.js";
import { usersTab } from "./users.js";

/** @type {Record<string, typeof usersTab>} */
const TABS = { Users: usersTab, ACLs: aclsTab, Quotas: quotasTab, Audit: auditTab };

/** @param {Visit} visit */
export function view(visit) {
  const { current, element } = tabs(["security"], visit.query, Object.keys(TABS));
  const { actions, content } = TABS[current](visit);
  return page(["Security"], actions, element, content);
}
