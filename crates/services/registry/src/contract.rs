//! Pure: what an id stands for: the text of a schema with its references, metadata and rules.
//!
//! The registry stores rules and never runs them. That is the task of clients.

use crate::error::{ApiError, Result};
use base::CollectOrdered;
use md5::{Digest, Md5};
use schema::{Guid, registry::Format};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const AVRO: &str = "AVRO";
/// The property of the metadata that repeats the number of the version.
pub(crate) const VERSION_PROPERTY: &str = "confluent:version";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contract {
    /// Other registries can have stored types that this one cannot parse.
    pub(crate) schema_type: String,
    pub(crate) text: String,
    pub(crate) references: Vec<Reference>,
    pub(crate) metadata: Option<Box<Metadata>>,
    pub(crate) rule_set: Option<Box<RuleSet>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: i32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    #[serde(
        deserialize_with = "or_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(deserialize_with = "texts", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) properties: BTreeMap<String, String>,
    #[serde(
        deserialize_with = "or_default",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    sensitive: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RuleSet {
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    migration_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    domain_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    encoding_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enable_at: Option<String>,
}

/// The fields of a rule, with their defaults filled in and without empty ones, so that equal rules
/// compare as equal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Map<String, Value>")]
struct Rule(Map<String, Value>);

/// Reads `null` as the empty value.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

/// Reads numbers and booleans as their text, as Confluent's registry does.
fn texts<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    let values: Map<String, Value> = or_default(from)?;
    Ok(values
        .into_iter()
        .map(|(key, value)| (key, text_of(&value)))
        .collect_map())
}

fn text_of(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

impl Contract {
    pub(crate) fn format(&self) -> Result<Format> {
        Format::named(Some(&self.schema_type)).map_err(|_| {
            let given = &self.schema_type;
            ApiError::invalid_schema(format!(
                "Invalid schema type {given}; use AVRO, JSON or PROTOBUF"
            ))
        })
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata
            .as_ref()?
            .properties
            .get(name)
            .map(String::as_str)
    }

    /// The order of the parts is Confluent's, so both registries give a schema the same GUID.
    pub(crate) fn guid(&self) -> Guid {
        let mut hash = Md5::new_with_prefix(&self.text);
        for reference in &self.references {
            hash.update(&reference.name);
            hash.update(&reference.subject);
            hash.update(reference.version.to_be_bytes());
        }

        if let Some(metadata) = &self.metadata {
            hash.update([1]);
            let tags = metadata
                .tags
                .iter()
                .flat_map(|(path, tags)| [path].into_iter().chain(tags));
            let properties = metadata
                .properties
                .iter()
                .flat_map(|(key, value)| [key, value]);
            tags.chain(properties)
                .chain(&metadata.sensitive)
                .for_each(|text| hash.update(text));
        }

        if let Some(rule_set) = &self.rule_set {
            hash.update([1]);
            rule_set.rules().for_each(|rule| rule.hash(&mut hash));
            hash.update(rule_set.enable_at.as_deref().unwrap_or_default());
        }
        Guid(hash.finalize().into())
    }
}

impl Metadata {
    /// Adds `other`, whose entries win.
    pub(crate) fn merge(&mut self, other: Self) {
        self.tags.extend(other.tags);
        self.properties.extend(other.properties);
        self.sensitive.extend(other.sensitive);
    }
}

impl RuleSet {
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.migration_rules
            .iter()
            .chain(&self.domain_rules)
            .chain(&self.encoding_rules)
    }

    pub(crate) fn has_type(&self, rule_type: &str) -> bool {
        self.rules().any(|rule| rule.text("type") == rule_type)
    }

    /// Adds `other`, whose rules replace those with the same name.
    pub(crate) fn merge(&mut self, other: Self) {
        for (rules, added) in [
            (&mut self.migration_rules, other.migration_rules),
            (&mut self.domain_rules, other.domain_rules),
            (&mut self.encoding_rules, other.encoding_rules),
        ] {
            let names: BTreeSet<_> = added.iter().map(|rule| rule.text("name")).collect_set();
            rules.retain(|rule| !names.contains(rule.text("name")));
            rules.extend(added);
        }
        self.enable_at = other.enable_at.or(self.enable_at.take());
    }

    pub(crate) fn validate(&self) -> Result<()> {
        const OF_DATA: [&str; 3] = ["WRITE", "READ", "WRITEREAD"];
        let mut names = BTreeSet::new();
        for (rules, modes) in [
            (&self.migration_rules, ["UPGRADE", "DOWNGRADE", "UPDOWN"]),
            (&self.domain_rules, OF_DATA),
            (&self.encoding_rules, OF_DATA),
        ] {
            for rule in rules {
                let name = rule.text("name");
                let problem = if names.insert(name) {
                    rule.problem(modes)
                } else {
                    Some("is there twice".into())
                };
                if let Some(problem) = problem {
                    return Err(ApiError::new(
                        42210,
                        format!("Invalid rule set: the rule '{name}' {problem}"),
                    ));
                }
            }
        }
        Ok(())
    }
}

