//! The task of a member. It keeps the membership alive between polls.
//!
//! The consumer passes its wishes as a [`DesiredState`], and gets changes as a [`MemberStatus`].
//! The time of the last poll is a shared number, so polls are cheap.
use super::{
    assignor::{self, Assignment, Assignor},
    coordinator::Coordinator,
    membership::{
        Change, Identity, MemberRequest, MemberResponse, Membership, NextStep, Subscription,
        classic::{self, PartitionCounts, Round},
    },
};
use crate::{
    Cluster, Error, ErrorCode, Metadata, OnUnknownTopic, TopicPattern, cluster::RefreshClock,
    future::boxed, group::Leave, metadata::TopicAnswer,
};
use base::{CollectOrdered, TopicId};
use bytes::Bytes;
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
};

/// The topics that the consumer wants to read.
#[derive(Clone, Debug, Default)]
pub(super) enum TopicSelection {
    #[default]
    Nothing,
    Topics(BTreeSet<Arc<str>>),
    /// Topics that match a pattern. The client matches it, in the classic protocol.
    Matching(Arc<TopicPattern>),
    /// Topics that match a pattern. The coordinator matches it.
    Pattern(Arc<str>),
}

/// What the consumer wants. The member leaves the group when it is dropped.
#[derive(Clone, Debug, Default)]
pub(super) struct DesiredState {
    pub(super) reads: TopicSelection,
    /// Counts the calls that changed `reads`.
    pub(super) subscribed: u64,
    /// Counts the calls that ended a subscription. The task may see this only after the next
    /// subscription has begun.
    pub(super) ended: u64,
    /// Counts the calls that asked for a rebalance.
    pub(super) rebalances: u64,
    /// The last change that was carried out.
    pub(super) complete_change: Option<u64>,
    pub(super) leave: bool,
    /// What the program has chosen for the time when the member leaves.
    pub(super) choice: Option<Leave>,
}

/// What the consumer learns about its membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MemberStatus {
    /// The number of the last ended subscription that this takes into account.
    pub(super) ended: u64,
    pub(super) change: Option<(u64, Change)>,
    pub(super) identity: Identity,
    /// See [`Membership::is_stable`].
    pub(super) is_stable: bool,
    /// See [`Membership::joined`].
    pub(super) joined: Identity,
    /// Whether the member has left the group because the program did not poll, and waits for the
    /// next poll.
    pub(super) waits_for_poll: bool,
    /// Why the member cannot continue, and the number of the subscription.
    pub(super) failed: Option<(u64, MemberError)>,
    /// The last error that did not stop the member, and the number of the subscription.
    pub(super) last_error: Option<(u64, MemberError)>,
}

/// An error that is equal only to itself, so that a new one is noticed.
#[derive(Clone, Debug)]
pub(super) struct MemberError(pub(super) Arc<Error>);

