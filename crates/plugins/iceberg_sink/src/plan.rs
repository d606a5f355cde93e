//! What the settings ask of a task.

use super::{
    catalog::{self, Catalog},
    rows::{Rules, TimeOffsets, change::Event, column_types::NamedTypes, lookup},
    spec::{column::Type, metadata::MAIN, partition::Term},
    tombstones::{self, TombstoneMode},
};
use connect_api::{
    Result,
    config_def::{Config, Settings, tolerates_errors},
    loss::AcceptedLosses,
    record::Record,
    table_sink::{EVENT_TARGET, MANIFEST},
};
use file_io::{format::excerpt, settings::refusal};
use java::regex::AnchoredPattern;
use std::{borrow::Cow, collections::BTreeMap, sync::Arc, time::Duration};

pub(super) const TASK_ID: &str = "task.id";
const TABLES: &str = "iceberg.tables";
const ROUTE_FIELD: &str = "iceberg.tables.route-field";
pub(super) const UPKEEP: &str = "iceberg.tables.upkeep-enabled";
pub(super) const TIME_OFFSETS: &str = "iceberg.tables.time-offsets";
const SKIP_UNROUTED: &str = "iceberg.tables.skip-unrouted";
pub(super) const EVOLVE: &str = "iceberg.tables.evolve-schema-enabled";
const REPLACE_NULL: &str = "iceberg.tables.replace-null-with-default";

pub(super) struct Plan {
    /// The name of the connector.
    pub(super) name: String,
    pub(super) catalog: Arc<dyn Catalog>,
    /// Empty if the records name their tables.
    pub(super) tables: Vec<String>,
    pub(super) rules: Rules,
    pub(super) column_types: NamedTypes,
    pub(super) creates_tables: bool,
    pub(super) evolves_schemas: bool,
    /// Whether a field without a column makes a bad record, because nobody has said what to do.
    rejects_new_fields: bool,
    pub(super) has_upserts: bool,
    pub(super) tombstones: TombstoneMode,
    pub(super) has_upkeep: bool,
    /// Whether a person has turned upkeep on. Only then may it undo what a table's owner has built.
    pub(super) is_upkeep_requested: bool,
    /// S3 Tables expires snapshots itself, and stops doing so in a table with rules of its own.
    pub(super) catalog_expires_snapshots: bool,
    pub(super) tolerates_errors: bool,
    pub(super) commit_interval: Duration,
    pub(super) max_tables: usize,
    pub(super) max_open_files: usize,
    pub(super) creation_properties: Settings,
    pub(super) write_properties: Settings,
    pub(super) accepted: AcceptedLosses,
    is_first_task: bool,
    skips_unrouted: bool,
    route_field: Option<String>,
    cdc_field: Option<String>,
    /// By the names of tables. The empty name has the defaults.
    options: BTreeMap<String, TableOptions>,
}

pub(super) struct TableOptions {
    pub(super) branch: String,
    pub(super) id_columns: Vec<String>,
    pub(super) partition_by: Vec<Term>,
    route: Option<AnchoredPattern>,
}

impl Plan {
    /// Whether a record is bad if its table has no column for this field. The fields that steer
    /// the sink need none.
    pub(super) fn needs_column_for(&self, field: &str) -> bool {
        let mut paths = self.route_field.iter().chain(&self.cdc_field);
        self.rejects_new_fields && !paths.any(|path| path.split('.').any(|step| step == field))
    }

