//! Debezium's transformations for change events. The tests of change data capture compare them with
//! Debezium's own classes.

mod changed_fields;
mod header_to_value;
mod json_payload;
mod new_record_state;
mod outbox;
mod table_router;
mod timezone;

use super::boxed;
use crate::{
    Error, Result,
    config_def::{ConfigDef, Policy},
    connector::Transformation,
    record::Record,
};
use connect_api::plugin::Plugin;
use java::regex::{AnchoredPattern, Pattern};
use schema::data::{Data, Value};

pub(super) fn all() -> [Plugin<dyn Transformation>; 9] {
    let class = |name| format!("io.debezium.transforms.{name}");
    [
        Plugin::new(
            class("ExtractNewRecordState"),
            new_record_state::definition(),
            |config| boxed(new_record_state::NewRecordState::new(config)?),
        ),
        Plugin::new(
            class("outbox.EventRouter"),
            outbox::definition(),
            |config| boxed(outbox::EventRouter::new(config)?),
        ),
        Plugin::new(
            class("ByLogicalTableRouter"),
            table_router::definition("__dbz__physicalTableIdentifier"),
            |config| boxed(table_router::TableRouter::new(config)?),
        ),
        Plugin::new(
            class("ToLogicalTopicRouter"),
            table_router::definition("__dbz__sourceIdentifier"),
            |config| boxed(table_router::TableRouter::new(config)?),
        ),
        Plugin::new(
            class("UnwrapFromEnvelope"),
            new_record_state::old_definition(),
            |config| boxed(new_record_state::NewRecordState::with_old_defaults(config)?),
        ),
        Plugin::new(
            class("ExtractChangedRecordState"),
            changed_fields::definition(),
            |config| boxed(changed_fields::ChangedFields::new(config)),
        ),
        Plugin::new(
            class("HeaderToValue"),
            header_to_value::definition(),
            |config| boxed(header_to_value::HeaderToValue::new(config)?),
        ),
        Plugin::new(
            class("TimezoneConverter"),
            timezone::definition(),
            |config| boxed(timezone::TimezoneConverter::new(config)?),
        ),
        Plugin::new(
            "io.debezium.connector.mysql.transforms.ReadToInsertEvent",
            ConfigDef::new().with_policy(Policy::new()),
            |_| boxed(ReadToInsert),
        ),
    ]
}

/// Makes the rows of a snapshot look like inserts.
struct ReadToInsert;

impl Transformation for ReadToInsert {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        if is_envelope(&record.value)
            && let Some(operation) =
                field_mut(&mut record.value, "op").filter(|it| it.as_str() == Some("r"))
        {
            *operation = Value::string("c");
        }
        Ok(Some(record))
    }
}

/// Whether a value is a change event, with or without a schema.
fn is_envelope(data: &Data) -> bool {
    let has = |name| data.get(name).is_some();
    match data.schema.as_ref().and_then(|schema| schema.name()) {
        Some(name) => name.ends_with(".Envelope") && has("op"),
        None => has("op") && has("source") && (has("after") || has("before")),
    }
}

fn field_mut<'a>(data: &'a mut Data, name: &str) -> Option<&'a mut Value> {
    let field = data.schema.as_ref().and_then(|schema| schema.field(name));
    match &mut data.value {
        Value::Struct(values) => field.and_then(|field| values.get_mut(field.index)),
        Value::Map(entries) => entries
            .iter_mut()
            .find(|(key, _)| super::is(key, name))
            .map(|(_, value)| value),
        _ => None,
    }
}

/// Takes a field out of a struct or map.
fn take_field(data: &mut Data, name: &str) -> Data {
    Data {
        schema: data
            .schema
            .as_ref()
            .and_then(|schema| Some(schema.field(name)?.schema.clone())),
        value: field_mut(data, name)
            .map(std::mem::take)
            .unwrap_or_default(),
    }
}

/// A pattern for whole names, and what replaces them.
struct Renaming {
    whole: AnchoredPattern,
    first: Pattern,
    replacement: String,
}

impl Renaming {
    fn new(regex: &str, replacement: &str) -> Result<Self> {
        let invalid = |error| {
            Error::new(format!(
                "`{regex}` cannot be replaced by `{replacement}`: {error}"
            ))
        };
        let whole = AnchoredPattern::new(regex).map_err(invalid)?;
        let first = Pattern::new(regex).map_err(invalid)?;
        first.check_replacement(replacement).map_err(invalid)?;
        Ok(Self {
            whole,
            first,
            replacement: replacement.to_owned(),
        })
    }

    /// Returns `None` if the name does not match.
    fn apply(&self, name: &str) -> Result<Option<String>> {
        let failed = |error| {
            Error::new(format!(
                "cannot match the pattern `{}`: {error}",
                self.whole.as_str()
            ))
        };
        let matches = self.whole.matches(name).map_err(failed)?;
        matches
            .then(|| {
                self.first
                    .replace_first(name, &self.replacement)
                    .map_err(failed)
            })
            .transpose()
    }
}
