//! Which transactions may begin in a log, and which have been open for too long. See
//! [`crate::verifications`].
use super::Log;
use crate::{Admission, Append, AppendOrigin, Guard, ProducerError};
use base::{ProducerEpoch, ProducerId};
use records::BatchHeader;

impl Log {
    /// From now on, an append as leader opens a transaction only after [`Log::admit`] and
    /// [`Log::confirm`]. Without them it fails with [`ProducerError::InvalidTxnState`].
    pub fn require_admission(&self) {
        self.verifications.lock().is_required = true;
    }

    /// Returns whether a transactional batch that begins at `sequence` must wait for its
    /// coordinator. Fails for a fenced producer.
    pub fn admit(
        &self,
        id: ProducerId,
        epoch: ProducerEpoch,
        sequence: i32,
    ) -> Result<Admission, ProducerError> {
        if self.producers.lock().has_open_transaction(id, epoch)? {
            return Ok(Admission::Open);
        }
        Ok(Admission::Ask(
            self.verifications.lock().begin((id, epoch), sequence),
        ))
    }

    /// Lets a transaction begin whose coordinator has confirmed this partition. Returns `false` if
    /// the guard is gone, usually because a marker was written meanwhile. Then the coordinator's
    /// response is outdated.
    #[must_use = "without a guard the append is refused"]
    pub fn confirm(&self, guard: Guard) -> bool {
        self.verifications.lock().confirm(guard)
    }

    /// Returns the epoch of the producer's open transaction.
    pub fn ongoing_epoch(&self, id: ProducerId) -> Option<ProducerEpoch> {
        self.producers.lock().ongoing_epoch(id)
    }

    /// Returns whether a transaction is open whose producer has written nothing here since this
    /// time, by the broker's clock.
    pub fn has_transaction_idle_since(&self, unix_ms: i64) -> bool {
        self.producers.lock().has_transaction_idle_since(unix_ms)
    }

    /// The last check of a transactional batch or marker. The caller holds the writer's lock, so no
    /// marker comes in between.
    pub(super) fn check_admission(
        &self,
        header: &BatchHeader,
        append: &Append,
    ) -> Result<(), ProducerError> {
        let producer_id = header.producer_id;
        let epoch = header.producer_epoch;
        if header.is_control() {
            self.verifications
                .lock()
                .end((producer_id, epoch), append.transaction_version);
            return Ok(());
        }

        let producers = self.producers.lock();
        if producers.has_open_transaction(producer_id, epoch)? {
            return Ok(());
        }

        let verifications = self.verifications.lock();
        if !verifications.is_required {
            return Ok(());
        }

        let lowest = verifications.confirmed((producer_id, epoch));
        let lowest = lowest.ok_or(ProducerError::InvalidTxnState { producer_id })?;

        // An unknown producer may begin at any sequence, but not ahead of a batch whose
        // verification has failed.
        let sent = header.base_sequence;
        if append.origin == AppendOrigin::Client && !producers.knows(producer_id) && sent > lowest {
            return Err(ProducerError::OutOfOrderSequence {
                producer_id,
                sent,
                expected: lowest,
            });
        }
        Ok(())
    }
}
