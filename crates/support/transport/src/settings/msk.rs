//! Recognises the settings with which Java's clients log in to Amazon MSK with IAM.
use crate::sasl::Jaas;

pub(super) const CLIENT_HANDLER: &str = "software.amazon.msk.auth.iam.IAMClientCallbackHandler";
pub(super) const OAUTH_HANDLER: &str =
    "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";

/// Whether a setting asks for the login with IAM, or chooses its role. The key can have any prefix.
pub fn selects_msk_login(key: &str, value: &str) -> bool {
    let is = |word: &str| value.trim().eq_ignore_ascii_case(word);
    if key.ends_with("sasl.mechanism") || key.ends_with("sasl.mechanisms") {
        return is("AWS_MSK_IAM");
    }
    if key.ends_with("sasl.jaas.config") {
        let is_for_aws = |jaas: Jaas| {
            jaas.module == "IAMLoginModule"
                || jaas.options.keys().any(|name| name.starts_with("aws"))
        };
        return Jaas::parse(value.trim()).is_ok_and(is_for_aws);
    }
    key.ends_with(".callback.handler.class") && (is(CLIENT_HANDLER) || is(OAUTH_HANDLER))
}
