//! What the checks and the benchmark share.

use anyhow::{Context, Result};
use std::collections::HashMap;

/// Returns the properties of a client for this broker. Each setting is `KEY=VALUE`.
pub fn properties(address: &str, settings: &[&str]) -> Result<HashMap<String, String>> {
    let mut properties = HashMap::from([("bootstrap.servers".to_owned(), address.to_owned())]);
    for setting in settings {
        let (key, value) = setting
            .split_once('=')
            .with_context(|| format!("`{setting}` is not KEY=VALUE"))?;
        properties.insert(key.to_owned(), value.to_owned());
    }
    Ok(properties)
}
