//! Who sends a request.
use protocol::principal::DefaultPrincipalData;
use std::net::IpAddr;
use wire::Text;

const USER: &str = "User";
const ANONYMOUS: &str = "User:ANONYMOUS";

/// The identity of a client, such as `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Principal {
    pub principal_type: Text,
    pub name: Text,
    /// Whether the client has authenticated with a delegation token of this principal.
    pub is_token: bool,
    /// Type and name, as ACLs have them.
    text: Text,
}

impl Principal {
    /// A client that has not authenticated.
    pub(crate) fn anonymous() -> Self {
        let (principal_type, name) = (Text::from_static(USER), Text::from_static("ANONYMOUS"));
        Self { principal_type, name, is_token: false, text: Text::from_static(ANONYMOUS) }
    }

    pub(crate) fn user(name: &str) -> Self {
        Self::new(USER, name)
    }

    /// Reads `TYPE:NAME`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.split_once(':').map(|(principal_type, name)| Self::new(principal_type, name))
    }

    fn new(principal_type: &str, name: &str) -> Self {
        Self {
            principal_type: Text::copy_from(principal_type),
            name: Text::copy_from(name),
            is_token: false,
            text: format!("{principal_type}:{name}").into(),
        }
    }

    /// The same principal, authenticated with a delegation token.
    pub(crate) fn by_token(self) -> Self {
        Self { is_token: true, ..self }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        self.as_str() == ANONYMOUS
    }
}

impl From<&Principal> for DefaultPrincipalData {
    fn from(principal: &Principal) -> Self {
        Self {
            r#type: principal.principal_type.clone(),
            name: principal.name.clone(),
            token_authenticated: principal.is_token,
        }
    }
}

impl From<DefaultPrincipalData> for Principal {
    fn from(data: DefaultPrincipalData) -> Self {
        Self { is_token: data.token_authenticated, ..Self::new(&data.r#type, &data.name) }
    }
}

/// The client on whose behalf a request goes to the controller (KIP-590).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Requester<'a> {
    pub principal: &'a Principal,
    pub address: IpAddr,
}
