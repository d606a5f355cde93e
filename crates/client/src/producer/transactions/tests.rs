use super::*;
use base::{ProducerEpoch, ProducerId};

/// One transactional producer, its coordinator on broker 1 and that of group `g` on broker 2.
struct Play {
    transactions: Transactions,
    start: Instant,
    requested: Option<CoordinatorRequest>,
    initialized: Promise,
}

const FIRST: BrokerFeatures = BrokerFeatures {
    second_protocol: false,
    raises_epochs: true,
};
const SECOND: BrokerFeatures = BrokerFeatures {
    second_protocol: true,
    raises_epochs: true,
};

fn identity(epoch: i16) -> Identity {
    Identity {
        id: ProducerId(7),
        epoch: ProducerEpoch(epoch),
    }
}

impl Play {
    fn new(features: BrokerFeatures) -> Self {
        let backoff = Backoff {
            initial: Duration::from_millis(100),
            max: Duration::from_secs(1),
        };
        let initialized = Promise::default();
        let mut transactions = Transactions::new("tx".to_owned(), backoff, initialized.clone());
        transactions.learn(features);
        Self {
            transactions,
            start: Instant::now(),
            requested: None,
            initialized,
        }
    }

    /// With its first epoch.
    fn ready(features: BrokerFeatures) -> Self {
        let mut play = Self::new(features);
        play.sends(0, "coordinator");
        play.responds(0, CoordinatorResponse::Coordinator(NodeId(1)));
        play.sends(0, "1: identity");
        play.responds(0, CoordinatorResponse::Identity(identity(0)));
        assert_eq!(shown(&play.initialized), "ok");
        play
    }

    /// In a transaction whose only partition is `t-0`, which its coordinator knows.
    fn open(features: BrokerFeatures) -> Self {
        let mut play = Self::ready(features);
        play.transactions.begin().unwrap();
        play.transactions.add_partition(TopicPartition::new("t", 0));
        if !features.second_protocol {
            play.sends(0, "1: add t-0 at 0");
            play.responds(0, partitions(&[(0, ErrorCode::NONE)]));
        }
        assert!(play.transactions.may_send(&TopicPartition::new("t", 0)));
        play
    }

    fn at(&self, ms: u64) -> Instant {
        self.start + Duration::from_millis(ms)
    }

    /// What is asked at this time, `-` for nothing, when no batch is left.
    #[track_caller]
    fn sends(&mut self, ms: u64, expected: &str) {
        self.sends_with(ms, false, expected);
    }

    #[track_caller]
    fn sends_with(&mut self, ms: u64, undelivered: bool, expected: &str) {
        let request = self.transactions.next(self.at(ms), undelivered);
        assert_eq!(
            request.as_ref().map_or("-".to_owned(), name),
            expected,
            "at {ms} ms"
        );
        self.requested = request;
    }

    #[track_caller]
    fn responds(&mut self, ms: u64, response: CoordinatorResponse) {
        let request = self.requested.take().expect("something was asked");
        self.transactions
            .on_response(self.at(ms), &request, Ok(response));
    }

    #[track_caller]
    fn refuses(&mut self, ms: u64, code: ErrorCode) {
        let request = self.requested.take().expect("something was asked");
        self.transactions.on_response(
            self.at(ms),
            &request,
            Err(Error::refused("t", code.0, None)),
        );
    }

    /// The connection breaks before the response comes.
    #[track_caller]
    fn loses(&mut self, ms: u64) {
        let request = self.requested.take().expect("something was asked");
        let lost = Error::Disconnected {
            address: "b".into(),
        };
        self.transactions
            .on_response(self.at(ms), &request, Err(lost));
    }

    fn offsets(&mut self) -> Promise {
        let committed = CommittedOffset {
            offset: 5,
            leader_epoch: -1,
            metadata: String::new(),
        };
        let offsets =
            [0, 1].map(|partition| (TopicPartition::new("t", partition), committed.clone()));
        self.transactions
            .send_offsets(BTreeMap::from(offsets), GroupMetadata::of_group("g"))
            .unwrap()
    }

