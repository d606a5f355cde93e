//! Pure: whom a client certificate stands for.

use super::{Credentials, principal_mapping::MappingRules};
use security::acl::Identity;
use transport::tls::Certificate;

/// The scheme of `Authorization` with which a proxy names the holder of a certificate.
pub(super) const SCHEME: &str = "Mainstem-Certificate ";

/// Turns certificates into users, in the same way for brokers and HTTP ports.
#[derive(Debug)]
pub struct CertificateUsers {
    rules: MappingRules,
    groups_attribute: String,
    proxies: Vec<String>,
}

impl CertificateUsers {
    /// Takes rules as in `ssl.principal.mapping.rules`, the attribute of the subject that names
    /// groups or an empty text, and the principals that may speak for others, with `;` between
    /// them.
    pub fn new(rules: &str, groups_attribute: &str, proxies: &str) -> Result<Self, String> {
        if !["", "OU", "O", "DC"].contains(&groups_attribute) {
            return Err(format!(
                "`groups.attribute` cannot be `{groups_attribute}`: expected OU, O or DC"
            ));
        }

        let proxies = proxies
            .split(';')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        let proxies: Vec<_> = proxies.map(str::to_owned).collect();
        if let Some(name) = proxies
            .iter()
            .find(|name| !name.starts_with("User:") || *name == "User:*")
        {
            return Err(format!(
                "`proxy.principals` cannot have `{name}`: expected one user, such as \
                 `User:CN=console`"
            ));
        }

        Ok(Self {
            rules: MappingRules::parse(rules)?,
            groups_attribute: groups_attribute.to_owned(),
            proxies,
        })
    }

    /// Returns the holder of a certificate that a handshake has verified.
    pub fn identify(&self, certificate: &Certificate) -> Result<Identity, String> {
        let groups = certificate
            .attributes
            .iter()
            .filter(|(keyword, _)| *keyword == self.groups_attribute);
        let groups: Vec<_> = groups.map(|(_, value)| value.as_str()).collect();
        Ok(Identity::new(
            format!("User:{}", self.rules.apply(&certificate.subject)?),
            &groups,
        ))
    }

    /// Whether the holder of a certificate with this principal may speak for any user.
    pub fn is_proxy(&self, principal: &str) -> bool {
        self.proxies.iter().any(|proxy| proxy == principal)
    }

    /// Returns the user of a request that has neither a password nor a token.
    pub(super) fn credentials(
        &self,
        certificate: &Certificate,
        header: Option<&str>,
    ) -> Result<Option<Credentials>, String> {
        certificate.check_key_usage()?;
        let holder = self.identify(certificate)?;
        let identity = match (
            header.and_then(|header| header.strip_prefix(SCHEME)),
            self.is_proxy(&holder.principal),
        ) {
            (Some(forwarded), true) => Identity::parse(forwarded),
            (Some(_), false) => {
                return Err(format!(
                    "{} may not speak for other users; add it to \
                     `mainstem.http.certificate.proxy.principals`",
                    holder.principal
                ));
            }
            // What a proxy passes on for a stranger must not get the proxy's own rights.
            (None, is_proxy) => (header.is_none() && !is_proxy).then_some(holder),
        };
        Ok(identity.map(Credentials::Certificate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    #[test]
    fn only_a_proxy_speaks_for_others_and_never_for_itself() {
        let users = CertificateUsers::new("RULE:^CN=(.*?),.*$/$1/", "OU", "User:console").unwrap();
        let credentials = |name: &str, header: Option<&str>| {
            let mut params = CertificateParams::default();
            params.distinguished_name = DistinguishedName::new();
            params
                .distinguished_name
                .push(DnType::OrganizationalUnitName, "shop,OU=root");
            params.distinguished_name.push(DnType::CommonName, name);
            let signed = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            users.credentials(&Certificate::parse(signed.der()).unwrap(), header)
        };

        let ann = Credentials::Certificate(Identity::new("User:ann".to_owned(), &["shop,OU=root"]));
        let header = ann.to_header();
        assert_eq!(Credentials::parse(&header), None);
        assert_eq!(credentials("ann", None), Ok(Some(ann.clone())));
        assert_eq!(credentials("console", Some(&header)), Ok(Some(ann)));
        assert_eq!(credentials("console", None), Ok(None));
        assert_eq!(credentials("ann", Some("Basic ?")), Ok(None));
        assert!(
            credentials("bob", Some(&header))
                .unwrap_err()
                .contains("User:bob may not speak")
        );
    }
}
