//! Finds the connectors of 0.5.0 whose settings may stop them after the upgrade, with or without
//! ACLs.
//!
//! A worker shows neither its folders nor its databases, so each note names what to check.
use super::note;
use crate::health::{Part, Problem};
use serde_json::{Map, Value};

/// The settings that can name a file or a folder of the worker.
const PATH_SETTINGS: [&str; 7] = [
    "connection.url",
    "file",
    "fs.uris",
    "hdfs.url",
    "iceberg.catalog.warehouse",
    "input.path",
    "store.url",
];
const LOCAL_PATH_STARTS: [&str; 4] = ["/", "file:", "jdbc:sqlite:/", "sqlite:/"];
/// The parameters of a database's URL that name an issuer, in lower case.
const ISSUER_PARAMETERS: [&str; 3] = ["sslrootcert=", "serversslcert=", "sslca="];

struct Rule {
    applies_to: fn(&Connector<'_>) -> bool,
    what: &'static str,
    next_step: &'static str,
}

const RULES: [Rule; 5] = [
    Rule {
        applies_to: uses_files_without_login,
        what: "if other machines reach its worker, it may use only the working folder, the \
            temporary folder and a container's volumes",
        next_step: "list other paths in the worker's `mainstem.team.open.paths`, and set \
            `mainstem.team.open.members=User:ANONYMOUS`",
    },
    Rule {
        applies_to: names_unchecked_issuer,
        what: "it stops unless its database has TLS, and a certificate of the issuer that it names",
        next_step: "check that file, or remove it from the URL",
    },
    Rule {
        applies_to: polls_mysql_without_delay,
        what: "it stops unless its user has the right PROCESS in the database",
        next_step: "grant that right, or set `timestamp.delay.interval.ms`",
    },
    Rule {
        applies_to: skips_deletes_unasked,
        what: "a delete is a bad record for it",
        next_step: "set `delete.enabled` to `true`, or to `false` to skip deletes as before",
    },
    Rule {
        applies_to: hides_columns,
        what: "it stops if a pattern that excludes or masks columns matches none, or a key",
        next_step: "compare those patterns with the captured tables",
    },
];

/// Takes an entry of the worker's list of connectors, with `info` and `status`.
pub(super) fn notes(name: &str, listed: &Value) -> Vec<Problem> {
    let Some(settings) = listed["info"]["config"].as_object() else {
        return Vec::new();
    };
    let connector = Connector {
        settings,
        has_owner: listed["status"]["owner"].is_string(),
    };

    let subject = format!("connector {name}");
    let mut notes = Vec::new();
    for rule in RULES {
        if (rule.applies_to)(&connector) {
            let what = format!("after the upgrade, {}", rule.what);
            notes.push(note(Part::Connectors, &subject, &what, rule.next_step));
        }
    }
    notes
}

struct Connector<'a> {
    settings: &'a Map<String, Value>,
    has_owner: bool,
}

impl Connector<'_> {
    /// Returns an empty text for a setting that is absent.
    fn setting(&self, key: &str) -> &str {
        let value = self.settings.get(key).and_then(Value::as_str);
        value.unwrap_or_default().trim()
    }
}

fn uses_files_without_login(connector: &Connector<'_>) -> bool {
    let names_local_path = |key: &&str| {
        let value = connector.setting(key);
        LOCAL_PATH_STARTS.iter().any(|it| value.starts_with(*it))
    };
    !connector.has_owner && PATH_SETTINGS.iter().any(names_local_path)
}

fn names_unchecked_issuer(connector: &Connector<'_>) -> bool {
    let url = connector.setting("connection.url").to_ascii_lowercase();
    let is_in_url = ISSUER_PARAMETERS.iter().any(|it| url.contains(*it));
    let is_in_settings = !connector.setting("database.sslrootcert").is_empty();

    let is_checked =
        url.contains("verify") || connector.setting("database.sslmode").contains("verify");
    (is_in_url || is_in_settings) && !is_checked
}

fn polls_mysql_without_delay(connector: &Connector<'_>) -> bool {
    let url = connector.setting("connection.url");
    connector.setting("connector.class").contains("JdbcSource")
        && (url.contains("mysql:") || url.contains("mariadb:"))
        && connector.setting("mode") != "bulk"
        && connector.setting("timestamp.delay.interval.ms").is_empty()
}

fn skips_deletes_unasked(connector: &Connector<'_>) -> bool {
    let class = connector.setting("connector.class");
    class.starts_with("io.debezium.connector.jdbc.")
        && connector.setting("delete.enabled").is_empty()
}

fn hides_columns(connector: &Connector<'_>) -> bool {
    let is_rule = |key: &String| key == "column.exclude.list" || key.starts_with("column.mask.");
    connector.settings.keys().any(is_rule)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_connector_is_listed_for_each_setting_that_gets_a_stricter_meaning() {
        let url = |url: &str| json!({ "connector.class": "JdbcSource", "connection.url": url });
        let sink = "io.debezium.connector.jdbc.JdbcSinkConnector";

        for (config, expected) in [
            (json!({ "file": "/srv/lines" }), Some("working folder")),
            (json!({ "file": "lines" }), None),
            (url("postgresql://db/shop?sslrootcert=ca"), Some("issuer")),
            (
                url("postgresql://db/shop?sslrootcert=ca&sslmode=verify-ca"),
                None,
            ),
            (url("jdbc:mariadb://db/shop"), Some("PROCESS")),
            (json!({ "connector.class": sink }), Some("a delete")),
            (json!({ "column.exclude.list": "a.b.c" }), Some("masks")),
        ] {
            let notes = notes("copy", &json!({ "info": { "config": config } }));

            assert_eq!(notes.len(), usize::from(expected.is_some()), "{config}");
            if let Some(part) = expected {
                assert!(notes[0].finding.what.contains(part), "{config}");
            }
        }
    }
}
