//! Pure: finds fields that a transformation names and that records do not have.
//!
//! Kafka's transformations ignore such fields. The worker logs a warning at the first record, and a
//! check of the configuration is an error.
//!
//! That is not enough for a field that must be hidden, which would go out in clear if somebody
//! misspelled its name or renamed its column. So [`HiddenFields`] lets no such record pass.

use crate::{Error, Result, config_def::nearest, connector::Finding};
use schema::data::{Data, Schema, Value};

/// Maximum number of records that are searched for a name.
pub(crate) const MAX_SEARCHED_RECORDS: usize = 100;

/// Maximum number of known fields that a message lists.
const MAX_LISTED_FIELDS: usize = 20;

/// Maximum number of fields that are compared with a name.
const MAX_KNOWN_FIELDS: usize = 1000;

/// The names in the settings of one transformation.
#[derive(Debug)]
pub(crate) struct NamedFields {
    /// What its settings begin with: `transforms.mask.`
    prefix: String,
    /// Settings, and the fields in them that no record had so far.
    missing: Vec<(String, String)>,
    /// The fields of the records that were searched, those of the first one in front.
    known: Vec<String>,
    /// Whether a record had a schema, which has all fields.
    has_schema: bool,
    /// The number of records that were searched.
    searched: usize,
}

impl NamedFields {
    pub(crate) fn new<'a>(
        prefix: String,
        named: impl IntoIterator<Item = (&'static str, &'a str)>,
    ) -> Self {
        let missing = named
            .into_iter()
            .map(|(key, field)| (key.to_owned(), field.to_owned()))
            .collect();
        Self {
            prefix,
            missing,
            known: Vec::new(),
            has_schema: false,
            searched: 0,
        }
    }

    /// Whether no further record can tell more.
    pub(crate) fn is_done(&self) -> bool {
        self.missing.is_empty() || self.searched == MAX_SEARCHED_RECORDS
    }

    /// Searches a record for the names. Returns what the first one does not have.
    pub(crate) fn search(&mut self, data: &Data) -> Vec<Finding> {
        let Some(fields) = fields(data).filter(|_| !self.is_done()) else {
            return Vec::new();
        };
        self.missing
            .retain(|(_, name)| !fields.contains(&name.as_str()));
        self.searched += 1;
        self.has_schema |= data.schema.is_some();

        for field in fields {
            if self.known.len() < MAX_KNOWN_FIELDS && !self.known.iter().any(|known| known == field)
            {
                self.known.push(field.to_owned());
            }
        }

        if self.searched == 1 {
            self.missing()
        } else {
            Vec::new()
        }
    }

    /// Returns the names that no record had, and whose schema has a similar one.
    pub(crate) fn misspelled(&self) -> Vec<Finding> {
        let is_misspelled =
            |name: &str| nearest(name, self.known.iter().map(String::as_str)).is_some();
        let missing = self.missing.iter().zip(self.missing());
        let misspelled = missing.filter(|((_, name), _)| self.has_schema && is_misspelled(name));
        misspelled.map(|(_, finding)| finding).collect()
    }

    /// Returns the names that no record had. There are none before the first record.
    pub(crate) fn missing(&self) -> Vec<Finding> {
        let finding = |(key, name): &(String, String)| {
            let advice = advice(name, self.known.iter().map(String::as_str));
            let records = if self.searched == 1 {
                "the first record has"
            } else {
                "the first records have"
            };
            Finding {
                key: format!("{}{key}", self.prefix),
                message: format!("{records} no field {name}; {advice}"),
            }
        };
        self.missing
            .iter()
            .filter(|_| self.searched > 0)
            .map(finding)
            .collect()
    }
}

/// Refuses records in which a transformation cannot find a field that it should hide.
#[derive(Debug)]
pub(crate) struct HiddenFields(Vec<HiddenField>);

#[derive(Debug)]
struct HiddenField {
    setting: String,
    name: String,
    has_matched: bool,
}

impl HiddenFields {
    /// `prefix` is what the settings of the transformation begin with.
    pub(crate) fn new<'a>(
        prefix: &str,
        named: impl IntoIterator<Item = (&'static str, &'a str)>,
    ) -> Self {
        let field = |(key, name): (&str, &str)| HiddenField {
            setting: format!("{prefix}{key}"),
            name: name.to_owned(),
            has_matched: false,
        };
        Self(named.into_iter().map(field).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the data has all of the fields.
    pub(crate) fn are_in(&self, data: &Data) -> bool {
        self.0.iter().all(|field| data.get(&field.name).is_some())
    }

    /// Fails if a schema lacks one of the fields. A map can leave out any field,
    /// so it is bad only until some record has had that one.
    pub(crate) fn check(&mut self, data: &Data) -> Result<()> {
        let schema = data.schema.as_deref();
        let has_fields = matches!(data.value, Value::Struct(_) | Value::Map(_));
        if !has_fields || schema.is_some_and(is_about_capture) {
            return Ok(());
        }

        // The schema of a map says nothing about its keys.
        let schema = schema.filter(|_| matches!(data.value, Value::Struct(_)));
        for field in &mut self.0 {
            let is_present = data.get(&field.name).is_some();
            field.has_matched = is_present || field.has_matched && schema.is_none();
        }
        let Some(HiddenField { setting, name, .. }) = self.0.iter().find(|it| !it.has_matched)
        else {
            return Ok(());
        };

        let known = fields(data).unwrap_or_default();
        let error = Error::new(format!(
            "{setting}: the record has no field {name}, which could go out in clear under another \
             name. If only some records have it, choose them with a predicate, or set \
             {MISSING_FIELDS}=ignore; {}",
            advice(name, known.iter().copied())
        ));
        // All records with this schema would fail, so skipping them is no help.
        Err(match schema {
            Some(_) => error.unrelated_to_record(),
            None => error,
        })
    }
}

/// The setting of a connector that turns [`HiddenFields::check`] off.
pub(crate) const MISSING_FIELDS: &str = "errors.missing.hidden.fields";

/// Whether it is one of Debezium's records without a row, such as a heartbeat.
fn is_about_capture(schema: &Schema) -> bool {
    schema
        .name()
        .is_some_and(|name| name.starts_with("io.debezium.connector."))
}

fn advice<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let known = Vec::from_iter(known);
    match nearest(name, known.iter().copied()) {
        Some(meant) => format!("did you mean {meant}?"),
        None => format!(
            "known are {}",
            known[..known.len().min(MAX_LISTED_FIELDS)].join(", ")
        ),
    }
}

