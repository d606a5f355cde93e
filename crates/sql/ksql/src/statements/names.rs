//! Checks that the caller may take a name in ksqlDB's dialect, and stores who has taken it.
use crate::{
    persistent::ownership::QueryOwners,
    rights::required::schema_of_function,
    state::{KsqlEngine, Write},
};
use ksql_plan::text::Statement;
use postgres_wire::PUBLIC;
use sql_catalog::engine::CREATOR;
use sql_runtime::{
    cluster::topic_names::topic_named,
    context::environment::Environment,
    request::failure::Failure,
    rights::{access::Access, roles::Roles},
    runtime::applications::ApplicationHost,
};
use web::Operation;

/// Fails if the name would hide a topic that the caller may not write.
pub(super) async fn claim_name(
    environment: &Environment,
    queries: &QueryOwners,
    access: &Access,
    statement: &Statement,
    write: &mut Write,
) -> Result<(), Failure> {
    let Some(principal) = access.caller.principal() else {
        return Ok(());
    };
    let engine = queries.engine.current();
    let name = engine.ksql().new_name(&write.command);

    let is_public_restricted = engine.objects().built_in_schemas.contains_key(PUBLIC);
    let schema = name.as_ref().and_then(|name| {
        engine
            .objects()
            .schema_of(name)
            .or(is_public_restricted.then_some(PUBLIC))
    });
    if let Some(schema) = schema.or_else(|| schema_of_function(&engine, statement)) {
        let owners = queries.queries.applications().map(|it| it.owners());
        if !Roles::of(&access.caller, owners, &engine)
            .await?
            .may_create_in(engine.objects(), schema)
        {
            return Err(Failure::bad_request(format!(
                "permission denied for schema {schema}\nIts owner can GRANT CREATE ON SCHEMA."
            )));
        }
    }

    let Some(name) = name else {
        return Ok(());
    };
    write.command.store(CREATOR, principal);

    let topics = environment.cluster.topics().await?;
    let hidden =
        topic_named(&name, &topics).or_else(|| topic_named(&name.to_ascii_uppercase(), &topics));
    let Some(topic) =
        hidden.filter(|topic| write.created().is_none_or(|it| it.topic_name != **topic))
    else {
        return Ok(());
    };

    access.require(vec![Operation::Write.on_topic(topic)]).await
}
