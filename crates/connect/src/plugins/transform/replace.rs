//! ReplaceField: removes and renames fields.

use super::{Part, PerSchema, REPLACE_NULL, names, put, replace_null, take_map, take_struct};
use crate::{
    Result,
    config_def::{
        Config, ConfigDef, Key, Policy, Refusal, Settings, Type, Value as Setting, Verdict,
    },
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Schema, Text, Value};
use std::{collections::HashMap, mem, sync::Arc};

pub(super) fn definition() -> ConfigDef {
    let list = |name| Key::new(name, Type::List).default("");
    ConfigDef::of(vec![
        list("exclude").doc(
            "Fields to remove, also if `include` names them. The old name `blacklist` works too.",
        ),
        list("include").doc(
            "Fields to keep. If none is named, all are kept. The old name `whitelist` works too.",
        ),
        list("renames")
            .doc("New names, as `old:new` with commas between them.")
            .check(|value| match value {
                Setting::List(pairs) => pairs.iter().try_for_each(|pair| match renaming(pair) {
                    Some(_) => Ok(()),
                    None => Err(format!("Invalid rename mapping: {pair}")),
                }),
                _ => Ok(()),
            }),
        replace_null(),
    ])
    .with_policy(
        Policy::new()
            .obey(["blacklist", "whitelist"])
            // A misspelled name would let a field through that should be removed.
            .refuse(
                ["exclude*"],
                "unknown setting; the fields to remove are in `exclude`",
            )
            .refuse(
                ["include*"],
                "unknown setting; the fields to keep are in `include`",
            ),
    )
    .with_review(conflicts)
}

/// The names of the lists, each with the name that it had before KIP-629.
const EXCLUDE: [&str; 2] = ["exclude", "blacklist"];
const INCLUDE: [&str; 2] = ["include", "whitelist"];

/// Refuses an old name whose list differs from that of the new name.
fn conflicts(settings: &Settings) -> Vec<Verdict> {
    let conflict = |[new, old]: [&str; 2]| {
        let [new_fields, old_fields] = [new, old].map(|key| fields(settings, key));
        (!new_fields.is_empty() && !old_fields.is_empty() && new_fields != old_fields).then(|| {
            let reason = format!(
                "it is the old name of `{new}`, which lists other fields; put them all into \
                 `{new}`"
            );
            Verdict::Refused(Refusal::new(old, &settings[old], reason))
        })
    };
    [EXCLUDE, INCLUDE]
        .into_iter()
        .filter_map(conflict)
        .collect()
}

fn fields(settings: &Settings, key: &str) -> Vec<Text> {
    let list = settings
        .get(key)
        .map(|list| list.trim())
        .filter(|list| !list.is_empty());
    list.into_iter()
        .flat_map(|list| list.split(','))
        .map(|name| name.trim().into())
        .collect()
}

/// The fields that one setting lists.
struct FieldList {
    key: &'static str,
    fields: Vec<Text>,
}

impl FieldList {
    fn new(config: &Config, [new, old]: [&'static str; 2]) -> Self {
        match names(config, new) {
            listed if listed.is_empty() => Self {
                key: old,
                fields: fields(config.settings(), old),
            },
            listed => Self {
                key: new,
                fields: listed,
            },
        }
    }

    fn contains(&self, name: &str) -> bool {
        self.fields.iter().any(|field| field == name)
    }

    fn named(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.fields.iter().map(|field| (self.key, field.as_str()))
    }
}

fn renaming(pair: &str) -> Option<(&str, &str)> {
    pair.split_once(':')
        .filter(|(old, new)| !old.is_empty() && !new.is_empty() && !new.contains(':'))
}

pub(super) struct Replace {
    part: Part,
    selection: Selection,
    defaults: bool,
    /// The new schema, and the old indexes of its fields.
    schemas: PerSchema<(Arc<Schema>, Vec<usize>)>,
}

struct Selection {
    exclude: FieldList,
    include: FieldList,
    renames: HashMap<Text, Text>,
}

impl Selection {
    fn keeps(&self, name: &str) -> bool {
        !self.exclude.contains(name)
            && (self.include.fields.is_empty() || self.include.contains(name))
    }

    fn schema(&self, schema: &Schema) -> Result<(Arc<Schema>, Vec<usize>)> {
        let fields = schema.fields().into_iter().flatten();
        let kept: Vec<_> = fields.filter(|field| self.keeps(&field.name)).collect();
        let renamed = kept.iter().fold(Schema::structure(), |all, field| {
            let name = self.renames.get(&field.name).unwrap_or(&field.name);
            all.field(name.clone(), Arc::clone(&field.schema))
        });
        Ok((
            renamed.build_like(schema)?.into(),
            kept.iter().map(|field| field.index).collect(),
        ))
    }
}

impl Replace {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let renames = config
            .list("renames")
            .iter()
            .filter_map(|pair| renaming(pair));
        let renames = renames.map(|(old, new)| (old.into(), new.into())).collect();
        let selection = Selection {
            exclude: FieldList::new(config, EXCLUDE),
            include: FieldList::new(config, INCLUDE),
            renames,
        };
        Ok(Self {
            part,
            selection,
            defaults: config.boolean(REPLACE_NULL),
            schemas: PerSchema::default(),
        })
    }
}

impl Transformation for Replace {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        let Selection {
            exclude,
            include,
            renames,
        } = &self.selection;
        let renamed = renames.keys().map(|field| ("renames", field.as_str()));
        exclude
            .named()
            .chain(include.named())
            .chain(renamed)
            .collect()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        const PURPOSE: &str = "field replacement";
        let data = self.part.of(&mut record);
        if data.value.is_null() {
            return Ok(Some(record));
        }

        let Some(schema) = data.schema.clone() else {
            let mut kept = Vec::new();
            for (key, value) in take_map(data, PURPOSE)? {
                match &key {
                    Value::String(name) if !self.selection.keeps(name) => {}
                    Value::String(name) => {
                        put(
                            &mut kept,
                            self.selection.renames.get(name).unwrap_or(name),
                            value,
                        );
                    }
                    _ => kept.push((key, value)),
                }
            }

            data.value = Value::Map(kept.into());
            return Ok(Some(record));
        };

        let mut values = take_struct(data, schema.fields(), self.defaults, PURPOSE)?;
        let (updated, indexes) = self
            .schemas
            .get(&schema, || self.selection.schema(&schema))?;
        data.schema = Some(Arc::clone(updated));
        data.value = Value::Struct(
            indexes
                .iter()
                .map(|&index| mem::take(&mut values[index]))
                .collect(),
        );
        Ok(Some(record))
    }
}
