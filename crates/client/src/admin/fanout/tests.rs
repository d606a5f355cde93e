use super::*;
use ItemResult::*;

/// What a broker says about one thing.
#[derive(Clone, Copy)]
enum ItemResult {
    Good(&'static str, i32),
    Bad(&'static str, ErrorCode),
}

fn responses(results: &[ItemResult]) -> ItemResults<String, i32> {
    let read = |result: &ItemResult| match result {
        Good(key, value) => (key.to_string(), Ok(*value)),
        Bad(key, code) => (key.to_string(), Err(Error::refused(*key, code.0, None))),
    };
    results.iter().map(read).collect()
}

/// Plays rounds against a call about a, b and c. Shows what is open after each, then the outcome.
#[track_caller]
fn check(rounds: &[&[ItemResult]], open_after: &[&str], outcome: &str) {
    let target = |key: &str| {
        (
            key.to_owned(),
            Target::Coordinator(CoordinatorKind::Group, key.to_owned()),
        )
    };
    let (mut items, targets) = Items::new(["a", "b", "c", "a"].map(target).into());
    let mut fanout = Fanout::new(targets);
    let open = |fanout: &Fanout| {
        fanout
            .open()
            .into_iter()
            .map(|(item, _)| item)
            .collect::<Vec<_>>()
    };

    let mut seen = Vec::new();
    for round in rounds {
        let requested = open(&fanout);
        fanout.record(&requested, Ok(items.accept(&requested, responses(round))));
        seen.push(items.keys(&open(&fanout)).concat());
    }

    assert_eq!(seen, open_after);
    let shown: Vec<String> = items
        .finish(fanout.finish(Some(Duration::from_secs(1))))
        .into_iter()
        .map(|(key, response)| match response {
            Ok(value) => format!("{key}={value}"),
            Err(Error::GaveUp { last, .. }) => format!("{key}:gave up on {}", last.code().unwrap()),
            Err(error) => format!("{key}:{}", error.code().unwrap()),
        })
        .collect();
    assert_eq!(shown.join(" "), outcome);
}

#[test]
fn each_is_answered_apart_in_the_order_asked() {
    let all = [Good("c", 3), Good("a", 1), Good("b", 2)];
    check(&[&all], &[""], "a=1 b=2 c=3");
    let refused = [
        Bad("b", ErrorCode::GROUP_ID_NOT_FOUND),
        Good("a", 1),
        Good("c", 3),
    ];
    check(&[&refused], &[""], "a=1 b:GROUP_ID_NOT_FOUND c=3");
}

#[test]
fn what_may_pass_is_asked_again() {
    let moved = [
        Good("a", 1),
        Bad("b", ErrorCode::NOT_COORDINATOR),
        Good("c", 3),
    ];
    check(&[&moved, &[Good("b", 2)]], &["b", ""], "a=1 b=2 c=3");
    check(
        &[&moved, &[Bad("b", ErrorCode::NOT_COORDINATOR)]],
        &["b", "b"],
        "a=1 b:gave up on NOT_COORDINATOR c=3",
    );
    check(
        &[&moved, &[Bad("b", ErrorCode::GROUP_AUTHORIZATION_FAILED)]],
        &["b", ""],
        "a=1 b:GROUP_AUTHORIZATION_FAILED c=3",
    );
}

#[test]
fn a_broker_that_answers_amiss_cannot_confuse_or_delay() {
    let short = [Good("a", 1)];
    check(
        &[&short],
        &[""],
        "a=1 b:UNKNOWN_SERVER_ERROR c:UNKNOWN_SERVER_ERROR",
    );

    let twice = [
        Good("a", 1),
        Good("a", 9),
        Good("b", 2),
        Good("z", 7),
        Good("c", 3),
    ];
    check(&[&twice], &[""], "a=1 b=2 c=3");

    // What is closed stays as it is.
    let late = [
        Good("a", 1),
        Bad("b", ErrorCode::NOT_COORDINATOR),
        Good("c", 3),
    ];
    check(
        &[&late, &[Good("a", 8), Good("b", 2)]],
        &["b", ""],
        "a=1 b=2 c=3",
    );
}

#[test]
fn a_failure_of_the_request_is_that_of_all_in_it() {
    let mut fanout = Fanout::new(vec![Target::Any; 2]);
    let gone = Error::Disconnected {
        address: "h:1".into(),
    };
    fanout.record(&[0], Err(gone));
    let malformed = Error::UnsupportedApi {
        address: "h:1".into(),
        api: protocol::ApiKey::ListGroups,
    };
    fanout.record(&[1], Err(malformed));
    assert_eq!(fanout.open().len(), 1);
    assert_eq!(fanout.failures().len(), 1);
    let finished = fanout.finish(None);
    assert!(matches!(finished[0], Err(Error::Disconnected { .. })));
    assert!(matches!(finished[1], Err(Error::UnsupportedApi { .. })));
}

#[test]
fn only_what_kafkas_clients_retry_is_asked_again() {
    let leader = Target::Leader(TopicPartition::new("t", 0));
    let unknown = Error::UnknownTopic("t".to_owned());
    let refused = |code: ErrorCode| Error::refused("t", code.0, None);
    assert!(
        TRANSIENT_ERRORS
            .iter()
            .all(|code| refused(*code).is_retriable())
    );

    for (target, error, passes) in [
        (&Target::Any, refused(ErrorCode::REBOOTSTRAP_REQUIRED), true),
        (&Target::Any, unknown.clone(), false),
        (
            &Target::Any,
            refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            false,
        ),
        (&leader, unknown, false),
        (
            &leader,
            refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            true,
        ),
        (
            &leader,
            refused(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            false,
        ),
    ] {
        assert_eq!(is_transient(target, &error), passes, "{target:?} {error}");
    }
}

#[test]
fn what_goes_to_one_broker_goes_together() {
    let any = Destination::Any;
    let one = Destination::Broker(NodeId(1));
    let two = Destination::Broker(NodeId(2));
    let routed = vec![("a", two), ("b", one), ("c", two), ("d", any), ("e", two)];
    let expected = [
        (any, vec!["d"]),
        (one, vec!["b"]),
        (two, vec!["a", "c", "e"]),
    ];
    assert_eq!(batches(routed), BTreeMap::from(expected));
}
