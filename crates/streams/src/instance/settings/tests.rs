use super::*;
use crate::model::error::{BoxError, FailedRecord};
use client::{admin::IsolationLevel, consumer::OnOutOfRange};

const EXACTLY_ONCE: &str = "processing.guarantee=exactly_once_v2";

fn defaults() -> Settings {
    Settings::new(Config::new("shop", "localhost:9092").unwrap())
}

/// Applies `KEY=VALUE` pairs with blanks between them.
fn apply(settings: &mut Settings, text: &str) -> Result<Vec<String>, Vec<String>> {
    match settings.apply(
        text.split_whitespace()
            .map(|pair| pair.split_once('=').unwrap()),
    ) {
        Ok(notices) => Ok(notices.into_iter().map(|notice| notice.key).collect()),
        Err(refusals) => Err(refusals.0.into_iter().map(|refusal| refusal.key).collect()),
    }
}

#[track_caller]
fn opened(text: &str) -> (Config, Tuning, Clients) {
    let mut settings = defaults();
    assert_eq!(apply(&mut settings, text), Ok(Vec::new()), "{text}");
    settings.open().unwrap()
}

#[test]
fn aborted_input_is_skipped_by_default() {
    let (_, _, clients) = opened("");
    assert_eq!(clients.main.config.isolation, IsolationLevel::ReadCommitted);
}

#[test]
fn every_obeyed_setting_changes_something() {
    let examples = "application.id=other application.server=a:1 num.stream.threads=2 \
         processing.guarantee=exactly_once_v2 group.protocol=streams commit.interval.ms=7 \
         cache.max.bytes.buffering=0 statestore.cache.max.bytes=7 state.dir=state \
         replication.factor=3 buffered.records.per.partition=7 task.timeout.ms=7 \
         max.task.idle.ms=-1 repartition.purge.interval.ms=7 session.timeout.ms=7 \
         heartbeat.interval.ms=7 max.poll.interval.ms=7 group.instance.id=a \
         num.standby.replicas=1 max.warmup.replicas=7 acceptable.recovery.lag=7 \
         probing.rebalance.interval.ms=70000 \
         deserialization.exception.handler=org.apache.kafka.streams.errors.LogAndFailExceptionHandler \
         processing.exception.handler=org.apache.kafka.streams.errors.LogAndFailProcessingExceptionHandler \
         production.exception.handler=org.apache.kafka.streams.errors.DefaultProductionExceptionHandler \
         mainstem.watermark.mode=off mainstem.watermark.idle.timeout.ms=7 \
         mainstem.watermark.stall.timeout.ms=7 mainstem.timestamp.after.max.ms=topics \
         mainstem.watermark.follow.sources=true mainstem.fail.on.lost.input=false \
         mainstem.accept.lost.input.until.ms=7 \
         errors.dead.letter.queue.topic.name=failed";

    let shown = |settings: &Settings| format!("{settings:?}");
    for row in SETTINGS {
        let example = examples
            .split_whitespace()
            .find(|pair| pair.starts_with(&format!("{}=", row.key)));
        let mut settings = defaults();
        assert_eq!(
            apply(&mut settings, example.expect(row.key)),
            Ok(Vec::new()),
            "{}",
            row.key
        );
        assert_ne!(shown(&settings), shown(&defaults()), "{}", row.key);
    }
}

#[test]
fn every_obeyed_key_reaches_a_table_or_a_client() {
    use client::properties::{consumer_policy, producer_policy};
    let prefixes = clients::CONSUMER_PREFIXES
        .into_iter()
        .chain(["", "producer.", "admin."]);
    let of_clients: Vec<_> = producer_policy()
        .obeyed()
        .chain(consumer_policy().obeyed())
        .collect();

    for key in Settings::policy().obeyed().filter(|key| *key != "topic.*") {
        let mut plain = prefixes
            .clone()
            .filter_map(|prefix| key.strip_prefix(prefix));
        assert!(
            keys(SETTINGS).any(|own| own == key) || plain.any(|key| of_clients.contains(&key)),
            "{key}"
        );
    }
}

#[test]
fn the_longest_prefix_wins() {
    let (config, _, clients) = opened(
        "fetch.min.bytes=1000 consumer.fetch.min.bytes=2 restore.consumer.fetch.min.bytes=3 \
         max.request.size=4000000 request.timeout.ms=5000 producer.client.id=writer \
         auto.offset.reset=latest topic.segment.ms=6 main.consumer.session.timeout.ms=7",
    );
    assert_eq!(
        [&clients.main, &clients.restore, &clients.global].map(|it| it.config.min_bytes),
        [2, 3, 2]
    );
    assert_eq!(clients.producer.config.max_request_size, 4_000_000);
    assert_eq!(clients.cluster.request_timeout, Duration::from_secs(5));

    let own = clients.producer.cluster.unwrap();
    assert_eq!(
        (own.client_id.as_str(), own.request_timeout),
        ("writer", Duration::from_secs(5))
    );
    assert!(clients.main.cluster.is_none() && clients.admin.cluster.is_none());
    assert_eq!(clients.main.config.on_out_of_range, OnOutOfRange::Latest);
    assert_eq!(
        clients.restore.config.on_out_of_range,
        OnOutOfRange::Earliest
    );
    assert_eq!(config.topic_settings["segment.ms"], "6");
    assert_eq!(config.session_timeout, Duration::from_millis(7));
}

