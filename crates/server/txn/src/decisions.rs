//! Decides what an [`Action`] does to one transactional id.
//!
//! The producer id is checked first, then the epoch, then the state. E is the stored epoch.
//!
//! | action | Empty | Ongoing | Prepare | Complete |
//! |---|---|---|---|---|
//! | add | Ongoing | Ongoing | wait | Ongoing |
//! | verify | all missing | those not added | wait | all missing |
//! | end, version 1 | invalid | Prepare | same end: wait | same end: done |
//! | commit, version 2 | invalid | Prepare, E+1 | wait | invalid |
//! | abort, version 2 | Prepare, E+1 | Prepare, E+1 | wait | Prepare, E+1 |
//! | end with E-1, version 2 | fenced | fenced | same end: wait | same end: done |
//! | init | Empty, E+1 | abort with E+1, then wait | wait | Empty, E+1 |
use crate::{
    Action, Error, Init, Partitions, Reply, State, Transaction, TransactionConfig, Version,
    transaction::first_epoch,
};
use base::ProducerId;
use coordinator::{EndOfTransaction, Producer};

#[derive(Debug)]
pub(crate) enum Decision {
    /// Nothing changes.
    Reply(Reply),
    /// The reply is sent when the new state is committed.
    Write(Transaction, Reply),
    /// The open transaction is aborted, and then the action is decided again.
    Abort(Transaction),
    /// The action is decided again when the ending transaction is complete.
    Wait,
}

/// What a decision depends on, apart from the action.
pub(crate) struct Situation<'a> {
    pub config: &'a TransactionConfig,
    pub now_ms: i64,
    pub stored: Option<&'a Transaction>,
    /// The producer whose InitProducerId led to the stored state. It may not have got the response.
    pub initialized_by: Option<Producer>,
    /// Whether the log may have lost epochs of the stored producer id. If one were given out again,
    /// partitions would fence the new producer, or drop its batches as duplicates.
    pub may_lack_epochs: bool,
    /// Lower ids are from before a restore.
    pub first_id: ProducerId,
    pub spare_id: Option<ProducerId>,
}

