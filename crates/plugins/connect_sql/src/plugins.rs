//! The classes, their settings, and what they do with a record.
use crate::{
    program::{Computation, Projection},
    rules::{Clause, Rules, Target, located},
};
use client::TopicPattern;
use connect_api::{
    Error, Result,
    config_def::{self, Config, ConfigDef, Key, Policy, keys},
    connector::{Predicate, Transformation},
    payload::Parts,
    plugin::Plugin,
    record::Record,
};
use ksql_plan::{
    eval::Scratch,
    text::{self, SqlType, fragments},
};
use schema::data::{Data, Schema, Value};
use std::{
    cell::RefCell,
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::UNIX_EPOCH,
};

const MAX_CACHED_SCHEMAS: usize = 64;

/// Returns `Sql`, and Debezium's `Filter` and `ContentBasedRouter`.
pub fn transformations() -> Vec<Plugin<dyn Transformation>> {
    let own = vec![
        sql(
            keys::optional("select", "Fields of the new value, as behind SELECT."),
            |it| fragments::items(it).err(),
        ),
        expression(keys::optional(
            "where",
            "Condition that a record must meet to stay.",
        )),
        sql(
            keys::optional(
                "key",
                "The new key: one expression, or fields as in `select`.",
            ),
            |it| fragments::items(it).err(),
        ),
        expression(keys::optional("topic", "Expression for the new topic.")),
        keys::list("drop", "", "Fields that `*` leaves out."),
        keys::choice(
            "tombstones",
            &["keep", "drop", "evaluate"],
            "Whether tombstones pass unchanged, are dropped, or get `where`, `key` and `topic`.",
        ),
    ];
    vec![
        Plugin::<dyn Transformation>::new(
            "io.mainstem.connect.transforms.Sql",
            definition(own),
            |config| Ok(Box::new(Sql::of_own_class(config)?)),
        ),
        of_debezium(
            "Filter",
            "condition",
            "value.op = 'u' AND value.before->id = 2",
        ),
        of_debezium(
            "ContentBasedRouter",
            "topic.expression",
            "CASE WHEN value.op = 'u' THEN 'updates' END",
        ),
    ]
}

/// Returns the predicate `Sql`.
pub fn predicates() -> Vec<Plugin<dyn Predicate>> {
    let own = vec![expression(
        keys::required("where", "Condition in SQL.").non_empty(),
    )];
    vec![Plugin::<dyn Predicate>::new(
        "io.mainstem.connect.transforms.predicates.Sql",
        definition(own),
        |config| {
            let mut rules = Rules::new(config)?;
            rules.condition = rules.clause(config, "where")?;
            let tombstones = if rules.named_fields().is_empty() {
                "evaluate"
            } else {
                "drop"
            };
            Ok(Box::new(Condition(RefCell::new(Sql::new(
                rules, tombstones,
            )?))))
        },
    )]
}

fn of_debezium(
    class: &str,
    setting: &'static str,
    example: &'static str,
) -> Plugin<dyn Transformation> {
    let advice = move |reason: &str| {
        format!("{reason}; set `language` to `sql`, and write `{setting}` like this: {example}")
    };
    let own = vec![
        keys::required("language", "Must be `sql`.").check(move |value| match value {
            config_def::Value::String(name) if !name.eq_ignore_ascii_case("sql") => {
                Err(advice("this worker runs no Groovy or JavaScript"))
            }
            _ => Ok(()),
        }),
        expression(keys::required(setting, "Expression in SQL.").non_empty()),
        keys::optional("topic.regex", "Records of other topics pass unchanged."),
        keys::choice(
            "null.handling.mode",
            &["keep", "drop", "evaluate"],
            "What happens to tombstones.",
        ),
    ];
    Plugin::<dyn Transformation>::new(
        format!("io.debezium.transforms.{class}"),
        definition(own),
        move |config| {
            let mut rules = Rules::new(config)?;
            let clause = rules.clause(config, setting)?;
            *if setting == "condition" {
                &mut rules.condition
            } else {
                &mut rules.topic
            } = clause;

            let topics = config
                .non_empty_string("topic.regex")
                .map(TopicPattern::new)
                .transpose()?;
            Ok(Box::new(Sql {
                topics,
                allows_null_topic: true,
                ..Sql::new(rules, &config.lowercase("null.handling.mode"))?
            }))
        },
    )
}

