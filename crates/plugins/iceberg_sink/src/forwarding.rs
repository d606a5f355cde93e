//! Pure: which configurations only the original sink can run, on a Java worker.

use crate::{
    catalog::{Kind, URI},
    plan::{TIME_OFFSETS, UPKEEP},
    tombstones,
};
use connect_api::config_def::Settings;
use database_connectors::session::Session;

/// Settings with the values that only the original obeys. No values stand for all.
const MISSING_HERE: [(&str, &[&str]); 5] = [
    (
        "iceberg.tables.write-props.write.format.default",
        &["avro", "orc"],
    ),
    (
        "iceberg.tables.auto-create-props.write.format.default",
        &["avro", "orc"],
    ),
    ("iceberg.tables.auto-create-props.format-version", &["1"]),
    ("iceberg.catalog.s3.sse.type", &["custom"]),
    ("iceberg.catalog.s3.acl", &[]),
];
/// The original ignores these without a word.
const ONLY_HERE: [&str; 5] = [
    "iceberg.tables.column-types",
    "iceberg.tables.timestamp-unit",
    TIME_OFFSETS,
    UPKEEP,
    tombstones::SETTING,
];
/// Tabular's sink has these. Apache's ignores them, and appends each change as a row.
const UPSERTS: [&str; 2] = [
    "iceberg.tables.upsert-mode-enabled",
    "iceberg.tables.cdc-field",
];

pub(super) fn needs_original(settings: &Settings) -> bool {
    let text = |key: &str| {
        settings
            .get(key)
            .map(|value| value.trim().to_lowercase())
            .unwrap_or_default()
    };
    let is_on = |key: &str| !matches!(text(key).as_str(), "" | "false");

    let lacks_catalog = match Kind::of(settings) {
        Ok(Kind::Jdbc) => Session::lacks_driver(&text(URI)),
        Ok(_) => false,
        // A reference to a provider can still name a catalog that is built in.
        Err(_) => !["type", "catalog-impl"]
            .iter()
            .any(|key| text(&format!("iceberg.catalog.{key}")).contains("${")),
    };
    let lacks_setting = MISSING_HERE.iter().any(|(key, values)| {
        is_on(key) && (values.is_empty() || values.contains(&text(key).as_str()))
    });

    let is_tabular = text("connector.class").starts_with("io.tabular.");
    let would_ignore =
        ONLY_HERE.into_iter().any(is_on) || !is_tabular && UPSERTS.into_iter().any(is_on);
    (lacks_catalog || lacks_setting) && !would_ignore
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_original_obeys_goes_there() {
        for (text, expected) in [
            ("catalog.type=hive", true),
            ("catalog.uri=thrift://hive", true),
            ("catalog.type=jdbc catalog.uri=jdbc:oracle:thin:@db", true),
            ("tables.write-props.write.format.default=ORC", true),
            (
                "catalog.type=jdbc catalog.uri=jdbc:postgresql://db/lake",
                false,
            ),
            ("catalog.type=${env:TYPE}", false),
            ("catalog.type=hive tables.upsert-mode-enabled=true", false),
        ] {
            let pairs = text.split(' ').map(|pair| pair.split_once('=').unwrap());
            let settings = pairs
                .map(|(key, value)| (format!("iceberg.{key}"), value.to_owned()))
                .collect();
            assert_eq!(needs_original(&settings), expected, "{text}");
        }
    }
}