    fn state(&self) -> &'static str {
        match self.transactions.state {
            State::Initializing => "initializing",
            State::Ready => "ready",
            State::Open => "open",
            State::Committing => "committing",
            State::Aborting => "aborting",
            State::Abortable(_) => "abortable",
            State::Fatal(Error::ProducerFenced { .. }) => "fenced",
            State::Fatal(_) => "failed",
        }
    }
}

fn name(request: &CoordinatorRequest) -> String {
    match request {
        CoordinatorRequest::Coordinator => "coordinator".to_owned(),
        CoordinatorRequest::GroupCoordinator(group) => format!("coordinator of {group}"),
        CoordinatorRequest::Identity(node, None) => format!("{node}: identity"),
        CoordinatorRequest::Identity(node, Some(before)) => {
            format!("{node}: identity after {}", before.epoch.0)
        }
        CoordinatorRequest::AddPartitions(node, identity, partitions) => {
            let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            format!("{node}: add {} at {}", names.join(" "), identity.epoch.0)
        }
        CoordinatorRequest::AddOffsets(node, _, group) => format!("{node}: add {group}"),
        CoordinatorRequest::CommitOffsets { node, offsets, .. } => {
            let names: Vec<String> = offsets.keys().map(ToString::to_string).collect();
            format!("{node}: offsets {}", names.join(" "))
        }
        CoordinatorRequest::End {
            node,
            identity,
            commit,
            ..
        } => {
            format!(
                "{node}: {} {}",
                if *commit { "commit" } else { "abort" },
                identity.epoch.0
            )
        }
    }
}

fn partitions(responses: &[(i32, ErrorCode)]) -> CoordinatorResponse {
    CoordinatorResponse::Partitions(
        responses
            .iter()
            .map(|(at, code)| (TopicPartition::new("t", *at), *code))
            .collect(),
    )
}

fn shown(promise: &Promise) -> String {
    match promise.get() {
        None => "open".to_owned(),
        Some(Ok(())) => "ok".to_owned(),
        Some(Err(Error::TransactionAborted { .. })) => "aborted".to_owned(),
        Some(Err(Error::ProducerFenced { .. })) => "fenced".to_owned(),
        Some(Err(_)) => "failed".to_owned(),
    }
}

#[test]
fn the_first_protocol_adds_before_it_sends() {
    let mut play = Play::ready(FIRST);
    play.sends(1, "-");
    play.transactions.begin().unwrap();
    play.transactions.add_partition(TopicPartition::new("t", 0));
    play.transactions.add_partition(TopicPartition::new("t", 1));
    assert!(!play.transactions.may_send(&TopicPartition::new("t", 0)));
    play.sends(1, "1: add t-0 t-1 at 0");
    play.transactions.add_partition(TopicPartition::new("t", 1));
    play.transactions.add_partition(TopicPartition::new("t", 2));
    play.sends(1, "-");
    play.requested = Some(CoordinatorRequest::AddPartitions(
        NodeId(1),
        identity(0),
        vec![TopicPartition::new("t", 0), TopicPartition::new("t", 1)],
    ));
    play.responds(2, partitions(&[(0, ErrorCode::NONE), (1, ErrorCode::NONE)]));
    assert!(
        play.transactions.may_send(&TopicPartition::new("t", 1))
            && !play.transactions.may_send(&TopicPartition::new("t", 2))
    );
    play.sends(2, "1: add t-2 at 0");
    play.responds(3, partitions(&[(2, ErrorCode::NONE)]));

    let offsets = play.offsets();
    play.sends(3, "1: add g");
    play.responds(3, CoordinatorResponse::OffsetsAdded);
    play.sends(3, "coordinator of g");
    play.responds(3, CoordinatorResponse::Coordinator(NodeId(2)));
    play.sends(3, "2: offsets t-0 t-1");
    play.responds(3, partitions(&[(0, ErrorCode::NONE), (1, ErrorCode::NONE)]));
    assert_eq!(shown(&offsets), "ok");

    let ended = play.transactions.end(true).unwrap();
    // A batch is under way.
    play.sends_with(4, true, "-");
    play.sends(5, "1: commit 0");
    play.responds(6, CoordinatorResponse::Ended(None));
    assert_eq!((shown(&ended).as_str(), play.state()), ("ok", "ready"));
    assert_eq!(play.transactions.identity(), Some(identity(0)));
}

