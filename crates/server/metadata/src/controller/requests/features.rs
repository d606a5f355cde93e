//! UpdateFeatures.
use super::{Decide, Moment, QuorumMembers};
use crate::{
    Error, MetadataImage, VersionRange,
    controller::{
        Decision, FeatureUpdate, UpgradeType, update_features, upgrades::confirm_upgrade,
    },
    feature, release,
};
use protocol::{
    ErrorCode, UpdateFeaturesRequest, UpdateFeaturesResponse,
    update_features::{request::FeatureUpdateKey, response::UpdatableFeatureResult},
};
use wire::Text;

/// From this version on, there is one error for the whole request (KIP-1022).
const ONE_ERROR: i16 = 2;

impl Decide for UpdateFeaturesRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        moment: &mut Moment<'_>,
    ) -> Result<Decision<UpdateFeaturesResponse>, Error> {
        let version = moment.version;
        let updates: Result<Vec<_>, Error> = self
            .feature_updates
            .iter()
            .map(|update| feature_update(update, version))
            .collect();
        let mut updates = updates?;

        if let Some(quorum) = moment.settings.quorum() {
            updates.retain(|update| {
                *update.name != *feature::KRAFT_VERSION || update.level != quorum.kraft_version.min
            });
            updates
                .iter()
                .try_for_each(|update| check_quorum(image, quorum, update))?;
        }

        let supported = |feature: &str| moment.settings.supported_levels(feature);
        let decision = match &updates[..] {
            [update] if *update.name == *release::MARK => {
                confirm_upgrade(image, update.level, self.validate_only)?
            }
            _ => update_features(image, &updates, &supported, self.validate_only)?,
        };
        let result = |update: &FeatureUpdateKey| UpdatableFeatureResult {
            feature: update.feature.clone(),
            error_message: None,
            ..Default::default()
        };
        let results = match version {
            ONE_ERROR.. => Vec::new(),
            _ => self.feature_updates.iter().map(result).collect(),
        };
        let reply = UpdateFeaturesResponse {
            error_message: None,
            results,
            ..Default::default()
        };
        Ok(Decision {
            records: decision.records,
            reply,
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> UpdateFeaturesResponse {
        let error_message = Some(Text::copy_from(message));
        UpdateFeaturesResponse {
            error_code: code.0,
            error_message,
            ..Default::default()
        }
    }
}

/// Refuses a level that the quorum cannot have, or that one of its controllers could not read.
fn check_quorum(
    image: &MetadataImage,
    quorum: &QuorumMembers,
    update: &FeatureUpdate,
) -> Result<(), Error> {
    let FeatureUpdate { name, level, .. } = update;
    let refuse = |text| Err(Error::InvalidFeatureLevel(text));
    if **name == *feature::KRAFT_VERSION {
        let VersionRange { min: current, max } = quorum.kraft_version;
        if (0..current).contains(level) {
            return refuse(format!(
                "feature `{name}` cannot go back from level {current}"
            ));
        }
        if max == 0 && *level > 0 {
            return refuse(format!(
                "feature `{name}` stays at level 0: the voters of controller.quorum.voters \
                 cannot become a quorum that changes"
            ));
        }
    }

    if *level <= image.feature_level(name) {
        return Ok(());
    }

    // The leader's own levels are checked with the update, and its registration may be that of an
    // earlier release.
    let others = image
        .controllers()
        .filter(|other| other.id != quorum.leader && quorum.members.contains(&other.id));
    for controller in others {
        let is_supported = match controller.features.get(name) {
            Some(range) => range.contains(*level),
            None => !feature::OF_COORDINATORS.contains(&&**name),
        };
        if !is_supported {
            let id = controller.id;
            return refuse(format!(
                "controller {id} does not support level {level} of feature `{name}`; upgrade it \
                 first"
            ));
        }
    }
    Ok(())
}

fn feature_update(update: &FeatureUpdateKey, version: i16) -> Result<FeatureUpdate, Error> {
    let upgrade_type = match version {
        0 if update.allow_downgrade => Some(UpgradeType::SafeDowngrade),
        0 => Some(UpgradeType::Upgrade),
        _ => UpgradeType::from_wire(update.upgrade_type),
    };
    let unknown =
        || Error::InvalidRequest(format!("upgrade type {} is not known", update.upgrade_type));
    Ok(FeatureUpdate {
        name: update.feature.clone(),
        level: update.max_version_level,
        upgrade_type: upgrade_type.ok_or_else(unknown)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ControllerRegistration;
    use base::NodeId;

    /// Controller 2 is of a release that ends at level 30.
    #[test]
    fn a_level_is_raised_only_when_every_member_supports_it() {
        let mut image = MetadataImage::default();
        let name = Text::from(feature::METADATA_VERSION);
        let features = [(name.clone(), VersionRange { min: 7, max: 30 })].into();
        let old = ControllerRegistration {
            id: NodeId(2),
            incarnation_id: uuid::Uuid::nil(),
            endpoints: Vec::new(),
            features,
        };
        image.apply(&old.to_record().into()).unwrap();

        let check = |members: &[i32], level| {
            let members = members.iter().copied().map(NodeId).collect();
            let quorum = QuorumMembers::new(NodeId(1), members, VersionRange { min: 1, max: 1 });
            let update = FeatureUpdate {
                name: name.clone(),
                level,
                upgrade_type: UpgradeType::Upgrade,
            };
            check_quorum(&image, &quorum, &update).map_err(|error| error.to_string())
        };
        assert_eq!(check(&[1, 2], 30), Ok(()));
        assert!(
            check(&[1, 2], 33)
                .unwrap_err()
                .contains("controller 2 does not support level 33")
        );
        assert_eq!(check(&[1, 3], 33), Ok(()), "it was removed");

        let quorum = QuorumMembers::new(
            NodeId(1),
            vec![NodeId(1), NodeId(2)],
            VersionRange { min: 1, max: 1 },
        );
        let name = Text::from(feature::GROUP_VERSION);
        let update = FeatureUpdate {
            name,
            level: 1,
            upgrade_type: UpgradeType::Upgrade,
        };
        assert!(
            check_quorum(&image, &quorum, &update).is_err(),
            "it does not know the feature"
        );
    }
}
