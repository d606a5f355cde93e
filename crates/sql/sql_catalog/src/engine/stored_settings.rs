//! Which of the settings in a command apply when it is replayed.
//!
//! Earlier versions stored every setting of a session, and obeyed only a few. Their queries must go on as they ran: an
//! `auto.offset.reset=latest` that was ignored must not make one skip records now. So a command says whether its
//! settings were reviewed.
use super::{
    Command, old_defaults,
    settings::{
        Origin, REMOVED_PROTECT, SETTINGS, canonical, find, is_query_setting, review_overrides,
    },
    to_text,
};
use config::policy::Notice;
use serde_json::Value;
use std::collections::BTreeMap;

/// The default of the option `history`.
pub const HISTORY: &str = "mainstem.sql.views.history";
/// An entry among the server's settings in a command whose settings were reviewed.
pub const REVIEWED: &str = "mainstem.settings.reviewed";

/// An entry among them, and among the query's settings, if its windows wait for the slowest source topic by default.
pub const AWAITS_ALL_SOURCES: &str = "mainstem.awaits.all.sources";

pub const WATERMARK_MODE: &str = "mainstem.watermark.mode";

/// An entry among them with the offsets at which the query starts.
pub const START_OFFSETS: &str = "mainstem.start.offsets";

/// An entry among them, and among the query's settings, if filtered rows close its windows, its
/// tables store what they compute with the clock, and its dead letters are source records.
pub const KEEPS_HISTORIES: &str = "mainstem.keeps.histories";

/// An entry among them with the comma-separated topics that the query joins AS OF PROCTIME().
pub const CURRENT_TABLES: &str = "mainstem.current.tables";

/// An entry among them if the server removes the query's old results. It has their least age in ms.
pub const RESULT_RETENTION: &str = "mainstem.result.retention.ms";

/// The settings that persistent queries obeyed before settings were reviewed.
const ALWAYS_OBEYED: [&str; 6] = [
    "commit.interval.ms",
    "ksql.internal.topic.replicas",
    "num.stream.threads",
    "processing.guarantee",
    "replication.factor",
    "session.timeout.ms",
];

/// Returns the settings that a command's query has over those of the server.
///
/// `auto.offset.reset` is always among them. It is fixed when the query is created, whatever the servers' files say later.
/// `replaced` has those of the query that the command continues.
pub fn query_overrides(
    id: &str,
    command: &Command,
    replaced: Option<&BTreeMap<String, String>>,
) -> BTreeMap<String, String> {
    let mut overrides = to_text(&command.streams_properties);
    let mut is_latest = None;
    if command.original_properties.contains_key(REVIEWED) {
        let of_server = || super::starts_at_latest(&to_text(&command.original_properties));
        is_latest = super::starts_at_latest(&overrides).or_else(of_server);
    } else if command.is_from_ksqldb() {
        let of_server = || super::starts_at_latest(&to_text(&command.original_properties));
        // That is ksqlDB's default for streams. It counts for partitions in which the query has not read anything yet.
        is_latest = super::starts_at_latest(&overrides)
            .or_else(of_server)
            .or(Some(true));
        overrides.retain(|key, value| {
            let reviewed =
                review_overrides(Origin::Session, &[(key.clone(), value.clone())].into(), "");
            let notices = reviewed.as_ref().map_or_else(
                |error| vec![Notice::new(key, error.to_string())],
                Clone::clone,
            );
            notices
                .iter()
                .for_each(|notice| tracing::warn!("query {id}: {notice}"));
            reviewed.is_ok()
        });
    } else {
        let ignored = overrides.extract_if(.., |key, _| !ALWAYS_OBEYED.contains(&canonical(key)));
        // SQL's own settings have had their effect on the plan.
        for (key, _) in
            ignored.filter(|(key, _)| SETTINGS.iter().all(|own| own.name != canonical(key)))
        {
            let reason =
                "the query was created by a version that ignored it; create the query again";
            tracing::warn!("query {id}: {}", Notice::new(&key, reason));
        }
    }

    old_defaults::add_to_settings(command, &mut overrides, replaced);

    for name in [
        AWAITS_ALL_SOURCES,
        START_OFFSETS,
        KEEPS_HISTORIES,
        CURRENT_TABLES,
        RESULT_RETENTION,
    ] {
        if let Some(Value::String(value)) = command.original_properties.get(name) {
            overrides.insert(name.to_owned(), value.clone());
        }
    }

    if let Some(replaced) = replaced {
        for name in [AWAITS_ALL_SOURCES, KEEPS_HISTORIES] {
            if !replaced.contains_key(name) {
                overrides.remove(name);
            }
        }
        if let Some(retention) = replaced.get(RESULT_RETENTION) {
            overrides.insert(RESULT_RETENTION.to_owned(), retention.clone());
        }
        if let (None, Some(mode)) = (
            find(&overrides, WATERMARK_MODE),
            find(replaced, WATERMARK_MODE),
        ) {
            overrides.insert(WATERMARK_MODE.to_owned(), mode.to_owned());
        }
    }

    super::ownership::add_to(&mut overrides, command, replaced);
    let reset = if is_latest == Some(true) {
        "latest"
    } else {
        "earliest"
    };
    overrides.insert("auto.offset.reset".to_owned(), reset.to_owned());
    overrides
}