#[test]
fn the_second_protocol_adds_nothing_and_gets_a_new_epoch() {
    let mut play = Play::open(SECOND);
    let offsets = play.offsets();
    play.sends(0, "coordinator of g");
    play.responds(0, CoordinatorResponse::Coordinator(NodeId(2)));
    play.sends(0, "2: offsets t-0 t-1");
    play.responds(0, partitions(&[(0, ErrorCode::NONE), (1, ErrorCode::NONE)]));
    assert_eq!(shown(&offsets), "ok");
    let ended = play.transactions.end(true).unwrap();
    play.sends(1, "1: commit 0");
    play.responds(1, CoordinatorResponse::Ended(Some(identity(1))));
    assert_eq!(shown(&ended), "ok");
    assert_eq!(play.transactions.identity(), Some(identity(1)));
    play.transactions.begin().unwrap();
    assert!(!play.transactions.may_send(&TopicPartition::new("t", 0)));
}

#[test]
fn what_holds_nothing_is_not_ended_by_the_coordinator() {
    for features in [FIRST, SECOND] {
        for commit in [true, false] {
            let mut play = Play::ready(features);
            play.transactions.begin().unwrap();
            let ended = play.transactions.end(commit).unwrap();
            play.sends(1, "-");
            assert_eq!((shown(&ended).as_str(), play.state()), ("ok", "ready"));
        }
    }
}

#[test]
fn a_failed_batch_is_followed_by_an_abort_and_another_epoch() {
    for (features, requests, epoch) in [
        (FIRST, &["1: abort 0", "1: identity after 0"][..], 1),
        (SECOND, &["1: abort 0"], 1),
    ] {
        let mut play = Play::open(features);
        play.transactions
            .batch_failed(&Error::refused("t-0", ErrorCode::INVALID_RECORD.0, None));
        assert_eq!(play.state(), "abortable");
        assert!(matches!(
            play.transactions.end(true),
            Err(Error::TransactionAborted { .. })
        ));
        assert!(play.transactions.check_open().is_err());

        let ended = play.transactions.end(false).unwrap();
        play.sends_with(1, true, "-");
        for request in requests {
            play.sends(2, request);
            match &play.requested {
                Some(CoordinatorRequest::End { second: true, .. }) => {
                    play.responds(2, CoordinatorResponse::Ended(Some(identity(1))));
                }
                Some(CoordinatorRequest::End { .. }) => {
                    play.responds(2, CoordinatorResponse::Ended(None));
                }
                _ => play.responds(2, CoordinatorResponse::Identity(identity(1))),
            }
        }

        assert_eq!((shown(&ended).as_str(), play.state()), ("ok", "ready"));
        assert_eq!(play.transactions.identity(), Some(identity(epoch)));
    }
}

#[test]
fn an_old_coordinator_cannot_leave_an_epoch_behind() {
    let mut play = Play::open(BrokerFeatures {
        second_protocol: false,
        raises_epochs: false,
    });
    play.transactions
        .batch_failed(&Error::refused("t-0", ErrorCode::INVALID_RECORD.0, None));
    assert_eq!(play.state(), "failed");
}

#[test]
fn a_cluster_that_turns_to_the_second_protocol_gets_a_new_epoch_first() {
    // The response to the end is the first from which it can be learned.
    for is_known_before in [true, false] {
        let mut play = Play::open(FIRST);
        if is_known_before {
            play.transactions.learn(SECOND);
        }
        play.transactions.end(true).unwrap();
        play.sends(1, "1: commit 0");
        play.transactions.learn(SECOND);
        assert!(!play.transactions.is_second_protocol());
        play.responds(1, CoordinatorResponse::Ended(None));
        play.sends(1, "1: identity after 0");
        play.responds(1, CoordinatorResponse::Identity(identity(1)));
        assert!(play.transactions.is_second_protocol());
    }
}

