//! The requests, replies and effects of a shard with every kind of group, and where each request
//! goes.

use super::{
    Cluster, Commit, Failure, GroupId, GroupSummary, List, Notice, Operation, Reply, Request,
    RewindOffsets, TopicResult, UncheckedOffset,
    consumer::{self, ConsumerGroup},
    groups::Groups,
    turn::Turn,
};
use base::Offset;
use coordinator::Token;
use wire::Text;

/// One kind of request to a [`GroupShard`](crate::GroupShard) and its reply. Every [`Operation`] is
/// one.
pub trait GroupOperation {
    /// The response to this operation.
    type Output;

    /// Returns the operation as the shard takes it.
    fn into_request(self) -> AnyRequest;

    /// Takes the response out of the shard's reply.
    ///
    /// # Panics
    /// If the reply belongs to another operation.
    fn output(reply: AnyReply) -> Self::Output;
}

impl<O: Operation> GroupOperation for O {
    type Output = O::Reply;

    fn into_request(self) -> AnyRequest {
        AnyRequest::Common(self.into())
    }

    fn output(reply: AnyReply) -> O::Reply {
        match reply {
            AnyReply::Common(reply) => O::expect(reply),
            other => panic!("a classic operation was answered with {other:?}"),
        }
    }
}

macro_rules! operations {
    ($($name:ident($request:ty) => $reply:ty,)*) => {
        /// A request to a [`GroupShard`](crate::GroupShard).
        #[derive(Clone, Debug)]
        #[non_exhaustive]
        #[allow(clippy::large_enum_variant, reason = "a request is moved once, and a box would cost an allocation")]
        pub enum AnyRequest {
            /// A request of the classic protocol, or about offsets.
            Common(Request),
            $(
                #[doc = concat!("See [`", stringify!($request), "`].")]
                $name($request),
            )*
        }

        /// The reply to an [`AnyRequest`], under the name of the request.
        #[derive(Clone, Debug)]
        #[non_exhaustive]
        #[allow(clippy::large_enum_variant, reason = "a reply is moved once, and a box would cost an allocation")]
        pub enum AnyReply {
            /// The response to a [`Request`].
            Common(Reply),
            $(
                #[doc = concat!("The response to [`", stringify!($request), "`].")]
                $name($reply),
            )*
        }

        $(
            impl GroupOperation for $request {
                type Output = $reply;

                fn into_request(self) -> AnyRequest {
                    AnyRequest::$name(self)
                }

                fn output(reply: AnyReply) -> $reply {
                    match reply {
                        AnyReply::$name(reply) => reply,
                        other => panic!("{} was answered with {other:?}", stringify!($name)),
                    }
                }
            }
        )*
    };
}

operations! {
    SetCluster(SetCluster) => (),
    ConsumerHeartbeat(consumer::Heartbeat) => consumer::HeartbeatReply,
    RestrictedHeartbeat(consumer::RestrictedHeartbeat) => consumer::HeartbeatReply,
    ConsumerDescribe(consumer::Describe) => consumer::Description,
    PatternsMatched(consumer::PatternsMatched) => (),
    ShareHeartbeat(crate::share::Heartbeat) => crate::share::HeartbeatReply,
    ShareDescribe(crate::share::Describe) => crate::share::Description,
    ShareListInitialized(crate::share::ListInitialized) => Vec<crate::share::TopicPartitions>,
    ShareInitialized(crate::share::Initialized) => (),
    ShareBeginAlter(crate::share::BeginAlter) => i32,
    ShareBeginDeletion(crate::share::BeginDeletion) => Vec<crate::share::TopicPartitions>,
    ShareFinishDeletion(crate::share::FinishDeletion) => (),
    ShareForgetTopics(crate::share::ForgetTopics) => (),
    ListAll(ListAll) => Vec<GroupSummary>,
    SubscribedTopics(SubscribedTopics) => Vec<Text>,
    StreamsHeartbeat(crate::streams::Heartbeat) => crate::streams::HeartbeatReply,
    StreamsDescribe(crate::streams::Describe) => crate::streams::Description,
    StreamsTopicsCreated(crate::streams::TopicsCreated) => (),
    CommitWithoutEpoch(CommitWithoutEpoch) => Vec<TopicResult>,
    RewindOffsets(RewindOffsets) => Vec<(UncheckedOffset, Offset)>,
}

/// Work for the shell, once the records of its turn are committed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Effect {
    /// Something happened in a consumer group.
    ConsumerEvent(GroupId, consumer::Event),
    /// The search is to be run off the shard. Its result goes back as a request.
    SearchPatterns(Box<consumer::PatternSearch>),
    /// Partitions of a share group need state in the share coordinator.
    InitializeShareState(crate::share::InitializeState),
    /// Something happened in a classic group, or expired.
    Notice(Notice),
}

/// Topics, settings or features have changed. The view holds from the next turn.
#[derive(Clone, Debug)]
pub struct SetCluster(pub Cluster);

/// ListGroups, for the groups of every kind in one shard. A plain [`List`] returns only classic
/// groups.
#[derive(Clone, Debug, Default)]
pub struct ListAll(pub List);

