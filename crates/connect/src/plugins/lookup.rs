//! Pure: finds the plug-ins that a configuration names.

use crate::{
    Error, Result,
    catalogue::{Catalogue, ConnectorPlugin},
    config_def::{ConfigDef, Settings},
};

pub(crate) const CONVERTERS: [&str; 3] = ["key.converter", "value.converter", "header.converter"];

/// Returns the connector that a configuration names.
pub(crate) fn connector<'a>(
    catalogue: &'a Catalogue,
    settings: &Settings,
) -> Result<&'a ConnectorPlugin> {
    let class = settings
        .get("connector.class")
        .filter(|class| !class.trim().is_empty());
    let class = class.ok_or_else(|| {
        let keys: Vec<_> = settings.keys().map(String::as_str).collect();
        Error::new(format!(
            "Connector config {{{}}} contains no connector type",
            keys.join(", ")
        ))
    })?;
    catalogue.connector(class.trim())
}

/// Returns the settings of the converter that `key` names.
pub(crate) fn converter<'a>(
    catalogue: &'a Catalogue,
    key: &str,
    class: &str,
) -> Result<&'a ConfigDef> {
    Ok(match key {
        "header.converter" => &catalogue.header_converter(class)?.definition,
        _ => &catalogue.converter(class)?.definition,
    })
}

/// Returns the items of a list, each once.
pub(crate) fn list(settings: &Settings, key: &str) -> Vec<String> {
    let text = settings.get(key).map_or("", String::as_str);
    let names = text
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty());
    let mut unique = Vec::new();
    for name in names {
        if !unique.iter().any(|known| known == name) {
            unique.push(name.to_owned());
        }
    }
    unique
}
