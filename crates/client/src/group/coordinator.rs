//! Sends requests to the coordinator of a group. It looks for the coordinator when it is first
//! needed, and again after an error that says it has moved.
use super::{
    classic::{Assignments, JoinParameters, JoinedMember, Round},
    retry::Identity,
};
use crate::{Admin, Cluster, Connection, Error, OnUnknownTopic, admin::check};
use base::NodeId;
use bytes::Bytes;
use protocol::{
    ErrorCode, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
    join_group::request::JoinGroupRequestProtocol, leave_group::request::MemberIdentity,
    sync_group::request::SyncGroupRequestAssignment,
};
use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// What the coordinator is told about a member of a classic group.
#[derive(Clone, Debug)]
pub(crate) struct GroupSettings {
    pub(crate) group: Arc<str>,
    /// The kind of group, such as `consumer`.
    pub(crate) protocol_type: Arc<str>,
    pub(crate) instance_id: Option<String>,
    pub(crate) session_timeout: Duration,
    /// How long the group waits for the member in a rebalance.
    pub(crate) rebalance_timeout: Duration,
    /// Why members leave.
    pub(crate) leaves_because: &'static str,
}

/// The coordinator of a group. Clones share what is known about it.
#[derive(Clone, Debug)]
pub(crate) struct Coordinator {
    cluster: Cluster,
    terms: Arc<GroupSettings>,
    found: Arc<Mutex<Option<NodeId>>>,
    /// See [`Coordinator::owes_member_id`].
    owes_member_id: Arc<AtomicBool>,
}

/// The response to a join.
#[derive(Clone, Debug)]
pub(crate) enum JoinOutcome {
    Round(Round),
    /// The id with which to join.
    MemberId(String),
}

impl Coordinator {
    pub(crate) fn new(cluster: &Cluster, terms: GroupSettings) -> Self {
        Self {
            cluster: cluster.clone(),
            terms: Arc::new(terms),
            found: Arc::default(),
            owes_member_id: Arc::default(),
        }
    }

