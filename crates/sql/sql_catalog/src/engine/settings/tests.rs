use super::*;
use std::{fs, path::Path};

fn settings(lines: &str) -> Settings {
    let pairs = lines
        .split_whitespace()
        .map(|line| line.split_once('=').unwrap());
    pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// The file starts a server, and these of its keys have no effect.
#[track_caller]
fn starts(file: &str, without_effect: &[&str]) {
    let notices = review_settings(&settings(file)).unwrap_or_else(|refusals| panic!("{refusals}"));
    assert_eq!(
        notices
            .iter()
            .map(|notice| notice.key.as_str())
            .collect::<Vec<_>>(),
        without_effect
    );
}

#[track_caller]
fn is_refused(file: &str, reason: &str) {
    let refusals = review_settings(&settings(file))
        .expect_err(file)
        .to_string();
    assert!(
        refusals.contains(reason),
        "{file}\ngave    {refusals}\nand not {reason}"
    );
}

#[test]
fn every_obeyed_setting_is_read() {
    // The ports read these, or the command that gives them their statements and their socket.
    let is_of_ports = |name: &&str| {
        ["access.control.", "ksql.queries.file", "mainstem.postgres."]
            .iter()
            .any(|start| name.starts_with(start))
    };
    let (of_ports, others): (Vec<_>, Vec<_>) = SETTINGS
        .iter()
        .map(|setting| setting.name)
        .partition(is_of_ports);

    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    testkit::check_settings_are_read(others, root.join(".."));
    testkit::check_settings_are_read(of_ports, root.join("../.."));
}

#[test]
fn a_removed_setting_is_refused_with_what_replaces_it() {
    for (name, successor) in [
        ("mainstem.sql.check.edits", "always rebuilt"),
        ("mainstem.sql.views.prefer.ksql", "`mainstem.sql.dialect`"),
        ("mainstem.sql.views.keep.history", "views.history`"),
    ] {
        let error = check_setting(name, "true").expect_err(name);
        assert!(error.message.contains(successor), "{error}");
    }

    let error = check_setting("mainstem.sql.views.history", "protect").unwrap_err();
    assert!(error.message.contains("leave the setting out"), "{error}");
}

#[test]
fn the_manual_has_every_setting() {
    let page =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/sql-settings.md");
    let page = fs::read_to_string(page).unwrap();
    let row = |Definition(
        Setting {
            name,
            default,
            about,
        },
        _,
        origin,
    ): &Definition| {
        let default = if default.is_empty() {
            "none".to_owned()
        } else {
            format!("`{default}`")
        };
        let origin = match origin {
            Origin::Session => "session",
            Origin::AlterSystem => "system",
            Origin::File => "file",
        };
        format!("| `{name}` | {default} | {origin} | {about} |\n")
    };

    let table: String = DEFINITIONS.iter().map(row).collect();
    assert!(
        page.contains(&table),
        "docs/reference/sql-settings.md must have these rows:\n{table}"
    );
}

#[test]
fn the_file_of_the_manual_starts() {
    let page = fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/sql/service.md"),
    )
    .unwrap();
    let file = page
        .split("```properties\n")
        .nth(1)
        .unwrap()
        .split("```")
        .next()
        .unwrap();
    assert_eq!(
        review_settings(&config::read_properties(file.as_bytes()).unwrap()),
        Ok(Vec::new())
    );
}

#[test]
fn defaults_are_valid() {
    review_settings(
        &SETTINGS
            .iter()
            .map(|it| (it.name.to_owned(), it.default.to_owned()))
            .collect(),
    )
    .unwrap();
}

#[test]
fn usual_files_start() {
    starts(
        "listeners=http://0.0.0.0:8088 bootstrap.servers=kafka:9092 compression.type=snappy
         ksql.logging.processing.topic.auto.create=true ksql.schema.registry.url=http://registry:8081
         ksql.resource.extension.class=io.confluent.ksql.security.license.KsqlLicenseValidatorExtension",
        &[],
    );
    starts(
        "ksql.internal.topic.replicas=3 ksql.internal.topic.min.insync.replicas=2 ksql.streams.replication.factor=3
         ksql.streams.producer.acks=all ksql.streams.producer.delivery.timeout.ms=2147483647
         ksql.streams.producer.max.block.ms=9223372036854775807 ksql.streams.topic.min.insync.replicas=2
         ksql.streams.state.dir=/var/lib/ksql ksql.streams.num.standby.replicas=1",
        &[],
    );
    starts(
        "cache.max.bytes.buffering=0 ksql.streams.auto.offset.reset=earliest host.name=ksqldb
         producer.interceptor.classes=io.confluent.monitoring.clients.interceptor.MonitoringProducerInterceptor",
        &["host.name", "producer.interceptor.classes"],
    );
    starts(
        "listeners=https://:8088 ssl.keystore.location=a ssl.enabled.protocols=TLSv1.3 ssl.keystore.reload=true",
        &[],
    );
    starts(
        "security.protocol=SSL producer.security.protocol=SSL authentication.method=NONE",
        &[],
    );
}

