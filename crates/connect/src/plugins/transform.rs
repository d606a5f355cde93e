//! Kafka's transformations: small changes to each record, named in a connector's settings.
//!
//! Most exist twice, for the key and for the value of a record (`InsertField$Key`,
//! `InsertField$Value`). They keep what they do not change: values move from the old record into
//! the new one, and a new schema is made once for each old one.
//!
//! Tests compare them with answers of Kafka's own classes; see `tests/vectors`.

mod cast;
mod confluent;
mod convert_timestamp;
mod debezium;
mod extract;
mod flatten;
mod headers;
mod hoist;
mod iceberg;
mod insert;
mod mask;
mod metadata;
mod replace;
mod route;
#[cfg(test)]
mod tests;
mod value_to_key;

pub(crate) use route::is_pattern;

use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Policy, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use connect_api::plugin::Plugin;
use schema::data::{Data, Field, FieldPath, Fields, PathSyntax, Schema, Text, Value, View};
use std::{mem, sync::Arc};

/// Returns all transformations, for a worker's catalogue.
pub fn all() -> Vec<Plugin<dyn Transformation>> {
    let mut all = vec![
        one(
            "DropHeaders",
            headers::drop_definition(),
            headers::DropHeaders::new,
        ),
        one("Filter", ConfigDef::new(), |_| Ok(Filter)),
        one(
            "InsertHeader",
            headers::insert_definition(),
            headers::InsertHeader::new,
        ),
        one(
            "RegexRouter",
            route::regex_definition(),
            route::ByRegex::new,
        ),
        one(
            "TimestampRouter",
            route::timestamp_definition(),
            route::ByTimestamp::new,
        ),
        one(
            "ValueToKey",
            value_to_key::definition(),
            value_to_key::ValueToKey::new,
        ),
    ];

    let mut both = |pair: [Plugin<dyn Transformation>; 2]| all.extend(pair);
    both(pair("Cast", &cast::definition(), cast::Cast::new));
    both(pair(
        "ExtractField",
        &extract::definition(),
        extract::Extract::new,
    ));
    both(pair(
        "Flatten",
        &flatten::definition(),
        flatten::Flatten::new,
    ));
    both(pair(
        "HeaderFrom",
        &headers::from_definition(),
        headers::HeaderFrom::new,
    ));
    both(pair("HoistField", &hoist::definition(), hoist::Hoist::new));
    both(pair(
        "InsertField",
        &insert::definition(),
        insert::Insert::new,
    ));
    both(pair("MaskField", &mask::definition(), mask::Mask::new));
    both(pair(
        "ReplaceField",
        &replace::definition(),
        replace::Replace::new,
    ));
    both(pair(
        "SetSchemaMetadata",
        &metadata::definition(),
        metadata::SetMetadata::new,
    ));
    both(pair(
        "TimestampConverter",
        &convert_timestamp::definition(),
        convert_timestamp::Convert::new,
    ));
    all.extend(debezium::all());
    all.extend(confluent::all());
    all.extend(iceberg::all());
    all
}

const PACKAGE: &str = "org.apache.kafka.connect.transforms";

fn one<T: Transformation + 'static>(
    name: &str,
    definition: ConfigDef,
    create: fn(&Config) -> Result<T>,
) -> Plugin<dyn Transformation> {
    Plugin::new(
        format!("{PACKAGE}.{name}"),
        with_common_policy(definition),
        move |config| boxed(create(config)?),
    )
}

fn pair<T: Transformation + 'static>(
    name: &str,
    definition: &ConfigDef,
    create: fn(&Config, Part) -> Result<T>,
) -> [Plugin<dyn Transformation>; 2] {
    [(Part::Key, "Key"), (Part::Value, "Value")].map(|(part, ending)| {
        let class = format!("{PACKAGE}.{name}${ending}");
        Plugin::new(
            class,
            with_common_policy(definition.clone()),
            move |config| boxed(create(config, part)?),
        )
    })
}

/// Refuses paths to nested fields where there are none. Kafka ignores that setting, so that
/// `MaskField` masks nothing.
fn with_common_policy(definition: ConfigDef) -> ConfigDef {
    let mut policy = Policy::new();
    if definition.get(FIELD_SYNTAX).is_none() {
        let reason = "this transformation has no paths to nested fields; put `Flatten` before it, or \
             remove the setting";
        policy = policy.refuse_unless(FIELD_SYNTAX, &["V1"], reason);
    }
    definition.with_policy(policy)
}

fn boxed(transformation: impl Transformation + 'static) -> Result<Box<dyn Transformation>> {
    Ok(Box::new(transformation))
}

/// Drops every record. It is useful with a predicate.
struct Filter;

impl Transformation for Filter {
    fn looks_at(&self) -> Parts {
        Parts::NONE
    }

    fn apply(&mut self, _: Record) -> Result<Option<Record>> {
        Ok(None)
    }
}

/// The part of a record that a transformation changes.
#[derive(Clone, Copy, Debug)]
enum Part {
    Key,
    Value,
}

