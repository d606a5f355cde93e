use super::*;
use crate::{
    database::{address::Dialect, column::NumericMapping, names::TableName},
    jdbc::plan::{InsertMode, KeyMode},
};
use connect_api::config_def::ConfigDef;

fn parse(definition: &ConfigDef, pairs: &[(&str, &str)]) -> Config {
    let settings = pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    definition.parse(&settings).expect("each value is right")
}

/// Returns the first finding for a source with these settings, or nothing.
fn source(pairs: &[(&str, &str)]) -> Result<Source, String> {
    let all = [
        &[
            ("connection.url", "jdbc:postgresql://db/shop"),
            ("topic.prefix", "shop-"),
        ][..],
        pairs,
    ]
    .concat();
    Source::new(&parse(&source_definition(), &all))
        .map_err(|finding| format!("{}: {}", finding.key, finding.message))
}

#[track_caller]
fn check(pairs: &[(&str, &str)], expected: &str) {
    let found = source(pairs).map_or_else(|error| error, |_| String::new());
    assert!(
        found.starts_with(expected) && (found.is_empty() == expected.is_empty()),
        "{found}"
    );
}

#[test]
fn settings_of_a_source_must_fit_each_other() {
    check(&[("mode", "bulk")], "");
    check(&[], "mode: must be one of");
    check(&[("mode", "incrementing")], "");
    check(
        &[("mode", "timestamp")],
        "timestamp.column.name: names no column",
    );
    check(
        &[("mode", "bulk"), ("topic.prefix", "my topic/")],
        "topic.prefix: can only have letters",
    );
    check(
        &[
            ("mode", "bulk"),
            ("topic.prefix", "my topic/"),
            ("transforms", "route"),
        ],
        "",
    );
    check(
        &[("mode", "incrementing"), ("query", "SELECT 1")],
        "incrementing.column.name: names no column",
    );
    check(
        &[
            ("mode", "bulk"),
            ("query", "SELECT 1"),
            ("table.whitelist", "a"),
        ],
        "query: cannot be used",
    );
    check(
        &[
            ("mode", "bulk"),
            ("table.blacklist", "b"),
            ("table.whitelist", "a"),
        ],
        "table.blacklist: cannot",
    );
    check(
        &[("mode", "bulk"), ("table.include.list", "a(")],
        "table.include.list: `a(` is not",
    );
    check(
        &[
            ("mode", "bulk"),
            ("connection.url", "jdbc:oracle:thin:@secret"),
        ],
        "connection.url: databases of",
    );
}

#[test]
fn time_zones_have_names() {
    for zone in [
        "Europe/Berlin",
        "America/New_York",
        "Asia/Seoul",
        "Etc/UTC",
        "CET",
        "UTC",
    ] {
        check(&[("mode", "bulk"), ("db.timezone", zone)], "");
    }
}

#[test]
fn columns_are_chosen_by_table() {
    let source = source(&[
        ("mode", "timestamp+incrementing"),
        (
            "timestamp.columns.mapping",
            r"public\.users:[changed|created], .*:time",
        ),
        ("incrementing.column.mapping", ".*:id"),
    ]);

    let source = source.expect("the settings fit");
    let order = |name: &str| {
        source
            .order(Some(&TableName::parse(Dialect::Postgres, name)))
            .unwrap()
    };
    assert_eq!(order("public.users").timestamps, ["changed", "created"]);
    assert_eq!(order("public.orders").timestamps, ["time"]);
    assert_eq!(order("public.orders").incrementing.as_deref(), Some("id"));
}