    /// Returns a handle for the same coordinator with the connections of `cluster`. Neither waits
    /// for requests of the other.
    pub(crate) fn over(&self, cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            ..self.clone()
        }
    }

    pub(crate) fn terms(&self) -> &GroupSettings {
        &self.terms
    }

    pub(crate) fn group(&self) -> &Arc<str> {
        &self.terms.group
    }

    fn found(&self) -> MutexGuard<'_, Option<NodeId>> {
        self.found
            .lock()
            .expect("nothing panics while it holds this lock")
    }

    /// Forgets the coordinator, because it is not one or cannot be reached. The broker that named
    /// it may have old metadata.
    pub(crate) fn forget(&self) {
        self.found().take();
        self.cluster.mark_stale();
    }

    /// Drops requests without a response, so that the next one does not wait for them.
    pub(crate) fn disconnect(&self) {
        if let Some(node) = *self.found() {
            self.cluster.disconnect(node);
        }
    }

    /// Whether the last join was sent, and to a coordinator that responds at once with an id for
    /// the member (KIP-394).
    pub(crate) fn owes_member_id(&self) -> bool {
        self.owes_member_id.load(Ordering::Relaxed)
    }

    pub(crate) async fn connection(&self) -> Result<Connection, Error> {
        let known = *self.found();
        let node = match known {
            Some(node) => node,
            None => {
                let found = Admin::new(&self.cluster)
                    .find_coordinator(&self.terms.group)
                    .await?;
                *self.found().insert(found)
            }
        };
        // It may be a new broker that is not in the metadata yet.
        if !self.cluster.metadata().brokers.contains_key(&node) {
            self.cluster.refresh(&[], OnUnknownTopic::Fail).await?;
        }
        self.cluster.node(node).await
    }

    pub(crate) fn subject(&self) -> String {
        format!("group `{}`", self.terms.group)
    }

    pub(crate) fn check(&self, code: i16, message: Option<&str>) -> Result<(), Error> {
        check(self.subject(), code, message)
    }

    pub(crate) fn instance_id(&self) -> Option<wire::Text> {
        self.terms.instance_id.as_deref().map(Into::into)
    }

    /// Joins with these protocols and what the member says in each of them. The broker responds
    /// when all members have joined.
    pub(crate) async fn join(
        &self,
        joining: &JoinParameters,
        protocols: Vec<(String, Bytes)>,
    ) -> Result<JoinOutcome, Error> {
        const FIRST_WITH_ID_REQUIRED: i16 = 4;
        self.owes_member_id.store(false, Ordering::Relaxed);
        let connection = self.connection().await?;
        let protocols = protocols.into_iter();
        let request = JoinGroupRequest {
            group_id: self.terms.group.as_ref().into(),
            session_timeout_ms: millis(self.terms.session_timeout),
            rebalance_timeout_ms: millis(self.terms.rebalance_timeout),
            member_id: joining.identity.member_id.as_str().into(),
            group_instance_id: self.instance_id(),
            protocol_type: self.terms.protocol_type.as_ref().into(),
            protocols: protocols
                .map(|(name, metadata)| JoinGroupRequestProtocol {
                    name: name.into(),
                    metadata,
                })
                .collect(),
            reason: Some(joining.reason.as_ref().into()),
        };

        let version = connection.version_of::<JoinGroupRequest>(i16::MAX)?;
        let pending = connection.send(&request, version)?;
        let asks_for_id = version >= FIRST_WITH_ID_REQUIRED
            && joining.identity.member_id.is_empty()
            && request.group_instance_id.is_none();
        self.owes_member_id.store(asks_for_id, Ordering::Relaxed);

        let response = pending
            .waiting_also(self.terms.rebalance_timeout)
            .response()
            .await?;
        if response.error_code == ErrorCode::MEMBER_ID_REQUIRED.0 {
            return Ok(JoinOutcome::MemberId(
                response.member_id.as_str().to_owned(),
            ));
        }

        self.check(response.error_code, None)?;
        let leads = response.leader == response.member_id;
        let members = response.members.into_iter().map(|member| JoinedMember {
            member_id: member.member_id.as_str().to_owned(),
            instance_id: member.group_instance_id.map(String::from),
            metadata: member.metadata,
        });
        Ok(JoinOutcome::Round(Round {
            generation: response.generation_id,
            member_id: response.member_id.as_str().to_owned(),
            leader: response.leader.as_str().to_owned(),
            protocol: response.protocol_name.map(String::from).unwrap_or_default(),
            members: leads.then(|| members.collect()),
            keeps_assignment: response.skip_assignment,
        }))
    }

    /// Returns what the leader gave to this member. That is empty if the leader has left it out.
    /// `assignments` is empty except for the leader.
    pub(crate) async fn sync(
        &self,
        round: &Round,
        assignments: Assignments,
    ) -> Result<Bytes, Error> {
        let assignments =
            assignments
                .into_iter()
                .map(|(member_id, assignment)| SyncGroupRequestAssignment {
                    member_id: member_id.into(),
                    assignment,
                });

        let request = SyncGroupRequest {
            group_id: self.terms.group.as_ref().into(),
            generation_id: round.generation,
            member_id: round.member_id.as_str().into(),
            group_instance_id: self.instance_id(),
            protocol_type: Some(self.terms.protocol_type.as_ref().into()),
            protocol_name: Some(round.protocol.as_str().into()),
            assignments: assignments.collect(),
        };

        let connection = self.connection().await?;
        let version = connection.version_of::<SyncGroupRequest>(i16::MAX)?;
        let pending = connection.send(&request, version)?;
        let response = pending
            .waiting_also(self.terms.rebalance_timeout)
            .response()
            .await?;
        self.check(response.error_code, None)?;
        Ok(response.assignment)
    }

    pub(crate) async fn alive(&self, identity: &Identity) -> Result<(), Error> {
        let request = HeartbeatRequest {
            group_id: self.terms.group.as_ref().into(),
            generation_id: identity.generation,
            member_id: identity.member_id.as_str().into(),
            group_instance_id: self.instance_id(),
        };
        let connection = self.connection().await?;
        let version = connection.version_of::<HeartbeatRequest>(i16::MAX)?;

        // Nothing else uses this connection meanwhile. If the coordinator is silent for longer,
        // look for another one while the session still lasts.
        let in_time = self.terms.session_timeout / 3 * 2;
        let response = connection
            .send(&request, version)?
            .within(in_time)
            .response()
            .await?;
        self.check(response.error_code, None)
    }

    /// Sends heartbeats while the leader decides what the members get. Errors appear in the next
    /// request as well.
    pub(crate) async fn stay_alive(&self, round: &Round) -> ! {
        let identity = Identity {
            generation: round.generation,
            member_id: round.member_id.clone(),
        };
        loop {
            tokio::time::sleep(self.terms.session_timeout / 3).await;
            if let Err(error) = self.alive(&identity).await {
                tracing::debug!(error = %crate::Chain(&error), "cannot send a heartbeat while leading the group");
            }
        }
    }

    pub(crate) async fn leave(&self, member_id: &str) -> Result<(), Error> {
        const FIRST_OF_MANY: i16 = 3;
        let connection = self.connection().await?;
        let version = connection.version_of::<LeaveGroupRequest>(i16::MAX)?;
        let mut request = LeaveGroupRequest {
            group_id: self.terms.group.as_ref().into(),
            ..Default::default()
        };

        if version < FIRST_OF_MANY {
            request.member_id = member_id.into();
        } else {
            request.members = vec![MemberIdentity {
                member_id: member_id.into(),
                group_instance_id: self.instance_id(),
                reason: Some(self.terms.leaves_because.into()),
            }];
        }

        let response = connection.request_in(&request, version).await?;
        self.check(response.error_code, None)
    }
}

pub(crate) fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
