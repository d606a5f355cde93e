//! TxnOffsetCommit (key 28, v0-v6): commits a group's offsets as part of a transaction (KIP-98).
//!
//! Versions: v2 leader epoch; v3 member and generation (KIP-447); v4 TRANSACTION_ABORTABLE; v5 adds
//! the group's partition to the transaction (KIP-890); v6 topic ids, GROUP_ID_NOT_FOUND and
//! STALE_MEMBER_EPOCH (KIP-1319). Errors, for each partition: those of OffsetCommit;
//! INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_EPOCH, INVALID_TXN_STATE, TRANSACTION_ABORTABLE,
//! CONCURRENT_TRANSACTIONS.
//!
//! The offsets pass the same gate as produced records. They count when the transaction's marker
//! follows them.
use super::{transactional::producer, *};
use crate::{
    context::internal_topics::OFFSETS_TOPIC,
    coordinators::transactions::{Entrant, GatedPartition},
};
use group::{
    Commit, CommitPartition, CommitTopic, Generation, GroupId, InstanceId, MemberId, TopicResult,
};
use protocol::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
    txn_offset_commit::{
        request::TxnOffsetCommitRequestTopic,
        response::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic},
    },
};
use records::NO_SEQUENCE;
use txn::Version;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::TxnOffsetCommit,
    versions: 0..=6,
    authorization: Authorization::AllOf(&[
        permission!(Write on TransactionalId),
        permission!(Read on Group),
        permission!(Read on Topic),
    ]),
};

const LOADING_FROM_VERSION: i16 = 2;
const ABORTABLE_FROM_VERSION: i16 = 4;
const ADDS_PARTITION_FROM_VERSION: i16 = 5;
pub(crate) const TOPIC_IDS_FROM_VERSION: i16 = 6;

pub(crate) async fn handle(
    context: &RequestContext,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let (answers, topics): (Vec<_>, Vec<_>) = request
        .topics
        .into_iter()
        .map(|topic| resolve(context, topic))
        .unzip();
    let mut response = TxnOffsetCommitResponse {
        topics: answers,
        ..Default::default()
    };
    let topics: Vec<_> = topics.into_iter().flatten().collect();
    if topics.is_empty() {
        return response;
    }

    let entrant = Entrant {
        transactional_id: request.transactional_id,
        producer: producer(request.producer_id, request.producer_epoch),
        version: if context.version() >= ADDS_PARTITION_FROM_VERSION {
            Version::V2
        } else {
            Version::V1
        },
    };

    let commit = Commit {
        group_id: GroupId::from(request.group_id),
        member_id: MemberId::optional(request.member_id),
        instance_id: request.group_instance_id.map(InstanceId::from),
        generation: Generation(request.generation_id_or_member_epoch),
        retention_ms: None,
        producer: Some(entrant.producer),
        topics,
    };

    let results = admit_and_commit(context, &entrant, commit).await;
    // The results are in the order of the partitions that have no error yet.
    let partitions = response
        .topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions);
    let known = partitions.filter(|partition| partition.error_code == ErrorCode::NONE.0);

    match results {
        Ok(results) => {
            for (partition, (_, result)) in
                known.zip(results.iter().flat_map(|topic| &topic.partitions))
            {
                partition.error_code = result.as_ref().map_or_else(|error| error.code().0, |()| 0);
            }
        }
        Err(code) => {
            known.for_each(|partition| {
                partition.error_code = for_version(code, context.version()).0;
            });
        }
    }
    response
}

async fn admit_and_commit(
    context: &RequestContext,
    entrant: &Entrant,
    commit: Commit,
) -> Result<Vec<TopicResult>, ErrorCode> {
    let services = context.services();
    let group_id = commit.group_id.clone();
    if group_id.as_str().is_empty() {
        return Err(ErrorCode::INVALID_GROUP_ID);
    }

    let partition = services
        .groups
        .partition_of(&group_id)
        .map_err(|error| error.code())?;
    let target = GatedPartition {
        topic: Text::from_static(OFFSETS_TOPIC),
        partition,
        sequence: NO_SEQUENCE,
    };

    match services.transactions.admit(entrant, &[target]).await[0] {
        ErrorCode::NONE => services
            .groups
            .execute(&group_id, commit)
            .await
            .map_err(|error| error.code()),
        ErrorCode::NOT_LEADER_OR_FOLLOWER => Err(ErrorCode::NOT_COORDINATOR),
        // The transaction's coordinator is missing, so the client need not look for the group's
        // again.
        ErrorCode::COORDINATOR_NOT_AVAILABLE => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        code => Err(code),
    }
}

/// Replaces the codes that clients of this version do not handle.
fn for_version(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::CONCURRENT_TRANSACTIONS if version < ADDS_PARTITION_FROM_VERSION => {
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        }
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS if version < LOADING_FROM_VERSION => {
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        }
        ErrorCode::TRANSACTION_ABORTABLE if version < ABORTABLE_FROM_VERSION => {
            ErrorCode::INVALID_TXN_STATE
        }
        ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::STALE_MEMBER_EPOCH
            if version < TOPIC_IDS_FROM_VERSION =>
        {
            ErrorCode::ILLEGAL_GENERATION
        }
        code => code,
    }
}

/// Returns the response with an error for each unknown partition, and what is left to commit.
fn resolve(
    context: &RequestContext,
    requested: TxnOffsetCommitRequestTopic,
) -> (TxnOffsetCommitResponseTopic, Option<CommitTopic>) {
    let TxnOffsetCommitRequestTopic {
        name,
        topic_id,
        partitions: requested,
    } = requested;
    let image = context.node().image();
    let by_id = context.version() >= TOPIC_IDS_FROM_VERSION;
    let topic = if by_id {
        image.topic(TopicId(topic_id))
    } else {
        image.topic_named(&name)
    };
    let mut partitions = Vec::with_capacity(requested.len());
    let mut known = Vec::new();

    for wanted in requested {
        let partition_index = wanted.partition_index;
        let code = match topic {
            None if by_id => ErrorCode::UNKNOWN_TOPIC_ID,
            Some(topic) if topic.partition(partition_index).is_some() => ErrorCode::NONE,
            _ => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        };
        partitions.push(TxnOffsetCommitResponsePartition {
            partition_index,
            error_code: code.0,
        });

        if code == ErrorCode::NONE {
            known.push(CommitPartition {
                partition: partition_index,
                offset: Offset(wanted.committed_offset),
                leader_epoch: Some(LeaderEpoch(wanted.committed_leader_epoch))
                    .filter(|epoch| epoch.0 >= 0),
                metadata: wanted.committed_metadata,
            });
        }
    }

    let topic = topic.filter(|_| !known.is_empty());
    let commit = topic.map(|topic| CommitTopic {
        name: topic.name.clone(),
        id: topic.id,
        partitions: known,
    });
    (
        TxnOffsetCommitResponseTopic {
            name,
            topic_id,
            partitions,
        },
        commit,
    )
}
