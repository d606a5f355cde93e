//! Makes the pages in `docs/reference/connectors` from the definitions of the connectors' settings.

use connect::catalogue::Kind;

/// Settings of Java's connectors that no definition has, and whose treatment a page shows if its
/// connector has a rule for them.
const UNDEFINED: &[&str] = &[
    "jdbc.credentials.provider.*",
    "generate.timeout",
    "maxInterval",
    "confluent.*",
    "storage.class",
    "directory.delim",
    "store.kafka.keys",
    "store.kafka.headers",
    "s3.object.tagging",
    "s3.acl.canned",
    "s3.proxy.*",
    "s3.sse.customer.key",
    "hive.integration",
    "policy.fs.*",
    "policy.batch_size",
    "file_reader.avro.schema",
    "file_reader.parquet.projection",
    "file_reader.json.deserialization.*",
    "csv.strict.quotes",
    "csv.ignore.quotations",
];

const COMMON: &str = "[the settings of every connector](../worker-settings.md#every-connector)";

/// Returns the name and the text of a page for each connector, and of their index.
pub fn pages() -> Vec<(String, String)> {
    let mut index = format!(
        "# Settings of the connectors\n\n`cargo xtask docs` makes these pages from the code. Each connector also has {COMMON}.\n\n\
         | connector | type | package |\n|---|---|---|\n"
    );
    let mut pages = Vec::new();
    for plugin in super::catalogue().connectors {
        let class = &plugin.connector.class;
        let definition = &plugin.connector.definition;
        let (package, name) = class.rsplit_once('.').unwrap_or(("", class));

        // Of two classes with one short name, that name means the first.
        let is_taken = pages.iter().any(|(file, _)| *file == format!("{name}.md"));
        let file = format!("{}.md", if is_taken { class.as_str() } else { name });
        let kind = if plugin.kind() == Kind::Source {
            "source"
        } else {
            "sink"
        };
        index += &format!("| [{name}]({file}) | {kind} | `{package}` |\n");

        let policy = definition.policy();
        let is_ruled = |key: &&str| policy.knows(key) && definition.get(key).is_none();
        let undefined: Vec<_> = UNDEFINED.iter().copied().filter(is_ruled).collect();
        let page = format!(
            "# {name}\n\nThe {kind} `{class}`. It also has {COMMON}. Any other setting is\n\
             [refused, or named as having no effect](../../connect/README.md#settings-obeyed-without-effect-or-refused).\n\n{}",
            definition.to_markdown(&undefined)
        );
        pages.push((file, page));
    }

    pages.push(("README.md".to_owned(), index));
    pages
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    #[test]
    fn the_pages_are_fresh() {
        let folder =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/connectors");
        for (name, text) in super::pages() {
            if std::env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
                fs::write(folder.join(&name), &text).unwrap();
            }

            let is_fresh = fs::read_to_string(folder.join(&name)).is_ok_and(|found| found == text);
            assert!(
                is_fresh,
                "docs/reference/connectors/{name} is stale; run `cargo xtask docs`"
            );
        }
    }
}
