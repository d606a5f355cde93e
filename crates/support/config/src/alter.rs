//! Checks changes of settings while the cluster runs: IncrementalAlterConfigs, AlterConfigs and
//! CreateTopics.
//!
//! A change of one resource takes effect completely or not at all. So the caller passes all
//! settings that the resource will have afterwards. The metadata controller works them out from the
//! request.
//!
//! Sources: KIP-226 (what a broker may change while it runs), KIP-339 (incremental).

use crate::{Error, Properties, Scope, Setting, Update, lookup};

/// The resource whose settings change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// One topic.
    Topic,
    /// One group.
    Group,
    /// One subscription to client metrics.
    ClientMetrics,
    /// One broker.
    Broker,
    /// Every broker of the cluster.
    Cluster,
}

impl Target {
    /// Returns the kind of settings that this resource has.
    pub fn scope(self) -> Scope {
        match self {
            Self::Topic => Scope::Topic,
            Self::Group => Scope::Group,
            Self::ClientMetrics => Scope::ClientMetrics,
            Self::Broker | Self::Cluster => Scope::Broker,
        }
    }
}

/// Checks all settings that a resource will have.
pub fn check_all(target: Target, properties: &Properties) -> Result<(), Error> {
    check_changes(target, properties, &Properties::new())
}

/// Checks all settings that a resource will have, except those that are `stored` already. An older
/// release may have stored values or keys that are no longer allowed. They must not prevent a
/// change of the others.
pub fn check_changes(
    target: Target,
    properties: &Properties,
    stored: &Properties,
) -> Result<(), Error> {
    for (key, value) in properties {
        if stored.get(key) != Some(value) {
            changeable(target, key)?.check(value)?;
        }
    }
    check_together(target, properties)
}

/// Returns the setting if it can be changed for this target.
fn changeable(target: Target, key: &str) -> Result<&'static Setting, Error> {
    let setting = lookup(target.scope(), key)?;
    if target.scope() != Scope::Broker {
        return Ok(setting);
    }

    let key = key.to_owned();
    let has_prefix = setting.key != key;
    if setting.update == Update::ReadOnly {
        return Err(Error::ReadOnly { key });
    }
    if !has_prefix && NEEDS_LISTENER_PREFIX.contains(&setting.key) {
        return Err(Error::NeedsListenerPrefix { key });
    }
    if target == Target::Cluster && setting.update == Update::PerBroker {
        return Err(Error::PerBrokerOnly { key });
    }
    Ok(setting)
}

/// Keys and certificates. If they changed for all listeners at once, brokers could be locked out.
const NEEDS_LISTENER_PREFIX: [&str; 10] = [
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

fn check_together(target: Target, properties: &Properties) -> Result<(), Error> {
    if target != Target::Topic {
        return Ok(());
    }
    let [least, most] = ["min.compaction.lag.ms", "max.compaction.lag.ms"];
    let number = |key: &str| -> Result<i64, Error> {
        let setting = lookup(Scope::Topic, key)?;
        properties
            .get(key)
            .or(setting.default.as_ref())
            .map_or(Ok(0), |text| crate::typed(setting, text))
    };

    if number(least)? > number(most)? {
        let reason = "the first cannot be larger than the second".to_owned();
        return Err(Error::Conflict {
            first: least.to_owned(),
            second: most.to_owned(),
            reason,
        });
    }
    Ok(())
}
