//! Makes the tokens of Amazon MSK: a URL that is presigned with SigV4, in Base64.
use super::{Error, JAAS};
use crate::{
    Sasl,
    sasl::{Jaas, Token, TokenFuture, TokenProvider},
};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use bucket::{
    aws::{Config, Provider, Role, Signer, configured_region},
    process_environment,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::OnceCell;

const LIFETIME: Duration = Duration::from_secs(900);
const NO_REGION: &str = "the broker's host name has no region of AWS; set `AWS_REGION`";
/// Options of the login module that only affect the logging and the retries of Amazon's library.
const TUNING_OPTIONS: [&str; 3] = ["awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs"];

#[derive(Debug)]
struct MskTokens {
    config: Config,
    profile: Option<String>,
    /// The region and its signer. The first broker's address decides.
    signer: OnceCell<(String, Signer)>,
}

/// Reads the options of Amazon's login module.
pub(super) fn login(jaas: Option<&str>) -> Result<Sasl, Error> {
    let bad = |value: &str, expected: String| Error::BadValue {
        key: JAAS.to_owned(),
        value: value.to_owned(),
        expected,
    };
    let mut options = match jaas {
        Some(text) => {
            Jaas::parse(text.trim())
                .map_err(|expected| bad("[hidden]", expected))?
                .options
        }
        None => BTreeMap::new(),
    };

    let mut config = Config::default();
    let profile = options.remove("awsProfileName");
    config
        .providers
        .extend(profile.as_ref().map(|_| Provider::Profile));
    if let Some(arn) = options.remove("awsRoleArn") {
        config.role = Some(Role {
            arn,
            session_name: options.remove("awsRoleSessionName"),
            external_id: options.remove("awsRoleExternalId"),
        });
        config.keys = [
            "awsRoleAccessKeyId",
            "awsRoleSecretAccessKey",
            "awsRoleSessionToken",
        ]
        .map(|name| options.remove(name));
    }
    if config.keys[0].is_some() {
        config.providers = vec![Provider::Keys];
    }
    if options.remove("awsStsRegion").is_some() {
        tracing::warn!(
            "`awsStsRegion` has no effect: a role is assumed in the cluster's region, or at `AWS_ENDPOINT_URL_STS`"
        );
    }

    if let Some(unknown) = options
        .keys()
        .find(|name| !TUNING_OPTIONS.contains(&name.as_str()))
    {
        return Err(bad(
            unknown,
            "only `awsProfileName`, or `awsRoleArn` with the options of that role".to_owned(),
        ));
    }
    Ok(Sasl::OauthBearer(Arc::new(MskTokens {
        config,
        profile,
        signer: OnceCell::new(),
    })))
}

impl MskTokens {
    fn new_signer(&self, address: &str) -> Result<(String, Signer), crate::BoxError> {
        let environment = |name: &str| {
            let profile = self.profile.clone().filter(|_| name == "AWS_PROFILE");
            profile.or_else(|| process_environment(name))
        };
        let region = region_of(address)
            .map(str::to_owned)
            .or_else(|| configured_region(&environment))
            .ok_or(NO_REGION)?;
        let config = Config {
            region: region.clone(),
            ..self.config.clone()
        };
        Ok((region, Signer::new(&config, "kafka-cluster", &environment)?))
    }
}

impl TokenProvider for MskTokens {
    fn token(&self) -> TokenFuture<'_> {
        self.token_for("")
    }

    fn token_for<'a>(&'a self, address: &'a str) -> TokenFuture<'a> {
        Box::pin(async move {
            let (region, signer) = self
                .signer
                .get_or_try_init(|| async { self.new_signer(address) })
                .await?;
            let url =
                format!("https://kafka.{region}.amazonaws.com/?Action=kafka-cluster%3AConnect");
            let (signed, _expires_ms) = signer.presign(&url, LIFETIME).await?;

            // MSK wants to know the client, outside the signature.
            let version = env!("CARGO_PKG_VERSION");
            Ok(Token::new(BASE64_URL_SAFE_NO_PAD.encode(format!(
                "{signed}&User-Agent=mainstem%2F{version}"
            ))))
        })
    }

    fn has_own_timeout(&self) -> bool {
        true
    }
}

/// Finds the region in an address such as `b-1.shop.abc123.c2.kafka.eu-west-1.amazonaws.com:9098`.
fn region_of(address: &str) -> Option<&str> {
    let (host, _) = address.split_once(".amazonaws.com")?;
    let (service, region) = host.rsplit_once('.')?;
    let is_name = region
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    (is_name && service.rsplit('.').next()?.starts_with("kafka")).then_some(region)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_region_is_in_the_name_of_a_broker() {
        for (address, region) in [
            (
                "b-1.a.b.c2.kafka.eu-west-1.amazonaws.com:9098",
                Some("eu-west-1"),
            ),
            (
                "boot-a.c1.kafka-serverless.us-east-2.amazonaws.com:9098",
                Some("us-east-2"),
            ),
            (
                "b-1.a.b.c2.kafka.cn-north-1.amazonaws.com.cn:9098",
                Some("cn-north-1"),
            ),
            ("a.us-east-1.elb.amazonaws.com:9098", None),
            ("localhost:9092", None),
        ] {
            assert_eq!(region_of(address), region, "{address}");
        }
    }
}
