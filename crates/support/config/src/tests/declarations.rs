//! What holds for the declarations of all settings, and for the page that is made of them.

use super::*;
use std::{collections::BTreeSet, path::Path};

/// Kafka 4.4 has 379, 38, 27 and 3, and three broker settings that only exist at run time. Its
/// authorizer reads two more. The others are ours.
#[test]
fn every_setting_of_kafka_is_there() {
    // Kafka leaves the settings `rsm.config.*` to a plug-in.
    let is_of_kafka = |key: &str| {
        !["mainstem.", "rsm.config.", "ldap."]
            .iter()
            .any(|it| key.starts_with(it))
    };
    let count = |scope| {
        settings(scope)
            .iter()
            .filter(|setting| is_of_kafka(setting.key))
            .count()
    };
    assert_eq!(SCOPES.map(count), [379 + 3 + 2, 38, 27, 3]);
}

#[test]
fn settings_are_sorted_and_unique() {
    for scope in SCOPES {
        for pair in settings(scope).windows(2) {
            assert!(
                pair[0].key < pair[1].key,
                "`{}` before `{}`",
                pair[0].key,
                pair[1].key
            );
        }
    }
}

#[test]
fn every_setting_says_what_it_does() {
    for setting in all() {
        let text = &setting.documentation;
        assert!(
            text.len() > 15 && text.ends_with('.'),
            "`{}`: {text}",
            setting.key
        );
        assert!(
            text.starts_with(|c: char| c.is_uppercase() || c == '`'),
            "`{}`: {text}",
            setting.key
        );
    }
}

#[test]
fn every_default_satisfies_its_own_bound() {
    for setting in all() {
        if let Some(default) = &setting.default {
            assert_eq!(setting.check(default), Ok(()), "`{}`", setting.key);
        }
    }
}

#[test]
fn what_stands_in_for_a_setting_exists_and_has_its_default_and_type() {
    for setting in all() {
        for (at, name) in setting.falls_back_to.iter().enumerate() {
            let broker = find(settings(Scope::Broker), name)
                .expect("stands in for a topic's or group's setting");
            let same_unit = !name.ends_with(".hours") && !name.ends_with(".minutes");

            // The assignor of a streams group is the first of a list.
            if same_unit && setting.key != "streams.assignor.name" {
                assert_eq!(broker.kind, setting.kind, "{name}");
            }
            if setting.falls_back_to.len() == 1 && same_unit {
                assert_eq!(broker.default, setting.default, "{name}");
            }

            assert_eq!(broker.effect, setting.effect, "{name}");
            // One name stands in for one setting, so that its synonyms are one list.
            let owners = all()
                .filter(|other| other.falls_back_to.contains(name))
                .count();
            assert_eq!(owners, 1, "{name} at {at}");
        }
    }
}

#[test]
fn a_field_is_called_like_its_key_and_reads_its_own_default() {
    let source = include_str!("../topic.rs");
    for setting in TopicConfig::settings() {
        let field = setting.key.replace('.', "_");
        assert!(
            source.contains(&format!("\"{}\" => {field}:", setting.key)),
            "{field}"
        );
    }

    let mut config = TopicConfig::default();
    for setting in TopicConfig::settings() {
        if let Some(default) = &setting.default {
            config
                .apply(setting.key, default)
                .expect("a default can be applied");
        }
    }

    assert_eq!(config, TopicConfig::default());
    let texts: Vec<_> = TopicConfig::settings()
        .iter()
        .map(|setting| (setting.key, setting.default.clone()))
        .collect();
    for (entry, text) in config.entries().into_iter().zip(texts) {
        if entry.0 != "internal.segment.bytes" {
            assert_eq!(entry, text);
        }
    }
}

/// Regenerate with `cargo xtask docs`, or here with `MAINSTEM_WRITE_DOCS=1`.
#[test]
fn the_reference_page_is_fresh() {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/configuration.md");
    let page = reference_markdown();
    if std::env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
        std::fs::create_dir_all(path.parent().expect("a file has a folder"))
            .expect("the folder can be made");
        std::fs::write(&path, &page).expect("the page can be written");
    }

    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == page,
        "docs/reference/configuration.md is stale: run `cargo xtask docs`"
    );

    let named: BTreeSet<&str> = all().map(|setting| setting.key).collect();
    assert!(
        named
            .iter()
            .all(|key| page.contains(&format!("| `{key}` |")))
    );
}
