//! The controller's decisions: what is kept, for how long, and how it returns.
mod keeping;
mod returning;

pub use keeping::{expire, keep, retention_ms};

use crate::{
    Error, FEATURE_MARK, UndoRequest, UndoResponse,
    catalog::{self, Draft, Fact, KeptTopic, Reservation},
    messages::{Call, EarlierStart, Proposal, Reply},
};
use base::TopicId;
use metadata::{
    MetadataImage,
    controller::{Decide, Decision, Moment},
};
use protocol::{ErrorCode, metadata_records::PartitionChangeRecord};
use std::collections::BTreeMap;

impl Decide for UndoRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<UndoResponse>, metadata::Error> {
        let Some(Call::Controller(proposal)) = &self.call else {
            return Ok(Decision::reply(UndoResponse::default()));
        };

        let mut draft = Draft::new(image);
        let reply = decide(&mut draft, proposal, moment);
        let records = if reply.is_ok() {
            draft.records
        } else {
            Vec::new()
        };
        Ok(Decision {
            records,
            reply: UndoResponse(reply),
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> UndoResponse {
        UndoResponse(Err(Error::refused(code, message)))
    }
}

/// Whether every registered broker acts on the catalog.
pub fn is_supported(image: &MetadataImage) -> bool {
    image
        .brokers()
        .all(|broker| broker.features.contains_key(FEATURE_MARK))
}

fn decide(draft: &mut Draft, proposal: &Proposal, moment: &mut Moment<'_>) -> Result<Reply, Error> {
    match proposal {
        Proposal::Forget { ids } => {
            for id in ids {
                if KeptTopic::of(&draft.image, id.0).is_some() {
                    draft.forget(id.0);
                }
            }
        }
        Proposal::Release { attempt } => {
            if catalog::reservation(&draft.image, attempt).is_some() {
                draft.remove::<Reservation>(attempt.id.0);
            }
        }
        _ if !is_supported(&draft.image) => return Err(Error::Unsupported),
        Proposal::Reserve { attempt, replace } => {
            returning::reserve(draft, attempt, *replace, moment)?;
        }
        Proposal::ReserveForRestore {
            attempt,
            topic,
            replace,
        } => {
            return returning::reserve_for_restore(draft, attempt, topic, *replace, moment)
                .map(Reply::Placement);
        }
        Proposal::Filled {
            attempt,
            ends,
            settings,
        } => returning::note_filled(draft, attempt, ends, settings, moment)?,
        Proposal::Return { attempt, logs } => returning::create(draft, attempt, logs)?,
        Proposal::LowerStarts { id, starts } => lower_starts(draft, id.0, starts)?,
    }
    Ok(Reply::Done)
}

/// Each partition gets a new leader epoch, so that no fetch response that is under way raises a
/// follower's start offset again.
fn lower_starts(
    draft: &mut Draft,
    id: TopicId,
    starts: &BTreeMap<i32, EarlierStart>,
) -> Result<(), Error> {
    let topic = draft
        .image
        .topic(id)
        .cloned()
        .ok_or(metadata::Error::UnknownTopicId(id))?;
    let min_in_sync = draft.image.min_in_sync_replicas(&topic.name);

    for (&index, start) in starts {
        let partition = topic
            .partition(index)
            .ok_or(metadata::Error::UnknownPartition { topic: id, index })?;
        let isr: Vec<_> = partition
            .isr
            .iter()
            .map(|broker| broker.0)
            .filter(|broker| start.holders.contains(broker))
            .collect();
        let needed = min_in_sync.min(partition.isr.len()).max(1);
        let Some(leader) = partition.leader.filter(|_| isr.len() >= needed) else {
            let message = format!(
                "the in-sync replicas of {}-{index} have just changed; run the command again",
                topic.name
            );
            return Err(Error::refused(ErrorCode::NOT_ENOUGH_REPLICAS, message));
        };

        let epoch = partition.leader_epoch.0.saturating_add(1);
        draft.set_start(id, index, epoch, start.offset);
        draft.push(PartitionChangeRecord {
            topic_id: id.0,
            partition_id: index,
            leader: if isr.contains(&leader.0) {
                leader.0
            } else {
                isr[0]
            },
            isr: Some(isr),
            ..Default::default()
        })?;
    }
    Ok(())
}
