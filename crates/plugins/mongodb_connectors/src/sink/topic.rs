//! The settings for one topic, which turn its records into writes.

use super::{
    changes::{self, Handler},
    definition::topic_keys,
    documents::{Documents, Side},
    ids::IdStrategy,
    processors::Processor,
    projection::remove_nulls,
    strategies::Strategy,
    write::{Command, Write},
};
use crate::{
    client::Namespace,
    settings::{class, invalid},
};
use connect_api::{
    Error, Result,
    config_def::{Config, ConfigDef},
    record::SinkRecord,
};
use std::sync::Arc;

const OVERRIDE: &str = "topic.override.";

/// Encoded statements for one collection.
pub(super) type Statements = (Arc<Namespace>, Vec<(Command, Vec<u8>)>);

pub(super) struct Topic {
    pub(super) config: Config,
    pub(super) max_batch_size: usize,
    namespace: Arc<Namespace>,
    /// The fields that name the database and the collection.
    namespace_fields: [Option<(Side, String)>; 2],
    handler: Option<Handler>,
    removes_nulls: bool,
    processors: Vec<Processor>,
    ids: IdStrategy,
    strategy: Strategy,
    tombstone_strategy: Option<Strategy>,
}

impl Topic {
    /// Checks the settings without an override, and those of each topic that has one.
    pub(super) fn check_all(config: &Config) -> Result<()> {
        let known = topic_keys();
        for key in config.with_prefix(OVERRIDE).keys() {
            let topic = known
                .iter()
                .filter_map(|it| key.strip_suffix(it.name.as_str())?.strip_suffix('.'))
                .min();
            Self::new(
                config,
                topic.ok_or_else(|| {
                    invalid(
                        &format!("{OVERRIDE}{key}"),
                        &"it names no setting of a topic",
                    )
                })?,
            )?;
        }
        Self::new(config, "").map(drop)
    }

    pub(super) fn new(config: &Config, name: &str) -> Result<Self> {
        const DELETES: &str = "delete.on.null.values";
        let mut settings = config.settings().clone();
        settings.extend(config.with_prefix(&format!("{OVERRIDE}{name}.")));
        let config = ConfigDef::of(topic_keys()).parse(&settings)?;
        let ids = IdStrategy::new(&config)?;
        let delete = Strategy::new(&config, "delete.writemodel.strategy")?;
        let can_delete = ids.is_from_key() && matches!(delete, Strategy::Delete(_));

        if config.boolean(DELETES) && !can_delete {
            return Err(invalid(
                DELETES,
                &"it needs a document.id.strategy that reads the key, and a strategy that \
                     deletes",
            ));
        }

        Ok(Self {
            max_batch_size: config.count("max.batch.size"),
            namespace: Namespace::new(
                config.string("database"),
                config.non_empty_string("collection").unwrap_or(name),
            )
            .into(),
            namespace_fields: namespace_fields(&config)?,
            handler: changes::handler(&config)?,
            removes_nulls: config.boolean("change.data.capture.handler.remove.null.values"),
            processors: Processor::chain(&config)?,
            ids,
            strategy: Strategy::new(&config, "writemodel.strategy")?,
            tombstone_strategy: config.boolean(DELETES).then_some(delete),
            config,
        })
    }

    pub(super) fn has_namespace_fields(&self) -> bool {
        self.namespace_fields.iter().any(Option::is_some)
    }

    pub(super) fn has_offsets_as_ids(&self) -> bool {
        self.handler.is_none() && self.ids.is_from_offset()
    }

    pub(super) fn statements(&self, record: &SinkRecord) -> Result<Statements> {
        let mut documents = Documents::new(record);
        let namespace = self.namespace(&mut documents)?;
        Ok((
            namespace,
            self.writes(&mut documents)?
                .into_iter()
                .map(Write::encode)
                .collect::<Result<_>>()?,
        ))
    }

    fn writes(&self, documents: &mut Documents<'_>) -> Result<Vec<Write>> {
        let strategy = match (self.handler, documents.is_tombstone()) {
            // The event before it has deleted the document.
            (Some(_), true) => return Ok(Vec::new()),
            (Some(handler), false) => {
                let mut writes = handler(documents.take(Side::Value)?, documents)?;
                for write in writes.iter_mut().filter(|_| self.removes_nulls) {
                    if let Write::Replace { document, .. }
                    | Write::Update {
                        operators: document,
                        ..
                    } = write
                    {
                        remove_nulls(document);
                    }
                }
                return Ok(writes);
            }
            (None, true) => self.tombstone_strategy.ok_or_else(|| {
                Error::new("the record has no value; set delete.on.null.values, or filter it out")
            })?,
            (None, false) => self.strategy,
        };
        self.processors
            .iter()
            .try_for_each(|step| step.apply(documents, &self.ids))?;
        Ok(vec![strategy.write(documents, &self.ids)?])
    }

    fn namespace(&self, documents: &mut Documents<'_>) -> Result<Arc<Namespace>> {
        let mut namespace = Arc::clone(&self.namespace);
        for (index, field) in self.namespace_fields.iter().enumerate() {
            let Some((side, path)) = field else { continue };
            match documents.get(*side)?.text(path) {
                Some(name) if index == 0 => {
                    Arc::make_mut(&mut namespace).database = name.to_owned();
                }
                Some(name) => Arc::make_mut(&mut namespace).collection = name.to_owned(),
                None if self.config.boolean("namespace.mapper.error.if.invalid") => {
                    return Err(Error::new(format!(
                        "the record has no text in `{path}` for namespace.mapper"
                    )));
                }
                None => {}
            }
        }
        Ok(namespace)
    }
}

fn namespace_fields(config: &Config) -> Result<[Option<(Side, String)>; 2]> {
    const KEY: &str = "namespace.mapper";
    let classes = [
        ("DefaultNamespaceMapper", false),
        ("FieldPathNamespaceMapper", true),
    ];
    if !class(KEY, config.string(KEY), "sink.namespace.mapping", &classes)? {
        return Ok([None, None]);
    }

    let field = |of_key: &str, of_value: &str| match (
        config.non_empty_string(of_key),
        config.non_empty_string(of_value),
    ) {
        (Some(_), Some(_)) => Err(invalid(of_key, &format!("`{of_value}` is set too"))),
        (Some(path), None) => Ok(Some((Side::Key, path.to_owned()))),
        (None, path) => Ok(path.map(|path| (Side::Value, path.to_owned()))),
    };

    match [
        field(
            "namespace.mapper.key.database.field",
            "namespace.mapper.value.database.field",
        )?,
        field(
            "namespace.mapper.key.collection.field",
            "namespace.mapper.value.collection.field",
        )?,
    ] {
        [None, None] => Err(invalid(
            KEY,
            &"it needs a field for the database or the collection",
        )),
        fields => Ok(fields),
    }
}
