//! Asks the brokers whether the upgrade to this release is confirmed.
use crate::{
    Admin, Cluster, Error, ErrorCode,
    admin::{AclFilter, DescribeConfigsOptions, Resource},
};
use base::NodeId;
use protocol::release::{
    self, BROKER_LEVEL, BROKER_STATE, Cause, NewFormatRefused, OWN_LEVEL, PREVIOUS_LEVEL, Peers,
    UpgradeState,
};
use security::acl::IDENTITY_FILTER;
use std::cmp::Ordering;

/// What a broker runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerRelease {
    /// Apache Kafka, or another program that keeps no confirmation.
    Foreign,
    /// An earlier release.
    Earlier,
    /// This release or a later one, with the state of the upgrade to this one.
    Current(UpgradeState),
}

impl BrokerRelease {
    /// Asks a broker. Returns `None` if it cannot be reached.
    ///
    /// # Errors
    /// That of a request. None of them needs a right.
    pub async fn of(cluster: &Cluster, broker: NodeId) -> Result<Option<Self>, Error> {
        // The admin client would keep trying a broker that refuses connections.
        if cluster.node(broker).await.is_err() {
            return Ok(None);
        }

        let resource = [Resource::Broker(broker.to_string())];
        let options = DescribeConfigsOptions {
            names: Some(vec![BROKER_STATE.to_owned(), BROKER_LEVEL.to_owned()]),
            ..DescribeConfigsOptions::default()
        };
        let admin = Admin::new(cluster);
        let entries = match admin.describe_configs(&resource, &options).await.only() {
            Err(error) if is_denial(&error) => return Self::of_denial(&admin).await.map(Some),
            described => described?,
        };

        let value = |name: &str| entries.iter().find(|it| it.name == name)?.value.as_deref();
        Ok(Some(Self::parse(value(BROKER_STATE), value(BROKER_LEVEL))))
    }

    /// This release tells its state to everybody. Of the brokers that deny it, only Mainstem's know
    /// the request for the caller's identity.
    async fn of_denial(admin: &Admin) -> Result<Self, Error> {
        let filter = AclFilter {
            host: Some(IDENTITY_FILTER.to_owned()),
            ..AclFilter::any()
        };
        match admin.describe_acls(&filter).await {
            Ok(acls) if !acls.is_empty() => Ok(Self::Earlier),
            Err(error) if !is_denial(&error) => Err(error),
            _ => Ok(Self::Foreign),
        }
    }

    fn parse(state: Option<&str>, level: Option<&str>) -> Self {
        let Some(state) = state.and_then(UpgradeState::parse) else {
            return Self::Foreign;
        };
        let level = level.and_then(|it| it.parse().ok());

        // A broker's state is that of the upgrade to its own release.
        match level.unwrap_or(PREVIOUS_LEVEL).cmp(&OWN_LEVEL) {
            Ordering::Less => Self::Earlier,
            Ordering::Equal => Self::Current(state),
            Ordering::Greater => Self::Current(UpgradeState::Confirmed),
        }
    }

    /// Returns the state of a cluster with these brokers, or `None` if all are foreign.
    pub fn common_state(brokers: impl IntoIterator<Item = Self>) -> Option<UpgradeState> {
        let states = brokers.into_iter().filter_map(|broker| match broker {
            Self::Foreign => None,
            Self::Earlier => Some(UpgradeState::Unconfirmed),
            Self::Current(state) => Some(state),
        });

        // A broker whose metadata lags may not know of the confirmation yet.
        states.max_by_key(|state| *state != UpgradeState::Unconfirmed)
    }
}

fn is_denial(error: &Error) -> bool {
    error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
}

/// Asks the brokers, and then decides as [`release::check_new_format`] does.
///
/// # Errors
/// The refusal, also if no broker tells its state.
pub async fn check_new_format(
    cluster: &Cluster,
    feature: &str,
    peers: Peers,
) -> Result<(), NewFormatRefused> {
    let refusal = |reason| NewFormatRefused {
        feature: feature.to_owned(),
        cause: Cause::Unknown(reason),
    };
    let brokers = running_brokers(cluster).await;
    let brokers = brokers.map_err(|error| refusal(error.to_string()))?;
    if brokers.is_empty() {
        return Err(refusal("no broker responds".to_owned()));
    }

    let state = BrokerRelease::common_state(brokers);
    release::check_new_format(feature, state, peers)
}

/// Asks one broker after the other, until one knows of a confirmation. That counts even if another
/// broker has failed to respond.
async fn running_brokers(cluster: &Cluster) -> Result<Vec<BrokerRelease>, Error> {
    let ids = Vec::from_iter(cluster.metadata().brokers.keys().copied());

    let mut brokers = Vec::new();
    let mut failure = None;
    for id in ids {
        let release = BrokerRelease::of(cluster, id).await;
        let release = release.unwrap_or_else(|error| {
            failure = Some(error);
            None
        });
        brokers.extend(release);
        if matches!(release, Some(BrokerRelease::Current(state)) if state != UpgradeState::Unconfirmed)
        {
            return Ok(brokers);
        }
    }
    failure.map_or(Ok(brokers), Err)
}

#[cfg(test)]
mod tests {
    use super::{BrokerRelease::*, *};
    use UpgradeState::{Confirmed, NewCluster, Unconfirmed};

    #[test]
    fn the_confirmation_of_an_earlier_upgrade_does_not_count() {
        let own = OWN_LEVEL.to_string();
        let later = (OWN_LEVEL + 1).to_string();

        for (state, level, expected) in [
            (None, None, Foreign),
            (Some("confirmed"), None, Earlier),
            (Some("new"), None, Earlier),
            (Some("unconfirmed"), Some(&*own), Current(Unconfirmed)),
            (Some("new"), Some(&*own), Current(NewCluster)),
            (Some("unconfirmed"), Some(&*later), Current(Confirmed)),
        ] {
            assert_eq!(BrokerRelease::parse(state, level), expected);
        }
    }

    #[test]
    fn only_foreign_brokers_leave_the_decision_to_the_peers() {
        for (brokers, expected) in [
            ([Foreign, Foreign], None),
            ([Foreign, Earlier], Some(Unconfirmed)),
            ([Earlier, Current(Unconfirmed)], Some(Unconfirmed)),
            ([Current(Confirmed), Current(Unconfirmed)], Some(Confirmed)),
        ] {
            assert_eq!(BrokerRelease::common_state(brokers), expected);
        }
    }
}