#[test]
fn exactly_once_sets_the_defaults_of_all_clients() {
    let (_, _, clients) = opened(&format!("{EXACTLY_ONCE} commit.interval.ms=30000"));
    assert_eq!(
        clients.producer.config.transaction_timeout,
        Duration::from_secs(60)
    );
    assert_eq!(
        clients.global.config.isolation,
        IsolationLevel::ReadCommitted
    );
    assert_eq!(
        opened(EXACTLY_ONCE).2.producer.config.transaction_timeout,
        Duration::from_secs(10)
    );
}

#[test]
fn transactions_have_large_batches_unless_a_setting_says_otherwise() {
    let batching = |text: &str| {
        let (_, _, clients) = opened(text);
        let producer = clients.producer.config;
        let bytes = clients.max_batch_bytes.unwrap_or(producer.batch_size);
        (bytes, producer.linger.as_millis())
    };
    assert_eq!(batching(""), (16 << 10, 100));
    assert_eq!(batching(EXACTLY_ONCE), (512 << 10, 100));

    for (setting, expected) in [
        ("batch.size=16384", (16 << 10, 100)),
        ("producer.batch.size=2000", (2000, 100)),
        ("producer.linger.ms=5", (512 << 10, 5)),
    ] {
        assert_eq!(batching(&format!("{EXACTLY_ONCE} {setting}")), expected);
    }
}

#[test]
fn the_buffer_of_the_producer_has_room_for_the_largest_request() {
    let memory = |text| opened(text).2.producer.config.buffer_memory;
    assert_eq!(memory("num.stream.threads=2"), 8 << 20);
    assert_eq!(memory("max.request.size=20000000"), 40_000_000);
    assert_eq!(
        memory("max.request.size=20000000 producer.buffer.memory=30000000"),
        30_000_000
    );
}

#[test]
fn a_refusal_names_the_key_and_changes_nothing() {
    let exactly_once = |more: &str| format!("{EXACTLY_ONCE} {more}");
    for (text, key) in [
        ("num.stream.threads=0".to_owned(), "num.stream.threads"),
        ("application.id=".to_owned(), "application.id"),
        ("replication.factor=0".to_owned(), "replication.factor"),
        ("partitioner.class=a.B".to_owned(), "partitioner.class"),
        (
            "consumer.interceptor.classes=a.B".to_owned(),
            "consumer.interceptor.classes",
        ),
        ("ssl.keystore.locaton=a".to_owned(), "ssl.keystore.locaton"),
        (
            "default.timestamp.extractor=a.B".to_owned(),
            "default.timestamp.extractor",
        ),
        (
            "deserialization.exception.handler=a.B".to_owned(),
            "deserialization.exception.handler",
        ),
        ("producer.linger.ms=soon".to_owned(), "linger.ms"),
        (
            "heartbeat.interval.ms=45000".to_owned(),
            "heartbeat.interval.ms",
        ),
        (
            "group.protocol=streams group.instance.id=a".to_owned(),
            "group.instance.id",
        ),
        (
            exactly_once("commit.interval.ms=30000 transaction.timeout.ms=10000"),
            "transaction.timeout.ms",
        ),
        (exactly_once("producer.acks=1"), "acks"),
        (
            exactly_once("max.in.flight.requests.per.connection=6"),
            "max.in.flight.requests.per.connection",
        ),
        (
            exactly_once("isolation.level=read_uncommitted"),
            "isolation.level",
        ),
    ] {
        let mut settings = defaults();
        assert_eq!(
            apply(&mut settings, &text),
            Err(vec![key.to_owned()]),
            "{text}"
        );
        assert_eq!(
            format!("{settings:?}"),
            format!("{:?}", defaults()),
            "{text}"
        );
    }
}

#[test]
fn a_setting_without_effect_is_named() {
    for (text, key) in [
        (
            "group.protocol=streams num.standby.replicas=1",
            "num.standby.replicas",
        ),
        ("consumer.group.id=a", "consumer.group.id"),
        (
            "restore.consumer.session.timeout.ms=1",
            "restore.consumer.session.timeout.ms",
        ),
        ("consumer.linger.ms=1", "consumer.linger.ms"),
        ("comit.interval.ms=1", "comit.interval.ms"),
        (
            "group.protocol=streams session.timeout.ms=6000",
            "session.timeout.ms",
        ),
    ] {
        assert_eq!(
            apply(&mut defaults(), text),
            Ok(vec![key.to_owned()]),
            "{text}"
        );
    }
}

#[test]
fn fields_are_checked_at_the_start() {
    let mut settings = defaults();
    settings.config.buffered_records = 0;
    let error = settings.open().unwrap_err().to_string();
    assert!(error.contains("buffered.records.per.partition"), "{error}");
}

#[test]
fn a_handler_decides_only_its_own_errors() {
    let skips = "deserialization.exception.handler=org.apache.kafka.streams.errors.LogAndContinueExceptionHandler";
    let decide = |text: &str, kind| {
        let error: BoxError = "broken".into();
        opened(text).0.errors.decide(&FailedRecord {
            kind,
            node: "n",
            partition: None,
            record: None,
            error: &error,
        })
    };
    assert_eq!(decide(skips, ErrorKind::Deserialize), Decision::Skip);
    assert_eq!(decide(skips, ErrorKind::Process), Decision::Fail);

    let with_queue = format!("{skips} errors.dead.letter.queue.topic.name=failed");
    assert_eq!(
        decide(&with_queue, ErrorKind::Deserialize),
        Decision::DeadLetter("failed".into())
    );
}

#[test]
fn secrets_are_not_shown() {
    let mut settings = defaults();
    let text =
        "security.protocol=SASL_SSL sasl.mechanism=PLAIN sasl.username=u sasl.password=geheim";
    assert_eq!(apply(&mut settings, text), Ok(Vec::new()));
    assert!(!format!("{settings:?}").contains("geheim"));
}
