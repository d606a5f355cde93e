//! What is right and wrong with settings, in the form in which Kafka Connect's REST API answers.

use super::{
    ConfigDef, Default, Importance, Key, Recommendation, Settings, Type, Width, config, nearest,
};
use serde::Serialize;

/// The definition of a setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ConfigKeyInfo {
    /// The key.
    pub name: String,
    /// The type of its value.
    #[serde(rename = "type")]
    pub kind: Type,
    /// Whether it has no default.
    pub required: bool,
    /// Its default. That of a password is `[hidden]`.
    pub default_value: Option<String>,
    /// How prominently it is shown.
    pub importance: Importance,
    /// What it does, for people.
    pub documentation: String,
    /// The heading under which forms show it.
    pub group: Option<String>,
    /// The width of its field in a form.
    pub width: Width,
    /// Its label in a form.
    pub display_name: String,
    /// Settings whose recommended values depend on this one.
    pub dependents: Vec<String>,
    /// Its order under its heading, or -1 without one.
    pub order_in_group: i32,
}

/// The value of a setting, and what is wrong with it.
#[derive(Clone, Debug, std::default::Default, PartialEq, Eq, Serialize)]
pub struct ConfigValueInfo {
    /// The key.
    pub name: String,
    /// The value as it was understood, `None` if it was not. A password is `[hidden]`.
    pub value: Option<String>,
    /// The values that a form should offer.
    pub recommended_values: Vec<String>,
    /// What is wrong with the value.
    pub errors: Vec<String>,
    /// Whether the setting means something beside the others.
    pub visible: bool,
}

/// The definition of a setting together with its validated value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ConfigInfo {
    /// `None` for a key that nothing defines.
    pub definition: Option<ConfigKeyInfo>,
    /// The value, and what is wrong with it.
    pub value: ConfigValueInfo,
}

/// The response to `PUT /connector-plugins/{plugin}/config/validate`.
#[derive(Clone, Debug, std::default::Default, PartialEq, Eq, Serialize)]
pub struct ConfigInfos {
    /// The class of the connector.
    pub name: String,
    /// The number of errors in all settings.
    pub error_count: usize,
    /// The headings of the settings, in their order.
    pub groups: Vec<String>,
    /// The result for each setting.
    pub configs: Vec<ConfigInfo>,
}

impl ConfigInfos {
    /// Collects the results for the settings of a connector class.
    pub fn new(name: &str, configs: Vec<ConfigInfo>) -> Self {
        let mut groups = Vec::new();
        for group in configs
            .iter()
            .filter_map(|info| info.definition.as_ref()?.group.as_ref())
        {
            if !groups.contains(group) {
                groups.push(group.clone());
            }
        }

        let error_count = configs.iter().map(|info| info.value.errors.len()).sum();
        Self {
            name: name.to_owned(),
            error_count,
            groups,
            configs,
        }
    }

    /// Adds an error about a key.
    pub fn add_error(&mut self, key: &str, error: String) {
        self.error_count += 1;
        match self.configs.iter_mut().find(|info| info.value.name == key) {
            Some(info) => info.value.errors.push(error),
            None => self.configs.push(undefined(key, error)),
        }
    }

    /// Returns all errors, in the order of the settings.
    pub fn errors(&self) -> impl Iterator<Item = &str> {
        self.configs
            .iter()
            .flat_map(|info| &info.value.errors)
            .map(String::as_str)
    }

    /// Returns the text with which a request to create a connector is refused. `None` if nothing is
    /// wrong.
    pub fn refusal(&self) -> Option<String> {
        let errors: Vec<_> = self.errors().collect();
        (!errors.is_empty()).then(|| {
            format!(
                "Connector configuration is invalid and contains the following {} error(s):\n{}\nYou can also find the above list of errors at the endpoint `/connector-plugins/{{connectorType}}/config/validate`",
                errors.len(),
                errors.join("\n")
            )
        })
    }
}

/// What is said about a key that nothing defines.
fn undefined(key: &str, error: String) -> ConfigInfo {
    let value = ConfigValueInfo {
        name: key.to_owned(),
        errors: vec![error],
        visible: true,
        ..<_>::default()
    };
    ConfigInfo {
        definition: None,
        value,
    }
}

impl Key {
    /// Returns the definition as `GET /connector-plugins/{plugin}/config` shows it.
    pub fn info(&self) -> ConfigKeyInfo {
        let (group, order) = match &self.group {
            Some((name, order)) => (Some(name.clone()), *order),
            None => (None, -1),
        };
        ConfigKeyInfo {
            name: self.name.clone(),
            kind: self.kind,
            required: self.default == Default::Required,
            default_value: match &self.default {
                Default::Text(_) if self.kind == Type::Password => {
                    Some(super::Password::HIDDEN.to_owned())
                }
                Default::Text(text) => Some(text.clone()),
                Default::Required | Default::Null => None,
            },
            importance: self.importance,
            documentation: self.documentation.clone(),
            group,
            width: self.width,
            display_name: self.display_name.clone(),
            dependents: self.dependents.clone(),
            order_in_group: order,
        }
    }

    fn validate(&self, settings: &Settings) -> ConfigValueInfo {
        let errors = config::value_of(self, settings)
            .err()
            .map(|error| error.to_string());
        let value = config::understood(self, settings);
        let errors = errors.into_iter().collect();
        let recommended = self
            .recommender
            .as_ref()
            .map(|recommend| recommend(settings));
        let Recommendation { values, visible } = recommended.unwrap_or(Recommendation {
            values: Vec::new(),
            visible: true,
        });
        ConfigValueInfo {
            name: self.name.clone(),
            value,
            recommended_values: values,
            errors,
            visible,
        }
    }
}

impl ConfigDef {
    /// Checks every setting that is defined.
    pub fn validate(&self, settings: &Settings) -> Vec<ConfigInfo> {
        let info = |key: &Key| ConfigInfo {
            definition: Some(key.info()),
            value: key.validate(settings),
        };
        self.keys.iter().map(info).collect()
    }

    /// Finds keys that are neither defined nor in the policy, and look like a misspelled one.
    ///
    /// Kafka Connect ignores keys that it does not know, and published configurations have some. So
    /// a key counts as misspelled only if it is very similar to a defined one that is not set, or
    /// differs in one character from one that is set. JSON has no comments, so people put `_` or
    /// `#` before a key that is to be left out.
    pub fn misspelled(&self, settings: &Settings) -> Vec<ConfigInfo> {
        let names = || self.keys.iter().map(|key| key.name.as_str());
        let is_stated = |key: &str| self.policy.as_ref().is_some_and(|policy| policy.knows(key));
        let unknown = settings.keys().filter(|key| {
            self.get(key).is_none() && !is_stated(key) && !key.starts_with(['_', '#'])
        });
        let suggest = |key: &String| {
            let unset = nearest(key, names().filter(|name| !settings.contains_key(*name)));
            let one_letter_off =
                || names().find(|name| strsim::damerau_levenshtein(name, key) == 1);
            let meant = unset.or_else(one_letter_off)?;
            Some(undefined(
                key,
                format!("Configuration is not defined: {key}, did you mean {meant}?"),
            ))
        };
        unknown.filter_map(suggest).collect()
    }
}