/// Returns the setting of a stored ALTER SYSTEM in its present spelling. `present` is what applies before it.
pub(super) fn system_setting(
    name: &str,
    value: &str,
    present: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    const KEEP: &str = "mainstem.sql.views.keep.history";
    const PROTECT: &str = "mainstem.sql.views.protect.history";
    const DIALECT: &str = "mainstem.sql.dialect";

    let keeps = find(present, HISTORY).is_some_and(|it| it.trim().eq_ignore_ascii_case("keep"));
    let (name, value) = match (name, value.trim().to_ascii_lowercase().as_str(), keeps) {
        (KEEP, "true", _) => (HISTORY, "keep"),
        (KEEP, "false", true) | (PROTECT, "true", false) | (HISTORY, REMOVED_PROTECT, _) => {
            (HISTORY, "")
        }
        (PROTECT, "false", false) => (HISTORY, "discard"),
        // These two were independent, so neither takes back what the other has chosen.
        (KEEP | PROTECT, _, _) => return BTreeMap::new(),
        (DIALECT, "auto", _) => (DIALECT, ""),
        _ => (name, value),
    };
    [(name.to_owned(), value.to_owned())].into()
}

/// Whether the ALTER SYSTEM of a command takes effect. An old one must not lift a limit of the server's file.
pub(super) fn alters_system(command: &Command, setting: &BTreeMap<String, String>) -> bool {
    let was_obeyed = |key: &String| {
        !is_query_setting(key)
            || ALWAYS_OBEYED.contains(&canonical(key))
            || canonical(key) == "auto.offset.reset"
    };
    (command.original_properties.contains_key(REVIEWED)
        || command.is_from_ksqldb()
        || setting.keys().all(was_obeyed))
        && review_overrides(Origin::AlterSystem, setting, "").is_ok()
}

#[cfg(test)]
mod tests {
    use super::{HISTORY, system_setting};
    use std::collections::BTreeMap;

    #[test]
    fn an_old_setting_of_the_history_leaves_the_other_in_force() {
        for (changes, expected) in [
            ("keep=true", "keep"),
            ("keep=true keep=false", ""),
            ("protect=false protect=true keep=false", ""),
            ("keep=true protect=false", "keep"),
            ("protect=true protect=false", "discard"),
        ] {
            let mut settings = BTreeMap::new();
            for change in changes.split(' ') {
                let (word, value) = change.split_once('=').unwrap();
                let name = format!("mainstem.sql.views.{word}.history");
                let setting = system_setting(&name, value, &settings);
                settings.extend(setting);
            }
            assert_eq!(settings[HISTORY], expected, "{changes}");
        }
    }

    #[test]
    fn a_stored_protection_of_the_history_becomes_the_default() {
        let present = [(HISTORY.to_owned(), "discard".to_owned())].into();
        assert_eq!(system_setting(HISTORY, "Protect", &present)[HISTORY], "");
    }
}
