//! Brings the data directory of a single broker up to the features of this release.
use client::{
    Admin, Cluster,
    admin::{FeatureUpdate, UpgradeType},
};
use metadata::feature::OF_COORDINATORS;

/// Turns the features of transactions and groups on in a directory of an earlier release. There is
/// no other node to wait for. If one of them is on, the developer has chosen the levels.
pub(super) async fn turn_on_new_features(kafka: &str) {
    let raised = async {
        let admin = Admin::new(&Cluster::connect(kafka).await?);
        let features = admin.describe_features(None).await?;

        if OF_COORDINATORS
            .iter()
            .any(|name| features.finalized.contains_key(*name))
        {
            return Ok(false);
        }

        let supported = features
            .supported
            .into_iter()
            .filter(|(name, _)| OF_COORDINATORS.contains(&name.as_str()));
        let updates = supported.map(|(feature, range)| FeatureUpdate {
            feature,
            version_level: range.max,
            upgrade_type: UpgradeType::Upgrade,
        });
        admin
            .update_features(&Vec::from_iter(updates), false)
            .await
            .all::<Vec<_>>()?;
        Ok::<_, client::Error>(true)
    };

    match raised.await {
        Ok(false) => {}
        Ok(true) => {
            note!(
                "turned on the features that this data directory lacked: {}",
                OF_COORDINATORS.join(", ")
            );
        }
        Err(error) => note!(
            "warning: cannot turn on the features of transactions and groups: {}; `mainstem \
             doctor` says how",
            terminal::with_causes(&error)
        ),
    }
}