impl PartialEq for MemberError {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for MemberError {}

/// The time of the last poll.
#[derive(Clone, Debug)]
pub(super) struct LastPoll {
    since: Instant,
    nanos: Arc<AtomicU64>,
}

impl LastPoll {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            since: now,
            nanos: Arc::default(),
        }
    }

    pub(super) fn at(&self, now: Instant) {
        let nanos = now.saturating_duration_since(self.since).as_nanos();
        self.nanos
            .store(u64::try_from(nanos).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub(super) fn last(&self) -> Instant {
        self.since + Duration::from_nanos(self.nanos.load(Ordering::Relaxed))
    }
}

#[derive(Debug)]
pub(super) struct Member {
    cluster: Cluster,
    coordinator: Coordinator,
    membership: Membership,
    polled: LastPoll,
    on_unknown: OnUnknownTopic,
    reads: TopicSelection,
    subscribed: u64,
    ended: u64,
    rebalances: u64,
    complete_change: Option<u64>,
    leaves: bool,
    failed: Option<(u64, MemberError)>,
    last_error: Option<(u64, MemberError)>,
    jobs: JoinSet<JobResult>,
    requested: Option<OpenRequest>,
    refresh: RefreshClock,
    refreshing: bool,
    /// The subscribed topics that were reported as missing.
    missing_topics: Vec<Arc<str>>,
    /// How often in a row a topic was missing, and when to look for it again.
    misses: u32,
    look_again_at: Option<Instant>,
}

/// A request that is in progress.
#[derive(Debug)]
struct OpenRequest {
    number: u64,
    job: AbortHandle,
    /// Whether the coordinator may wait for all members before it responds.
    waits_for_others: bool,
}

#[derive(Debug)]
enum JobResult {
    Answered(u64, MemberRequest, MemberResponse),
    Topics(Result<Vec<TopicAnswer>, Error>),
    /// The names of the topics that match a pattern.
    Matching(u64, Result<BTreeSet<Arc<str>>, Error>),
}

impl Member {
    pub(super) fn new(
        cluster: &Cluster,
        coordinator: Coordinator,
        membership: Membership,
        polled: LastPoll,
        on_unknown: OnUnknownTopic,
    ) -> Self {
        Self {
            refresh: RefreshClock::new(Instant::now(), cluster.config()),
            cluster: cluster.clone(),
            coordinator,
            membership,
            polled,
            on_unknown,
            reads: TopicSelection::Nothing,
            subscribed: 0,
            ended: 0,
            rebalances: 0,
            complete_change: None,
            leaves: false,
            failed: None,
            last_error: None,
            jobs: JoinSet::new(),
            requested: None,
            refreshing: false,
            missing_topics: Vec::new(),
            misses: 0,
            look_again_at: None,
        }
    }

    pub(super) async fn run(
        mut self,
        mut desired_state: watch::Receiver<DesiredState>,
        view: watch::Sender<MemberStatus>,
    ) {
        loop {
            let now = Instant::now();
            let is_gone = desired_state.has_changed().is_err();
            let desired = desired_state.borrow_and_update().clone();
            self.follow_desired_state(&desired, is_gone);
            self.membership.polled(self.polled.last());
            if let Membership::Classic(classic) = &mut self.membership
                && !self.coordinator.group().owes_member_id()
            {
                classic.expect_no_id();
            }

            let request = self.membership.next(now);
            self.cancel_request();
            if let Some(request) = request {
                self.ask(request);
            }

            self.look_at_topics(now);
            self.show(&view);
            if self.leaves && self.membership.has_left() {
                return;
            }

            let refresh_at = (!self.refreshing && self.wants_topics()).then(|| self.looks_at());
            let wake_at = self
                .membership
                .wake_at(now)
                .into_iter()
                .chain(refresh_at)
                .min();
            tokio::select! {
                _ = desired_state.changed(), if !is_gone => {}
                Some(done) = self.jobs.join_next() => {
                    // A cancelled job has no result.
                    if let Ok(done) = done {
                        self.take(Instant::now(), done);
                    }
                }
                () = sleep_until(wake_at) => {}
            }
        }
    }

    fn follow_desired_state(&mut self, desired: &DesiredState, is_gone: bool) {
        if desired.complete_change != self.complete_change {
            self.complete_change = desired.complete_change;
            if let Some(number) = desired.complete_change {
                self.membership.complete_change(number);
            }
        }

        if (desired.leave || is_gone) && !self.leaves {
            self.leaves = true;
            self.membership.leave(desired.choice);
        }

        if self.leaves {
            return;
        }
        if desired.ended != self.ended {
            self.ended = desired.ended;
            self.membership.leave(desired.choice);
        }

        if desired.subscribed != self.subscribed {
            self.subscribed = desired.subscribed;
            self.reads = desired.reads.clone();
            self.failed = None;
            self.refresh.want();
            match &self.reads {
                TopicSelection::Nothing => {}
                TopicSelection::Topics(topics) => {
                    let topics = topics.clone();
                    self.look_up(topics.iter().cloned().collect(), self.on_unknown);
                    self.membership.subscribe(Subscription::Topics(topics));
                }
                TopicSelection::Pattern(pattern) => {
                    self.membership
                        .subscribe(Subscription::Pattern(pattern.clone()));
                }
                TopicSelection::Matching(pattern) => self.look_for_matching(pattern.clone()),
            }
        }

        if desired.rebalances != self.rebalances {
            self.rebalances = desired.rebalances;
            self.membership.rejoin("the program asked for a rebalance");
        }
    }

    fn show(&self, view: &watch::Sender<MemberStatus>) {
        let now = MemberStatus {
            ended: self.ended,
            change: self
                .membership
                .ownership()
                .change()
                .map(|(number, change)| (number, change.clone())),
            identity: self.membership.identity(),
            is_stable: self.membership.is_stable(),
            joined: self.membership.joined().clone(),
            waits_for_poll: self.membership.waits_for_poll(),
            failed: self.failed.clone(),
            last_error: self.last_error.clone(),
        };
        view.send_if_modified(|seen| {
            let is_news = *seen != now;
            if is_news {
                *seen = now;
            }
            is_news
        });
    }

    fn ask(&mut self, request: MemberRequest) {
        tracing::debug!(group = %self.coordinator.terms().group, ?request, "request to the coordinator");
        let Some(number) = self.membership.in_flight_request() else {
            return;
        };

        let waits_for_others = matches!(
            request,
            MemberRequest::Classic(
                classic::MemberRequest::Join(_) | classic::MemberRequest::Sync { .. }
            )
        );
        let coordinator = self.coordinator.clone();
        let cluster = self.cluster.clone();
        let on_unknown = self.on_unknown;
        let job = self.jobs.spawn(boxed(async move {
            let response = match &request {
                MemberRequest::Modern(heartbeat) => {
                    MemberResponse::Modern(coordinator.heartbeat(heartbeat).await)
                }
                MemberRequest::Classic(requested) => MemberResponse::Classic(match requested {
                    classic::MemberRequest::Join(join) => coordinator.join(join).await,
                    classic::MemberRequest::Assign(round) => {
                        // The group waits for this while the session continues.
                        let assigning = assign(&cluster, &coordinator, round, on_unknown);
                        tokio::select! {
                            response = assigning => response,
                            never = coordinator.group().stay_alive(round) => never,
                        }
                    }
                    classic::MemberRequest::Sync { round, assignments } => {
                        coordinator.sync(round, assignments.clone()).await
                    }
                    classic::MemberRequest::Heartbeat(identity) => coordinator
                        .group()
                        .alive(identity)
                        .await
                        .map(|()| classic::MemberResponse::Alive),
                    classic::MemberRequest::Leave(member_id) => coordinator
                        .group()
                        .leave(member_id)
                        .await
                        .map(|()| classic::MemberResponse::Left),
                }),
            };
            JobResult::Answered(number, request, response)
        }));
        self.requested = Some(OpenRequest {
            number,
            job,
            waits_for_others,
        });
    }

    /// Cancels the request that the membership no longer needs, if there is one.
    fn cancel_request(&mut self) {
        let in_flight_request = self.membership.in_flight_request();
        let Some(requested) = self
            .requested
            .take_if(|requested| in_flight_request != Some(requested.number))
        else {
            return;
        };
        requested.job.abort();
        if requested.waits_for_others {
            // The next response would come only after this one.
            self.coordinator.group().disconnect();
        }
    }

    fn take(&mut self, now: Instant, done: JobResult) {
        match done {
            JobResult::Answered(number, request, response) => {
                self.requested
                    .take_if(|requested| requested.number == number);
                tracing::debug!(group = %self.coordinator.terms().group, ?response, "response of the coordinator");
                let then = self.membership.on_response(now, number, &request, response);
                if matches!(
                    request,
                    MemberRequest::Classic(classic::MemberRequest::Assign(_))
                ) && self.lacks_topics()
                {
                    self.retry_missing_topics(now);
                }

                match then {
                    NextStep::Nothing | NextStep::FellOut => {}
                    NextStep::FindCoordinator => self.coordinator.group().forget(),
                    NextStep::Report(error) => self.notify(error),
                    NextStep::Failed(error) => {
                        tracing::warn!(group = %self.coordinator.terms().group, error = %crate::Chain(&error), "the group member cannot continue");
                        self.failed = Some((self.subscribed, MemberError(Arc::new(error))));
                    }
                }
            }
            JobResult::Topics(response) => {
                self.refreshing = false;
                self.refresh.done(now, response.is_ok(), rand::random());
                match response {
                    Ok(responses) => self.take_topics(now, &responses),
                    Err(error) => {
                        tracing::debug!(error = %crate::Chain(&error), "cannot refresh metadata for the group");
                    }
                }
            }
            JobResult::Matching(subscribed, found) => {
                self.refreshing = false;
                self.refresh.done(now, found.is_ok(), rand::random());
                match found {
                    Ok(topics) => {
                        if subscribed == self.subscribed && !self.leaves {
                            self.membership.subscribe(Subscription::Topics(topics));
                        }
                        self.misses = 0;
                        self.report_topics();
                    }
                    Err(error @ Error::Pattern { .. }) => self.notify(error),
                    Err(error) => {
                        tracing::debug!(error = %crate::Chain(&error), "cannot list topics");
                    }
                }
            }
        }
    }

    /// Warns once of each subscribed topic that does not exist, because its name may be mistyped.
    fn warn_of_missing_topics(&mut self, responses: &[TopicAnswer]) {
        let TopicSelection::Topics(subscribed) = &self.reads else {
            return;
        };
        for (topic, response) in responses {
            let is_missing = matches!(response, Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
            if response.is_ok() {
                self.missing_topics.retain(|missing| missing != topic);
            } else if is_missing
                && subscribed.contains(topic)
                && !self.missing_topics.contains(topic)
            {
                self.missing_topics.push(topic.clone());
                tracing::warn!(
                    group = %self.coordinator.terms().group, %topic,
                    "the subscribed topic does not exist yet; check its name if no records come"
                );
            }
        }
    }

    fn take_topics(&mut self, now: Instant, responses: &[TopicAnswer]) {
        self.warn_of_missing_topics(responses);
        match &mut self.membership {
            // The responses themselves count: the client may have begun anew since, and know no
            // topic.
            Membership::Classic(classic) => classic.topics_are(|topic| {
                let (_, response) = responses.iter().find(|(name, _)| **name == *topic)?;
                match response {
                    Ok(topic) => Some(topic.partitions.len()),
                    Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Some(0),
                    Err(_) => None,
                }
            }),
            Membership::Modern(_) => self.report_topics(),
        }

        let failed = responses
            .iter()
            .filter_map(|(topic, response)| Some((topic, response.as_ref().err()?)));
        let (passing, refused): (Vec<_>, Vec<_>) = failed.partition(|(_, code)| code.retriable());

        // One of them is enough for an error message.
        if let Some((topic, code)) = refused.first() {
            self.notify(Error::refused(format!("topic `{topic}`"), code.0, None));
        }

        let is_watched = |topic: &Arc<str>| match &self.membership {
            Membership::Classic(classic) => classic.watched().any(|watched| watched == topic),
            Membership::Modern(_) => false,
        };
        if passing.iter().any(|(topic, _)| is_watched(topic)) {
            self.retry_missing_topics(now);
        } else {
            self.misses = 0;
        }
    }

    /// Whether topics were missing when this member assigned partitions as the leader.
    fn lacks_topics(&self) -> bool {
        let metadata = self.cluster.metadata();
        match &self.membership {
            Membership::Classic(classic) => classic
                .watched()
                .any(|topic| !metadata.topics.contains_key(topic)),
            Membership::Modern(_) => false,
        }
    }

    fn retry_missing_topics(&mut self, now: Instant) {
        self.misses += 1;
        self.look_again_at = Some(
            now + self
                .cluster
                .config()
                .backoff
                .wait(self.misses, rand::random()),
        );
    }

    fn looks_at(&self) -> Instant {
        let due_at = self.refresh.due_at();
        self.look_again_at.map_or(due_at, |at| at.min(due_at))
    }

    /// Reports an error that does not stop the member.
    fn notify(&mut self, error: Error) {
        tracing::warn!(group = %self.coordinator.terms().group, error = %crate::Chain(&error), "the coordinator refused a request of the group member");
        self.last_error = Some((self.subscribed, MemberError(Arc::new(error))));
    }

    /// Whether the member must know about changes of topics.
    fn wants_topics(&self) -> bool {
        if self.leaves || self.failed.is_some() {
            return false;
        }
        match &self.membership {
            Membership::Classic(classic) => {
                matches!(self.reads, TopicSelection::Matching(_))
                    || classic.watched().next().is_some()
            }
            Membership::Modern(modern) => modern.nameless().next().is_some(),
        }
    }

    fn look_at_topics(&mut self, now: Instant) {
        if let Membership::Modern(modern) = &self.membership
            && modern.nameless().next().is_some()
        {
            self.report_topics();
        }

        if let Membership::Modern(modern) = &self.membership
            && modern.nameless().next().is_some()
        {
            self.refresh.want();
        }

        if self.refreshing || !self.wants_topics() || self.looks_at() > now {
            return;
        }
        self.look_again_at = None;
        if let TopicSelection::Matching(pattern) = &self.reads {
            self.look_for_matching(pattern.clone());
            return;
        }

        match &self.membership {
            Membership::Classic(classic) => {
                let topics: Vec<Arc<str>> = classic.watched().cloned().collect();
                self.look_up(topics, OnUnknownTopic::Fail);
            }
            Membership::Modern(modern) => {
                let ids: Vec<TopicId> = modern.nameless().collect();
                let cluster = self.cluster.clone();
                self.refreshing = true;
                self.jobs.spawn(boxed(async move {
                    JobResult::Topics(cluster.refresh_ids(&ids).await)
                }));
            }
        }
    }

    fn look_up(&mut self, topics: Vec<Arc<str>>, on_unknown: OnUnknownTopic) {
        let cluster = self.cluster.clone();
        self.refreshing = true;
        self.jobs.spawn(boxed(async move {
            JobResult::Topics(cluster.refresh(&topics, on_unknown).await)
        }));
    }

    fn look_for_matching(&mut self, pattern: Arc<TopicPattern>) {
        self.refreshing = true;
        let cluster = self.cluster.clone();
        let subscribed = self.subscribed;
        self.jobs.spawn(boxed(async move {
            JobResult::Matching(subscribed, matching(&cluster, &pattern).await)
        }));
    }

    fn report_topics(&mut self) {
        let metadata = self.cluster.metadata();
        match &mut self.membership {
            Membership::Classic(classic) => {
                classic.topics_are(|topic| Some(metadata.topics.get(topic)?.partitions.len()));
            }
            Membership::Modern(modern) => {
                let names = metadata
                    .topics
                    .values()
                    .map(|topic| (topic.id, topic.name.clone()));
                modern.learn(names);
            }
        }
    }
}

async fn matching(cluster: &Cluster, pattern: &TopicPattern) -> Result<BTreeSet<Arc<str>>, Error> {
    let mut matching = BTreeSet::new();
    for topic in cluster
        .all_topics()
        .await?
        .iter()
        .filter(|topic| !topic.internal)
    {
        if pattern.is_match(&topic.name)? {
            matching.insert(topic.name.clone());
        }
    }
    Ok(matching)
}

/// Assigns partitions to all members, as the leader of the group.
async fn assign(
    cluster: &Cluster,
    coordinator: &Coordinator,
    round: &Round,
    on_unknown: OnUnknownTopic,
) -> Result<classic::MemberResponse, Error> {
    let group = &coordinator.terms().group;
    let unusable = |reason: String| Error::Group {
        group: group.to_string(),
        reason,
    };
    let assignor: Assignor = round
        .protocol
        .parse()
        .map_err(|error| unusable(format!("{error}")))?;
    let members = round.members.iter().flatten().map(|member| {
        assignor::Member::decode(
            member.member_id.as_str(),
            member.instance_id.clone(),
            member.metadata.clone(),
        )
    });

    let members: Vec<assignor::Member> = members
        .collect::<Result<_, _>>()
        .map_err(|error| unusable(crate::Chain(&error).to_string()))?;
    let wanted: BTreeSet<Arc<str>> = members
        .iter()
        .flat_map(|member| &member.subscription.topics)
        .cloned()
        .collect_set();
    let requested: Vec<Arc<str>> = wanted.iter().cloned().collect();
    let responses = cluster.refresh(&requested, on_unknown).await?;

    // The responses count, also if the client has begun anew since and knows no topic.
    let mut metadata = Metadata::clone(&cluster.metadata());
    metadata.topics.extend(
        responses
            .into_iter()
            .filter_map(|(name, topic)| Some((name, topic.ok()?))),
    );

    let mut topics = assignor::topics_of(&metadata);
    topics.retain(|topic, _| wanted.contains(topic));
    let watched: PartitionCounts = wanted
        .iter()
        .map(|topic| (topic.clone(), topics.get(topic).map_or(0, Vec::len)))
        .collect_map();

    if round.keeps_assignment {
        return Ok(classic::MemberResponse::Assigned {
            assignments: Vec::new(),
            watched,
        });
    }

    let plan = assignor.assign(&members, &topics);
    tracing::debug!(%group, ?plan, "assigned partitions as the leader of the group");
    let encoded = plan.into_iter().map(|(member, partitions)| {
        let assignment = Assignment {
            partitions,
            user_data: None,
        };
        Ok((member.to_string(), assignment.encode()?))
    });

    let assignments: Vec<(String, Bytes)> = encoded
        .collect::<Result<_, assignor::Error>>()
        .map_err(|error| unusable(crate::Chain(&error).to_string()))?;
    Ok(classic::MemberResponse::Assigned {
        assignments,
        watched,
    })
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
