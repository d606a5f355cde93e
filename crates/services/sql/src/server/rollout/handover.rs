//! Moves the queries of a headless service into the catalog, when its file first needs one.
use crate::server::components::Components;
use ksql::{
    commands::write_command,
    headless::HeadlessScript,
    persistent::guarantee::Guarantees,
    request::script::{needs_catalog, with_variables},
    state::{KsqlEngine, new_engine},
    statements::validation::Validator,
};
use sql_runtime::{
    context::shared_engine::SharedEngine, request::failure::Failure, rights::access::Access,
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::Instant;

const ADVICE: &str = "\nThis service has run without a catalog so far. Add the first statement of \
    PostgreSQL's dialect in an edit that leaves those of ksqlDB's as they are.";

pub(super) async fn take_over(
    components: &Components,
    script: &str,
    deadline: Instant,
) -> Result<(), Failure> {
    let Components {
        environment,
        engine,
        commands,
        ..
    } = components;
    let plans = format!(
        "_confluent-ksql-{}_headless_queries",
        environment.service_id()
    );
    if !engine.current().objects().deployments.is_empty()
        || !environment.cluster.topics().await?.contains_key(&plans)
    {
        return Ok(());
    }

    let mut statements = with_variables(script, BTreeMap::new());
    statements.retain(|it| !needs_catalog(it));
    let planned = on_empty_engine(components)
        .handover(&statements.join("\n"), deadline)
        .await;
    let writes = planned.map_err(|failure| Failure {
        message: failure.message + ADVICE,
        ..failure
    })?;

    // Another server, or an earlier start, may have written some of them.
    let access = Access::unrestricted(engine);
    for (index, write) in writes.iter().enumerate() {
        let earlier = writes[..index]
            .iter()
            .filter(|it| it.id == write.id)
            .count();
        loop {
            let present = engine.current();
            if present
                .statuses()
                .filter(|(id, _)| **id == write.id)
                .count()
                > earlier
            {
                break;
            }
            write_command(
                commands,
                &access,
                &write.command.statement,
                write.clone(),
                present.next_offset(),
            )
            .await?;
        }
    }
    Ok(())
}

/// Returns what plans a file as a server without a catalog does.
fn on_empty_engine(components: &Components) -> HeadlessScript {
    let environment = Arc::clone(&components.environment);
    let mut engine = new_engine(environment.settings.clone())
        .with_registry(environment.host.registry.clone())
        .with_library(components.engine.current().ksql().library().cloned());
    engine.ksql_mut().is_headless = true;
    let engine = Arc::new(SharedEngine::new(engine));

    let guarantees = Arc::new(Guarantees {
        environment: Arc::clone(&environment),
        engine: Arc::clone(&engine),
    });
    let validator = Arc::new(Validator {
        environment: Arc::clone(&environment),
        engine: Arc::clone(&engine),
        user_limits: Arc::clone(&components.user_limits),
        guarantees: Arc::clone(&guarantees),
        inference: Arc::clone(&components.inference),
    });
    HeadlessScript {
        environment,
        engine,
        guarantees,
        validator,
    }
}
