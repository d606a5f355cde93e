//! Tells which files the live servers of a headless service have.
//!
//! Each is a member of one consumer group, with its start time and its file's digest as client id.
use crate::server::components::Components;
use client::{
    Admin, Cluster, Consumer, ErrorCode,
    consumer::{Config, GroupProtocol},
};
use host::random_seed;
use sql_catalog::catalog::errors::system_error;
use sql_runtime::{cluster::interface::ClusterError, runtime::applications::ApplicationHost};
use std::time::Duration;

const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_secs(1);

/// Where this server stands among the others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    Joining,
    /// Some server has another file.
    Divided,
    /// All have this file, and this server is the oldest.
    Leading,
    Following,
}

pub(super) struct Peers {
    admin: Admin,
    group: String,
    own_id: String,
    digest: String,
}

pub(super) struct Membership(Consumer);

impl Peers {
    pub(super) async fn join(
        components: &Components,
        digest: &str,
    ) -> Result<(Self, Membership), ClusterError> {
        let applications = components
            .queries
            .applications()
            .expect("a stored catalog has a cluster");
        // The ACLs for persistent queries cover this name, but no id of theirs has a dot.
        let group = format!("{}headless.servers", applications.prefix());
        let own_id = format!(
            "{:016}-{:016x}-{digest}",
            components.environment.now(),
            random_seed()
        );

        let mut connection = applications.cluster().config().clone();
        connection.client_id.clone_from(&own_id);
        let cluster = Cluster::connect(connection).await?;
        let settings = Config {
            group_id: Some(group.clone()),
            group_protocol: GroupProtocol::Classic,
            session_timeout: SESSION_TIMEOUT,
            heartbeat_interval: INTERVAL,
            auto_commit_interval: None,
            ..Config::default()
        };
        let mut consumer = Consumer::new(&cluster, settings);
        consumer.subscribe(components.commands.topic())?;

        let peers = Self {
            admin: Admin::new(applications.cluster()),
            group,
            own_id,
            digest: digest.to_owned(),
        };
        Ok((peers, Membership(consumer)))
    }

    pub(super) async fn standing(&self) -> query::Result<Standing> {
        let members = match self.admin.describe_group(&self.group).await {
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => Vec::new(),
            found => found.map_err(system_error)?.members,
        };

        let ids = Vec::from_iter(members.into_iter().map(|it| it.client_id));
        Ok(if !ids.contains(&self.own_id) {
            Standing::Joining
        } else if !ids.iter().all(|it| it.ends_with(&self.digest)) {
            Standing::Divided
        } else if ids.iter().min() == Some(&self.own_id) {
            Standing::Leading
        } else {
            Standing::Following
        })
    }
}

impl Membership {
    /// It never returns, and has no use for the records.
    pub(super) async fn keep(&mut self) {
        loop {
            if let Err(error) = self.0.poll(INTERVAL).await {
                tracing::warn!("cannot tell the other servers which file this one has: {error}");
                tokio::time::sleep(SESSION_TIMEOUT).await;
            }
        }
    }

    /// If this fails, the session times out.
    pub(super) async fn leave(self) {
        let _ = self.0.close(INTERVAL).await;
    }
}