/// Asks in which topics the members of a group are expected to commit. A name may occur twice.
#[derive(Clone, Debug)]
pub struct SubscribedTopics(pub GroupId);

/// OffsetCommit before version 9. Only classic members and clients outside any group may use it.
#[derive(Clone, Debug)]
pub struct CommitWithoutEpoch(pub Commit);

impl Groups {
    pub(crate) fn dispatch(&mut self, turn: &mut Turn<'_>, token: Token, request: AnyRequest) {
        match request {
            AnyRequest::ShareHeartbeat(request) => self.share_heartbeat(turn, token, &request),
            AnyRequest::ShareDescribe(request) => self.share_describe(turn, token, &request.0),
            AnyRequest::ShareListInitialized(request) => {
                self.share_list_initialized(turn, token, &request.0);
            }
            AnyRequest::ShareInitialized(request) => self.share_initialized(turn, token, &request),
            AnyRequest::ShareBeginAlter(request) => self.share_begin_alter(turn, token, &request),
            AnyRequest::ShareBeginDeletion(request) => {
                self.share_begin_deletion(turn, token, &request);
            }
            AnyRequest::ShareFinishDeletion(request) => {
                self.share_finish_deletion(turn, token, &request);
            }
            AnyRequest::ShareForgetTopics(request) => {
                self.share_forget_topics(turn, token, &request);
            }
            // The shard has taken the view already.
            AnyRequest::SetCluster(_) => {
                turn.respond(token, Ok(AnyReply::SetCluster(())), Offset::ZERO);
            }
            AnyRequest::Common(request) => self.handle(turn, token, request),
            AnyRequest::ConsumerHeartbeat(heartbeat) => {
                let result = self.consumer_heartbeat(turn, &heartbeat, None);
                self.respond(
                    turn,
                    token,
                    &heartbeat.group_id,
                    result.map(AnyReply::ConsumerHeartbeat),
                );
            }
            AnyRequest::RestrictedHeartbeat(consumer::RestrictedHeartbeat(heartbeat, filter)) => {
                let result = self.consumer_heartbeat(turn, &heartbeat, Some(&filter));
                self.respond(
                    turn,
                    token,
                    &heartbeat.group_id,
                    result.map(AnyReply::RestrictedHeartbeat),
                );
            }
            AnyRequest::ConsumerDescribe(consumer::Describe { group_id }) => {
                let result = self
                    .kind::<ConsumerGroup>(&group_id)
                    .map(|group| group.describe(turn.cluster));
                self.respond(
                    turn,
                    token,
                    &group_id,
                    result.map(AnyReply::ConsumerDescribe),
                );
            }
            AnyRequest::PatternsMatched(result) => {
                if let Some(group) = self.kind_mut::<ConsumerGroup>(&result.group_id) {
                    group.store_matches(turn, &result);
                }
                turn.respond(token, Ok(AnyReply::PatternsMatched(())), Offset::ZERO);
            }
            AnyRequest::StreamsHeartbeat(request) => {
                let result = self.streams_heartbeat(turn, &request);
                self.respond(
                    turn,
                    token,
                    &request.group_id,
                    result.map(AnyReply::StreamsHeartbeat),
                );
            }
            AnyRequest::StreamsDescribe(request) => {
                let result = self.streams_describe(turn, &request);
                self.respond(
                    turn,
                    token,
                    &request.group_id,
                    result.map(AnyReply::StreamsDescribe),
                );
            }
            AnyRequest::StreamsTopicsCreated(report) => {
                self.streams_topics_created(turn, &report);
                turn.respond(token, Ok(AnyReply::StreamsTopicsCreated(())), Offset::ZERO);
            }
            AnyRequest::RewindOffsets(request) => {
                let replaced = self.rewind(turn, &request);
                self.respond(
                    turn,
                    token,
                    &request.group_id,
                    Ok(AnyReply::RewindOffsets(replaced)),
                );
            }
            AnyRequest::ListAll(ListAll(filter)) => {
                turn.respond(
                    token,
                    Ok(AnyReply::ListAll(self.list_all(&filter))),
                    Offset::ZERO,
                );
            }
            AnyRequest::SubscribedTopics(SubscribedTopics(group_id)) => {
                let topics = self
                    .existing(&group_id)
                    .map(|group| group.membership.subscribed_topics())
                    .unwrap_or_default();
                turn.respond(token, Ok(AnyReply::SubscribedTopics(topics)), Offset::ZERO);
            }
            AnyRequest::CommitWithoutEpoch(CommitWithoutEpoch(commit)) => {
                let result = self.commit_without_epoch(turn, &commit);
                turn.respond(
                    token,
                    result.map(AnyReply::CommitWithoutEpoch),
                    Offset::ZERO,
                );
            }
        }
    }

    /// Answers once everything that was written about the group is committed.
    pub(crate) fn respond(
        &self,
        turn: &mut Turn<'_>,
        token: Token,
        group_id: &GroupId,
        reply: Result<AnyReply, Failure>,
    ) {
        turn.respond(token, reply, self.read_to(group_id));
    }
}