#[test]
fn settings_that_protect_or_change_results_stop_the_start() {
    is_refused("authentication.method=BASIC", "set `authentication.realm`");
    is_refused(
        "ksql.authentication.plugin.class=a.B",
        "Java classes cannot be loaded",
    );
    is_refused("ssl.client.authentication=REQUIRED", "no TLS");
    is_refused("ksql.readonly.topics=payments", "let ACLs decide");
    is_refused(
        "ksql.server.command.producer.sasl.mechanism=PLAIN",
        "it protects data",
    );
    is_refused(
        "producer.security.protocol=SSL",
        "set only `security.protocol`",
    );
    is_refused(
        "producer.interceptor.classes=com.example.Encrypt",
        "interceptors",
    );
    is_refused(
        "ksql.functions.collect_list.limit=many",
        "expected an integer",
    );
    is_refused(
        "errors.dead.letter.queue.topic.name=_confluent-ksql-default__command_topic",
        "not internal",
    );
    is_refused("ksql.schema.registry.url=registry", "ksql.schema.registry");
}

#[test]
fn invalid_values_stop_the_start() {
    is_refused(
        "ksql.insert.into.values.enabled=no",
        "expected true or false",
    );
    is_refused("ksql.max.push.queries=many", "expected an integer");
    is_refused(
        "ksql.connect.url=http://me:secret@connect",
        "without a password",
    );
    is_refused("ksql.streams.commit.interval.ms=soon", "commit.interval.ms");
    is_refused("security.protocol=TLS", "security.protocol");
}

#[test]
fn a_session_cannot_change_the_server() {
    for name in [
        "bootstrap.servers",
        "ksql.streams.producer.bootstrap.servers",
        "ksql.streams.sasl.jaas.config",
        "ksql.schema.registry.url",
        "ksql.connect.url",
        "mainstem.http.behind.proxy",
        "mainstem.jaas.file",
        "ksql.insert.into.values.enabled",
        "ksql.properties.overrides.denylist",
    ] {
        let error = check_setting(name, "true").expect_err(name);
        assert!(
            error.message.contains("it is a setting of the server"),
            "{error}"
        );
    }

    assert!(
        check_setting("no.such.setting", "1")
            .unwrap_err()
            .message
            .starts_with("Not recognizable")
    );
}

#[test]
fn an_unknown_setting_with_a_known_prefix_is_a_warning_unless_it_protects_data() {
    let review = |line| review_overrides(Origin::Session, &settings(line), "");
    assert_eq!(
        review("ksql.no.such.setting=1 producer.no.such.setting=1")
            .unwrap()
            .len(),
        2
    );
    assert!(review("ksql.no.such.ssl.setting=1").is_err());
}

#[test]
fn the_denylist_covers_every_spelling() {
    let denylist = "ksql.streams.num.stream.threads, cache.max.bytes.buffering,linger.ms";
    let review = |line| review_overrides(Origin::Session, &settings(line), denylist);
    for line in [
        "num.stream.threads=2",
        "ksql.streams.statestore.cache.max.bytes=0",
        "producer.linger.ms=1",
    ] {
        assert!(
            review(line)
                .unwrap_err()
                .message
                .contains("prohibited by the KSQL server denylist"),
            "{line}"
        );
    }
    assert_eq!(review("commit.interval.ms=1"), Ok(Vec::new()));
}

#[test]
fn queries_get_the_settings_of_streams_and_no_others() {
    let file =
        "bootstrap.servers=a:1 ksql.service.id=a ksql.streams.state.dir=/a ksql.internal.topic.replicas=3
        ksql.streams.cache.max.bytes.buffering=0 ksql.streams.producer.acks=all";
    assert_eq!(
        streams_settings(&settings(file)),
        settings("replication.factor=3 statestore.cache.max.bytes=0 producer.acks=all")
    );
}

#[test]
fn connections_take_their_settings_from_the_file() {
    let config = client_config(&settings(
        "ksql.streams.bootstrap.servers=a:1,b:1 linger.ms=5",
    ))
    .unwrap();
    assert_eq!(
        (config.bootstrap.len(), config.client_id.as_str()),
        (2, "sql")
    );
    assert_eq!(
        client_config(&settings("client.id=me")).unwrap().client_id,
        "me"
    );
}
