//! The status and the owner of a view or a sink, as a caller may see them.
use super::scope::Scope;
use query::Result;
use sql_catalog::catalog::{definition::Definition, objects::Privileges, relation::Relation};
use sql_relations::views::{report::status::ViewStatus, rights::to_read_sources};
use sql_runtime::rights::roles::role_of;

/// An error can quote a record, so only the readers of all sources see it.
pub(super) fn status(
    scope: &Scope<'_>,
    view: &Relation,
    definition: &Definition,
) -> Result<ViewStatus> {
    let client = scope.client;
    let mut status = client
        .control
        .wait(client.relations.views.status(definition))?;

    let owner = scope.execution.roles_as_owner(view)?;
    let rights = to_read_sources(scope.engine(), definition, owner);
    if status.has_private_error(owner) && scope.execution.has(&rights)?.contains(&false) {
        status.error = Some("[hidden]".to_owned());
    }
    Ok(status)
}

pub(super) fn owner(privileges: &Privileges) -> String {
    privileges
        .owner()
        .map(|it| role_of(it.principal()))
        .unwrap_or_default()
}