#[test]
fn a_commit_that_fails_can_only_be_aborted() {
    let mut play = Play::open(SECOND);
    let ended = play.transactions.end(true).unwrap();
    play.sends(0, "1: commit 0");
    play.refuses(0, ErrorCode::TRANSACTION_ABORTABLE);
    assert_eq!(
        (shown(&ended).as_str(), play.state()),
        ("aborted", "abortable")
    );
    play.sends(0, "-");
    play.transactions.end(false).unwrap();
    play.sends(0, "1: abort 0");
    // An abort that must be aborted is the end.
    play.refuses(0, ErrorCode::TRANSACTION_ABORTABLE);
    assert_eq!(play.state(), "failed");
}

#[test]
fn coordinators_move_and_answers_wait() {
    let mut play = Play::open(SECOND);
    play.transactions.end(true).unwrap();
    play.sends(0, "1: commit 0");
    play.refuses(0, ErrorCode::CONCURRENT_TRANSACTIONS);
    assert_eq!(play.transactions.wake_at(play.at(0)), Some(play.at(100)));
    play.sends(99, "-");
    play.sends(100, "1: commit 0");
    play.refuses(100, ErrorCode::NOT_COORDINATOR);
    play.sends(300, "coordinator");
    play.responds(300, CoordinatorResponse::Coordinator(NodeId(3)));
    play.sends(300, "3: commit 0");
    play.loses(300);
    play.sends(400, "coordinator");
    play.responds(400, CoordinatorResponse::Coordinator(NodeId(1)));
    play.sends(400, "1: commit 0");
    play.responds(400, CoordinatorResponse::Ended(Some(identity(1))));
    assert_eq!(play.state(), "ready");
}

#[test]
fn the_first_partition_waits_less_for_the_transaction_before() {
    let mut play = Play::ready(FIRST);
    play.transactions.begin().unwrap();
    play.transactions.add_partition(TopicPartition::new("t", 0));
    play.sends(0, "1: add t-0 at 0");
    play.responds(0, partitions(&[(0, ErrorCode::CONCURRENT_TRANSACTIONS)]));
    play.sends(19, "-");
    play.sends(20, "1: add t-0 at 0");
    play.responds(20, partitions(&[(0, ErrorCode::NONE)]));
    play.transactions.add_partition(TopicPartition::new("t", 1));
    play.sends(20, "1: add t-1 at 0");
    play.responds(20, partitions(&[(1, ErrorCode::CONCURRENT_TRANSACTIONS)]));
    play.sends(119, "-");
    play.sends(120, "1: add t-1 at 0");
}

