//! Lets a grantee read a materialized view with a pull query of ksqlDB's dialect.
//!
//! Such a query reads the view's topic. Until it is compacted, that topic also has rows which the
//! view no longer shows, and a grant does not give those. So a grant covers no push query.
use ksql::state::KsqlEngine;
use ksql_plan::text::Statement;
use sql_catalog::catalog::relation::Relation;
use sql_runtime::{
    request::failure::Failure,
    rights::{access::Access, roles::Roles},
    service::Service,
};

/// Returns the access for a pull query on one materialized view, if only a grant allows that.
pub(crate) async fn granted_pull_query(
    service: &Service,
    access: &Access,
    statement: &Statement,
) -> Result<Option<Access>, Failure> {
    let query = match statement {
        Statement::Query(query)
            if !access.caller.is_unrestricted()
                && query.emit.is_none()
                && query.joins.is_empty() =>
        {
            query
        }
        _ => return Ok(None),
    };

    let engine = service.engine.current();
    let names = engine.ksql().sources_behind(query);
    let view = match &names[..] {
        [name] if query.sources() == names => engine.postgres_view(name),
        _ => None,
    };
    match view
        .filter(|it| it.definition().is_some() && !it.emits() && !it.privileges.grantees.is_empty())
    {
        Some(view) => Box::pin(granted_access(service, access, view)).await,
        None => Ok(None),
    }
}

/// Returns the caller's access with the view's topic, if only a grant lets them read that.
async fn granted_access(
    service: &Service,
    access: &Access,
    view: &Relation,
) -> Result<Option<Access>, Failure> {
    let topic = view.topic().unwrap_or_default();
    if access.may_read_topic(topic).await? {
        return Ok(None);
    }

    let owners = service.member.applications().map(|it| it.owners());
    let engine = service.engine.current();
    let roles = Roles::of(&access.caller, owners, &engine).await?;
    let is_granted = engine
        .objects()
        .relations
        .get(&view.id)
        .is_some_and(|present| {
            let reads = roles.reads(&engine, present);
            let needs_no_right = reads.rights(web::Operation::Read).is_empty();
            reads.uses_grant() && needs_no_right
        });
    Ok(is_granted.then(|| access.with_granted_topic(topic)))
}
