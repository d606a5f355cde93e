//! Pure: the defaults that have changed between releases, so that a connector can keep its own.
//!
//! To change a default that affects what a connector writes, raise [`CURRENT`] and add the old
//! value to [`CHANGES`].

use crate::config_def::Settings;

/// Counts the releases that have changed a default.
pub(crate) type Generation = i64;

/// The defaults of a connector that starts for the first time.
pub(crate) const CURRENT: Generation = 3;
/// The newest defaults on a worker that forgets generations when it stops. It can only guess a
/// connector's age, and later defaults decide where the data is.
pub(crate) const WITHOUT_STORE: Generation = 2;
/// The connector has run before generations were stored. It keeps the defaults of the last such
/// release, but can be older.
pub(crate) const UNKNOWN: Generation = 1;

struct Change {
    /// The first generation with the new default.
    since: Generation,
    /// Each of these settings must contain one of its words.
    applies_to: &'static [(&'static str, &'static [&'static str])],
    key: &'static str,
    old: &'static str,
    new: &'static str,
}

/// Not here: the escapes of TSV and the columns in paths. The file sources warn of these only if
/// their files have some.
const CHANGES: [Change; 4] = [
    Change {
        since: 1,
        applies_to: &[
            ("connector.class", &["Sink"]),
            ("key.converter", &["Protobuf"]),
        ],
        key: "key.converter.wrapper.for.raw.primitives",
        old: "false",
        new: "true",
    },
    Change {
        since: 1,
        applies_to: &[
            ("connector.class", &["Sink"]),
            ("value.converter", &["Protobuf"]),
        ],
        key: "value.converter.wrapper.for.raw.primitives",
        old: "false",
        new: "true",
    },
    Change {
        since: 2,
        applies_to: &[
            ("connector.class", &["HttpSource"]),
            ("value.converter", &["Avro", "Protobuf", "JsonSchema"]),
        ],
        key: "mainstem.value.type",
        old: "struct",
        new: "shared",
    },
    Change {
        since: 3,
        applies_to: &[(
            "connector.class",
            &["S3Sink", "S3Source", "FsSource", "IcebergSink"],
        )],
        key: "mainstem.aws.environment",
        old: "false",
        new: "true",
    },
];

impl Change {
    fn affects(&self, settings: &Settings) -> bool {
        let holds = |(key, words): &(&str, &[&str])| {
            settings
                .get(*key)
                .is_some_and(|value| words.iter().any(|word| value.contains(*word)))
        };
        !settings.contains_key(self.key) && self.applies_to.iter().all(holds)
    }
}

/// Returns the settings that give a connector the defaults of its generation.
pub(crate) fn kept(generation: Generation, settings: &Settings) -> Settings {
    CHANGES
        .iter()
        .filter(|change| generation < change.since && change.affects(settings))
        .map(|change| (change.key.to_owned(), change.old.to_owned()))
        .collect()
}

/// Names the settings whose default may have changed since a connector was created.
pub(crate) fn doubts(
    generation: Generation,
    settings: &Settings,
    worker: &Settings,
) -> Vec<String> {
    // A connector without a converter of its own has the worker's, with the worker's settings.
    let mut effective = settings.clone();
    for converter in ["key.converter", "value.converter"] {
        if !settings.contains_key(converter) {
            effective.retain(|key, _| !key.starts_with(converter));
            let inherited = worker.iter().filter(|(key, _)| key.starts_with(converter));
            effective.extend(inherited.map(|(key, value)| (key.clone(), value.clone())));
        }
    }

    let warning = |Change { key, old, new, .. }: &Change| {
        format!(
            "the connector may be from a release in which {key} was {old} by default, and now it \
             is {new}; set it to {old} if records have changed, and otherwise to {new}"
        )
    };
    CHANGES
        .iter()
        .filter(|change| generation == UNKNOWN && change.since <= UNKNOWN)
        .filter(|change| change.affects(&effective))
        .map(warning)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_default_stays_unless_the_setting_is_given() {
        let pairs = [
            ("connector.class", "HttpSourceConnector"),
            ("value.converter", "AvroConverter"),
        ];
        let mut settings =
            Settings::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
        assert_eq!(kept(UNKNOWN, &settings)["mainstem.value.type"], "struct");
        assert!(kept(CURRENT, &settings).is_empty());

        settings.insert("mainstem.value.type".to_owned(), "auto".to_owned());
        assert!(kept(UNKNOWN, &settings).is_empty());
    }
}