    pub(super) fn new(config: &Config) -> Result<Self> {
        let cdc_field = config
            .non_empty_string("iceberg.tables.cdc-field")
            .map(str::to_owned);
        let keeps_tables = config.settings().contains_key(MANIFEST);
        let has_upserts = config.boolean("iceberg.tables.upsert-mode-enabled")
            || cdc_field.is_some()
            || keeps_tables;
        let plan = Self {
            name: config.settings().get("name").cloned().unwrap_or_default(),
            catalog: catalog::open(config)?,
            tables: config.list(TABLES).to_vec(),
            rules: Rules {
                ignores_case: config.boolean("iceberg.tables.schema-case-insensitive"),
                forces_optional: config.boolean("iceberg.tables.schema-force-optional"),
                rounds: config.boolean("iceberg.tables.rounding-enabled"),
                has_sql_events: config.settings().contains_key(EVENT_TARGET),
                timestamp_unit: timestamp_unit(config),
                time_offsets: match config.lowercase(TIME_OFFSETS).as_str() {
                    "utc" => TimeOffsets::Utc,
                    "drop" => TimeOffsets::Drop,
                    _ => TimeOffsets::Warn,
                },
                replaces_null: config.boolean(REPLACE_NULL),
            },
            column_types: column_types(config)?,
            creates_tables: config.boolean("iceberg.tables.auto-create-enabled"),
            evolves_schemas: config.boolean(EVOLVE),
            rejects_new_fields: !keeps_tables && !config.settings().contains_key(EVOLVE),
            has_upserts,
            tombstones: match config.lowercase(tombstones::SETTING).as_str() {
                "apply" => TombstoneMode::Apply,
                "drop" => TombstoneMode::Drop,
                "check" => TombstoneMode::Check,
                _ => TombstoneMode::Auto,
            },
            has_upkeep: config.boolean(UPKEEP),
            is_upkeep_requested: config.boolean(UPKEEP) && config.settings().contains_key(UPKEEP),
            catalog_expires_snapshots: config.non_empty_string("iceberg.catalog.rest.signing-name")
                == Some("s3tables"),
            tolerates_errors: tolerates_errors(config.settings()),
            commit_interval: config
                .millis("iceberg.control.commit.interval-ms")
                .unwrap_or_default(),
            max_tables: config.count("iceberg.tables.max-count"),
            max_open_files: config.count("iceberg.tables.max-open-files"),
            creation_properties: config.with_prefix("iceberg.tables.auto-create-props."),
            write_properties: config.with_prefix("iceberg.tables.write-props."),
            accepted: AcceptedLosses::default(),
            is_first_task: config.settings().get(TASK_ID).is_none_or(|id| id == "0"),
            skips_unrouted: config.boolean(SKIP_UNROUTED),
            route_field: config.non_empty_string(ROUTE_FIELD).map(str::to_owned),
            cdc_field,
            options: TableOptions::all(config)?,
        };

        if plan.is_dynamic() != (keeps_tables || config.boolean("iceberg.tables.dynamic-enabled")) {
            return Err(refusal(
                TABLES,
                "or iceberg.tables.dynamic-enabled must be set, and not both",
            ));
        }

        if plan.has_upserts
            && plan
                .creation_properties
                .get("format-version")
                .is_some_and(|it| it == "3")
        {
            return Err(refusal(
                "iceberg.tables.auto-create-props.format-version",
                "is 3; upserts need 2",
            ));
        }
        if !keeps_tables {
            plan.check_routes()?;
        }
        Ok(plan)
    }

    fn check_routes(&self) -> Result<()> {
        if self.route_field.is_none()
            && (self.is_dynamic() || self.options.values().any(|it| it.route.is_some()))
        {
            return Err(refusal(
                ROUTE_FIELD,
                "is missing; dynamic tables and route-regex need it",
            ));
        }

        for name in &self.tables {
            catalog::check_name(name, &*self.catalog)
                .map_err(|reason| refusal(TABLES, format!("is wrong: {reason}")))?;
            if self.route_field.is_some() && self.options(name).route.is_none() {
                return Err(refusal(
                    ROUTE_FIELD,
                    format!(
                        "is set, so {name} would get no records; set \
                         iceberg.table.{name}.route-regex"
                    ),
                ));
            }
        }

        match self
            .options
            .keys()
            .find(|name| !name.is_empty() && !self.is_dynamic() && !self.tables.contains(name))
        {
            Some(name) => Err(refusal(
                TABLES,
                format!("lacks {name}, for which there are settings"),
            )),
            None => Ok(()),
        }
    }

    pub(super) fn is_dynamic(&self) -> bool {
        self.tables.is_empty()
    }

    /// The first task may never see a dynamic table. Upkeep by several tasks is safe, and only
    /// wastes work.
    pub(super) fn runs_upkeep(&self) -> bool {
        self.has_upkeep && (self.is_first_task || self.is_dynamic())
    }

    /// A tombstone has no field that could route it. With `_cdc.op`, it only repeats a delete.
    pub(super) fn applies_tombstones(&self) -> bool {
        self.has_upserts
            && self.tombstones != TombstoneMode::Drop
            && self.route_field.is_none()
            && self.cdc_field.as_deref() != Some("_cdc.op")
    }

    pub(super) fn options(&self, table: &str) -> &TableOptions {
        self.options.get(table).unwrap_or(&self.options[""])
    }

