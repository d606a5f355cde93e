//! Turns a `CREATE SOURCE` with `*`, or without columns, into one that names its columns and formats.
use super::{Editor, unsupported};
use crate::adhoc::source_columns::TopicShape;
use query::{
    Column, Error, Result, SqlState, Type,
    definition::{ColumnDefinition, CreateSource, OptionValue, SourceSystem, TableConstraint},
    quote_identifier,
};
use sql_catalog::{
    catalog::source::{RecordFormat, TopicSource},
    options::{
        Declaration,
        declared::{SOURCE_ENVELOPE, SOURCE_FORMAT, SOURCE_TOPIC},
    },
    sources::options::plain_option,
};
use sql_runtime::cluster::brokers::topic_id;
use web::Operation;

const LIST_COLUMNS: &str =
    "A source without sampled fields needs its columns, as in CREATE SOURCE name (id bigint, ...).";

/// A statement without `*`.
pub(super) struct ExpandedSource {
    pub create: CreateSource,
    /// The sentences that tell the caller what was found.
    pub summary: String,
}

impl Editor<'_> {
    pub(super) fn expand_star(
        &self,
        create: &CreateSource,
        usual_topic: &str,
        replaced: Option<&TopicSource>,
    ) -> Result<ExpandedSource> {
        let is_option = |option: &Declaration, value: &str| {
            plain_option(create, option)
                .map(|it| it.is_some_and(|it| it.eq_ignore_ascii_case(value)))
        };
        if create.system == SourceSystem::Webhook {
            return Err(unsupported(
                "a webhook has no records yet from which * could take columns",
            )
            .with_hint("List the columns that you need. rowvalue has all fields of each row."));
        }
        if is_option(&SOURCE_ENVELOPE, "debezium")? {
            return Err(
                unsupported("a source with the envelope debezium needs its columns")
                    .with_hint("SELECT after FROM topics.NAME shows the fields."),
            );
        }

        let topic = plain_option(create, &SOURCE_TOPIC)?.unwrap_or(usual_topic);
        let mut shape = match replaced {
            // The same file must give the same catalog, whatever the topic has by now.
            Some(old) if self.scope.client.access.applies_file => stored_shape(old, create),
            Some(old) if old.warns_of_new_fields => {
                extended(stored_shape(old, create), self.sampled_shape(topic)?)
            }
            _ => self.sampled_shape(topic)?,
        };
        if is_option(&SOURCE_FORMAT, "text")? && shape.format != RecordFormat::Text {
            shape.format = RecordFormat::Text;
            shape.columns.clear();
        }

        if shape.columns.is_empty() {
            if shape.format != RecordFormat::Text {
                let message = format!(
                    "the topic {topic} has neither a schema nor JSON objects to take columns from"
                );
                return Err(unsupported(message)
                    .with_hint(format!("Produce some records first. {LIST_COLUMNS}")));
            }
            shape.columns.push(Column::new("body", Type::Text));
        }

        let expanded = with_shape(create, &shape);
        Ok(ExpandedSource {
            summary: summary(&expanded, &shape)?,
            create: expanded,
        })
    }

    fn sampled_shape(&self, topic: &str) -> Result<TopicShape> {
        let client = self.scope.client;
        self.scope
            .execution
            .require(vec![Operation::Read.on_topic(topic)])?;

        let cluster = client.cluster()?;
        if client.control.wait(topic_id(cluster, topic))??.is_none() {
            let error = Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("the topic {topic} does not exist"),
            );
            return Err(error.with_hint(format!(
                "Produce to it, or name another with FROM KAFKA (topic = '...'). {LIST_COLUMNS}"
            )));
        }

        client.access.caller.audit_read(topic);
        client.wait(client.runner.topics().topic_shape(&client.access, topic))
    }
}

