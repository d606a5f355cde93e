//! The login to Amazon MSK with IAM, by the settings of Amazon's library for Java.
//!
//! MSK takes the same signature through its own mechanism and through OAUTHBEARER, on one port. The
//! client always uses the second.
#[cfg(feature = "aws-msk")]
mod tokens;

use super::Error;
use crate::Sasl;
use std::{borrow::Cow, collections::BTreeMap};
#[cfg(feature = "aws-msk")]
use tokens::login;
use transport::settings::selects_msk_login;

type Settings = BTreeMap<String, String>;

const JAAS: &str = "sasl.jaas.config";
const MECHANISM_KEYS: [&str; 2] = ["sasl.mechanism", "sasl.mechanisms"];

/// If the settings ask for this login, writes it to `sasl`. Returns the settings that remain.
pub(super) fn translate<'a>(
    settings: &'a Settings,
    sasl: &mut Option<Sasl>,
) -> Result<Cow<'a, Settings>, Error> {
    let is_selected = settings
        .iter()
        .any(|(key, value)| key != JAAS && selects_msk_login(key, value));
    // A connector can choose another mechanism, and still inherit the handler of its worker.
    let mechanism = MECHANISM_KEYS.iter().find_map(|key| settings.get(*key));
    let has_tokens = mechanism.is_some_and(|name| {
        matches!(
            &*name.trim().to_ascii_uppercase(),
            "AWS_MSK_IAM" | "OAUTHBEARER"
        )
    });
    if !is_selected || !has_tokens {
        return Ok(Cow::Borrowed(settings));
    }
    if !settings.contains_key("security.protocol") {
        let because = ", because Amazon MSK needs `SASL_SSL`".to_owned();
        return Err(Error::Missing {
            key: "security.protocol",
            because,
        });
    }

    let mut rest = settings.clone();
    *sasl = Some(login(rest.remove(JAAS).as_deref())?);
    for name in MECHANISM_KEYS {
        rest.entry(name.to_owned())
            .and_modify(|value| "OAUTHBEARER".clone_into(value));
    }
    Ok(Cow::Owned(rest))
}

#[cfg(not(feature = "aws-msk"))]
fn login(_jaas: Option<&str>) -> Result<Sasl, Error> {
    Err(Error::BadValue {
        key: "sasl.mechanism".to_owned(),
        value: "AWS_MSK_IAM".to_owned(),
        expected: "another mechanism, or a build with the feature `aws-msk`".to_owned(),
    })
}