#[test]
fn rows_are_held_back_where_transactions_are_not_seen() {
    let delay = |url: &str, mode: &str, more: &[(&str, &str)]| {
        let pairs = [
            &[
                ("connection.url", url),
                ("mode", mode),
                ("timestamp.column.name", "t"),
            ][..],
            more,
        ]
        .concat();
        source(&pairs).expect("the settings fit").delay.as_millis()
    };
    assert_eq!(delay("jdbc:mysql://db/shop", "incrementing", &[]), 0);
    assert_eq!(
        delay(
            "jdbc:mysql://db/shop",
            "incrementing",
            &[("timestamp.delay.interval.ms", "0")]
        ),
        0
    );
    assert_eq!(delay("jdbc:postgresql:shop", "incrementing", &[]), 0);

    let shifted = [
        ("mode", "timestamp"),
        ("timestamp.column.name", "t"),
        ("timestamp.delay.interval.ms", "-7200000"),
    ];
    assert_eq!(
        source(&shifted).expect("the settings fit").ahead,
        7_200_000_000
    );
    assert_eq!(delay("jdbc:postgresql:shop", "timestamp", &[]), 1_000);
}

#[test]
fn settings_of_a_sink_must_fit_each_other() {
    let check = |pairs: &[(&str, &str)], expected: Option<&str>| {
        let all = [&[("connection.url", "jdbc:sqlite:a.db")][..], pairs].concat();
        let found = Sink::new(&parse(&sink_definition(), &all))
            .map(drop)
            .map_err(|finding| finding.key);
        assert_eq!(found.err().as_deref(), expected, "{pairs:?}");
    };
    check(&[], None);
    check(&[("insert.mode", "upsert")], Some("pk.mode"));
    check(
        &[("insert.mode", "upsert"), ("pk.mode", "record_key")],
        None,
    );
    check(
        &[("delete.enabled", "true"), ("pk.mode", "record_value")],
        Some("pk.mode"),
    );
    check(
        &[("pk.mode", "kafka"), ("pk.fields", "a")],
        Some("pk.fields"),
    );
    check(&[("date.timezone", "DB_TIMEZONE")], None);
    check(
        &[
            ("date.timezone", "DB_TIMEZONE"),
            ("db.timezone", "Asia/Seoul"),
        ],
        Some("date.timezone"),
    );
}

#[test]
fn words_can_be_written_in_capitals() {
    let sink = [
        ("connection.url", "jdbc:sqlite:a.db"),
        ("insert.mode", "UPSERT"),
        ("pk.mode", "RECORD_KEY"),
        ("quote.sql.identifiers", "NEVER"),
    ];
    let sink = Sink::new(&parse(&sink_definition(), &sink)).expect("the settings fit");
    assert_eq!(
        (sink.rules.insert_mode, sink.rules.key_mode),
        (InsertMode::Upsert, KeyMode::RecordKey)
    );
    assert!(!sink.access.quoting.always);
    let source =
        source(&[("mode", "bulk"), ("numeric.mapping", "BEST_FIT")]).expect("the settings fit");
    assert_eq!(source.mapping.numeric, NumericMapping::BestFit);
}

#[test]
fn every_setting_of_confluents_connector_has_a_rule() {
    let check = |definition: ConfigDef, names: &str| {
        let settings = names
            .split_whitespace()
            .map(|name| (name.to_owned(), String::new()))
            .collect();
        let found: Vec<_> = definition
            .misspelled(&settings)
            .into_iter()
            .map(|info| info.value.name)
            .collect();
        assert_eq!(found, [""; 0]);
        names
            .split_whitespace()
            .for_each(|name| assert!(definition.policy().knows(name), "{name}"));
    };
    check(
        source_definition(),
        "batch.max.rows catalog.pattern connection.attempts connection.backoff.ms \
         connection.loginTimeout connection.password connection.url connection.user \
         date.calendar.system db.timezone dialect.name incrementing.column.mapping \
         incrementing.column.name max.buffer.size mode numeric.mapping numeric.precision.mapping \
         poll.interval.ms poll.linger.ms query query.masked query.retry.attempts query.suffix \
         quote.sql.identifiers schema.pattern table.blacklist table.exclude.list \
         table.include.list table.monitoring.startup.polling.limit.ms table.poll.interval.ms \
         table.types table.whitelist timestamp.column.name timestamp.columns.mapping \
         timestamp.delay.interval.ms timestamp.granularity timestamp.initial topic.prefix \
         transaction.isolation.mode validate.non.null",
    );
    check(
        sink_definition(),
        "auto.create auto.evolve batch.size connection.attempts connection.backoff.ms \
         connection.password connection.url connection.user date.calendar.system date.timezone \
         db.timezone delete.enabled dialect.name fields.whitelist insert.mode max.retries \
         mssql.use.merge.holdlock pk.fields pk.mode quote.sql.identifiers \
         replace.null.with.default retry.backoff.ms string.output.value.column.name \
         table.name.format table.types timestamp.fields.list timestamp.precision.mode \
         trim.sensitive.log",
    );
}

