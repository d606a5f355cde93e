//! Pure: reads the options of a source or a sink.
use connect_api::{config_def::Settings, secrets::has_plain_secret};
use query::{Error, Result, SqlState, definition::OptionValue};
use sql_catalog::options::{Declaration, statements::Statement, values::ValueType};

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

/// The options that nobody has taken yet.
pub(super) struct Options(Settings);

impl Options {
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

    /// Returns the text of an option, which a connector may get as it is.
    pub(super) fn take(&mut self, option: &Declaration) -> Option<String> {
        self.0.remove(option.name)
    }

    pub(super) fn require(&mut self, option: &Declaration) -> Result<String> {
        self.take(option)
            .ok_or_else(|| invalid(format!("the option {} is missing", option.name)))
    }

    pub(super) fn take_value<T: ValueType>(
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
        Ok(self
            .take_value(option)?
            .unwrap_or_else(|| option.default_value()))
    }

    /// Returns the rest, which must be settings of the connector. Their names have a dot.
    pub(super) fn finish(self, statement: &Statement) -> Result<Settings> {
        for name in self.0.keys() {
            if !name.contains('.') {
                return Err(statement.unknown(name));
            }
            if RESERVED_PREFIXES.iter().any(|it| name.starts_with(it)) {
                return Err(only_for_plain_connectors(name));
            }
        }
        Ok(self.0)
    }
}

/// Returns a warning for each option that has a password as plain text.
pub fn plain_secrets(given: &[(String, OptionValue)]) -> impl Iterator<Item = String> {
    given.iter().filter_map(move |(name, value)| match value {
        OptionValue::Plain(text) if has_plain_secret(name, text) => Some(format!(
            "the command topic keeps the secret in {name} as plain text; \
             to store only a reference, write SECRET 'env:NAME'"
        )),
        _ => None,
    })
}

fn is_reference(text: &str) -> bool {
    let has_provider = text.split_once(':').is_some_and(|(provider, key)| {
        !provider.is_empty() && provider != "jdbc" && !key.is_empty()
    });
    has_provider && !text.contains("://") && !text.contains(['{', '}'])
}

pub(super) fn only_for_plain_connectors(name: &str) -> Error {
    invalid(format!("the setting {name} is only for a plain connector"))
        .with_hint("To choose or change rows, use a query or a materialized view.")
}

pub(super) fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}
