//! Confirms an upgrade, and keeps the brokers of earlier releases out afterwards.
use super::{Decision, RegisterBroker};
use crate::{Error, MetadataImage, Record, release};
use protocol::release::{OWN_LEVEL, PREVIOUS_LEVEL, PREVIOUS_RELEASE};

/// Lets the cluster write the formats of the release with this level. It cannot be taken back.
pub(super) fn confirm_upgrade(
    image: &MetadataImage,
    level: i16,
    validate_only: bool,
) -> Result<Decision<()>, Error> {
    let refuse = |text| Err(Error::InvalidFeatureLevel(text));
    if level != OWN_LEVEL {
        return refuse(format!(
            "the leading controller has release level {OWN_LEVEL}, so it cannot confirm level {level}"
        ));
    }
    if let Some(broker) = image.broker_below(level) {
        return refuse(format!(
            "broker {} has an earlier release; upgrade or unregister it first",
            broker.id
        ));
    }

    let mut decision = Decision::reply(());
    if !validate_only && image.format_level() < Some(level) {
        decision.records.push(release::confirmation_record(level));
    }
    Ok(decision)
}

/// Refuses a broker that cannot read what the cluster may store.
pub(super) fn check_release(image: &MetadataImage, request: &RegisterBroker) -> Result<(), Error> {
    let Some(level) = release::level_in(&request.features) else {
        return Ok(());
    };

    let reason = if level < PREVIOUS_LEVEL {
        format!("is older than Mainstem {PREVIOUS_RELEASE}, so it cannot run beside this release")
    } else if Some(level) < image.format_level() {
        format!("has release level {level}, and the cluster is confirmed for a later release")
    } else {
        return Ok(());
    };
    Err(Error::UnsupportedVersion(format!(
        "broker {} {reason}; install the newer program there",
        request.id
    )))
}

/// Returns the record that confirms the upgrade to the previous release, if a broker of this one
/// joins a cluster that lacks it.
///
/// This release stores all formats of the previous one. So a rollback leads no further than to
/// that, which must then know that it cannot go back itself.
pub(super) fn implied_confirmation(
    image: &MetadataImage,
    request: &RegisterBroker,
) -> Option<Record> {
    let is_upgraded = release::level_in(&request.features) >= Some(OWN_LEVEL);
    let is_missing = image.format_level() < Some(PREVIOUS_LEVEL);
    (is_upgraded && is_missing).then(|| release::confirmation_record(PREVIOUS_LEVEL))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        BrokerRegistration, VersionRange,
        controller::testing::{broker, commit, image_of},
    };
    use base::BrokerEpoch;
    use protocol::release::{UNNAMED_LEVEL, UpgradeState};

    fn of_level(id: i32, level: i16) -> BrokerRegistration {
        let mut broker = broker(id);
        let mut add = |name: &str, max| {
            let range = VersionRange { min: 0, max };
            broker.features.insert(name.into(), range);
        };
        add(release::MAINSTEM_MARK, 1);
        if level > UNNAMED_LEVEL {
            add(release::MARK, level);
        }
        broker
    }

    fn request(broker: BrokerRegistration) -> RegisterBroker {
        RegisterBroker {
            id: broker.id,
            cluster_id: "c".into(),
            incarnation_id: broker.incarnation_id,
            endpoints: broker.endpoints,
            features: broker.features,
            rack: None,
            directories: broker.directories,
            previous_epoch: BrokerEpoch::NONE,
        }
    }

    /// Returns the levels whose brokers the cluster accepts.
    fn accepted_levels(image: &MetadataImage) -> Vec<i16> {
        let is_accepted = |broker| check_release(image, &request(broker)).is_ok();
        assert!(is_accepted(broker(3)), "Kafka's brokers have no level");

        let levels = UNNAMED_LEVEL..=OWN_LEVEL;
        levels
            .filter(|level| is_accepted(of_level(3, *level)))
            .collect()
    }

    #[test]
    fn an_upgrade_is_confirmed_only_after_the_last_broker() {
        let mut image = image_of([of_level(1, OWN_LEVEL), of_level(2, PREVIOUS_LEVEL)]);
        let refusal = confirm_upgrade(&image, OWN_LEVEL, false).unwrap_err();
        assert!(refusal.to_string().contains("broker 2"), "{refusal}");

        image
            .apply(&of_level(2, OWN_LEVEL).to_record().into())
            .unwrap();
        assert_eq!(image.upgrade_state(), UpgradeState::Unconfirmed);
        assert_eq!(accepted_levels(&image), [PREVIOUS_LEVEL, OWN_LEVEL]);

        let rehearsal = confirm_upgrade(&image, OWN_LEVEL, true).unwrap();
        assert!(rehearsal.records.is_empty());

        let decision = confirm_upgrade(&image, OWN_LEVEL, false).unwrap();
        commit(&mut image, decision);
        assert_eq!(image.upgrade_state(), UpgradeState::Confirmed);
        assert_eq!(accepted_levels(&image), [OWN_LEVEL]);
        assert!(confirm_upgrade(&image, PREVIOUS_LEVEL, false).is_err());
    }

    #[test]
    fn a_new_cluster_is_confirmed_from_the_start() {
        let mut image = image_of([of_level(1, OWN_LEVEL)]);
        image.apply(&release::creation_record()).unwrap();

        assert_eq!(image.upgrade_state(), UpgradeState::NewCluster);
        assert_eq!(accepted_levels(&image), [OWN_LEVEL]);
    }

    #[test]
    fn a_full_stop_confirms_only_the_upgrade_to_the_previous_release() {
        let previous = of_level(2, PREVIOUS_LEVEL);
        let upgraded = request(of_level(1, OWN_LEVEL));
        let mut image = image_of([of_level(1, UNNAMED_LEVEL)]);
        assert!(image.needs_full_stop(&previous));
        assert!(!image.needs_full_stop(&broker(3)));
        assert_eq!(
            implied_confirmation(&image, &request(previous.clone())),
            None
        );

        let record = implied_confirmation(&image, &upgraded).unwrap();
        image.apply(&record).unwrap();

        assert_eq!(image.upgrade_state(), UpgradeState::Unconfirmed);
        assert_eq!(implied_confirmation(&image, &upgraded), None);
        assert!(!image.needs_full_stop(&previous));
        assert!(image.needs_full_stop(&of_level(2, UNNAMED_LEVEL)));
    }
}
