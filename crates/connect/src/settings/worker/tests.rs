//! `MAINSTEM_WRITE_DOCS=1 cargo test -p mainstem-connect --lib worker_settings` writes the
//! reference page again.

use super::*;
use crate::{
    catalogue::Kind,
    settings::connector::{self, Defaults},
};
use std::{fs, path::Path};

/// Reviews a worker. `expected` has the keys without effect, or the refused ones, each behind `!`.
#[track_caller]
fn check(given: &str, expected: &str) {
    let pairs = given
        .split_whitespace()
        .map(|pair| pair.split_once('=').unwrap());
    let settings = pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    let found: Vec<_> = match review_settings(&Catalogue::new(Vec::new()), &settings) {
        Ok(notices) => notices.into_iter().map(|notice| notice.key).collect(),
        Err(Refusals(refusals)) => refusals
            .iter()
            .map(|refusal| format!("!{}", refusal.key))
            .collect(),
    };
    assert_eq!(found.join(" "), expected);
}

#[test]
fn protection_that_the_worker_lacks_is_refused() {
    for given in [
        "rest.extension.classes=com.example.Login",
        "listeners.https.ssl.keystore.location=server.jks",
        "admin.listeners=http://localhost:8084",
        "ssl.client.auth=required",
        "rest.advertised.listener=https",
        "response.http.headers.config=add",
        "authentication.method=BASIC",
        "inter.worker.signature.algorithm=HmacSHA512",
        "connector.client.config.override.policy=com.example.Policy",
        "connector.client.config.override.allowlist=linger.ms",
        "producer.interceptor.classes=com.example.Encrypt",
        "consumer.max.partition.fetch.bytes=many",
        "value.converter.encryption=aes",
        "value.converter.shcemas.enable=false",
    ] {
        let key = given.split('=').next().unwrap();
        check(given, &format!("!{key}"));
        check(&format!("group.id=g {given}"), &format!("!{key}"));
    }

    check(
        "config.providers=f config.providers.f.param.allowed.path=/a",
        "!config.providers.f.param.allowed.path",
    );
}

#[test]
fn exactly_once_needs_distributed_mode() {
    for value in ["preparing", "ENABLED"] {
        check(
            &format!("exactly.once.source.support={value}"),
            "!exactly.once.source.support",
        );
        check(
            &format!("group.id=g exactly.once.source.support={value}"),
            "",
        );
    }
    check(
        "group.id=g exactly.once.source.support=enabled producer.acks=1",
        "!producer.acks",
    );
    check("producer.transactional.id=a", "producer.transactional.id");
}

#[test]
fn values_that_ask_for_what_happens_anyway_are_accepted() {
    check(
        "rest.extension.classes= admin.listeners= ssl.client.auth=none \
         rest.advertised.listener=HTTP",
        "",
    );
    check(
        "group.id=g exactly.once.source.support=DISABLED inter.worker.key.size=256 \
         config.storage.segment.ms=1",
        "",
    );
    check(
        "security.protocol=SSL producer.linger.ms=5 consumer.max.partition.fetch.bytes=${env:N} \
         key.converter.schemas.enable=false",
        "",
    );
}

#[test]
fn a_login_needs_signed_requests_and_https_a_certificate() {
    check("listeners=https://localhost:8443", "!ssl.*");
    check(
        "listeners=https://localhost:8443 ssl.keystore.location=a \
         ssl.cipher.suites=TLS_AES_256_GCM_SHA384",
        "",
    );
    check(
        "group.id=g mainstem.http.authentication=cluster connect.protocol=eager",
        "!connect.protocol",
    );
}

#[test]
fn settings_without_effect_are_named() {
    for given in [
        "plugin.path=plugins",
        "producer.lingre.ms=5",
        "consumer.enable.auto.commit=true",
        "offset.storage.topic=offsets",
        "value.converter.shcemas.cache.size=10",
        "config.providers.file.class=FileConfigProvider",
    ] {
        check(given, given.split('=').next().unwrap());
    }

    check("offset.storage.file.filename=offsets", "");
    check(
        "group.id=g offset.storage.file.filename=offsets",
        "offset.storage.file.filename",
    );
    check(
        "listeners=http://localhost:1,http://localhost:2",
        "http://localhost:2",
    );
}