impl Part {
    /// What a transformation looks at that changes this part only.
    fn alone(self) -> Parts {
        match self {
            Self::Key => Parts::KEY,
            Self::Value => Parts::VALUE,
        }
    }

    fn of(self, record: &mut Record) -> &mut Data {
        match self {
            Self::Key => &mut record.key,
            Self::Value => &mut record.value,
        }
    }
}

/// Caches what a transformation derives from each schema. The cache is small, as a topic rarely
/// mixes many.
struct PerSchema<P>(Vec<(Arc<Schema>, P)>);

impl<P> Default for PerSchema<P> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<P> PerSchema<P> {
    const CAPACITY: usize = 16;

    fn get(&mut self, schema: &Arc<Schema>, make: impl FnOnce() -> Result<P>) -> Result<&P> {
        let known = &mut self.0;
        let found = known
            .iter()
            .position(|(known, _)| Arc::ptr_eq(known, schema));
        let found = found.or_else(|| known.iter().position(|(known, _)| known == schema));
        let index = match found {
            Some(index) => index,
            None => {
                let made = make()?;
                known.truncate(Self::CAPACITY - 1);
                known.insert(0, (Arc::clone(schema), made));
                0
            }
        };
        Ok(&known[index].1)
    }
}

/// The setting that says whether a null field that has a default becomes that default.
const REPLACE_NULL: &str = "replace.null.with.default";

fn replace_null() -> Key {
    keys::flag(
        REPLACE_NULL,
        false,
        "Whether a field that is null and has a default value gets that value.",
    )
}

/// The setting that says whether the name of a field is a path.
const FIELD_SYNTAX: &str = "field.syntax.version";

fn field_syntax() -> Key {
    let doc = "How the name of a field is read. `V1`: as a top-level field. `V2`: as a path, in which \
         dots lead into nested fields, and a name that has dots stands between backticks.";
    keys::choice(FIELD_SYNTAX, &["V1", "V2"], doc).importance(Importance::High)
}

fn path_syntax(config: &Config) -> PathSyntax {
    if config.string(FIELD_SYNTAX).eq_ignore_ascii_case("V2") {
        PathSyntax::V2
    } else {
        PathSyntax::V1
    }
}

/// Fails if a path into data without a schema leads through a value that is no map.
fn check_parents(path: &FieldPath, mut data: View<'_>) -> Result<()> {
    for step in path
        .steps()
        .split_last()
        .map_or(&[][..], |(_, parents)| parents)
    {
        match data.get(step) {
            None => break,
            Some(inner) if inner.value.is_null() => break,
            Some(inner) if inner.value.as_map().is_some() => data = inner,
            Some(inner) => {
                let found = inner.value.java_class();
                let needed =
                    "Only Map objects supported in absence of schema for [nested field access]";
                return Err(Error::new(format!("{needed}, found: {found}")));
            }
        }
    }
    Ok(())
}

/// The items of a list, each once.
fn names(config: &Config, key: &str) -> Vec<Text> {
    let mut names: Vec<Text> = Vec::new();
    for name in config.list(key) {
        if !names.iter().any(|known| known == name.as_str()) {
            names.push(name.into());
        }
    }
    names
}

/// Takes the entries out of data without a schema. `purpose` is for the error, in Kafka's words.
fn take_map(data: &mut Data, purpose: &str) -> Result<Vec<(Value, Value)>> {
    match mem::take(&mut data.value) {
        Value::Map(entries) => Ok(entries.into_vec()),
        other => Err(Error::new(format!(
            "Only Map objects supported in absence of schema for [{purpose}], found: {}",
            other.java_class()
        ))),
    }
}

/// Sets an entry, in place of an older one of this name.
fn put(entries: &mut Vec<(Value, Value)>, name: &Text, value: Value) {
    match entries.iter_mut().find(|(known, _)| is(known, name)) {
        Some((_, old)) => *old = value,
        None => entries.push((Value::String(name.clone()), value)),
    }
}

fn is(key: &Value, name: &str) -> bool {
    matches!(key, Value::String(text) if text == name)
}

/// Takes the values out of a struct. With `defaults`, a null becomes the default of its field.
fn take_struct(
    data: &mut Data,
    fields: Option<&Fields>,
    defaults: bool,
    purpose: &str,
) -> Result<Vec<Value>> {
    match (mem::take(&mut data.value), fields) {
        (Value::Struct(values), Some(fields)) => {
            let mut values = values.into_vec();
            if defaults {
                fields
                    .iter()
                    .zip(&mut values)
                    .for_each(|(field, value)| replace_with_default(field, value));
            }
            Ok(values)
        }
        (other, _) => Err(Error::new(format!(
            "Only Struct objects supported for [{purpose}], found: {}",
            other.java_class()
        ))),
    }
}

fn replace_with_default(field: &Field, value: &mut Value) {
    if value.is_null()
        && let Some(default) = field.schema.default()
    {
        *value = default.clone();
    }
}
