//! The settings of single sign-on.
use crate::login::{Provider, ProviderSettings};
use client::Tls;
use config::{
    Properties,
    policy::{Policy, Refusal},
};
use web::Url;

pub(super) const ISSUER: &str = "mainstem.console.oidc.issuer";
const CLIENT_ID: &str = "mainstem.console.oidc.client.id";
pub(super) const CLIENT_SECRET: &str = "mainstem.console.oidc.client.secret";
const SCOPE: &str = "mainstem.console.oidc.scope";
/// The name of a parameter of the authorization request follows it.
const PARAMETER_PREFIX: &str = "mainstem.console.oidc.parameter.";
const CONSOLE_URL: &str = "mainstem.console.oidc.console.url";
const PREFIX: &str = "mainstem.console.oidc.";
/// What the flow itself decides.
const OWN_PARAMETERS: [&str; 9] = [
    "client_id",
    "code_challenge",
    "code_challenge_method",
    "nonce",
    "redirect_uri",
    "response_mode",
    "response_type",
    "scope",
    "state",
];

pub(super) fn policy() -> Policy {
    let policy = Policy::new().obey([ISSUER, CLIENT_ID, CLIENT_SECRET, SCOPE, CONSOLE_URL]);
    policy.obey([format!("{PARAMETER_PREFIX}*")])
}

/// Returns the provider, if a setting asks for one.
pub(super) fn read(settings: &Properties, tls: &Tls) -> Result<Option<Provider>, Refusal> {
    if !settings.keys().any(|key| key.starts_with(PREFIX)) {
        return Ok(None);
    }
    let value = |key: &str| {
        settings
            .get(key)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    };
    let required = |key: &str, what: &str| {
        value(key).ok_or_else(|| Refusal::new(key, "", format!("single sign-on needs {what}")))
    };
    let url = |key: &str, what: &str| {
        let text = required(key, what)?;
        let refuse = |reason: &str| Refusal::new(key, &web::without_credentials(text), reason);
        let url = Url::parse(text).map_err(|error| refuse(error.reason()))?;
        match url.credentials().is_none() && text.bytes().all(|byte| byte.is_ascii_graphic()) {
            true => Ok(text.trim_end_matches('/').to_owned()),
            false => Err(refuse(
                "it must have only ASCII characters, no spaces and no password",
            )),
        }
    };

    let mut scopes: Vec<_> = value(SCOPE)
        .unwrap_or("profile")
        .split([' ', ','])
        .collect();
    scopes.retain(|scope| !["", "openid"].contains(scope));
    scopes.insert(0, "openid");

    let mut parameters = Vec::new();
    for (key, value) in settings {
        let Some(name) = key.strip_prefix(PARAMETER_PREFIX) else {
            continue;
        };
        if name.is_empty() || OWN_PARAMETERS.contains(&name) {
            return Err(Refusal::new(
                key,
                value,
                "the console sets this parameter itself",
            ));
        }
        parameters.push((name.to_owned(), value.trim().to_owned()));
    }

    Ok(Some(Provider::new(ProviderSettings {
        issuer: url(ISSUER, "the URL of the identity provider")?,
        client_id: required(CLIENT_ID, "the id of the console at the identity provider")?
            .to_owned(),
        client_secret: value(CLIENT_SECRET).map(str::to_owned),
        scope: scopes.join(" "),
        parameters,
        console_url: url(
            CONSOLE_URL,
            "the address that people open, such as https://console.example.com",
        )?,
        tls: tls.clone(),
    })))
}
