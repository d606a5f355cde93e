//! The topic that a statement needs, and the properties of its WITH clause that have no effect.
use super::Result;
use crate::state::Write;
use config::policy::Notice;
use ksql_plan::{
    catalogue::{Catalogue, Format, SourceProperties},
    plan::Plan,
    text::{Alteration, Error, Expression, Property, SourceKind, Statement},
};
use sql_catalog::engine::{NewTopic, TopicInfo, Topics};
use std::collections::BTreeMap;

/// The topic that must be made, if there is one.
pub(super) fn needed(
    statement: &Statement,
    plan: &Plan,
    catalogue: &Catalogue,
    topics: &Topics,
) -> Result<Option<NewTopic>> {
    let Some(create) = plan.created() else {
        return Ok(None);
    };
    let name = &create.topic_name;
    let cleanup_policy = SourceProperties::cleanup_policy(with_clause(statement))?;
    let (kind, properties, like) = match statement {
        Statement::CreateSource(it) => (
            it.kind,
            SourceProperties::read(&it.properties, false)?,
            None,
        ),
        Statement::CreateAs(it) => {
            let source = catalogue.source(&catalogue.without_views(&it.query)?.first_source());
            let like = source.and_then(|source| topics.get(&source.topic)).copied();
            (it.kind, SourceProperties::read(&it.properties, true)?, like)
        }
        _ => return Ok(None),
    };

    let partitions = properties.partitions.or(like.map(|topic| topic.partitions));
    if let Some(found) = topics.get(name) {
        // An own choice must fit what is there. What would only have been taken over gives way.
        let wanted = TopicInfo {
            partitions: if like.is_some() {
                partitions
            } else {
                properties.partitions
            }
            .unwrap_or(found.partitions),
            replicas: properties.replicas.unwrap_or(found.replicas),
        };

        if wanted != *found {
            return Err(Error::new(format!(
                "A Kafka topic with the name '{name}' already exists, with different partition/replica configuration than \
                 required. KSQL expects {} partitions (topic has {}), and {} replication factor (topic has {}).",
                wanted.partitions, found.partitions, wanted.replicas, found.replicas
            )));
        }
        return Ok(None);
    }

    let missing = || {
        let keyword = kind.to_string();
        let source = &create.source_name;
        Error::new(format!(
            "Topic '{name}' does not exist. If you want to create a new topic for the stream/table please re-run the \
             statement providing the required 'PARTITIONS' configuration in the WITH clause (and optionally 'REPLICAS'). \
             For example: CREATE {keyword} {source} (...) WITH (KAFKA_TOPIC='{name}', PARTITIONS=1, ...);"
        ))
    };

    if matches!(statement, Statement::CreateSource(it) if it.read_only) {
        let message = format!(
            "Topic '{name}' does not exist. CREATE SOURCE {kind} only reads a topic, and creates none."
        );
        return Err(Error::new(message)
            .advise("Check the name, create the topic first, or leave out the word SOURCE."));
    }
    let partitions = partitions.ok_or_else(missing)?;
    if partitions < 1 {
        return Err(Error::new(format!(
            "Invalid number of partitions for topic '{name}': {partitions}"
        )));
    }

    let mut configs = BTreeMap::new();
    let retention = properties.retention_ms;
    if kind == SourceKind::Table {
        // The server removes old windows from a topic that could delete and has no limit.
        let policy = match retention {
            Some(..0) => "compact",
            _ if create.window_info.is_some() => "compact,delete",
            _ => "compact",
        };
        configs.insert("cleanup.policy".to_owned(), policy.to_owned());
    }

    configs.extend(cleanup_policy.map(|policy| ("cleanup.policy".to_owned(), policy)));
    let is_windowed = create.window_info.is_some() && create.derived;
    if let Some(retention) = retention.or(is_windowed.then_some(-1)) {
        configs.insert("retention.ms".to_owned(), retention.to_string());
    }

    let replicas = properties.replicas.or(like.map(|topic| topic.replicas));
    let replicas = replicas.and_then(|replicas| i16::try_from(replicas).ok());
    Ok(Some(NewTopic {
        name: name.clone(),
        partitions,
        replicas,
        configs,
    }))
}

