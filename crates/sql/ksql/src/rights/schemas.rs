//! Checks that a caller may see the schemas that a statement names by their ids.
//!
//! The server reads them with its own login. As in the registry, the caller needs Describe on the
//! topic of one of a schema's subjects.
use ksql_plan::{catalogue::SourceProperties, text::Statement};
use schema::registry::subject::{topic_before_record, topic_of};
use sql_runtime::rights::access::Access;
use sql_runtime::{context::environment::Environment, request::failure::Failure};
use web::Operation::{Alter, Describe};

/// Returns the ids in KEY_SCHEMA_ID and VALUE_SCHEMA_ID.
pub fn schema_ids(statement: &Statement) -> Vec<i32> {
    let properties = match statement {
        Statement::CreateSource(create) => SourceProperties::read(&create.properties, false),
        Statement::CreateAs(create) => SourceProperties::read(&create.properties, true),
        _ => return Vec::new(),
    };
    properties
        .iter()
        .flat_map(|it| [it.key_schema_id, it.value_schema_id])
        .flatten()
        .collect()
}

pub async fn require_schema(
    environment: &Environment,
    access: &Access,
    id: i32,
) -> Result<(), Failure> {
    if access.caller.is_unrestricted() {
        return Ok(());
    }
    let Some(registry) = environment.host.registry.clone() else {
        return Ok(());
    };
    let subjects = move || match registry.schema(id) {
        Err(schema::Error::NotFound(_)) => Ok(None),
        found => found.and_then(|_| match registry.subjects_of(id) {
            Err(error) if error.is_retriable() => Err(error),
            subjects => Ok(Some(subjects.unwrap_or_default())),
        }),
    };

    // The planner reports an id that does not exist.
    let Some(subjects) = environment
        .with_registry(subjects)
        .await?
        .map_err(Failure::bad_request)?
    else {
        return Ok(());
    };

    // If the registry names no subjects, the right is that of ASSERT SCHEMA ID.
    let mut rights = vec![if subjects.is_empty() { Describe } else { Alter }.on_cluster()];
    for subject in &subjects {
        let topics = [topic_of(subject), topic_before_record(subject)];
        rights.extend(
            topics
                .into_iter()
                .flatten()
                .map(|topic| Describe.on_topic(topic)),
        );
    }

    if access.caller.has(&rights).await?.contains(&true) {
        return Ok(());
    }

    // It names no subject, because the caller may see none.
    Err(Failure::bad_request(format!(
        "The schema with the id {id} needs Describe on a topic that has it, or {}. Register it \
         for a topic of yours.",
        rights[0]
    )))
}