    pub(super) fn event_of<'a>(&self, record: &'a Record) -> Result<Event<'a>, String> {
        if self.has_upserts {
            Event::upsert(record, self.cdc_field.as_deref())
        } else {
            Ok(Event::append(record))
        }
    }

    pub(super) fn tables_of(&self, record: &Record) -> Result<Cow<'_, [String]>, String> {
        let Some(field) = &self.route_field else {
            return Ok(Cow::Borrowed(&self.tables));
        };
        let route = lookup(record.value.view(), field).filter(|route| !route.value.is_null());
        if route.is_none() && self.skips_unrouted {
            return Ok(Cow::Owned(Vec::new()));
        }

        let route = route
            .ok_or_else(|| {
                format!("the route field {field} is null or missing; {SKIP_UNROUTED}=true skips it")
            })?
            .to_data()
            .to_string();
        if self.is_dynamic() {
            let name = route.to_lowercase();
            return catalog::check_name(&name, &*self.catalog).map(|()| Cow::Owned(vec![name]));
        }

        let mut names = Vec::new();
        for (name, options) in &self.options {
            if let Some(pattern) = &options.route
                && pattern.matches(&route).map_err(|error| error.to_string())?
            {
                names.push(name.clone());
            }
        }

        if names.is_empty() && !self.skips_unrouted {
            return Err(format!(
                "no route-regex matches {}; add a table, or set {SKIP_UNROUTED}=true",
                excerpt(&route)
            ));
        }
        Ok(Cow::Owned(names))
    }
}

impl TableOptions {
    fn all(config: &Config) -> Result<BTreeMap<String, Self>> {
        let mut all = BTreeMap::new();
        all.insert(String::new(), Self::new(config.settings(), "")?);
        for key in config.with_prefix("iceberg.table.").keys() {
            let Some((name, "commit-branch" | "id-columns" | "partition-by" | "route-regex")) =
                key.rsplit_once('.').filter(|it| !it.0.is_empty())
            else {
                return Err(refusal(
                    &format!("iceberg.table.{key}"),
                    "is unknown; a table has commit-branch, id-columns, partition-by and \
                     route-regex",
                ));
            };
            all.insert(name.to_owned(), Self::new(config.settings(), name)?);
        }
        Ok(all)
    }

    fn new(settings: &Settings, table: &str) -> Result<Self> {
        let own = |option: &str| settings.get_key_value(&format!("iceberg.table.{table}.{option}"));
        let find = |option: &str, default: &str| {
            own(option)
                .or(settings.get_key_value(default))
                .map_or(("", ""), |(key, text)| (key.as_str(), text.trim()))
        };
        let (key, terms) = find("partition-by", "iceberg.tables.default-partition-by");
        let wrong_terms = || {
            refusal(
                key,
                format!(
                    "is {terms}; use columns, year(c), month(c), day(c), hour(c), bucket(c, N) \
                     and truncate(c, N)"
                ),
            )
        };

        let (_, branch) = find("commit-branch", "iceberg.tables.default-commit-branch");
        let (_, ids) = find("id-columns", "iceberg.tables.default-id-columns");
        let route = own("route-regex").map(|(key, text)| {
            AnchoredPattern::new(text)
                .map_err(|error| refusal(key, format!("is no regular expression: {error}")))
        });
        Ok(Self {
            branch: if branch.is_empty() { MAIN } else { branch }.to_owned(),
            id_columns: ids
                .split(',')
                .map(str::trim)
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
            partition_by: Term::parse_list(terms).ok_or_else(wrong_terms)?,
            route: route.transpose()?,
        })
    }
}

fn timestamp_unit(config: &Config) -> Option<i64> {
    match config.lowercase("iceberg.tables.timestamp-unit").as_str() {
        "seconds" => Some(1_000_000_000),
        "micros" => Some(1000),
        "nanos" => Some(1),
        _ => None,
    }
}

fn column_types(config: &Config) -> Result<NamedTypes> {
    const KEY: &str = "iceberg.tables.column-types";
    let parse = |entry: &str| {
        let (name, kind) = entry.rsplit_once('=')?;
        Some((
            name.trim().to_owned(),
            Type::primitive(&kind.trim().to_lowercase())?,
        ))
    };
    let wrong = |entry| {
        refusal(
            KEY,
            format!(
                "has {}; write it as price=decimal(12,2); at=date",
                excerpt(entry)
            ),
        )
    };

    let entries = config
        .non_empty_string(KEY)
        .unwrap_or_default()
        .split_terminator(';');
    entries
        .map(|entry| parse(entry).ok_or_else(|| wrong(entry)))
        .collect()
}
