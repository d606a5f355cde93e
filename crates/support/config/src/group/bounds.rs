//! The bounds that a broker's settings put on those of a group, and on each other.
//!
//! A new value outside its bounds is refused. A stored one is moved to the nearest bound, because
//! the broker's settings may have changed since it was set.

use super::GroupSettings;
use crate::{Error, Properties, ServerConfig, Value};

/// The kinds of groups whose coordinator sets the heartbeat interval and the session timeout.
const KINDS: [&str; 3] = ["consumer", "share", "streams"];

/// Settings of groups, as kind and name, that lie between `group.KIND.min.NAME` and
/// `group.KIND.max.NAME`.
const BETWEEN: [(&str, &str); 12] = [
    ("consumer", "session.timeout.ms"),
    ("consumer", "heartbeat.interval.ms"),
    ("consumer", "assignment.interval.ms"),
    ("share", "session.timeout.ms"),
    ("share", "heartbeat.interval.ms"),
    ("share", "assignment.interval.ms"),
    ("share", "delivery.count.limit"),
    ("share", "record.lock.duration.ms"),
    ("share", "partition.max.record.locks"),
    ("streams", "session.timeout.ms"),
    ("streams", "heartbeat.interval.ms"),
    ("streams", "assignment.interval.ms"),
];

const STREAMS_ASSIGNORS: &[&str] = &["sticky"];

/// The assignors that exist, by the broker setting that lists them. Kafka's own can also be named
/// by their classes.
pub(crate) const ASSIGNORS: [(&str, &[&str]); 3] = [
    (
        "group.consumer.assignors",
        &[
            "uniform",
            "range",
            "org.apache.kafka.coordinator.group.assignor.UniformAssignor",
            "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
        ],
    ),
    (
        "group.share.assignors",
        &[
            "simple",
            "org.apache.kafka.coordinator.group.assignor.SimpleAssignor",
        ],
    ),
    (
        "group.streams.assignors",
        &[
            "sticky",
            "org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor",
        ],
    ),
];

/// A setting of groups, and the broker settings that bound it.
pub(crate) struct Bounds {
    key: String,
    pub min: Option<String>,
    pub max: Option<String>,
}

pub(crate) fn all_bounds() -> impl Iterator<Item = Bounds> {
    let between = BETWEEN.into_iter().map(|(kind, name)| Bounds {
        key: format!("{kind}.{name}"),
        min: Some(format!("group.{kind}.min.{name}")),
        max: Some(format!("group.{kind}.max.{name}")),
    });
    let one_sided = [
        (
            "streams.num.standby.replicas",
            None,
            Some("group.streams.max.standby.replicas"),
        ),
        (
            "streams.num.warmup.replicas",
            None,
            Some("group.streams.max.warmup.replicas"),
        ),
        (
            "streams.task.offset.interval.ms",
            Some("group.streams.min.task.offset.interval.ms"),
            None,
        ),
    ];
    between.chain(one_sided.into_iter().map(|(key, min, max)| Bounds {
        key: key.to_owned(),
        min: min.map(str::to_owned),
        max: max.map(str::to_owned),
    }))
}

