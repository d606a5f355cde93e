//! Pure: which configurations need Apache Kafka's worker.

use crate::{
    catalogue::Catalogue,
    config_def::Settings,
    plugins::lookup::{self, CONVERTERS},
};

/// With `true`, a connector runs on the Java worker although this worker has its classes.
pub(crate) const CHOICE: &str = "mainstem.java.worker";
/// The subprotocols of JDBC URLs for which a driver is built in.
const DRIVERS: [&str; 4] = ["postgresql", "mysql", "mariadb", "sqlite"];

pub(crate) fn class_of(settings: &Settings) -> &str {
    settings
        .get("connector.class")
        .map_or("", |class| class.trim())
}

pub(crate) fn is_chosen(settings: &Settings) -> bool {
    settings
        .get(CHOICE)
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Whether a configuration asks for the Java worker, or names a class, a JDBC driver or a feature
/// that this worker lacks.
pub(crate) fn is_needed(catalogue: &Catalogue, settings: &Settings) -> bool {
    let driver = settings
        .get("connection.url")
        .and_then(|url| url.trim().strip_prefix("jdbc:")?.split(':').next());
    is_chosen(settings)
        || driver.is_some_and(|driver| !driver.contains("${") && !DRIVERS.contains(&driver))
        || !missing_classes(catalogue, settings).is_empty()
        || lookup::connector(catalogue, settings).is_ok_and(|plugin| plugin.needs_java(settings))
}

/// Returns the classes of the connector, its converters, transformations and predicates, each
/// behind the prefix of its settings.
pub(crate) fn plugins(settings: &Settings) -> Vec<(String, &str)> {
    let mut keys = vec![(String::new(), "connector.class".to_owned())];
    keys.extend(CONVERTERS.map(|key| (format!("{key}."), key.to_owned())));
    for chain in ["transforms", "predicates"] {
        for alias in lookup::list(settings, chain) {
            keys.push((format!("{chain}.{alias}."), format!("{chain}.{alias}.type")));
        }
    }
    let plugins = keys
        .into_iter()
        .filter_map(|(prefix, key)| Some((prefix, settings.get(&key)?.trim())));
    plugins
        .filter(|(_, class)| !class.is_empty() && !class.contains("${"))
        .collect()
}

pub(crate) fn missing_classes<'a>(catalogue: &Catalogue, settings: &'a Settings) -> Vec<&'a str> {
    let classes = plugins(settings).into_iter().map(|(_, class)| class);
    classes
        .filter(|class| catalogue.definition(class).is_none())
        .collect()
}

/// Returns the references to configuration providers in a value, without `${` and `}`.
pub(crate) fn references(value: &str) -> impl Iterator<Item = &str> {
    value
        .split("${")
        .skip(1)
        .filter_map(|rest| rest.split('}').next())
        .filter(|inner| inner.contains(':'))
}

/// Whether a name means the same connector in a URL and in a body. Java trims names, and its server
/// refuses ambiguous paths.
pub(crate) fn is_addressable(name: &str) -> bool {
    !matches!(name, "" | "." | "..")
        && name == name.trim()
        && !name.contains(|it: char| it.is_control() || matches!(it, '/' | '\\' | '%'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_missing_here_needs_java() {
        let catalogue = Catalogue::new(Vec::new());
        for (text, expected) in [
            ("connector.class=com.example.Jms", true),
            ("value.converter=com.example.Xml", true),
            (
                "value.converter=org.apache.kafka.connect.json.JsonConverter",
                false,
            ),
            ("value.converter=${env:CONVERTER}", false),
            ("transforms=a transforms.a.type=com.example.Mine", true),
            (
                "transforms=a transforms.a.type=RegexRouter \
                 transforms.unused.type=com.example.Mine",
                false,
            ),
            ("connection.url=jdbc:oracle:thin:@db", true),
            ("connection.url=jdbc:postgresql://db/shop", false),
            ("mainstem.java.worker=true", true),
        ] {
            let pairs = text.split(' ').map(|pair| pair.split_once('=').unwrap());
            let settings = pairs
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect();
            assert_eq!(is_needed(&catalogue, &settings), expected, "{text}");
        }
    }

    #[test]
    fn a_name_cannot_stand_for_another() {
        assert!(is_addressable("orders to Köln.1"));
        for name in ["", ".", "..", "a/b", " a", "\u{1}a", "%61"] {
            assert!(!is_addressable(name), "{name:?}");
        }
    }
}
