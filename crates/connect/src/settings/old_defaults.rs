//! Pure: the defaults that have changed between releases, so that a connector can keep its own.
//!
//! To change a default that affects what a connector writes, raise [`CURRENT`] and add the old
//! value to [`OLD_DEFAULTS`].

use crate::config_def::Settings;

/// Counts the releases that have changed a default.
pub(crate) type Generation = i64;

/// The defaults of a connector that starts for the first time.
pub(crate) const CURRENT: Generation = 3;
/// The defaults of a connector that has run before generations were stored.
pub(crate) const OLDEST: Generation = 1;

const OLD_DEFAULTS: &[OldDefault] = &[
    OldDefault {
        changed_in: 2,
        applies_to: &[
            ("connector.class", &["HttpSource"]),
            ("value.converter", &["Avro", "Protobuf", "JsonSchema"]),
        ],
        key: "mainstem.value.type",
        value: "struct",
        holds_without_store: false,
    },
    OldDefault {
        changed_in: 3,
        applies_to: &[(
            "connector.class",
            &["S3Sink", "S3Source", "FsSource", "IcebergSink"],
        )],
        key: "mainstem.aws.environment",
        value: "false",
        // It decides where the data is.
        holds_without_store: true,
    },
];

/// A default that a release has changed.
struct OldDefault {
    /// The first generation with the new default.
    changed_in: Generation,
    /// Each of these settings must contain one of its words.
    applies_to: &'static [(&'static str, &'static [&'static str])],
    key: &'static str,
    value: &'static str,
    /// Whether it also holds on a worker that cannot tell an old connector from a new one.
    holds_without_store: bool,
}

impl OldDefault {
    fn holds_for(&self, generation: Option<Generation>) -> bool {
        generation.map_or(self.holds_without_store, |it| it < self.changed_in)
    }

    fn affects(&self, settings: &Settings) -> bool {
        let holds = |(key, words): &(&str, &[&str])| {
            settings
                .get(*key)
                .is_some_and(|value| words.iter().any(|word| value.contains(*word)))
        };
        !settings.contains_key(self.key) && self.applies_to.iter().all(holds)
    }
}

/// Returns the settings that give a connector the defaults of its generation. That is `None` on a
/// worker that stores nothing.
pub(crate) fn kept(generation: Option<Generation>, settings: &Settings) -> Settings {
    OLD_DEFAULTS
        .iter()
        .filter(|it| it.holds_for(generation) && it.affects(settings))
        .map(|it| (it.key.to_owned(), it.value.to_owned()))
        .collect()
}

/// Whether a connector with these settings depends on its generation.
pub(crate) fn depends_on_age(settings: &Settings) -> bool {
    OLD_DEFAULTS.iter().any(|it| it.affects(settings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connector(class: &str) -> Settings {
        let pairs = [
            ("connector.class", class),
            ("value.converter", "AvroConverter"),
        ];
        Settings::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
    }

    #[test]
    fn an_old_default_stays_unless_the_setting_is_given() {
        let mut settings = connector("HttpSourceConnector");
        let of_oldest = kept(Some(OLDEST), &settings);
        assert_eq!(of_oldest["mainstem.value.type"], "struct");
        assert!(kept(Some(CURRENT), &settings).is_empty());

        settings.insert("mainstem.value.type".to_owned(), "auto".to_owned());
        assert!(kept(Some(OLDEST), &settings).is_empty());
    }

    #[test]
    fn a_worker_without_a_store_keeps_only_what_decides_where_data_is() {
        assert!(kept(None, &connector("HttpSourceConnector")).is_empty());

        let of_sink = kept(None, &connector("S3SinkConnector"));
        assert_eq!(of_sink["mainstem.aws.environment"], "false");
    }

    #[test]
    fn no_default_has_changed_after_the_current_generation() {
        assert!(OLD_DEFAULTS.iter().all(|it| it.changed_in <= CURRENT));
    }
}
