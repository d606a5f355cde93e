//! Pure: turns the settings of a sink of tables into those of a plain connector that reads events.
use super::options::invalid;
use connect_api::{
    config_def::Settings,
    table_sink::{
        DECIMALS, EVENT_TARGET, INTERVAL, NAMESPACE, NEW_COLUMNS, TRIGGERS, VALUES, ZERO_DATES,
    },
    tables::iceberg_table_name,
};
use query::{Column, Result, Type};

/// The prefixes of the settings that only a sink of events may choose.
const OWN_SETTINGS: [&str; 5] = [
    "behavior.on.error",
    "behavior.on.malformed.documents",
    "errors.deadletterqueue.",
    "errors.tolerance",
    "tasks.max",
];
/// The columns by which a repeated event replaces itself in a database.
const JDBC_KEY: [&str; 3] = ["_topic", "_partition", "_offset"];
/// With other values, events would be missed or repeated.
const FIXED_SETTINGS: [&str; 3] = [
    "consumer.override.auto.offset.reset",
    "consumer.override.group.id",
    "consumer.override.isolation.level",
];
const ICEBERG_TABLES: &str = "iceberg.tables";

pub fn is_event_setting(name: &str) -> bool {
    OWN_SETTINGS.iter().any(|it| name.starts_with(it))
}

/// `target` is the name of the table, the index or the folder.
pub fn event_settings(
    mut settings: Settings,
    system: &str,
    topic: &str,
    target: &str,
) -> Result<Settings> {
    if let Some(key) = FIXED_SETTINGS.iter().find(|it| settings.contains_key(**it)) {
        return Err(invalid(format!("the sink sets {key} itself")).with_hint("Leave it out."));
    }
    if settings.contains_key(DECIMALS) || settings.contains_key(ZERO_DATES) {
        let message = "the options decimals and zero_dates are only for sinks of tables";
        return Err(
            invalid(message.to_owned()).with_hint("Round or cast the columns in the query.")
        );
    }
    if settings.contains_key(TRIGGERS) || settings.contains_key(NEW_COLUMNS) {
        let message = "the options triggers and new_columns are only for sinks of tables";
        return Err(invalid(message.to_owned()).with_hint("Leave them out."));
    }
    let namespace = settings.remove(NAMESPACE);
    let interval = settings.remove(INTERVAL);

    let mut set = |key: &str, value: &str| {
        settings
            .entry(key.to_owned())
            .or_insert_with(|| value.to_owned());
    };
    set("topics", topic);
    set(EVENT_TARGET, target);
    set("errors.deleted.records", "fail");
    // A worker of an earlier release then fails, and writes no row without its types.
    for converter in ["key.converter", "value.converter"] {
        set(converter, "org.apache.kafka.connect.json.JsonConverter");
        set(&format!("{converter}.schemas.enable"), "true");
    }

    match (system, interval) {
        ("iceberg", Some(interval)) => {
            let table = iceberg_table_name(&namespace.unwrap_or_default(), target);
            set(VALUES, "columnar");
            set(ICEBERG_TABLES, &table);
            set("iceberg.tables.auto-create-enabled", "true");
            set("iceberg.tables.evolve-schema-enabled", "true");
            set("iceberg.control.commit.interval-ms", &interval);
        }
        // For that connector, 0 means never.
        ("files", Some(interval)) if interval.parse() == Ok(0) => {
            set("rotate.schedule.interval.ms", "1");
        }
        ("files", Some(interval)) => set("rotate.schedule.interval.ms", &interval),
        (_, Some(_)) => {
            return Err(invalid(
                "this sink delivers events as they come, and has no interval_ms".to_owned(),
            )
            .with_hint("Leave it out."));
        }
        ("jdbc", None) => {
            let names = namespace.as_deref().into_iter().chain([target]);
            let quoted = names.map(|it| format!("\"{}\"", it.replace('"', "\"\"")));
            set(VALUES, "relational");
            set("table.name.format", &Vec::from_iter(quoted).join("."));
            set("auto.create", "true");
            set("auto.evolve", "true");
            set("insert.mode", "upsert");
            set("pk.mode", "kafka");
            set("pk.fields", &JDBC_KEY.join(","));
        }
        _ => {}
    }
    Ok(settings)
}

/// Whether two sinks of events write to the same place. In doubt they do not, because a new target
/// must get all events.
pub fn share_target(one: &Settings, other: &Settings) -> bool {
    // A service is known by its URL alone.
    let is_service = one.contains_key("http.api.url");
    let chooses_target = |key: &&String| {
        let is_own = *key == "topics" || (is_service && *key == EVENT_TARGET);
        let is_tuning = is_event_setting(key) || key.contains("interval") || *key == TRIGGERS;
        !(is_own || is_tuning || key.contains("password"))
    };

    let mut keys = one.keys().chain(other.keys()).filter(chooses_target);
    keys.all(|key| one.get(key) == other.get(key))
}

/// Returns the namespace into which a sink of Iceberg writes its events or its table.
pub fn iceberg_namespace(settings: &Settings) -> Option<&str> {
    match settings.get(ICEBERG_TABLES) {
        Some(table) => table.rsplit_once('.').map(|(namespace, _)| namespace),
        None => settings.get(NAMESPACE).map(String::as_str),
    }
}

/// Whether a column of decimals has one scale in the target.
pub fn is_columnar(settings: &Settings) -> bool {
    settings.get(VALUES).is_some_and(|it| it == "columnar")
        || settings.contains_key("snowflake.url.name")
}

/// Refuses a column that the key of an event would overwrite.
pub fn check_columns(system: &str, columns: &[Column]) -> Result<()> {
    let taken: &[&str] = match system {
        "jdbc" => &JDBC_KEY,
        "mongodb" | "elasticsearch" | "opensearch" => &["_id"],
        _ => &[],
    };
    match columns.iter().find(|it| taken.contains(&it.name.as_str())) {
        Some(column) => Err(invalid(format!(
            "the sink needs the name {} for the key of an event",
            column.name
        ))
        .with_hint("Give the column another name with AS.")),
        None => Ok(()),
    }
}

pub fn precision_warning(settings: &Settings, columns: &[Column]) -> Option<String> {
    let time = columns
        .iter()
        .find(|it| matches!(it.kind, Type::Timestamp | Type::TimestampTz))?;
    (settings.get(VALUES)? == "bson").then(|| {
        format!(
            "the target keeps only the milliseconds of times such as {}",
            time.name
        )
    })
}