impl Situation<'_> {
    pub(crate) fn decide(&self, action: &Action) -> Result<Decision, Error> {
        if let Action::Add(sent, ..) | Action::Verify(sent, _) | Action::End(sent, ..) = *action
            && let Some(stored) = self.stored.filter(|stored| self.is_restored(stored))
        {
            return Err(fenced(sent, stored));
        }
        match *action {
            Action::Init(init) => self.init(init),
            Action::Add(sent, ref partitions, version) => self.add(sent, partitions, version),
            Action::Verify(sent, ref partitions) => self.verify(sent, partitions),
            Action::End(sent, end, Version::V1) => self.end_in_same_epoch(sent, end),
            Action::End(sent, end, Version::V2) => self.end_with_new_epoch(sent, end),
        }
    }

    fn init(
        &self,
        Init {
            timeout_ms,
            current: sent,
        }: Init,
    ) -> Result<Decision, Error> {
        let max_ms = self.config.max_timeout.as_millis();
        if !u128::try_from(timeout_ms).is_ok_and(|ms| (1..=max_ms).contains(&ms)) {
            return Err(Error::InvalidTimeout {
                sent_ms: timeout_ms,
                max_ms,
            });
        }

        let empty = |producer, previous_id, version| {
            let transaction = Transaction {
                producer,
                previous_id,
                next_id: ProducerId::NONE,
                state: State::Empty,
                partitions: Partitions::default(),
                timeout_ms,
                started_ms: -1,
                updated_ms: self.now_ms,
                version,
            };
            Decision::Write(transaction, Reply::Producer(producer))
        };

        let Some(stored) = self.stored else {
            let id = self.new_id()?;
            return Ok(empty(first_epoch(id), id, Version::V1));
        };

        // The producer has missed the last change of its own epoch.
        let is_behind = sent.is_some_and(|sent| {
            sent != stored.producer
                && (self.initialized_by == Some(sent) || stored.has_ended_epoch_of(sent))
        });
        if let Some(sent) = sent.filter(|_| !is_behind) {
            let is_replaced = stored.state == State::Empty && stored.has_replaced(sent);
            if sent != stored.producer && sent != stored.next_producer() && !is_replaced {
                return Err(fenced(sent, stored));
            }
        }

        Ok(match stored.state {
            State::Ongoing => Decision::Abort(stored.fenced(self.now_ms)),
            State::Prepare(_) => Decision::Wait,
            _ if is_behind && !stored.is_retired() && !self.is_restored(stored) => {
                empty(stored.producer, stored.previous_id, stored.version)
            }
            _ if stored.is_exhausted() || self.may_lack_epochs || self.is_restored(stored) => {
                // Only a producer that has named the old id may come back with it.
                let id = self.new_id()?;
                empty(
                    first_epoch(id),
                    sent.map_or(id, |_| stored.producer.id),
                    stored.version,
                )
            }
            _ => empty(stored.bumped(), stored.previous_id, stored.version),
        })
    }

    fn add(
        &self,
        sent: Producer,
        partitions: &Partitions,
        version: Version,
    ) -> Result<Decision, Error> {
        let stored = self.owned_by(sent)?;
        let started_ms = match stored.state {
            State::Prepare(_) => return Ok(Decision::Wait),
            State::Ongoing if missing(stored, partitions).is_empty() => {
                return Ok(Decision::Reply(Reply::Done));
            }
            State::Ongoing => stored.started_ms,
            State::Empty | State::Complete(_) => self.now_ms,
        };

        let mut ongoing = Transaction {
            state: State::Ongoing,
            started_ms,
            updated_ms: self.now_ms,
            version,
            ..stored.clone()
        };
        ongoing.partitions.extend(partitions.iter());
        Ok(Decision::Write(ongoing, Reply::Done))
    }

    fn verify(&self, sent: Producer, partitions: &Partitions) -> Result<Decision, Error> {
        let stored = self.owned_by(sent)?;
        Ok(match stored.state {
            State::Prepare(_) => Decision::Wait,
            _ => Decision::Reply(Reply::Missing(missing(stored, partitions))),
        })
    }

    fn end_in_same_epoch(&self, sent: Producer, end: EndOfTransaction) -> Result<Decision, Error> {
        let stored = self.owned_by(sent)?;
        let reply = Reply::Producer(stored.producer);
        match stored.state {
            State::Ongoing => Ok(Decision::Write(
                self.prepared(stored, end, Version::V1),
                reply,
            )),
            State::Prepare(decided) if decided == end => Ok(Decision::Wait),
            State::Complete(decided) if decided == end => Ok(Decision::Reply(reply)),
            state => Err(Error::InvalidState(state)),
        }
    }

    fn end_with_new_epoch(&self, sent: Producer, end: EndOfTransaction) -> Result<Decision, Error> {
        if let Some(stored) = self.stored.filter(|stored| stored.has_ended_epoch_of(sent)) {
            return self.end_again(stored, sent, end);
        }
        let stored = self.owned_by(sent)?;
        let started_ms = match (stored.state, end) {
            (State::Ongoing, _) => stored.started_ms,
            // The producer is in its next transaction already.
            (State::Prepare(_), _) => return Ok(Decision::Wait),
            // Records of the producer may be on their way, and only a new epoch keeps them out.
            (State::Empty | State::Complete(_), EndOfTransaction::Abort) => self.now_ms,
            (state, EndOfTransaction::Commit) => return Err(Error::InvalidState(state)),
        };

        let next_id = if stored.is_exhausted() {
            self.new_id()?
        } else {
            ProducerId::NONE
        };
        let prepared = Transaction {
            producer: stored.bumped(),
            next_id,
            started_ms,
            ..self.prepared(stored, end, Version::V2)
        };
        let reply = Reply::Producer(prepared.next_producer());
        Ok(Decision::Write(prepared, reply))
    }

    /// The producer repeats its EndTxn, or the coordinator has aborted its transaction.
    fn end_again(
        &self,
        stored: &Transaction,
        sent: Producer,
        end: EndOfTransaction,
    ) -> Result<Decision, Error> {
        match stored.state {
            State::Prepare(decided) if decided == end => Ok(Decision::Wait),
            // The coordinator's abort has used up the epochs.
            State::Complete(decided) if decided == end && stored.is_retired() => {
                let replaced = Transaction {
                    next_id: self.new_id()?,
                    ..stored.clone()
                }
                .completed(end, self.now_ms);
                let reply = Reply::Producer(replaced.producer);
                Ok(Decision::Write(replaced, reply))
            }
            State::Complete(decided) if decided == end => {
                Ok(Decision::Reply(Reply::Producer(stored.producer)))
            }
            // Clients take an invalid state for their own bug, and cannot recover from it
            // (KAFKA-20785).
            _ if end == EndOfTransaction::Commit => Err(fenced(sent, stored)),
            state => Err(Error::InvalidState(state)),
        }
    }

    fn prepared(
        &self,
        stored: &Transaction,
        end: EndOfTransaction,
        version: Version,
    ) -> Transaction {
        Transaction {
            state: State::Prepare(end),
            updated_ms: self.now_ms,
            version,
            ..stored.clone()
        }
    }

    /// Returns the stored state if `sent` is its producer, or will be when the ending transaction
    /// is complete.
    fn owned_by(&self, sent: Producer) -> Result<&Transaction, Error> {
        let stored = self.stored.ok_or(Error::UnknownProducer(sent.id))?;
        let is_retired = sent.epoch.0 == i16::MAX && stored.state != State::Ongoing;
        if sent == stored.next_producer() && !is_retired {
            Ok(stored)
        } else if sent.id == stored.producer.id || stored.has_replaced(sent) {
            Err(fenced(sent, stored))
        } else {
            Err(Error::UnknownProducer(sent.id))
        }
    }

    /// A producer from before a restore may have written records that the restore point lacks, so
    /// it must not commit.
    fn is_restored(&self, stored: &Transaction) -> bool {
        stored.producer.id.0 < self.first_id.0
    }

    fn new_id(&self) -> Result<ProducerId, Error> {
        self.spare_id.ok_or(Error::NeedsProducerId)
    }
}

fn missing(stored: &Transaction, partitions: &Partitions) -> Partitions {
    partitions
        .iter()
        .filter(|(topic, index)| !stored.partitions.contains(topic, *index))
        .collect()
}

fn fenced(sent: Producer, stored: &Transaction) -> Error {
    Error::Fenced {
        sent: sent.epoch,
        current: stored.producer.epoch,
    }
}