fn definition(mut own: Vec<Key>) -> ConfigDef {
    own.extend([
        sql(
            keys::optional(
                "columns",
                "Names and types of the fields that are read where no schema has them.",
            ),
            |it| fragments::fields(it).err(),
        ),
        sql(
            keys::optional("functions", "CREATE FUNCTION statements."),
            |it| fragments::functions(it).err(),
        ),
    ]);
    ConfigDef::of(own).with_policy(Policy::new())
}

fn expression(key: Key) -> Key {
    sql(key, |it| fragments::expression(it).err())
}

fn sql(key: Key, syntax_error: fn(&str) -> Option<text::Error>) -> Key {
    key.check(move |value| match value {
        config_def::Value::String(text) if !text.is_empty() => {
            syntax_error(text).map_or(Ok(()), |it| Err(located(&it)))
        }
        _ => Ok(()),
    })
}

/// The rules, compiled for records of one shape.
struct Programs {
    schemas: [Option<Arc<Schema>>; 2],
    is_tombstone: bool,
    condition: Option<Computation>,
    topic: Option<Computation>,
    /// They are compiled for the first record that meets the condition, since other records can
    /// lack their fields.
    projections: Option<[Option<Projection>; 2]>,
}

impl Programs {
    fn new(rules: &Rules, record: &Record) -> Result<Self> {
        let condition = rules
            .condition
            .as_ref()
            .map(|it| Computation::typed(it, &SqlType::Boolean, rules, record));
        Ok(Self {
            schemas: [record.key.schema.clone(), record.value.schema.clone()],
            is_tombstone: record.value.value.is_null(),
            condition: condition.transpose()?,
            topic: None,
            projections: None,
        })
    }

    fn complete(&mut self, rules: &Rules, record: &Record) -> Result<()> {
        let project = |items: &[(Clause, Target)], dropped: &[String]| {
            (!items.is_empty())
                .then(|| Projection::new(items, dropped, rules, record))
                .transpose()
        };
        self.topic = rules
            .topic
            .as_ref()
            .map(|it| Computation::typed(it, &SqlType::String, rules, record))
            .transpose()?;

        let value = if self.is_tombstone {
            None
        } else {
            project(&rules.select, &rules.dropped)?
        };
        self.projections = Some([project(&rules.key, &[])?, value]);
        Ok(())
    }

    fn fits(&self, record: &Record) -> bool {
        // `Arc` compares the pointers first.
        self.is_tombstone == record.value.value.is_null()
            && self.schemas[1] == record.value.schema
            && self.schemas[0] == record.key.schema
    }
}

enum Tombstones {
    Keep,
    Drop,
    Evaluate,
}

struct Sql {
    rules: Rules,
    tombstones: Tombstones,
    topics: Option<TopicPattern>,
    /// Whether NULL leaves the topic as it is, as in Debezium.
    allows_null_topic: bool,
    /// The most recently used first.
    cache: Vec<Programs>,
    scratch: Scratch,
}

impl Sql {
    fn of_own_class(config: &Config) -> Result<Self> {
        let mut rules = Rules::new(config)?;
        for name in config.list("drop") {
            if !name.starts_with('`') && (name.contains('.') || name.contains("->")) {
                return Err(Error::new(format!(
                    "`drop` cannot reach {name} inside the field; use `select`, or backticks if \
                     this is one name"
                )));
            }
            rules.dropped.push(name.trim_matches('`').to_owned());
        }

        let select = config
            .non_empty_string("select")
            .or((!rules.dropped.is_empty()).then_some("*"));
        rules.select = rules.items("select", select)?;
        rules.key = rules.items("key", config.non_empty_string("key"))?;
        (rules.condition, rules.topic) = (
            rules.clause(config, "where")?,
            rules.clause(config, "topic")?,
        );

        if rules.select.is_empty()
            && rules.key.is_empty()
            && rules.condition.is_none()
            && rules.topic.is_none()
        {
            return Err(Error::new(
                "the transformation Sql needs `select`, `drop`, `where`, `key` or `topic`",
            ));
        }

        let has = |wanted: &dyn Fn(&Target) -> bool| {
            rules.select.iter().any(|(_, target)| wanted(target))
        };
        if (!rules.dropped.is_empty() && !has(&|it| matches!(it, Target::Star)))
            || has(&|it| matches!(it, Target::Field(name) if rules.dropped.contains(name)))
        {
            return Err(Error::new(
                "`drop` removes only fields of a `*`; leave the others out of `select`",
            ));
        }

        if (rules.topic.is_some() || !rules.key.is_empty())
            && !config.settings().contains_key("tombstones")
        {
            tracing::warn!(
                "the transformation Sql leaves tombstones with their old key and topic; set \
                 `tombstones` to `evaluate`, `drop` or `keep`"
            );
        }
        Self::new(rules, &config.lowercase("tombstones"))
    }