#[test]
fn offsets_that_were_committed_are_not_asked_for_again() {
    let mut play = Play::open(SECOND);
    let offsets = play.offsets();
    play.transactions
        .group_coordinators
        .insert("g".to_owned(), NodeId(2));
    play.sends(0, "2: offsets t-0 t-1");
    play.responds(
        0,
        partitions(&[
            (0, ErrorCode::NONE),
            (1, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        ]),
    );
    play.sends(100, "2: offsets t-1");
    play.responds(100, partitions(&[(1, ErrorCode::NOT_COORDINATOR)]));
    play.sends(300, "coordinator of g");
    play.responds(300, CoordinatorResponse::Coordinator(NodeId(3)));
    play.sends(300, "3: offsets t-1");
    assert_eq!(shown(&offsets), "open");
    play.responds(300, partitions(&[(1, ErrorCode::NONE)]));
    assert_eq!(shown(&offsets), "ok");
}

#[test]
fn an_abort_drops_what_was_not_asked_yet() {
    let mut play = Play::open(FIRST);
    play.transactions.add_partition(TopicPartition::new("t", 1));
    let offsets = play.offsets();
    play.transactions.end(false).unwrap();
    assert_eq!(shown(&offsets), "aborted");
    play.sends(0, "1: abort 0");
}

/// Where each refusal of each question leads.
#[test]
fn refusals_mean_what_they_mean() {
    use ErrorCode as E;
    for (code, at_init, at_add, at_offsets, at_end) in [
        (E::PRODUCER_FENCED, "fenced", "fenced", "fenced", "fenced"),
        (
            E::INVALID_PRODUCER_EPOCH,
            "fenced",
            "fenced",
            "fenced",
            "fenced",
        ),
        (
            E::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            "failed",
            "failed",
            "failed",
            "failed",
        ),
        (
            E::INVALID_PRODUCER_ID_MAPPING,
            "failed",
            "failed",
            "failed",
            "failed",
        ),
        (E::INVALID_TXN_STATE, "failed", "failed", "failed", "failed"),
        (
            E::INVALID_TRANSACTION_TIMEOUT,
            "failed",
            "abortable",
            "failed",
            "failed",
        ),
        (
            E::UNKNOWN_PRODUCER_ID,
            "failed",
            "abortable",
            "abortable",
            "abortable",
        ),
        (
            E::TRANSACTION_ABORTABLE,
            "failed",
            "abortable",
            "abortable",
            "abortable",
        ),
        (
            E::TOPIC_AUTHORIZATION_FAILED,
            "failed",
            "abortable",
            "failed",
            "failed",
        ),
        (
            E::GROUP_AUTHORIZATION_FAILED,
            "failed",
            "abortable",
            "abortable",
            "abortable",
        ),
        (
            E::FENCED_INSTANCE_ID,
            "failed",
            "abortable",
            "abortable",
            "failed",
        ),
        (
            E::ILLEGAL_GENERATION,
            "failed",
            "abortable",
            "abortable",
            "failed",
        ),
        (
            E::UNKNOWN_MEMBER_ID,
            "failed",
            "abortable",
            "abortable",
            "failed",
        ),
        (
            E::COORDINATOR_LOAD_IN_PROGRESS,
            "initializing",
            "open",
            "open",
            "committing",
        ),
        (
            E::CONCURRENT_TRANSACTIONS,
            "initializing",
            "open",
            "open",
            "committing",
        ),
        (
            E::NOT_COORDINATOR,
            "initializing",
            "open",
            "open",
            "committing",
        ),
        (
            E::REBOOTSTRAP_REQUIRED,
            "initializing",
            "open",
            "open",
            "committing",
        ),
    ] {
        let mut play = Play::new(FIRST);
        play.sends(0, "coordinator");
        play.responds(0, CoordinatorResponse::Coordinator(NodeId(1)));
        play.sends(0, "1: identity");
        play.refuses(0, code);
        assert_eq!(play.state(), at_init, "{code} to InitProducerId");

        let mut play = Play::open(FIRST);
        play.transactions.add_partition(TopicPartition::new("t", 1));
        play.sends(0, "1: add t-1 at 0");
        play.responds(0, partitions(&[(1, code)]));
        assert_eq!(play.state(), at_add, "{code} to AddPartitionsToTxn");

        let mut play = Play::open(SECOND);
        play.offsets();
        play.transactions
            .group_coordinators
            .insert("g".to_owned(), NodeId(2));
        play.sends(0, "2: offsets t-0 t-1");
        play.responds(0, partitions(&[(0, E::NONE), (1, code)]));
        assert_eq!(play.state(), at_offsets, "{code} to TxnOffsetCommit");

        let mut play = Play::open(FIRST);
        play.transactions.end(true).unwrap();
        play.sends(0, "1: commit 0");
        play.refuses(0, code);
        assert_eq!(play.state(), at_end, "{code} to EndTxn");
    }
}

#[test]
fn a_fenced_producer_stays_fenced() {
    let mut play = Play::open(SECOND);
    let error = Error::refused("t-0", ErrorCode::PRODUCER_FENCED.0, None);
    play.transactions.batch_failed(&error);
    assert_eq!(play.state(), "fenced");
    assert!(matches!(
        play.transactions.end(false),
        Err(Error::ProducerFenced { .. })
    ));
    assert!(matches!(
        play.transactions.begin(),
        Err(Error::ProducerFenced { .. })
    ));
    assert!(
        play.transactions.is_settled() && !play.transactions.may_send(&TopicPartition::new("t", 0))
    );
    play.sends(0, "-");
}

#[test]
fn a_producer_epoch_that_brokers_refuse_may_only_have_timed_out() {
    let mut play = Play::open(FIRST);
    play.transactions.batch_failed(&Error::refused(
        "t-0",
        ErrorCode::INVALID_PRODUCER_EPOCH.0,
        None,
    ));
    assert_eq!(play.state(), "abortable");
    play.transactions.end(false).unwrap();
    play.sends(0, "1: abort 0");
    play.refuses(0, ErrorCode::PRODUCER_FENCED);
    assert_eq!(play.state(), "fenced");
}

#[test]
fn a_commit_that_fails_when_nobody_waits_is_aborted_by_the_next_beginning() {
    let mut play = Play::open(SECOND);
    assert!(!play.transactions.abort_unheld());
    play.transactions.end(true).unwrap();
    assert!(!play.transactions.abort_unheld());
    play.transactions
        .batch_failed(&Error::refused("t-0", ErrorCode::INVALID_RECORD.0, None));
    play.sends(0, "-");
    assert!(play.transactions.abort_unheld() && !play.transactions.abort_unheld());
    play.sends(0, "1: abort 0");
    play.responds(0, CoordinatorResponse::Ended(Some(identity(1))));
    assert_eq!(play.state(), "ready");

    // Whoever begins hears once what became of the commit.
    assert!(matches!(
        play.transactions.begin(),
        Err(Error::TransactionAborted { cause: Some(_) })
    ));
    play.transactions.begin().unwrap();
}

#[test]
fn what_a_coordinator_may_have_heard_of_is_aborted_there() {
    for what in ["add t-0 at 0", "add g"] {
        for is_lost_first in [true, false] {
            let mut play = Play::ready(FIRST);
            play.transactions.begin().unwrap();
            if what == "add g" {
                play.offsets();
            } else {
                play.transactions.add_partition(TopicPartition::new("t", 0));
            }

            play.sends(0, &format!("1: {what}"));
            if is_lost_first {
                play.loses(0);
                play.transactions.end(false).unwrap();
            } else {
                play.transactions.end(false).unwrap();
                play.loses(0);
            }

            play.sends(100, "coordinator");
            play.responds(100, CoordinatorResponse::Coordinator(NodeId(3)));

            // To be told of it is the only way to know, and it must be told before the end.
            play.sends(100, &format!("3: {what}"));
            let added = if what == "add g" {
                CoordinatorResponse::OffsetsAdded
            } else {
                partitions(&[(0, ErrorCode::NONE)])
            };
            play.responds(100, added);
            play.sends(100, "3: abort 0");
            play.responds(100, CoordinatorResponse::Ended(None));
            assert_eq!(play.state(), "ready");
        }
    }
}

#[test]
fn what_a_coordinator_refused_is_not_aborted_there() {
    for (code, is_lost_first) in [
        (ErrorCode::CONCURRENT_TRANSACTIONS, false),
        (ErrorCode::TOPIC_AUTHORIZATION_FAILED, false),
        (ErrorCode::TOPIC_AUTHORIZATION_FAILED, true),
    ] {
        let mut play = Play::ready(FIRST);
        play.transactions.begin().unwrap();
        play.transactions.add_partition(TopicPartition::new("t", 0));
        play.sends(0, "1: add t-0 at 0");
        if is_lost_first {
            play.loses(0);
            play.transactions.end(false).unwrap();
            play.sends(100, "coordinator");
            play.responds(100, CoordinatorResponse::Coordinator(NodeId(1)));
            play.sends(100, "1: add t-0 at 0");
        }
        play.responds(100, partitions(&[(0, code)]));
        let _ = play.transactions.end(false);
        play.sends(1000, "-");
        assert_eq!(play.state(), "ready", "{code}");
    }
}
