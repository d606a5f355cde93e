//! The setting with which a connector names the character set of its files.

use crate::settings::refusal;
use connect_api::{Result, config_def::Config};

pub use base::text::Charset;

/// Returns the character set that a setting names. Errors in the text will name that setting.
pub fn from_setting(config: &Config, key: &'static str) -> Result<Charset> {
    let name = config.non_empty_string(key).unwrap_or("UTF-8");
    match name.parse::<Charset>() {
        Ok(charset) => Ok(charset.with_setting(key)),
        Err(error) => Err(refusal(key, error)),
    }
}
