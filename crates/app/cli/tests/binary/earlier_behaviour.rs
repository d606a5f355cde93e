//! The settings that give programs for 0.1.0 the behaviour of that release.
use crate::node::{Dev, binary, finish};

const ORDERS: &str = "CREATE STREAM orders (city STRING) \
    WITH (kafka_topic='orders', partitions=1, value_format='JSON');";

fn sql(dev: &Dev, statements: &str) -> String {
    let mut command = binary();
    command.args(["sql", "--url", &dev.sql, "-o", "json", "-e", statements]);
    finish(command, b"").text()
}

#[test]
fn the_version_can_come_without_the_commit() {
    for argument in ["--version", "version"] {
        let mut command = binary();
        command
            .arg(argument)
            .env("MAINSTEM_VERSION_FORMAT", "short");
        let expected = concat!("mainstem ", env!("CARGO_PKG_VERSION"), "\n");
        assert_eq!(finish(command, b"").text(), expected);
    }
}

#[test]
fn the_catalog_can_list_the_pseudocolumns_of_streams() {
    let dev = Dev::ephemeral();
    sql(&dev, ORDERS);
    let query = "SELECT string_agg(column_name, ' ' ORDER BY ordinal_position) \
        FROM information_schema.columns WHERE table_schema = 'public';";

    for (settings, expected) in [
        ("", r#"["city"]"#),
        (
            "SET 'mainstem.sql.catalog.pseudocolumns'='true';",
            r#"["city rowtime rowpartition rowoffset"]"#,
        ),
    ] {
        let rows = sql(&dev, &format!("{settings} {query}"));
        assert!(rows.contains(expected), "{rows}");
    }
}
