//! The TLS versions and cipher suites that a side offers.
use rustls::{
    SupportedCipherSuite, SupportedProtocolVersion,
    crypto::{CryptoProvider, ring},
    version::{TLS12, TLS13},
};
use std::{env, sync::Arc};

/// Returns the cryptography of every TLS connection.
#[doc(hidden)]
#[expect(
    deprecated,
    reason = "rustls warns that `ring` has no post-quantum algorithms"
)]
pub fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}

/// TLS versions and cipher suites. The default has TLS 1.2 and 1.3 with AES-GCM and ChaCha20.
#[derive(Clone, Debug)]
pub struct Algorithms {
    pub(super) provider: Arc<CryptoProvider>,
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
    pub(super) is_strict: bool,
}

/// Settings leave no version or cipher suite that can be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NoAlgorithm {
    /// All of these versions are too old or unknown.
    #[error("`ssl.enabled.protocols` cannot be `{0}`: expected a list with TLSv1.2 or TLSv1.3")]
    Version(String),
    /// None of the cipher suites exists for an enabled version.
    #[error("`ssl.cipher.suites` cannot be `{given}`: expected a list with one of {supported}")]
    CipherSuite {
        /// The value of the setting.
        given: String,
        /// The cipher suites of the enabled versions.
        supported: String,
    },
}

impl Default for Algorithms {
    fn default() -> Self {
        Self {
            provider: Arc::new(crypto_provider()),
            versions: vec![&TLS13, &TLS12],
            is_strict: is_process_strict(),
        }
    }
}

impl Algorithms {
    /// Keeps those that `ssl.enabled.protocols` and `ssl.cipher.suites` name. An empty list keeps
    /// all.
    pub fn only(protocols: &[String], cipher_suites: &[String]) -> Result<Self, NoAlgorithm> {
        let has = |list: &[String], name: &str| {
            list.is_empty() || list.iter().any(|listed| listed.eq_ignore_ascii_case(name))
        };
        let versions = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter();
        let mut versions: Vec<_> = versions
            .filter(|(name, _)| has(protocols, name))
            .map(|(_, version)| version)
            .collect();
        if versions.is_empty() {
            return Err(NoAlgorithm::Version(protocols.join(",")));
        }

        let mut provider = crypto_provider();
        provider
            .cipher_suites
            .retain(|suite| versions.contains(&suite.version()));

        let supported: Vec<_> = provider.cipher_suites.iter().map(iana_name).collect();
        provider
            .cipher_suites
            .retain(|suite| has(cipher_suites, &iana_name(suite)));
        versions.retain(|version| {
            provider
                .cipher_suites
                .iter()
                .any(|suite| suite.version() == *version)
        });
        if versions.is_empty() {
            let given = cipher_suites.join(",");
            let supported = supported.join(", ");
            return Err(NoAlgorithm::CipherSuite { given, supported });
        }

        Ok(Self {
            provider: Arc::new(provider),
            versions,
            is_strict: is_process_strict(),
        })
    }

    /// Accepts only the certificates that rustls accepts, without the exceptions that Java makes.
    /// The variable `MAINSTEM_TLS_STRICT=true` does this for a whole process.
    #[must_use]
    pub fn strict(self) -> Self {
        Self {
            is_strict: true,
            ..self
        }
    }
}

/// A mistyped value must not leave the exceptions on.
fn is_process_strict() -> bool {
    env::var_os("MAINSTEM_TLS_STRICT").is_some_and(|value| {
        !["", "0", "false"]
            .iter()
            .any(|off| value.eq_ignore_ascii_case(off))
    })
}

fn iana_name(suite: &SupportedCipherSuite) -> String {
    suite
        .suite()
        .as_str()
        .unwrap_or_default()
        .replace("TLS13_", "TLS_")
}