fn with_clause(statement: &Statement) -> &[Property] {
    match statement {
        Statement::CreateSource(create) => &create.properties,
        Statement::CreateAs(create) => &create.properties,
        _ => &[],
    }
}

/// Returns the properties of a WITH clause that have no effect beside the others.
pub(crate) fn with_clause_notices(statement: &Statement, write: &Write) -> Vec<Notice> {
    if let Statement::InsertInto { properties, .. } = statement {
        let others = properties
            .iter()
            .filter(|property| property.name != "QUERY_ID");
        return others
            .map(|property| Notice::new(&property.name, "INSERT INTO takes only QUERY_ID"))
            .collect();
    }

    let Some(create) = write.created() else {
        return Vec::new();
    };
    let action = statement.as_alteration().map(|it| it.action);
    let properties: &[Property] = match &action {
        Some(Alteration::Rebuild(clause)) => &clause.properties,
        _ => with_clause(statement),
    };
    let has = |name: &str| properties.iter().any(|property| property.name == name);
    let notice = |Property { name, .. }: &Property| {
        let formats = &create.formats;
        let format = if name.starts_with("KEY_") {
            formats.key_format.format
        } else {
            formats.value_format.format
        };
        let is_protobuf = matches!(format, Format::Protobuf | Format::ProtobufNosr);
        let unused_unless =
            |is_used: bool| (!is_used).then(|| format!("the format {format} does not use it"));
        let reason = match name.as_str() {
            "CLEANUP_POLICY" | "RETENTION_MS" if write.creates.is_none() => {
                format!("the topic {} exists already, and keeps its settings", create.topic_name)
            }
            "RETENTION_MS" if write.creates.as_ref().is_some_and(ignores_retention) => {
                "the topic is only compacted; add CLEANUP_POLICY='compact,delete' to let rows expire"
                    .to_owned()
            }
            "SOURCED_BY_CONNECTOR" => "streams and tables are not linked to connectors".to_owned(),
            "TIMESTAMP_FORMAT" if !has("TIMESTAMP") => "there is no TIMESTAMP property".to_owned(),
            "WINDOW_SIZE" if !has("WINDOW_TYPE") => "there is no WINDOW_TYPE property".to_owned(),
            _ if name.ends_with("_DELIMITER") => unused_unless(format == Format::Delimited)?,
            _ if name.ends_with("_NULLABLE_REPRESENTATION") => unused_unless(is_protobuf)?,
            _ if name.contains("_SCHEMA_") => unused_unless(is_protobuf || format.infers_schema())?,
            _ => return None,
        };
        Some(Notice::new(name, reason))
    };
    properties.iter().filter_map(notice).collect()
}

/// Whether a topic has a retention that its cleanup policy does not apply.
fn ignores_retention(topic: &NewTopic) -> bool {
    topic
        .configs
        .get("cleanup.policy")
        .is_some_and(|policy| policy == "compact")
        && topic
            .configs
            .get("retention.ms")
            .is_some_and(|retention| !retention.starts_with('-'))
}

/// What ASSERT TOPIC says about a topic: `PARTITIONS` and `REPLICAS`.
pub(super) fn expected(properties: &[Property]) -> Result<Vec<(String, i32)>> {
    let number = |property: &Property| match property.value {
        _ if !matches!(property.name.as_str(), "PARTITIONS" | "REPLICAS") => {
            Err(Error::new(format!(
                "ASSERT TOPIC checks PARTITIONS and REPLICAS, and not {}",
                property.name
            )))
        }
        Expression::Integer(value) => Ok((property.name.to_lowercase(), value)),
        _ => Err(Error::new(format!(
            "{} must be a whole number, and not {}",
            property.name, property.value
        ))),
    };
    properties.iter().map(number).collect()
}
