//! Pure: finds fields that a transformation names and that records do not have.
//!
//! Kafka's transformations ignore such fields. So a field would go out in clear if somebody
//! misspelled its name in the settings of `MaskField`. The worker logs a warning at the first
//! record, and a check of the configuration is an error. A source is not even created if the schema
//! of its records has a similar name.
//!
//! A field can also disappear later, as when somebody renames a column. Its values then go out in
//! clear, and [`HiddenFields`] notices that.

use crate::{config_def::nearest, connector::Finding, record::Record};
use schema::data::{Data, Schema, Value};
use std::{collections::VecDeque, sync::Arc};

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
            let meant = nearest(name, self.known.iter().map(String::as_str));
            let advice = match meant {
                Some(meant) => format!("did you mean {meant}?"),
                None => {
                    format!(
                        "known are {}",
                        self.known[..self.known.len().min(MAX_LISTED_FIELDS)].join(", ")
                    )
                }
            };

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

/// Notices when records no longer have a field that a transformation hides.
///
/// Only schemas tell that. A record without one can leave out any field.
#[derive(Debug)]
pub(crate) struct HiddenFields {
    /// What the settings of the transformation begin with.
    prefix: String,
    /// Settings, and the fields in them.
    names: Vec<(String, String)>,
    /// The last schema of each kind of record. Those of the last record are in front.
    kinds: VecDeque<KindOfRecord>,
}

/// Records of one topic whose schemas have the same name, such as those of a table.
#[derive(Debug)]
struct KindOfRecord {
    topic: Arc<str>,
    schema: Arc<Schema>,
    /// One for each hidden name.
    fields: Vec<Presence>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Never,
    Present,
    /// The field has disappeared, which is reported once.
    Gone,
}

impl HiddenFields {
    /// Maximum number of kinds of records that are tracked.
    const MAX_KINDS: usize = 1000;

    pub(crate) fn new<'a>(
        prefix: String,
        named: impl IntoIterator<Item = (&'static str, &'a str)>,
    ) -> Self {
        let names = named
            .into_iter()
            .map(|(key, field)| (key.to_owned(), field.to_owned()))
            .collect();
        Self {
            prefix,
            names,
            kinds: VecDeque::new(),
        }
    }

    /// Returns the fields that earlier records of this kind had.
    pub(crate) fn lost(&mut self, record: &Record, data: &Data) -> Vec<Finding> {
        let (Some(schema), Value::Struct(_), false) =
            (&data.schema, &data.value, self.names.is_empty())
        else {
            return Vec::new();
        };

        let is_same =
            |kind: &KindOfRecord| kind.topic == record.topic && kind.schema.name() == schema.name();
        match self.kinds.iter().position(is_same) {
            Some(index) => self.kinds.swap(0, index),
            None => {
                self.kinds.truncate(Self::MAX_KINDS - 1);
                let topic = Arc::clone(&record.topic);
                let schema = Arc::clone(schema);
                let presence = |name| {
                    schema
                        .field(name)
                        .map_or(Presence::Never, |_| Presence::Present)
                };
                let fields = self
                    .names
                    .iter()
                    .map(|(_, name)| presence(name.as_str()))
                    .collect();
                self.kinds.push_front(KindOfRecord {
                    topic,
                    schema,
                    fields,
                });
            }
        }

        let kind = &mut self.kinds[0];
        if Arc::ptr_eq(&kind.schema, schema) {
            return Vec::new();
        }

        let mut lost = Vec::new();
        for ((key, name), presence) in self.names.iter().zip(&mut kind.fields) {
            let has_field = schema.field(name).is_some();
            if has_field && *presence == Presence::Never {
                *presence = Presence::Present;
            } else if !has_field && *presence == Presence::Present {
                *presence = Presence::Gone;
                let fields = schema
                    .fields()
                    .into_iter()
                    .flatten()
                    .map(|field| field.name.as_str());
                let new: Vec<_> = fields
                    .filter(|field| kind.schema.field(field).is_none())
                    .take(MAX_LISTED_FIELDS)
                    .collect();
                let new = if new.is_empty() {
                    "none".to_owned()
                } else {
                    new.join(", ")
                };
                let message = format!(
                    "the records of {} no longer have the field {name}. If it has another name \
                     now, it goes out in clear. New fields: {new}",
                    kind.topic
                );
                lost.push(Finding {
                    key: format!("{}{key}", self.prefix),
                    message,
                });
            }
        }

        kind.schema = Arc::clone(schema);
        lost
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

    #[test]
    fn a_hidden_field_that_disappears_is_noticed() {
        let mut hidden = HiddenFields::new(
            "transforms.mask.".to_owned(),
            [("fields", "email"), ("fields", "ssn")],
        );
        let mut lost = |table: &str, fields: &[&str]| {
            let schema = fields.iter().fold(Schema::structure(), |all, field| {
                all.field(*field, Schema::string())
            });
            let schema = schema.build().expect("the names differ").with_name(table);
            let value = Value::Struct(fields.iter().map(|_| Value::Null).collect());
            let record = Record::new(
                "people",
                Data {
                    schema: Some(schema.into()),
                    value,
                },
            );
            texts(hidden.lost(&record, &record.value))
        };

        let none = [""; 0];
        assert_eq!(lost("users", &["id", "email"]), none);
        assert_eq!(lost("orders", &["id"]), none, "another table never had it");
        assert_eq!(
            lost("users", &["id", "mail"]),
            [
                "transforms.mask.fields: the records of people no longer have the field email. \
              If it has another name now, it goes out in clear. New fields: mail"
            ]
        );
        assert_eq!(lost("users", &["id", "email"]), none);
        assert_eq!(
            lost("users", &["id", "mail"]),
            none,
            "one message is enough"
        );
        assert_eq!(lost("orders", &["id", "ssn"]), none);
        assert_eq!(lost("orders", &["id"]).len(), 1);
        assert!(
            hidden
                .lost(&Record::new("people", Data::null()), &Data::null())
                .is_empty()
        );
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
