use super::*;
use crate::{
    catalogue::Kind, config_def::Settings, herder::restarts::Restarts, settings::connector,
};

fn config(pairs: &[(&str, &str)]) -> Config {
    let all = [&[("name", "a"), ("connector.class", "A")], pairs].concat();
    let all: Settings = all
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    connector::definition(Kind::Sink, &connector::Defaults::default())
        .parse(&all)
        .unwrap()
}

/// Lets an operation fail until it is given up, and returns the pauses in milliseconds.
fn pauses(pairs: &[(&str, &str)]) -> Vec<u128> {
    let policy = Policy::new(&config(pairs));
    let error = Error::retriable("away");
    let mut elapsed = Duration::ZERO;
    let mut pauses = Vec::new();
    while let Some(pause) =
        policy.retry_after(&error, u32::try_from(pauses.len()).unwrap() + 1, elapsed)
    {
        pauses.push(pause.as_millis());
        elapsed += pause;
        if pauses.len() == 12 {
            break;
        }
    }
    pauses
}

#[test]
fn operations_are_repeated_until_the_time_is_over() {
    assert_eq!(pauses(&[]), [], "as Kafka's default");
    assert_eq!(
        pauses(&[("errors.retry.timeout", "3000")]),
        [300, 600, 1200]
    );

    let capped = [
        ("errors.retry.timeout", "3000"),
        ("errors.retry.delay.max.ms", "500"),
    ];
    assert_eq!(pauses(&capped), [300, 500, 500, 500, 500, 500]);
    assert_eq!(
        pauses(&[("errors.retry.timeout", "-1")])[8..],
        [60_000, 60_000, 60_000, 60_000]
    );

    let policy = Policy::new(&config(&[("errors.retry.timeout", "-1")]));
    assert_eq!(
        policy.retry_after(&Error::new("wrong"), 1, Duration::ZERO),
        None,
        "it would fail again"
    );
}

#[test]
fn restarts_can_be_turned_off() {
    let mut restarts = Restarts::new(&config(&[("errors.restart.delay.ms", "-1")]));
    assert_eq!(restarts.failed_after(Duration::ZERO), None);
}

#[test]
fn headers_tell_where_a_dead_letter_comes_from() {
    let error = Error::new("no JSON").because("expected value at line 1");
    let failure = Failure {
        stage: Stage::ValueConverter,
        class: "org.example.Json".to_owned(),
        error,
    };
    let headers = context_headers("sink", 2, &TopicPartition::new("t", 1), 7, &failure);
    let expected = [
        ("topic", "t"),
        ("partition", "1"),
        ("offset", "7"),
        ("connector.name", "sink"),
        ("task.id", "2"),
        ("stage", "VALUE_CONVERTER"),
        ("class.name", "org.example.Json"),
        (
            "exception.class.name",
            "org.apache.kafka.connect.errors.DataException",
        ),
        ("exception.message", "no JSON"),
        (
            "exception.stacktrace",
            "no JSON\nCaused by: expected value at line 1",
        ),
    ];

    for ((key, value), (name, text)) in headers.iter().zip(expected) {
        assert_eq!(
            (key.strip_prefix("__connect.errors."), value.as_str()),
            (Some(name), text)
        );
    }
}
