//! A shard on a log in memory, with a clock that tests move.
pub(super) use crate::{
    Action, Error, Reply, Request, State,
    Version::{V1, V2},
};
pub(super) use coordinator::EndOfTransaction::{Abort, Commit};

use crate::{Init, Partitions, Shard, Transaction, TransactionConfig, Version, WriteMarkers};
use base::{Offset, ProducerEpoch, ProducerId};
use coordinator::{CoordinatorRecord, Driver, Now, Outcome, Position, Producer, Refusal, Token};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use wire::Text;

pub(super) const ID: Text = Text::from_static("id");
pub(super) const TIMEOUT_MS: i32 = 60_000;

pub(super) type Response = Result<Reply, Error>;

#[derive(Default)]
pub(super) struct MemoryLog {
    pub records: Vec<CoordinatorRecord>,
    pub batches: usize,
    pub refusal: Option<Refusal>,
    /// The high watermark, if it does not follow the end.
    pub held_at: Option<Offset>,
}

impl coordinator::Log for MemoryLog {
    fn append(
        &mut self,
        records: &[CoordinatorRecord],
        _: Option<Producer>,
    ) -> Result<Offset, Refusal> {
        self.refusal.map_or(Ok(()), Err)?;
        let base = Offset(self.records.len() as i64);
        self.records.extend_from_slice(records);
        self.batches += 1;
        Ok(base)
    }

    fn high_watermark(&self) -> Offset {
        self.held_at.unwrap_or(Offset(self.records.len() as i64))
    }
}

pub(super) struct Player {
    pub driver: Driver<Shard>,
    pub log: MemoryLog,
    pub now: Now,
    /// Markers that were requested and are not written yet.
    pub markers: Vec<WriteMarkers>,
    pub responses: BTreeMap<Token, Response>,
    pub next_token: u64,
    next_producer_id: i64,
}

pub(super) fn replayed(records: &[CoordinatorRecord]) -> Driver<Shard> {
    replayed_by(Shard::new(TransactionConfig::default()), records)
}

fn replayed_by(shard: Shard, records: &[CoordinatorRecord]) -> Driver<Shard> {
    let mut driver = Driver::new(shard, Duration::from_secs(5));
    for (offset, record) in (0..).zip(records) {
        driver.replay(Position::at(Offset(offset)), record).unwrap();
    }
    driver
}

impl Player {
    pub(super) fn new() -> Self {
        let mut player = Self {
            driver: replayed(&[]),
            log: MemoryLog::default(),
            now: Now {
                instant: Instant::now(),
                unix_ms: 1_000_000_000,
            },
            markers: Vec::new(),
            responses: BTreeMap::new(),
            next_token: 0,
            next_producer_id: 1,
        };
        player.reload();
        player
    }

    /// With producer 1 in this epoch, before its first transaction.
    pub(super) fn at_epoch(epoch: i16) -> Self {
        let mut player = Self::new();
        assert_eq!(player.act(init(None)), continues(1, 0));
        let transaction = Transaction {
            producer: producer(1, epoch),
            ..player.stored()
        };
        player
            .log
            .records
            .push(crate::records::encode(&ID, &transaction));
        player.reload();
        player
    }

    /// Another broker takes over.
    pub(super) fn reload(&mut self) {
        self.load(ProducerId::NONE);
    }

    /// A restored cluster takes over.
    pub(super) fn restore(&mut self) {
        self.load(ProducerId(self.next_producer_id));
    }

    fn load(&mut self, first_id: ProducerId) {
        self.driver = replayed_by(
            Shard::new(TransactionConfig::default()).fencing_below(first_id),
            &self.log.records,
        );
        self.markers.clear();
        let outcome = self.driver.loaded(&mut self.log, self.now);
        self.keep(outcome);
    }

    pub(super) fn send(&mut self, request: Request) -> Token {
        let token = Token(self.next_token);
        self.next_token += 1;
        let outcome = self.driver.step(&mut self.log, self.now, token, request);
        self.keep(outcome);
        token
    }

    /// Sends an action, and repeats it with a new producer id if it needs one.
    pub(super) fn begin_for(&mut self, id: &Text, action: Action) -> Token {
        let token = self.send(Request::Act {
            id: id.clone(),
            action: action.clone(),
            spare_id: None,
        });
        if self.responses.get(&token) != Some(&Err(Error::NeedsProducerId)) {
            return token;
        }
        let spare_id = Some(ProducerId(self.next_producer_id));
        self.next_producer_id += 1;
        self.send(Request::Act {
            id: id.clone(),
            action,
            spare_id,
        })
    }

    pub(super) fn begin(&mut self, action: Action) -> Token {
        self.begin_for(&ID, action)
    }

    /// An action that has its response at once.
    #[track_caller]
    pub(super) fn act(&mut self, action: Action) -> Response {
        let token = self.begin(action);
        self.responses.remove(&token).expect("the action is parked")
    }

    #[track_caller]
    pub(super) fn ask(&mut self, request: Request) -> Response {
        let token = self.send(request);
        self.responses
            .remove(&token)
            .expect("the request has no response")
    }

    pub(super) fn write_markers(&mut self) {
        for WriteMarkers { id, producer, .. } in std::mem::take(&mut self.markers) {
            self.send(Request::MarkersWritten { id, producer });
        }
    }

    pub(super) fn pass(&mut self, ms: i64) {
        self.now.instant += Duration::from_millis(ms.unsigned_abs());
        self.now.unix_ms += ms;
        let outcome = self.driver.tick(&mut self.log, self.now);
        self.keep(outcome);
    }

    pub(super) fn release_high_watermark(&mut self) {
        self.log.held_at = None;
        let outcome = self
            .driver
            .committed(coordinator::Log::high_watermark(&self.log));
        self.keep(outcome);
    }

    #[track_caller]
    pub(super) fn stored(&self) -> Transaction {
        self.driver.core().table.get(&ID).unwrap().clone()
    }

    /// The state and the epoch.
    #[track_caller]
    pub(super) fn state(&self) -> (State, i16) {
        let stored = self.stored();
        (stored.state, stored.producer.epoch.0)
    }

    fn keep(&mut self, outcome: Outcome<Shard>) {
        self.markers.extend(outcome.effects);
        for answer in outcome.answers {
            assert!(
                self.responses.insert(answer.token, answer.reply).is_none(),
                "a second response"
            );
        }
    }
}

pub(super) fn producer(id: i64, epoch: i16) -> Producer {
    Producer {
        id: ProducerId(id),
        epoch: ProducerEpoch(epoch),
    }
}

pub(super) fn partitions(indexes: &[i32]) -> Partitions {
    let topic = Text::from_static("t");
    indexes.iter().map(|index| (&topic, *index)).collect()
}

pub(super) fn init(current: Option<Producer>) -> Action {
    Action::Init(Init {
        timeout_ms: TIMEOUT_MS,
        current,
    })
}

/// Producer 1 adds partition 0.
pub(super) fn add(epoch: i16, version: Version) -> Action {
    Action::Add(producer(1, epoch), partitions(&[0]), version)
}

pub(super) fn end(epoch: i16, end: coordinator::EndOfTransaction, version: Version) -> Action {
    Action::End(producer(1, epoch), end, version)
}

pub(super) fn continues(id: i64, epoch: i16) -> Response {
    Ok(Reply::Producer(producer(id, epoch)))
}

pub(super) fn fenced(sent: i16, current: i16) -> Response {
    Err(Error::Fenced {
        sent: ProducerEpoch(sent),
        current: ProducerEpoch(current),
    })
}

pub(super) const DONE: Response = Ok(Reply::Done);
