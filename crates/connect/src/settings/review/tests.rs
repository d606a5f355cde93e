use super::*;
use crate::{
    config_def::{Key, Type},
    connector::{SinkReply, SinkTask, SourceTask, Step},
    record::{SinkRecord, SourceRecord},
    settings::{validation, worker},
};
use client::ByteCount;

struct Nothing;

impl SourceTask for Nothing {
    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

impl SinkTask for Nothing {
    fn put<'a>(&'a mut self, _: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async { Ok(SinkReply::default()) })
    }
}

fn settings(text: &str) -> Settings {
    let pairs = text
        .split_whitespace()
        .map(|pair| pair.split_once('=').unwrap());
    pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

/// Reviews a connector on a worker. `expected` has the keys without effect, or the refused ones,
/// each behind `!`.
#[track_caller]
fn check(worker: &str, class: &str, given: &str, expected: &str) {
    let definition = || {
        ConfigDef::new()
            .define(Key::new("file", Type::String))
            .with_policy(Policy::new())
    };
    let catalogue = Catalogue::new(vec![
        ConnectorPlugin::source("Source", definition(), |_| Ok(Nothing)),
        ConnectorPlugin::sink("Sink", definition(), |_| Ok(Nothing)),
    ]);
    let defaults = validation::defaults(
        &catalogue,
        &worker::definition().parse(&settings(worker)).unwrap(),
    );
    let given = settings(&format!("name=a connector.class={class} file=f {given}"));
    let found: Vec<_> = match connector(
        &catalogue,
        &defaults,
        catalogue.connector(class).unwrap(),
        &given,
    ) {
        Ok(notices) => notices.into_iter().map(|notice| notice.key).collect(),
        Err(Refusals(refusals)) => refusals
            .iter()
            .map(|refusal| format!("!{}", refusal.key))
            .collect(),
    };
    assert_eq!(found.join(" "), expected);

    let (infos, _) = validation::validate(&catalogue, &defaults, &given).unwrap();
    assert_eq!(
        infos.refusal().is_some(),
        expected.starts_with('!'),
        "{:?}",
        infos.refusal()
    );
}

#[test]
fn keys_can_be_comments() {
    check(
        "",
        "Sink",
        "topics=t _comment=x _transforms=a #file=g //ssl.enabled=true",
        "#file //ssl.enabled _comment _transforms",
    );
}

#[test]
fn settings_of_transactions_need_a_worker_that_has_them() {
    let source = |given, expected| {
        check(
            "group.id=g exactly.once.source.support=enabled",
            "Source",
            given,
            expected,
        );
    };
    source(
        "offsets.storage.topic=x transaction.boundary=INTERVAL transaction.boundary.interval.ms=5",
        "",
    );
    source(
        "transaction.boundary.interval.ms=5",
        "transaction.boundary.interval.ms",
    );
    source(
        "producer.override.transactional.id=a producer.override.acks=all",
        "producer.override.transactional.id",
    );
    source("producer.override.acks=1", "!producer.override.acks");
    check(
        "group.id=g",
        "Source",
        "offsets.storage.topic=x transaction.boundary=poll",
        "transaction.boundary",
    );
}

#[test]
fn each_part_judges_its_settings() {
    let source = |given, expected| check("", "Source", given, expected);
    source(
        "tasks.max=2 errors.tolerance=all producer.override.linger.ms=5",
        "",
    );
    source("vendor.note=x", "vendor.note");
    source("ssl.truststore.location=x", "!ssl.truststore.location");
    source("offsets.storage.topic=x", "!offsets.storage.topic");
    source("transaction.boundary=poll", "transaction.boundary");
    source(
        "confluent.topic.sasl.mechanism=PLAIN",
        "confluent.topic.sasl.mechanism",
    );
    source(
        "consumer.override.max.poll.records=1",
        "consumer.override.max.poll.records",
    );
    source(
        "producer.override.interceptor.classes=x",
        "!producer.override.interceptor.classes",
    );
    check(
        "",
        "Sink",
        "topics=t consumer.override.enable.auto.commit=false",
        "",
    );
    check(
        "",
        "Sink",
        "topics=t consumer.override.enable.auto.commit=true",
        "consumer.override.enable.auto.commit",
    );
}

#[test]
fn converters_and_transformations_judge_their_settings() {
    let source = |given: &str, expected| check("", "Source", given, expected);
    source(
        "key.converter=JsonConverter key.converter.schemas.enable=false",
        "",
    );
    source(
        "key.converter.schemas.enable=false",
        "key.converter.schemas.enable",
    );
    source(
        "key.converter=StringConverter key.converter.basic.auth.user.info=a:b",
        "key.converter.basic.auth.user.info",
    );
    source(
        "key.converter=StringConverter key.converter.encryption=aes",
        "!key.converter.encryption",
    );

    let filter = "transforms=a,a.b transforms.a.type=Filter transforms.a.b.type=HoistField$Key \
         transforms.a.b.field=f";
    source(filter, "");
    source(
        &format!("{filter} transforms.a.plugin.version=1"),
        "transforms.a.plugin.version",
    );
    source(
        &format!("{filter} transforms.a.denylist=card"),
        "!transforms.a.denylist",
    );
}

#[test]
fn settings_for_topics_that_nobody_creates_are_named() {
    let default = "topic.creation.default.partitions=1 topic.creation.default.replication.factor=1";
    check("", "Source", default, "");
    check(
        "",
        "Source",
        "topic.creation.big.partitions=9",
        "topic.creation.big.partitions",
    );
    let both = "topic.creation.default.partitions topic.creation.default.replication.factor";
    check("topic.creation.enable=false", "Source", default, both);
}

#[test]
fn the_override_policy_is_obeyed() {
    let policy = |name: &str| format!("connector.client.config.override.policy={name}");
    let linger = "producer.override.linger.ms=5";
    let protocol = "admin.override.security.protocol=SSL";
    check(&policy("All"), "Source", linger, "");
    check(
        &policy("None"),
        "Source",
        linger,
        "!producer.override.linger.ms",
    );
    check(
        &policy("None"),
        "Sink",
        "topics=t consumer.override.group.id=g",
        "!consumer.override.group.id",
    );
    check(&policy("Principal"), "Source", protocol, "");

    let class =
        "org.apache.kafka.connect.connector.policy.PrincipalConnectorClientConfigOverridePolicy";
    check(
        &policy(class),
        "Source",
        linger,
        "!producer.override.linger.ms",
    );

    let allowlist = policy("Allowlist connector.client.config.override.allowlist=linger.ms");
    check(&allowlist, "Source", linger, "");
    check(
        &allowlist,
        "Source",
        protocol,
        "!admin.override.security.protocol",
    );
}

#[test]
fn every_built_in_plugin_states_a_policy() {
    let catalogue = Catalogue::new(Vec::new());
    for plugin in catalogue.list() {
        let policy = catalogue.definition(&plugin.class).unwrap().policy();
        assert!(!policy.knows("no.such.setting"), "{}", plugin.class);
    }
}