impl ServerConfig {
    /// Checks the settings that a group will have after a change against this broker's bounds,
    /// except those that are `stored` already. Call [`check_changes`](crate::check_changes) first:
    /// unknown keys and bad types are not judged here.
    pub fn check_group_changes(
        &self,
        properties: &Properties,
        stored: &Properties,
    ) -> Result<(), Error> {
        let changed = |key: &str| {
            properties
                .get(key)
                .filter(|value| stored.get(key) != Some(*value))
        };
        let bad_value = |key: &str, value: &String, expected: String| {
            Err(Error::BadValue {
                key: key.to_owned(),
                value: value.clone(),
                expected,
            })
        };

        for Bounds { key, min, max } in all_bounds() {
            let Some(text) = changed(&key) else { continue };
            let Some(value) = i64::parse(text) else {
                continue;
            };

            if let Some(min) = min
                && value < self.number(&min)?
            {
                return bad_value(
                    &key,
                    text,
                    format!("at least {}, the broker's `{min}`", self.number(&min)?),
                );
            }

            if let Some(max) = max
                && value > self.number(&max)?
            {
                return bad_value(
                    &key,
                    text,
                    format!("at most {}, the broker's `{max}`", self.number(&max)?),
                );
            }
        }

        for kind in KINDS {
            let keys = [
                format!("{kind}.heartbeat.interval.ms"),
                format!("{kind}.session.timeout.ms"),
            ];
            let value = |key: &String| match properties.get(key).and_then(|text| i64::parse(text)) {
                Some(own) => Ok(own),
                None => self.number(&format!("group.{key}")),
            };
            let is_changed = keys
                .iter()
                .any(|key| properties.get(key) != stored.get(key));
            if is_changed && value(&keys[0])? >= value(&keys[1])? {
                return Err(heartbeat_too_slow(keys));
            }
        }

        let key = "errors.deadletterqueue.topic.name";
        if let Some(name) = changed(key).filter(|name| name.trim().starts_with("__")) {
            return bad_value(key, name, "a name that does not begin with `__`".to_owned());
        }

        let key = "streams.assignor.name";
        if let Some(name) = changed(key).filter(|name| !STREAMS_ASSIGNORS.contains(&name.trim())) {
            return bad_value(
                key,
                name,
                format!("one of {}", STREAMS_ASSIGNORS.join(", ")),
            );
        }

        let key = "streams.rack.aware.assignment.tags";
        changed(key).map_or(Ok(()), |tags| check_tags(key, tags))
    }

    /// Checks the broker's defaults for groups against their bounds.
    pub(crate) fn check_group_defaults(&self) -> Result<(), Error> {
        for Bounds { key, min, max } in all_bounds() {
            let default = format!("group.{key}");
            let pairs = [
                min.map(|min| (min, default.clone())),
                max.map(|max| (default, max)),
            ];
            for (first, second) in pairs.into_iter().flatten() {
                if self.number(&first)? > self.number(&second)? {
                    let reason = "the first cannot be larger than the second".to_owned();
                    return Err(Error::Conflict {
                        first,
                        second,
                        reason,
                    });
                }
            }
        }

        for kind in KINDS {
            let keys = ["heartbeat.interval.ms", "session.timeout.ms"]
                .map(|name| format!("group.{kind}.{name}"));
            if self.number(&keys[0])? >= self.number(&keys[1])? {
                return Err(heartbeat_too_slow(keys));
            }
        }

        let key = "group.streams.rack.aware.assignment.tags";
        self.properties
            .get(key)
            .map_or(Ok(()), |tags| check_tags(key, tags))
    }

    /// Moves each setting of a group that is outside its bounds to the nearest one. Returns the
    /// keys of those that were moved.
    pub fn limit_group_settings(&self, settings: &mut GroupSettings) -> Vec<String> {
        let entries = settings.entries();
        let mut moved = Vec::new();
        for Bounds { key, min, max } in all_bounds() {
            let text = entries
                .iter()
                .find(|(name, _)| *name == key)
                .and_then(|(_, text)| text.as_deref());
            let Some(value) = text.and_then(i64::parse) else {
                continue;
            };
            let limit = |bound: Option<String>| self.number(&bound?).ok();
            let limited = value
                .max(limit(min).unwrap_or(value))
                .min(limit(max).unwrap_or(i64::MAX));
            if limited != value && settings.apply_unchecked(&key, &limited.to_string()).is_ok() {
                moved.push(key);
            }
        }
        moved
    }
}

fn heartbeat_too_slow([first, second]: [String; 2]) -> Error {
    let reason =
        "the first must be less than the second, or members time out between two heartbeats"
            .to_owned();
    Error::Conflict {
        first,
        second,
        reason,
    }
}

fn check_tags(key: &str, text: &str) -> Result<(), Error> {
    let distinct = Vec::<String>::parse(text).unwrap_or_default().len();
    if distinct > 0 && distinct < text.split(',').count() {
        let expected = "a list without repeated tags".to_owned();
        return Err(Error::BadValue {
            key: key.to_owned(),
            value: text.to_owned(),
            expected,
        });
    }
    Ok(())
}
