//! Pure: which collections are captured, and which of their documents a snapshot reads.

use crate::{
    bson::{Bson, Document, read_json, write_json::JsonStyle},
    capture::Effect,
    client::Namespace,
    settings::invalid,
};
use connect_api::{Error, Result, config_def::Config};
use database_connectors::cdc::names::{Filter, Patterns};

/// What a snapshot reads.
struct Snapshot {
    /// Without any, all captured collections.
    collections: Patterns,
    queries: Vec<(Patterns, Document)>,
}

impl Snapshot {
    fn of_config(config: &Config) -> Result<Self> {
        const COLLECTIONS: &str = "snapshot.include.collection.list";
        const QUERIES: &str = "snapshot.collection.filter.overrides";
        let texts = config.with_prefix("snapshot.collection.filter.overrides.");
        let mut queries = Vec::new();
        for name in config.list(QUERIES) {
            let query = texts
                .get(name)
                .and_then(|text| read_json::document(text).ok());
            let query = query.ok_or_else(|| {
                invalid(
                    QUERIES,
                    &format!("`{QUERIES}.{name}` must be a query in JSON"),
                )
            })?;
            queries.push((Patterns::parse(QUERIES, &regex::escape(name))?, query));
        }

        Ok(Self {
            collections: Patterns::parse(COLLECTIONS, config.string(COLLECTIONS))?,
            queries,
        })
    }

    fn of_signal(data: &str) -> Result<Self> {
        let data = read_json::document(data)?;
        let mut queries = Vec::new();
        let names: Vec<&str> = data
            .items("data-collections")
            .iter()
            .filter_map(Bson::as_str)
            .collect();
        let collections = Patterns::parse("data-collections", &names.join(",").replace('"', ""))?;
        if collections.is_empty() {
            return Err(Error::new("it has no `data-collections`"));
        }

        for condition in data
            .items("additional-conditions")
            .iter()
            .filter_map(Bson::as_document)
        {
            let [name, query] =
                ["data-collection", "filter"].map(|key| condition.text(key).unwrap_or_default());
            queries.push((
                Patterns::parse("data-collection", name)?,
                read_json::document(query)?,
            ));
        }

        Ok(Self {
            collections,
            queries,
        })
    }

    fn pipeline(&self, name: &str) -> Option<Vec<Bson>> {
        let queries = self
            .queries
            .iter()
            .filter(|(collection, _)| collection.matches(name));
        let stages = queries.map(|(_, query)| Bson::from(Document::of("$match", query.clone())));
        (self.collections.is_empty() || self.collections.matches(name)).then(|| stages.collect())
    }
}

pub(super) struct Selection {
    databases: Filter,
    collections: Filter,
    snapshot: Snapshot,
    pub(super) signals: Option<Namespace>,
}

impl Selection {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let is_literal = config.lowercase("filters.match.mode") == "literal";
        let patterns = |key: &str, old_key: &str| {
            let list = config
                .non_empty_string(key)
                .or(config.non_empty_string(old_key))
                .unwrap_or_default();
            Patterns::parse(
                key,
                &if is_literal {
                    regex::escape(list)
                } else {
                    list.to_owned()
                },
            )
        };
        Ok(Self {
            databases: Filter {
                include: patterns("database.include.list", "database.whitelist")?,
                exclude: patterns("database.exclude.list", "database.blacklist")?,
            },
            collections: Filter {
                include: patterns("collection.include.list", "collection.whitelist")?,
                exclude: patterns("collection.exclude.list", "collection.blacklist")?,
            },
            snapshot: Snapshot::of_config(config)?,
            signals: config
                .non_empty_string("signal.data.collection")
                .filter(|_| super::has_channel(config, "source"))
                .map(Namespace::parse),
        })
    }

    pub(super) fn allows(&self, namespace: &Namespace) -> bool {
        self.databases.allows(&namespace.database)
            && self.collections.allows(&namespace.to_string())
    }

    /// Fails if a pattern could not be tried on a name.
    pub(super) fn check(&self) -> Result<()> {
        self.databases.check()?;
        self.collections.check()?;
        self.snapshot.collections.check()
    }

    /// Returns the stage that keeps the events of other collections on the server.
    pub(super) fn stage(&self) -> Bson {
        let apply =
            |operator: &str, arguments: Vec<Bson>| Bson::from(Document::of(operator, arguments));
        let name = apply(
            "$concat",
            vec!["$ns.db".into(), ".".into(), "$ns.coll".into()],
        );
        let mut conditions = Vec::new();

        for (filter, input) in [
            (&self.databases, Bson::from("$ns.db")),
            (&self.collections, name.clone()),
        ] {
            for (patterns, is_included) in [(&filter.include, true), (&filter.exclude, false)] {
                if !patterns.is_empty() {
                    let test =
                        Document::of("input", input.clone()).with("regex", patterns.to_regex());
                    conditions.push(apply(
                        "$eq",
                        vec![Document::of("$regexMatch", test).into(), is_included.into()],
                    ));
                }
            }
        }

        let mut alternatives = vec![apply("$and", conditions)];
        alternatives.extend(
            self.signals
                .as_ref()
                .map(|signals| apply("$eq", vec![name, signals.to_string().into()])),
        );
        // The target of any rename can be a captured collection.
        for kind in ["invalidate", "rename"] {
            alternatives.push(apply("$eq", vec!["$operationType".into(), kind.into()]));
        }
        Document::of("$match", Document::of("$expr", apply("$or", alternatives))).into()
    }

    pub(super) fn copy_pipeline(&self, namespace: &Namespace, signal: &str) -> Option<Vec<Bson>> {
        let requested = Snapshot::of_signal(signal);
        requested
            .as_ref()
            .unwrap_or(&self.snapshot)
            .pipeline(&namespace.to_string())
            .filter(|_| self.allows(namespace))
    }
}

/// Reads a document of the signal collection.
pub(super) fn signal(document: &Document) -> Effect {
    let data = document.get("data").unwrap_or(&Bson::Null);
    let data = data
        .as_str()
        .map_or_else(|| JsonStyle::RELAXED.value(data), str::to_owned);
    effect(document.text("type").unwrap_or_default(), data)
}

pub(super) fn effect(kind: &str, data: String) -> Effect {
    match (kind, Snapshot::of_signal(&data)) {
        ("execute-snapshot", Ok(_)) => Effect::Copy(data),
        ("execute-snapshot", Err(error)) => {
            Effect::Dropped(format!("a signal for a snapshot is invalid: {error}"))
        }
        ("log", _) => {
            tracing::info!("signal: {data}");
            Effect::None
        }
        (other, _) => Effect::Dropped(format!("the signal `{other}` is not supported")),
    }
}