/// The settings of Kafka's worker that ours does not define, without those of its clients.
const OF_STANDALONE_MODE: &[&str] = &[
    "admin.listeners",
    "header.converter.plugin.version",
    "key.converter.plugin.version",
    "value.converter.plugin.version",
    "listeners.https.ssl.keystore.location",
    "metric.reporters",
    "metrics.*",
    "plugin.discovery",
    "plugin.path",
    "response.http.headers.config",
    "rest.extension.classes",
    "ssl.client.auth",
];
const OF_DISTRIBUTED_MODE: &[&str] = &[
    "inter.worker.key.generation.algorithm",
    "inter.worker.key.size",
    "inter.worker.signature.algorithm",
    "inter.worker.verification.algorithms",
    "worker.unsync.backoff.ms",
];
const OF_SOURCES: &[&str] = &["connector.plugin.version"];

#[test]
fn every_setting_of_kafka_has_a_rule() {
    let worker = definition().policy();
    let source = connector::definition(Kind::Source, &Defaults::default()).policy();
    OF_STANDALONE_MODE
        .iter()
        .chain(OF_DISTRIBUTED_MODE)
        .for_each(|key| assert!(worker.knows(key), "{key}"));
    OF_SOURCES
        .iter()
        .for_each(|key| assert!(source.knows(key), "{key}"));
}

#[test]
fn every_obeyed_setting_is_read() {
    let connector = |kind| connector::definition(kind, &Defaults::default()).policy();
    let policies = [
        definition().policy(),
        connector(Kind::Source),
        connector(Kind::Sink),
    ];
    // These are read behind their prefix, or by the crate `web`.
    let is_read_otherwise = |key: &&str| {
        key.ends_with(".storage.replication.factor") || *key == web::SecretKeys::SETTING
    };
    let of_port = web::Dialect::Connect.policy();
    let keys = policies
        .iter()
        .flat_map(Policy::obeyed)
        .filter(|key| !is_read_otherwise(key) && !of_port.knows(key));
    testkit::check_settings_are_read(keys, concat!(env!("CARGO_MANIFEST_DIR"), "/src"));
}

#[test]
fn the_reference_page_is_fresh() {
    let exactly_once = crate::settings::exactly_once::SourceSupport::Enabled;
    let defaults = Defaults {
        is_distributed: true,
        exactly_once,
        ..Defaults::default()
    };
    let connector = |kind| connector::definition(kind, &defaults);
    let source = connector(Kind::Source);
    let sink = connector(Kind::Sink);
    let select = |all: &ConfigDef, is_selected: &dyn Fn(&Key) -> bool| {
        all.keys()
            .iter()
            .filter(|key| is_selected(key))
            .cloned()
            .fold(ConfigDef::new(), ConfigDef::define)
    };

    let differs = |key: &Key, other: &ConfigDef| {
        other
            .get(&key.name)
            .is_none_or(|other| other.default != key.default)
    };
    let page = format!(
        "# Settings of the worker

This page is generated from the declarations in the code. [Settings of the connectors](connectors/README.md) has those of each connector class, and
[Obeyed, without effect, or refused](../connect/README.md#settings-obeyed-without-effect-or-refused) says what happens to all others.

## Standalone and distributed mode

{}
Settings of [Kafka's clients](../client/README.md), such as `security.protocol`, apply to all clients of the worker. With the prefix `producer.`, `consumer.` or
`admin.` they apply to one type of client. Settings with the prefix `key.converter.`, `value.converter.` and `header.converter.` go to the converters.
[Security of the HTTP ports](../security/http.md) has the settings for TLS and for the login of the REST API.

## Distributed mode

{}
Other settings with the prefix `config.storage.`, `offset.storage.` and `status.storage.` become settings of these topics when the worker creates them.

## Every connector

This table is for source connectors. Sink connectors have the same settings, except those for topic creation, offsets and transactions.

{}
A connector overrides the settings of its clients with the prefixes `producer.override.`, `consumer.override.` and `admin.override.`. A source creates its topics
with `topic.creation.default.partitions`, `topic.creation.default.replication.factor` and any topic setting with this prefix.

### Sink connectors

{}",
        standalone().to_markdown(OF_STANDALONE_MODE),
        group::definition().to_markdown(OF_DISTRIBUTED_MODE),
        source.to_markdown(OF_SOURCES),
        select(&sink, &|key| differs(key, &source)).to_markdown(&[]),
    );

    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/worker-settings.md");
    if std::env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
        fs::write(&path, &page).unwrap();
    }

    let is_fresh = fs::read_to_string(&path).is_ok_and(|committed| committed == page);
    assert!(
        is_fresh,
        "docs/reference/worker-settings.md is stale: run this test with MAINSTEM_WRITE_DOCS=1"
    );
}
