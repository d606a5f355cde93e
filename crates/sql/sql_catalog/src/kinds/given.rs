//! Reads the options that a statement gives to a source or a sink.
use crate::options::{Declaration, invalid, statements::Statement, values::ValueType};
use connect_api::config_def::Settings;
use query::{Error, Result, definition::OptionValue};

/// The statement decides which rows a connector moves, and it moves all of them unchanged.
const RESERVED_PREFIXES: [&str; 11] = [
    "connector.class",
    "errors.deadletterqueue.",
    "errors.tolerance",
    "header.converter",
    "key.converter",
    "mainstem.",
    "predicates.",
    "tasks.",
    "topics.regex",
    "transforms.",
    "value.converter",
];

/// The options that nobody has taken yet, by their names.
pub(super) struct GivenOptions(pub(super) Settings);

impl GivenOptions {
    /// A SECRET becomes a reference to one of the worker's configuration providers.
    pub(super) fn new(given: &[(String, OptionValue)]) -> Result<Self> {
        let mut options = Settings::new();
        for (name, value) in given {
            let text = match value {
                OptionValue::Plain(text) => text.clone(),
                OptionValue::Secret(text) if is_reference(text) => format!("${{{text}}}"),
                // The text may be the secret itself.
                OptionValue::Secret(_) => {
                    return Err(invalid(format!("the SECRET of {name} is no reference"))
                        .with_hint(
                            "Name a configuration provider of Connect, as in \
                             'env:NAME' or 'file:PATH:KEY'.",
                        ));
                }
            };
            if options.insert(name.clone(), text).is_some() {
                return Err(invalid(format!("the option {name} is given twice")));
            }
        }
        Ok(Self(options))
    }

    pub(super) fn take<T: ValueType>(
        &mut self,
        option: &Declaration<T>,
    ) -> Result<Option<T::Value>> {
        let text = self.0.remove(option.name);
        text.map(|it| option.parse(&it)).transpose()
    }

    pub(super) fn take_or_default<T: ValueType>(
        &mut self,
        option: &Declaration<T>,
    ) -> Result<T::Value> {
        Ok(self.take(option)?.unwrap_or_else(|| option.default_value()))
    }

    pub(super) fn require<T: ValueType>(&mut self, option: &Declaration<T>) -> Result<T::Value> {
        self.take(option)?
            .ok_or_else(|| invalid(format!("the option {} is missing", option.name)))
    }

    /// Returns the rest, which must be settings of the connector. Their names have a dot.
    pub(super) fn finish(self, statement: &Statement) -> Result<Settings> {
        match self.0.keys().find(|name| !name.contains('.')) {
            Some(name) => Err(statement.unknown(name)),
            None => Ok(self.0),
        }
    }
}

/// Whether no statement may give a setting to its connector.
pub(super) fn is_reserved(setting: &str) -> bool {
    RESERVED_PREFIXES.iter().any(|it| setting.starts_with(it))
}

pub(super) fn only_for_plain_connectors(setting: &str) -> Error {
    invalid(format!(
        "the setting {setting} is only for a plain connector"
    ))
    .with_hint("To choose or change rows, use a query or a materialized view.")
}

fn is_reference(text: &str) -> bool {
    let has_provider = text.split_once(':').is_some_and(|(provider, key)| {
        !provider.is_empty() && provider != "jdbc" && !key.is_empty()
    });
    has_provider && !text.contains("://") && !text.contains(['{', '}'])
}
