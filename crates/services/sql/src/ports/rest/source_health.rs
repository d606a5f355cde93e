//! The field `sources` of `GET /views`, from which the health view learns of their problems.
use crate::server::Server;
use serde_json::{Value, json};
use sql_runtime::request::failure::Failure;
use web::Operation;

/// Lists the sources with refusals or warnings, if the caller may describe their topics.
pub(super) async fn list(server: &Server) -> Result<Value, Failure> {
    let components = &server.components;
    let engine = components.engine.current();

    let mut entries = Vec::new();
    for (relation, source) in Vec::from_iter(engine.objects().sources()) {
        let topic = &source.rows.topic;
        let refusals = components.sources.refusals.of(relation.id);
        let findings = components.services.source_findings.of(&source.rows);
        if refusals.is_empty() && findings.is_empty() {
            continue;
        }

        let rights = [Operation::Describe, Operation::Read].map(|it| it.on_topic(topic));
        if let [true, may_read] = server.access.caller.has(&rights).await?[..] {
            entries.push(json!({
                "name": relation.full_name().to_string(),
                "refusals": refusals,
                "warnings": findings.warnings(topic, !may_read),
            }));
        }
    }
    Ok(entries.into())
}
