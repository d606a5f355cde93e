//! The settings with which `maintenance` and `decommission` mark a broker.
use crate::rights::Rights;
use balance::{DRAINING, MAINTENANCE};
use base::NodeId;
use client::{
    Admin,
    admin::{AclOperation, ConfigEntry, ConfigSource, DescribeConfigsOptions, Resource},
};
use std::{collections::BTreeMap, time::Duration};

/// A broker that has just failed must not hold up a list of all brokers.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Why a running broker gets no new work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mark {
    /// It is being emptied.
    Draining,
    /// It is in maintenance.
    Maintenance,
}

impl Mark {
    /// Returns `draining` or `maintenance`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Draining => "draining",
            Self::Maintenance => "maintenance",
        }
    }

    pub(crate) fn of(entries: &[ConfigEntry]) -> Option<Self> {
        let marks = [(Self::Draining, DRAINING), (Self::Maintenance, MAINTENANCE)];
        marks
            .into_iter()
            .find(|(_, name)| is_on(entries, name))
            .map(|(mark, _)| mark)
    }
}

/// Returns the marks of these brokers. A broker that does not respond, or denies the request, is
/// left out.
pub async fn marks(admin: &Admin, brokers: &[NodeId]) -> BTreeMap<NodeId, Mark> {
    let rights = Box::pin(Rights::on_cluster(admin)).await;
    if rights
        .check_on_cluster(AclOperation::DescribeConfigs)
        .is_err()
    {
        return BTreeMap::new();
    }

    let names = Some([MAINTENANCE, DRAINING].map(str::to_owned).into());
    let options = &DescribeConfigsOptions {
        names,
        ..DescribeConfigsOptions::default()
    };
    let mut marks = BTreeMap::new();

    for id in brokers {
        let resources = [Resource::Broker(id.to_string())];
        let described = tokio::time::timeout(
            TIMEOUT,
            Box::pin(admin.describe_configs(&resources, options)),
        )
        .await;
        marks.extend(
            described
                .ok()
                .and_then(|each| Mark::of(&each.only().ok()?))
                .map(|mark| (*id, mark)),
        );
    }
    marks
}

/// Apache Kafka stores settings that it does not know, and hides their values.
pub(crate) fn is_on(entries: &[ConfigEntry], name: &str) -> bool {
    let mut own = entries
        .iter()
        .filter(|entry| entry.name == name && entry.source == ConfigSource::DynamicBroker);
    own.any(|entry| {
        entry
            .value
            .as_deref()
            .is_none_or(|value| value.trim().eq_ignore_ascii_case("true"))
    })
}
