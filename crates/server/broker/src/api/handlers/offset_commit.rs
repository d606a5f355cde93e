//! OffsetCommit (key 8, v2-v10): a consumer says how far it has read.
//!
//! Versions: v5 no retention time (KIP-211); v6 leader epoch; v7 `group_instance_id`; v8 flexible;
//! v9 member epoch and the errors of KIP-848; v10 topic ids (KIP-848). Errors, for each partition:
//! UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, OFFSET_METADATA_TOO_LARGE, and those of the group:
//! INVALID_GROUP_ID, UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION, FENCED_INSTANCE_ID,
//! REBALANCE_IN_PROGRESS, STALE_MEMBER_EPOCH, GROUP_ID_NOT_FOUND, COORDINATOR_LOAD_IN_PROGRESS,
//! NOT_COORDINATOR.
//!
//! Two phases: the commit takes its place in the group's order at once, the answer waits until it
//! is safe.
use super::*;
use crate::api::audit::OutsideCommit;
use group::{
    Commit, CommitPartition, CommitTopic, CommitWithoutEpoch, Failure, Generation, GroupId,
    InstanceId, MemberId,
};
use protocol::{
    OffsetCommitRequest, OffsetCommitResponse,
    offset_commit::{
        request::OffsetCommitRequestTopic,
        response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic},
    },
};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::OffsetCommit,
    versions: 2..=10,
    authorization: Authorization::AllOf(&[permission!(Read on Group), permission!(Read on Topic)]),
};

pub(crate) const TOPIC_IDS_FROM_VERSION: i16 = 10;
/// Before this version a commit has no member epoch, and one to a group that does not exist is
/// ILLEGAL_GENERATION.
const MEMBER_EPOCH_FROM_VERSION: i16 = 9;

pub(crate) fn begin(
    context: &RequestContext,
    request: OffsetCommitRequest,
) -> Phase<Outcome<OffsetCommitResponse>> {
    let by_id = context.version() >= TOPIC_IDS_FROM_VERSION;
    let mut response = OffsetCommitResponse::default();
    let mut topics = Vec::new();
    for topic in request.topics {
        let (answer, known) = resolve(context, by_id, topic);
        response.topics.push(answer);
        topics.extend(known);
    }

    if topics.is_empty() && !response.topics.is_empty() {
        return Phase::Done(Outcome::Answer(response));
    }

    let mut audited = None;
    if request.generation_id_or_member_epoch < 0 {
        audited = OutsideCommit::new(context, &request.group_id, &topics);
        let node = context.node();
        node.metrics
            .progress
            .lock()
            .note_commit(&request.group_id, node.now_ms());
    }

    let group_id = GroupId::from(request.group_id);
    let commit = Commit {
        group_id: group_id.clone(),
        member_id: MemberId::optional(request.member_id),
        instance_id: request.group_instance_id.map(InstanceId::from),
        generation: Generation(request.generation_id_or_member_epoch),
        retention_ms: Some(request.retention_time_ms).filter(|ms| *ms >= 0),
        producer: None,
        topics,
    };

    let version = context.version();
    let groups = &context.services().groups;
    if version < MEMBER_EPOCH_FROM_VERSION {
        answer_later(
            version,
            response,
            audited,
            groups.begin(&group_id, CommitWithoutEpoch(commit)),
        )
    } else {
        answer_later(version, response, audited, groups.begin(&group_id, commit))
    }
}

fn answer_later(
    version: i16,
    mut response: OffsetCommitResponse,
    audited: Option<Box<OutsideCommit>>,
    begun: Result<
        impl Future<Output = Result<Vec<group::TopicResult>, Failure>> + Send + 'static,
        Failure,
    >,
) -> Phase<Outcome<OffsetCommitResponse>> {
    let finish = move |response: OffsetCommitResponse| {
        if let Some(mut commit) = audited {
            commit.set_result(&response);
        }
        Outcome::Answer(response)
    };

    match begun {
        Err(error) => {
            fail_all(&mut response, error_code(version, &error));
            Phase::Done(finish(response))
        }
        Ok(answer) => Phase::Later(Box::pin(async move {
            match answer.await {
                Ok(results) => fill_in(&mut response, &results),
                Err(error) => fail_all(&mut response, error_code(version, &error)),
            }
            finish(response)
        })),
    }
}

/// The answer with an error where the partition is unknown, and what is left to commit.
fn resolve(
    context: &RequestContext,
    by_id: bool,
    requested: OffsetCommitRequestTopic,
) -> (OffsetCommitResponseTopic, Option<CommitTopic>) {
    let image = context.node().image();
    let topic = if by_id {
        image.topic(TopicId(requested.topic_id))
    } else {
        image.topic_named(&requested.name)
    };
    let mut answer = OffsetCommitResponseTopic {
        name: requested.name,
        topic_id: requested.topic_id,
        partitions: Vec::with_capacity(requested.partitions.len()),
    };
    let mut known = Vec::new();

    for wanted in requested.partitions {
        let code = match topic {
            None if by_id => ErrorCode::UNKNOWN_TOPIC_ID,
            None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            Some(topic) if topic.partition(wanted.partition_index).is_none() => {
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            }
            Some(_) => ErrorCode::NONE,
        };
        answer.partitions.push(OffsetCommitResponsePartition {
            partition_index: wanted.partition_index,
            error_code: code.0,
        });

        if code == ErrorCode::NONE {
            known.push(CommitPartition {
                partition: wanted.partition_index,
                offset: Offset(wanted.committed_offset),
                leader_epoch: Some(LeaderEpoch(wanted.committed_leader_epoch))
                    .filter(|epoch| epoch.0 >= 0),
                metadata: wanted.committed_metadata,
            });
        }
    }

    let commit = topic
        .filter(|_| !known.is_empty())
        .map(|topic| CommitTopic {
            name: topic.name.clone(),
            id: topic.id,
            partitions: known,
        });
    (answer, commit)
}

fn error_code(version: i16, error: &Failure) -> ErrorCode {
    match error {
        Failure::Common(group::Error::GroupNotFound(_)) if version < MEMBER_EPOCH_FROM_VERSION => {
            ErrorCode::ILLEGAL_GENERATION
        }
        error => error.code(),
    }
}

/// Returns the partitions that go to the group, in the order of its results.
fn known(
    response: &mut OffsetCommitResponse,
) -> impl Iterator<Item = &mut OffsetCommitResponsePartition> {
    let all = response
        .topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions);
    all.filter(|partition| partition.error_code == ErrorCode::NONE.0)
}

fn fail_all(response: &mut OffsetCommitResponse, code: ErrorCode) {
    known(response).for_each(|partition| partition.error_code = code.0);
}

fn fill_in(response: &mut OffsetCommitResponse, results: &[group::TopicResult]) {
    for (partition, (_, result)) in
        known(response).zip(results.iter().flat_map(|topic| &topic.partitions))
    {
        partition.error_code = result.as_ref().map_or_else(|error| error.code().0, |()| 0);
    }
}