/// Returns the names of the fields at the top. `None` if the data has none, such as that of a
/// tombstone.
fn fields(data: &Data) -> Option<Vec<&str>> {
    match (&data.schema, &data.value) {
        (Some(schema), Value::Struct(_)) => {
            Some(schema.fields()?.iter().map(|field| &*field.name).collect())
        }
        (_, Value::Map(entries)) => {
            Some(entries.iter().filter_map(|(key, _)| key.as_str()).collect())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named() -> NamedFields {
        NamedFields::new(
            "transforms.mask.".to_owned(),
            [("fields", "emial"), ("fields", "phone")],
        )
    }

    fn record(fields: &[&str]) -> Data {
        Data::schemaless(Value::map(fields.iter().map(|field| (*field, 1))))
    }

    fn texts(findings: Vec<Finding>) -> Vec<String> {
        findings
            .into_iter()
            .map(|finding| format!("{}: {}", finding.key, finding.message))
            .collect()
    }

    #[test]
    fn the_first_record_shows_a_misspelled_name() {
        let mut named = named();
        assert!(
            named.search(&Data::null()).is_empty(),
            "a tombstone has no fields"
        );
        assert!(named.missing().is_empty());

        let expected =
            "transforms.mask.fields: the first record has no field emial; did you mean email?";
        assert_eq!(
            texts(named.search(&record(&["email", "phone"]))),
            [expected]
        );
        assert!(
            named.search(&record(&["email"])).is_empty(),
            "one warning is enough"
        );
        assert_eq!(named.missing().len(), 1);
        assert!(
            named.misspelled().is_empty(),
            "without a schema, another record can have the field"
        );
    }

    #[test]
    fn a_name_that_a_later_record_has_is_right() {
        let mut named = named();
        assert_eq!(
            texts(named.search(&record(&["id", "emial"]))),
            ["transforms.mask.fields: the first record has no field phone; known are id, emial"]
        );
        named.search(&record(&["phone"]));
        assert!(named.missing().is_empty() && named.is_done());
    }

    fn hidden() -> HiddenFields {
        HiddenFields::new("transforms.mask.", [("fields", "email")])
    }

    #[test]
    fn a_schema_must_have_each_hidden_field() {
        let row = |name: &'static str, field: &'static str| {
            let schema = Schema::structure().field(field, Schema::string());
            let schema = schema.build().expect("it is one").with_name(name);
            Data::new(schema, Value::Struct([Value::from("a")].into()))
        };

        let mut hidden = hidden();
        assert!(hidden.check(&row("users", "email")).is_ok());
        assert!(hidden.check(&Data::null()).is_ok());
        let heartbeat = row("io.debezium.connector.common.Heartbeat", "ts_ms");
        assert!(hidden.check(&heartbeat).is_ok());

        let error = hidden.check(&row("users", "address")).unwrap_err();
        assert!(error.is_unrelated_to_record());
        assert!(error.to_string().contains("has no field email"), "{error}");
    }

    #[test]
    fn records_without_a_schema_are_bad_until_one_has_the_hidden_field() {
        let mut hidden = hidden();
        let error = hidden.check(&record(&["id"])).unwrap_err();
        assert!(!error.is_unrelated_to_record());

        assert!(hidden.check(&record(&["id", "email"])).is_ok());
        assert!(hidden.check(&record(&["id"])).is_ok());
    }

    #[test]
    fn names_are_compared_with_the_fields_of_all_tables() {
        let mut named = named();
        for field in ["id", "email"] {
            let schema = Schema::structure()
                .field(field, Schema::string())
                .build()
                .expect("it is one");
            named.search(&Data {
                schema: Some(schema.into()),
                value: Value::Struct([Value::Null].into()),
            });
        }
        let expected =
            "transforms.mask.fields: the first records have no field emial; did you mean email?";
        assert_eq!(texts(named.misspelled()), [expected]);
    }

    #[test]
    fn the_search_ends() {
        let mut named = named();
        for _ in 0..MAX_SEARCHED_RECORDS {
            assert!(!named.is_done());
            named.search(&record(&["id"]));
        }
        assert!(named.is_done());
        assert_eq!(named.missing().len(), 2);
    }
}
