//! What a member says about the records that it holds.

use super::{Cause, Limits, SharePartition, State, length};
use crate::MemberId;
use base::Offset;
use protocol::ErrorCode;
use std::{ops::Range, time::Instant};

/// What became of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcknowledgeType {
    /// There is no record at this offset.
    Gap,
    /// It was processed.
    Accept,
    /// It is to be delivered again.
    Release,
    /// It cannot be processed.
    Reject,
    /// It is still being processed (KIP-1222).
    Renew,
}

/// Why acknowledgements were refused. None of those for the partition has changed anything.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The offsets are not in ascending order, or the number of types does not fit them.
    #[error(
        "the acknowledgement of offsets {first} to {last} is malformed: batches must ascend and \
         have one type, or one for each offset"
    )]
    Malformed {
        /// The first offset of the batch.
        first: i64,
        /// The last offset of the batch.
        last: i64,
    },
    /// The request cannot have this type.
    #[error(
        "acknowledge type {0} is not allowed here: use 0 to 3, or 4 in a request that has \
         is_renew_ack"
    )]
    UnknownType(i8),
    /// The offset was never delivered.
    #[error("offset {0} lies beyond the records that were acquired")]
    NeverAcquired(Offset),
    /// The member does not hold the record.
    #[error(
        "the member does not hold offset {0}: its lock timed out, it is already acknowledged, or \
         the leader changed"
    )]
    NotHeld(Offset),
    /// The group does not allow renewals.
    #[error("the group cannot renew locks; set share.renew.acknowledge.enable=true for it")]
    RenewalDisabled,
}

impl Error {
    /// What a client sees.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Malformed { .. } | Self::UnknownType(_) | Self::NeverAcquired(_) => {
                ErrorCode::INVALID_REQUEST
            }
            Self::NotHeld(_) | Self::RenewalDisabled => ErrorCode::INVALID_RECORD_STATE,
        }
    }
}

/// The acknowledgements of one request for one partition, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acknowledgements(Vec<(Range<Offset>, AcknowledgeType)>);

impl Acknowledgements {
    /// Checks batches as requests have them: first offset, last offset, and one type or one for
    /// each offset.
    pub fn parse<'a>(
        batches: impl IntoIterator<Item = (i64, i64, &'a [i8])>,
        is_renewal: bool,
    ) -> Result<Self, Error> {
        let mut parsed = Self::default();
        let mut next = 0;
        for (first, last, types) in batches {
            let ascends = next <= first && first <= last && last < i64::MAX;
            if !ascends || (types.len() != 1 && i64::try_from(types.len()) != Ok(last - first + 1))
            {
                return Err(Error::Malformed { first, last });
            }

            next = last + 1;
            for (offset, code) in (first..next).zip(types) {
                let kind = match *code {
                    0 => AcknowledgeType::Gap,
                    1 => AcknowledgeType::Accept,
                    2 => AcknowledgeType::Release,
                    3 => AcknowledgeType::Reject,
                    4 if is_renewal => AcknowledgeType::Renew,
                    other => return Err(Error::UnknownType(other)),
                };
                let end = if types.len() == 1 { next } else { offset + 1 };
                parsed.push(Offset(offset)..Offset(end), kind);
            }
        }
        Ok(parsed)
    }

    /// Returns the lowest offset.
    pub fn first_offset(&self) -> Option<Offset> {
        self.0.first().map(|(offsets, _)| offsets.start)
    }

    fn push(&mut self, offsets: Range<Offset>, kind: AcknowledgeType) {
        match self.0.last_mut() {
            Some((last, last_kind)) if last.end == offsets.start && *last_kind == kind => {
                last.end = offsets.end;
            }
            _ => self.0.push((offsets, kind)),
        }
    }
}

impl SharePartition {
    /// Applies all acknowledgements or none. Offsets below the start offset are passed over.
    pub fn acknowledge(
        &mut self,
        now: Instant,
        member_id: &MemberId,
        acknowledgements: &Acknowledgements,
        limits: &Limits,
    ) -> Result<(), Error> {
        for (offsets, kind) in &acknowledgements.0 {
            self.check(member_id, offsets, *kind, limits)?;
        }
        for (offsets, kind) in &acknowledgements.0 {
            for (run, count) in
                self.find(offsets.clone(), |delivery| delivery.is_held_by(member_id))
            {
                let records = length(&run);
                match kind {
                    AcknowledgeType::Gap => self.change(run, State::Archived, count),
                    AcknowledgeType::Accept => {
                        self.counts.accepted += records;
                        self.change(run, State::Acknowledged, count);
                    }
                    AcknowledgeType::Release => {
                        self.counts.released += records;
                        self.release(run, count, limits);
                    }
                    AcknowledgeType::Reject => {
                        self.counts.rejected += records;
                        self.give_up(run, count, Cause::Rejected, limits);
                    }
                    AcknowledgeType::Renew => {
                        self.counts.renewed += records;
                        self.lock(run, member_id, count, now + limits.lock_duration);
                    }
                }
            }
        }

        self.advance();
        Ok(())
    }

    fn check(
        &self,
        member_id: &MemberId,
        offsets: &Range<Offset>,
        kind: AcknowledgeType,
        limits: &Limits,
    ) -> Result<(), Error> {
        if kind == AcknowledgeType::Renew && !limits.allows_renewal {
            return Err(Error::RenewalDisabled);
        }
        // A client may report a gap that was archived here without a delivery.
        let is_known_gap =
            |state: &State| kind == AcknowledgeType::Gap && *state == State::Archived;
        let mut runs = self.window.within(offsets.clone());
        match runs
            .find(|(_, delivery)| !delivery.is_held_by(member_id) && !is_known_gap(&delivery.state))
        {
            Some((run, _)) => Err(Error::NotHeld(run.start)),
            None if offsets.end <= self.end => Ok(()),
            None if self.window.is_empty() => Err(Error::NotHeld(offsets.start.max(self.end))),
            None => Err(Error::NeverAcquired(offsets.start.max(self.end))),
        }
    }
}