/// Checks the text of the notices, or of the refusals.
#[track_caller]
fn check_review(url: &str, more: &[(&str, &str)], expected: &str) {
    let pairs = [&[("connection.url", url)][..], more].concat();
    let found = match sink_definition().review(parse(&sink_definition(), &pairs).settings()) {
        Ok(notices) => notices.iter().map(ToString::to_string).collect(),
        Err(refusals) => refusals.to_string(),
    };
    assert!(
        found.starts_with(expected) && found.is_empty() == expected.is_empty(),
        "{found}"
    );
    assert!(!found.contains("secret"), "{found}");
}

#[test]
fn parameters_are_obeyed_named_or_refused() {
    let postgres = |query: &str| format!("jdbc:postgresql://db/a?{query}");
    let mariadb = |query: &str| format!("jdbc:mariadb://db/a?{query}");
    let refused = |name: &str| format!("cannot use `connection.url`: parameter `{name}`");
    check_review(
        &postgres("sslMode=require&targetServerType=primary&password=secret"),
        &[],
        "",
    );
    check_review(
        &postgres("prepareThreshold=0"),
        &[],
        "`connection.url?prepareThreshold` has no effect",
    );
    check_review(
        &postgres("password=a&secret"),
        &[],
        "`connection.url?...` has no effect",
    );
    check_review(&postgres("channelBinding=require"), &[], "");
    check_review(&postgres("sslmod=require"), &[], &refused("sslmod"));
    check_review(
        &postgres("sslpassword=secret"),
        &[],
        &refused("sslpassword"),
    );
    check_review(&postgres(""), &[("connection.sslmode", "require")], "");
    check_review(
        &postgres(""),
        &[("connection.sslpassword", "secret")],
        "cannot use `connection.sslpassword`",
    );
    check_review(
        &mariadb("useSsl=true&allowPublicKeyRetrieval=true&sessionVariables=a=1"),
        &[],
        "",
    );
    check_review(
        &mariadb("serverTimezone=UTC"),
        &[],
        "`connection.url?serverTimezone` has no effect",
    );
    check_review(&mariadb("truststore=a.jks"), &[], &refused("truststore"));
    check_review(&mariadb("sessionVariables=time_zone='Japan'"), &[], "");
    check_review(
        "jdbc:sqlite:a.db?password=secret",
        &[],
        &refused("password"),
    );
}

#[test]
fn settings_of_confluents_connector_are_named_or_refused() {
    let check = |key, value, expected| check_review("jdbc:sqlite:a.db", &[(key, value)], expected);
    check(
        "dialect.name",
        "SqliteDatabaseDialect",
        "`dialect.name` has no effect",
    );
    check("date.calendar.system", "PROLEPTIC_GREGORIAN", "");
    check("date.calendar.system", "LEGACY", "cannot use");
    check("trim.sensitive.log", "true", "cannot use");
    check("jdbc.credentials.provider.class", "Vault", "cannot use");
    check("fields.blacklist", "card", "cannot use");
}

#[test]
fn passwords_are_not_printed() {
    let secret = [
        ("mode", "bulk"),
        ("connection.password", "secret-1"),
        ("connection.url", "jdbc:mysql://u:secret-2@db/x"),
    ];
    assert!(!format!("{:?}", source(&secret)).contains("secret"));
}
