//! `post.processor.chain`: the steps that change a document before it is written.

use super::{
    documents::{Documents, Side},
    ids::IdStrategy,
    projection::{Projection, remove_nulls},
};
use crate::{
    bson::{Bson, Document, read_json},
    settings::{class, invalid, objects},
};
use connect_api::{Error, Result, config_def::Config};
use java::{
    regex::{AnchoredPattern, Pattern},
    time::DateTimeFormatter,
};
use jiff::tz::TimeZone;

pub(super) enum Processor {
    Id,
    Coordinates,
    NullRemover,
    Projector(Side, Projection),
    Renamer(Vec<Renaming>),
    TimeField(String, Option<DateTimeFormatter>),
}

pub(super) enum Renaming {
    Exact { path: String, name: String },
    Pattern(Box<(AnchoredPattern, Pattern, String)>),
}

type Constructor = fn(&Config) -> Result<Processor>;

const CLASSES: &[(&str, Constructor)] = &[
    ("DocumentIdAdder", |_| Ok(Processor::Id)),
    ("KafkaMetaAdder", |_| Ok(Processor::Coordinates)),
    ("NullFieldValueRemover", |_| Ok(Processor::NullRemover)),
    ("AllowListKeyProjector", |config| {
        Ok(projector(config, Side::Key, Projection::allowing))
    }),
    ("AllowListValueProjector", |config| {
        Ok(projector(config, Side::Value, Projection::allowing))
    }),
    ("BlockListKeyProjector", |config| {
        Ok(projector(config, Side::Key, Projection::blocking))
    }),
    ("BlockListValueProjector", |config| {
        Ok(projector(config, Side::Value, Projection::blocking))
    }),
    ("field.renaming.RenameByMapping", |config| {
        renamer(config, "field.renamer.mapping")
    }),
    ("field.renaming.RenameByRegExp", |config| {
        renamer(config, "field.renamer.regexp")
    }),
];

impl Processor {
    pub(super) fn chain(config: &Config) -> Result<Vec<Self>> {
        const CHAIN: &str = "post.processor.chain";
        const FORMAT: &str = "timeseries.timefield.auto.convert.date.format";
        let mut chain = Vec::new();
        for name in config.list(CHAIN) {
            let name = name
                .replace("Whitelist", "AllowList")
                .replace("Blacklist", "BlockList");
            chain.push(class(CHAIN, &name, "sink.processor", CLASSES)?(config)?);
        }

        if !chain.iter().any(|step| matches!(step, Self::Id)) {
            chain.insert(0, Self::Id);
        }
        if let Some(field) = config.non_empty_string("timeseries.timefield")
            && config.boolean("timeseries.timefield.auto.convert")
        {
            let format = config
                .non_empty_string(FORMAT)
                .map(DateTimeFormatter::new)
                .transpose();
            chain.push(Self::TimeField(
                field.to_owned(),
                format.map_err(|error| invalid(FORMAT, &error))?,
            ));
        }
        Ok(chain)
    }

    pub(super) fn apply(&self, documents: &mut Documents<'_>, ids: &IdStrategy) -> Result<()> {
        let source = documents.source;
        match self {
            Self::Id => {
                if !documents.is_tombstone()
                    && (ids.overwrites || documents.get(Side::Value)?.get("_id").is_none())
                {
                    let id = ids.id(documents)?;
                    documents.get(Side::Value)?.set("_id", id);
                }
            }
            Self::Coordinates => {
                let value = documents.get(Side::Value)?;
                value.set(
                    "topic-partition-offset",
                    format!(
                        "{}-{}-{}",
                        source.record.topic, source.at.partition, source.offset
                    )
                    .into(),
                );
                if let Some(time) = source.record.timestamp {
                    value.set("CREATE_TIME", time.into());
                }
            }
            Self::NullRemover => remove_nulls(documents.get(Side::Value)?),
            Self::Projector(side, projection) => projection.apply(documents.get(*side)?),
            Self::Renamer(rules) => {
                // A key that is no document has no names.
                if let Ok(key) = documents.get(Side::Key) {
                    rename(key, "key", rules)?;
                }
                rename(documents.get(Side::Value)?, "value", rules)?;
            }
            Self::TimeField(name, format) => {
                let value = documents.get(Side::Value)?;
                let millis = match (value.text(name), format) {
                    (Some(text), Some(format)) => format.parse_timestamp(text, &TimeZone::UTC).ok(),
                    (Some(text), None) => read_json::date(text),
                    (None, _) => value.int(name),
                };
                // The server refuses a document whose time is no date.
                if let Some(millis) = millis {
                    value.set(name, Bson::Date(millis));
                }
            }
        }
        Ok(())
    }
}

fn projector(config: &Config, side: Side, create: fn(&[String]) -> Projection) -> Processor {
    Processor::Projector(
        side,
        create(config.list(if side == Side::Key {
            "key.projection.list"
        } else {
            "value.projection.list"
        })),
    )
}

fn renamer(config: &Config, key: &str) -> Result<Processor> {
    let mut rules = Vec::new();
    for rule in objects(config, key)?.iter().filter_map(Bson::as_document) {
        let text = |name: &str| {
            rule.text(name)
                .map(str::to_owned)
                .ok_or_else(|| invalid(key, &format!("a rule lacks `{name}`")))
        };
        let failed = |error: java::Error| invalid(key, &error);
        rules.push(if key.ends_with("mapping") {
            Renaming::Exact {
                path: text("oldName")?,
                name: text("newName")?,
            }
        } else {
            let paths = AnchoredPattern::new(&text("regexp")?).map_err(failed)?;
            Renaming::Pattern(Box::new((
                paths,
                Pattern::new(&text("pattern")?).map_err(failed)?,
                text("replace")?,
            )))
        });
    }
    Ok(Processor::Renamer(rules))
}

/// Renamed fields move to the end.
fn rename(document: &mut Document, parent: &str, rules: &[Renaming]) -> Result<()> {
    let mut renamed = Vec::new();
    for (old, mut value) in std::mem::take(&mut document.0) {
        let new = new_name(parent, &old, rules)
            .map_err(|error| Error::new(format!("`{old}` cannot be renamed: {error}")))?;
        if let Bson::Document(inner) = &mut value {
            rename(inner, &format!("{parent}.{new}"), rules)?;
        }
        if new == old.as_str() {
            document.0.push((old, value));
        } else {
            renamed.push((new, value));
        }
    }

    for (name, value) in renamed {
        if document.get(&name).is_some() {
            return Err(Error::new(format!(
                "a field cannot be renamed to `{parent}.{name}`, which exists"
            )));
        }
        document.set(&name, value);
    }
    Ok(())
}

fn new_name(parent: &str, old: &str, rules: &[Renaming]) -> Result<String, java::Error> {
    let whole = format!("{parent}.{old}");
    let mut new = old.to_owned();
    for rule in rules {
        match rule {
            Renaming::Exact { path, name } if *path == whole => new.clone_from(name),
            Renaming::Pattern(rule) if rule.0.matches(&whole)? => {
                new = rule.1.replace_all(&new, &rule.2)?;
            }
            _ => {}
        }
    }
    Ok(new)
}