    fn new(rules: Rules, tombstones: &str) -> Result<Self> {
        let example = Record::new("", Data::null());
        for (clause, kind) in [
            (&rules.condition, SqlType::Boolean),
            (&rules.topic, SqlType::String),
        ] {
            if let Some(clause) = clause.as_ref().filter(|clause| rules.has_types_of(clause)) {
                Computation::typed(clause, &kind, &rules, &example)?;
            }
        }

        for (clause, _) in rules
            .key
            .iter()
            .chain(&rules.select)
            .filter(|it| rules.has_types_of(&it.0))
        {
            Computation::new(clause, &rules, &example)?;
        }

        let tombstones = match tombstones {
            "drop" => Tombstones::Drop,
            "evaluate" => Tombstones::Evaluate,
            _ => Tombstones::Keep,
        };
        let scratch = Scratch::new(0, RandomState::new().hash_one(())).strict();
        Ok(Self {
            rules,
            tombstones,
            topics: None,
            allows_null_topic: false,
            cache: Vec::new(),
            scratch,
        })
    }

    /// Whether a record meets the condition. If so, its programs are the first in the cache.
    fn accepts(&mut self, record: &Record) -> Result<bool> {
        if record.value.value.is_null() && matches!(self.tombstones, Tombstones::Drop) {
            return Ok(false);
        }
        if let Some(index) = self.cache.iter().position(|programs| programs.fits(record)) {
            self.cache[..=index].rotate_right(1);
        } else {
            self.cache.insert(0, Programs::new(&self.rules, record)?);
            self.cache.truncate(MAX_CACHED_SCHEMAS);
        }

        self.scratch.now_ms = UNIX_EPOCH
            .elapsed()
            .map_or(0, |since| since.as_millis() as i64);
        let Some(condition) = &self.cache[0].condition else {
            return Ok(true);
        };
        Ok(condition.run(record, &mut self.scratch)? == Value::Boolean(true))
    }
}

impl Transformation for Sql {
    fn looks_at(&self) -> Parts {
        self.rules.looks_at()
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        if self.topics.is_some() {
            Vec::new()
        } else {
            self.rules.named_fields()
        }
    }

    fn apply(&mut self, record: Record) -> Result<Option<Record>> {
        if (record.value.value.is_null() && matches!(self.tombstones, Tombstones::Keep))
            || self
                .topics
                .as_ref()
                .map(|topics| topics.is_match(&record.topic))
                .transpose()?
                == Some(false)
        {
            return Ok(Some(record));
        }

        if !self.accepts(&record)? {
            return Ok(None);
        }
        let programs = &mut self.cache[0];
        let scratch = &mut self.scratch;
        if programs.projections.is_none() {
            programs.complete(&self.rules, &record)?;
        }

        let topic = match programs
            .topic
            .as_ref()
            .map(|topic| topic.run(&record, scratch))
            .transpose()?
        {
            Some(Value::String(topic)) => checked_topic(&topic)?,
            Some(_) if !self.allows_null_topic => {
                return Err(Error::new(
                    "`topic` is NULL; COALESCE(..., ROWTOPIC) keeps the topic",
                ));
            }
            _ => Arc::clone(&record.topic),
        };

        let [key, value] = programs
            .projections
            .as_ref()
            .map_or([&None, &None], |both| both.each_ref());
        let key = key
            .as_ref()
            .map(|it| it.run(&record, &[], scratch))
            .transpose()?;
        let value = value
            .as_ref()
            .map(|it| scratch.share_budget(|scratch| it.run(&record, &self.rules.dropped, scratch)))
            .transpose()?;
        Ok(Some(Record {
            topic,
            key: key.unwrap_or(record.key),
            value: value.unwrap_or(record.value),
            ..record
        }))
    }
}

/// A name that comes from a record's fields is that record's error, and must not stop the producer.
fn checked_topic(name: &str) -> Result<Arc<str>> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if matches!(name, "" | "." | "..") || name.len() > 249 || !name.bytes().all(is_legal) {
        return Err(Error::new(
            "the new topic must have 1 to 249 letters, digits, `.`, `_` or `-`",
        )
        .because(format!("it is {name:.300}")));
    }
    Ok(name.into())
}

struct Condition(RefCell<Sql>);

impl Predicate for Condition {
    fn looks_at(&self) -> Parts {
        self.0.borrow().looks_at()
    }

    fn test(&self, record: &Record) -> Result<bool> {
        self.0.borrow_mut().accepts(record)
    }
}
