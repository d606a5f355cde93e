//! Pure: words what stands in the way back to the previous release.
//!
//! What could not be checked is an obstacle too, so that an empty list can be trusted.
use crate::output::{Column, Row};
use base::NodeId;
use client::admin::{ConfigEntry, ConfigSource, Resource};
use inspect::health::SqlObstacle;
use metadata::release::UpgradeState;
use protocol::ErrorCode;
use serde::Serialize;
use terminal::with_causes;

pub(super) const PREVIOUS_RELEASE: &str = "0.4.0";
/// Its own settings. Those of Kafka are the same in both releases.
const PREVIOUS_SETTINGS: &str = include_str!("previous_settings.txt");

#[derive(Debug, Serialize)]
pub(super) struct Obstacle {
    subject: String,
    what: String,
    next_step: String,
}

impl Row for Obstacle {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("SUBJECT", |it| it.subject.clone()),
        Column::text("WHAT", |it| it.what.clone()),
        Column::text("NEXT STEP", |it| it.next_step.clone()),
    ];

    fn name(&self) -> String {
        self.subject.clone()
    }
}

fn obstacle(subject: &str, what: &str, next_step: &str) -> Obstacle {
    Obstacle {
        subject: subject.to_owned(),
        what: what.to_owned(),
        next_step: next_step.to_owned(),
    }
}

pub(super) fn of_state(state: UpgradeState) -> Option<Obstacle> {
    let (what, next_step) = match state {
        UpgradeState::Unconfirmed => return None,
        UpgradeState::Confirmed => (
            "its upgrade is confirmed",
            "only a restore from before the confirmation leads back",
        ),
        UpgradeState::NewCluster => (
            "has written the formats of this release from its first day",
            "copy its topics to another cluster with `mainstem mirror`",
        ),
    };
    Some(obstacle("the cluster", what, next_step))
}

pub(super) fn of_absent_broker(id: NodeId) -> Obstacle {
    obstacle(
        &format!("broker {id}"),
        "does not respond, so its settings are not checked",
        "start it, or read its file yourself",
    )
}

pub(super) fn of_settings(
    resource: &Resource,
    entries: Result<Vec<ConfigEntry>, client::Error>,
) -> Vec<Obstacle> {
    let subject = match resource {
        Resource::Broker(id) => format!("broker {id}"),
        Resource::Topic(name) => format!("topic {name}"),
        other => format!("{other:?}"),
    };
    let entries = match entries {
        Ok(entries) => entries,
        // It has been deleted since the topics were listed.
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
            return Vec::new();
        }
        Err(error) => {
            let what = format!("its settings cannot be checked: {}", with_causes(&error));
            return vec![obstacle(
                &subject,
                &what,
                "run this again as an administrator",
            )];
        }
    };

    // A topic also shows what it inherits from its broker.
    let is_set = |entry: &&ConfigEntry| match resource {
        Resource::Topic(_) => entry.source == ConfigSource::Topic,
        _ => entry.source != ConfigSource::Default,
    };
    let new = entries.iter().filter(is_set).filter(|it| is_new(&it.name));
    new.map(|entry| {
        let what = format!(
            "has the setting {}, which {PREVIOUS_RELEASE} lacks",
            entry.name
        );
        let next_step = if entry.source == ConfigSource::StaticBroker {
            "remove it from the broker's file"
        } else {
            "remove it with `mainstem config unset`"
        };
        obstacle(&subject, &what, next_step)
    })
    .collect()
}

/// Whether this release knows a setting, and the previous one does not.
fn is_new(key: &str) -> bool {
    let scopes = [config::Scope::Broker, config::Scope::Topic];
    let mut known = scopes.into_iter().flat_map(config::settings);
    key.starts_with("mainstem.")
        && !PREVIOUS_SETTINGS.lines().any(|line| line == key)
        && known.any(|setting| setting.key == key)
}

pub(super) fn of_sql(service: &str, found: Result<Vec<SqlObstacle>, String>) -> Vec<Obstacle> {
    match found {
        Ok(objects) => objects.iter().map(of_object).collect(),
        Err(reason) => vec![obstacle(
            &format!("SQL service {service}"),
            &format!("is not checked: {reason}"),
            "name one of its servers with --sql",
        )],
    }
}

fn of_object(object: &SqlObstacle) -> Obstacle {
    let (what, next_step) = match (&*object.cause, &object.feature) {
        (_, Some(feature)) => {
            let verb = match object.effect.as_deref() {
                Some("ignored") => "would ignore",
                _ => "cannot read",
            };
            (
                format!("{PREVIOUS_RELEASE} {verb} this: {feature}"),
                object
                    .remedy
                    .as_deref()
                    .unwrap_or("drop it, or create it again without that"),
            )
        }
        ("skippedDrop", None) => (
            format!(
                "can come back, because {PREVIOUS_RELEASE} may skip the command that has dropped it"
            ),
            "follow the other steps, which drop it again",
        ),
        _ => (
            format!("was last stored by a command that {PREVIOUS_RELEASE} may skip"),
            "drop what that release cannot read, and then change all such objects once more in one transaction, or create them again",
        ),
    };
    obstacle(&object.object, &what, next_step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_previous_release_has_no_setting_that_this_one_lacks() {
        for key in PREVIOUS_SETTINGS.lines().skip(1) {
            let is_known = |scope| config::lookup(scope, key).is_ok();
            assert!(
                is_known(config::Scope::Broker) || is_known(config::Scope::Topic),
                "{key}"
            );
            assert!(!is_new(key));
        }
    }
}