impl From<Map<String, Value>> for Rule {
    fn from(mut fields: Map<String, Value>) -> Self {
        if let Some(Value::Array(tags)) = fields.get_mut("tags") {
            *tags = tags
                .iter()
                .map(text_of)
                .collect_set()
                .into_iter()
                .map(Value::from)
                .collect();
        }

        if let Some(Value::Object(params)) = fields.get_mut("params") {
            params.sort_keys();
            params
                .values_mut()
                .for_each(|value| *value = text_of(value).into());
        }

        fields.retain(|_, value| match value {
            Value::Null => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(entries) => !entries.is_empty(),
            Value::Bool(_) | Value::Number(_) => true,
        });
        fields.entry("kind").or_insert("TRANSFORM".into());
        fields.entry("mode").or_insert("WRITEREAD".into());
        fields.entry("disabled").or_insert(false.into());
        Self(fields)
    }
}

impl Rule {
    fn text(&self, field: &str) -> &str {
        self.0
            .get(field)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    fn hash(&self, hash: &mut Md5) {
        let fields = [
            "name",
            "doc",
            "kind",
            "mode",
            "type",
            "tags",
            "params",
            "expr",
            "onSuccess",
            "onFailure",
            "disabled",
        ];

        for value in fields.into_iter().filter_map(|field| self.0.get(field)) {
            match value {
                Value::String(text) => hash.update(text),
                Value::Array(tags) => tags.iter().for_each(|tag| hash.update(text_of(tag))),
                Value::Object(params) => {
                    params
                        .iter()
                        .for_each(|(key, value)| hash.update(format!("{key}{}", text_of(value))));
                }
                Value::Bool(true) => hash.update([1]),
                _ => {}
            }
        }
    }

    fn problem(&self, modes: [&str; 3]) -> Option<String> {
        let name = self.text("name");
        let mode = self.text("mode");
        let is_name = name.starts_with(|first: char| first.is_alphabetic() || first == '_')
            && name
                .chars()
                .all(|character| character.is_alphanumeric() || "_-".contains(character))
            && name.chars().count() <= 64;
        let has_two_actions = ["onSuccess", "onFailure"]
            .iter()
            .any(|field| self.text(field).contains(','));
        Some(if !is_name {
            "needs a name of up to 64 letters, digits, `_` and `-` that begins with a letter or \
             `_`"
            .to_owned()
        } else if self.text("type").is_empty() {
            "has no type".to_owned()
        } else if !["TRANSFORM", "CONDITION"].contains(&self.text("kind")) {
            "must have the kind TRANSFORM or CONDITION".to_owned()
        } else if !modes.contains(&mode) {
            format!(
                "has the mode {mode}, but here it can only be {}",
                modes.join(", ")
            )
        } else if has_two_actions && mode != modes[2] {
            format!("has two actions, which only the mode {} allows", modes[2])
        } else {
            return None;
        })
    }
}