/// A generated column stays only if the new statement has it too.
fn stored_shape(old: &TopicSource, create: &CreateSource) -> TopicShape {
    let is_listed = |name: &str| create.table.columns.iter().any(|it| it.name == name);
    let columns = old.description.columns.iter().enumerate();
    let kept =
        columns.filter(|(index, it)| old.expression_of(*index).is_none() || is_listed(&it.name));
    TopicShape {
        format: old.format,
        key_format: old.key_format,
        columns: kept.map(|(_, it)| it.column()).collect(),
        likely_times: Vec::new(),
    }
}

/// Adds new fields at the end. Readers rely on the others, even if this sample lacks them.
fn extended(mut stored: TopicShape, sampled: TopicShape) -> TopicShape {
    if sampled.columns.is_empty() {
        return stored;
    }
    if sampled.format != stored.format {
        return sampled;
    }

    let is_new = |new: &Column| {
        stored
            .columns
            .iter()
            .all(|it| !it.name.eq_ignore_ascii_case(&new.name))
    };
    let new = Vec::from_iter(sampled.columns.iter().filter(|it| is_new(it)).cloned());
    stored.columns.extend(new);
    TopicShape {
        columns: stored.columns,
        ..sampled
    }
}

/// Whatever the statement says itself has priority.
fn with_shape(create: &CreateSource, shape: &TopicShape) -> CreateSource {
    let mut expanded = create.clone();
    expanded.table.has_star = false;
    expanded.table.columns = with_overrides(&shape.columns, &create.table.columns);

    let mut constraints = create.table.constraints.iter();
    let mut defaults = vec![
        ("format", SOURCE_FORMAT.word_for(&shape.format)),
        ("new_fields", "warn"),
    ];
    if constraints.any(|it| matches!(it, TableConstraint::PrimaryKey(_))) {
        defaults.push(("key_format", SOURCE_FORMAT.word_for(&shape.key_format)));
    }

    for (name, value) in defaults {
        if create.options.iter().all(|(given, _)| given != name) {
            expanded
                .options
                .push((name.to_owned(), OptionValue::Plain(value.to_owned())));
        }
    }
    expanded
}

/// A listed column takes the place of the field that it would read, or else comes last.
fn with_overrides(found: &[Column], listed: &[ColumnDefinition]) -> Vec<ColumnDefinition> {
    let mut rest = listed.to_vec();
    let mut columns = Vec::new();
    for column in found {
        let has_twin = found
            .iter()
            .any(|it| it.name != column.name && it.name.eq_ignore_ascii_case(&column.name));
        let reads_field = |it: &ColumnDefinition| {
            let ignores_case = !has_twin && it.generated.is_none();
            it.name == column.name || (ignores_case && it.name.eq_ignore_ascii_case(&column.name))
        };

        columns.push(match rest.iter().position(reads_field) {
            Some(index) => rest.remove(index),
            None => ColumnDefinition {
                modifier: column.modifier,
                ..ColumnDefinition::new(&column.name, column.kind)
            },
        });
    }

    columns.append(&mut rest);
    columns
}

fn summary(create: &CreateSource, shape: &TopicShape) -> Result<String> {
    let columns = &create.table.columns;
    let declared = columns.iter().map(|it| {
        format!(
            "{} {}",
            quote_identifier(&it.name),
            it.kind.format(it.modifier)
        )
    });
    let mut summary = format!(
        " It reads {}, with the columns ({}).",
        plain_option(create, &SOURCE_FORMAT)?.unwrap_or_default(),
        Vec::from_iter(declared).join(", ")
    );

    let is_text = |time: &&Column| {
        columns
            .iter()
            .any(|it| it.name == time.name && it.kind == Type::Text)
    };
    let times = shape.likely_times.iter().filter(is_text);
    let advice = Vec::from_iter(
        times.map(|it| format!("{} {}", quote_identifier(&it.name), it.kind.name())),
    );
    if !advice.is_empty() {
        summary += &format!(" To read times as times, write (*, {}).", advice.join(", "));
    }
    Ok(summary)
}
