//! Who sends a request.
use bytes::Bytes;
use security::acl::{Identity, Member, Subject};
use std::{net::IpAddr, sync::Arc};
use wire::{Reader, Sink, Text};

const USER: &str = "User";
const ANONYMOUS: &str = "User:ANONYMOUS";
/// The version of Kafka's `DefaultPrincipalData`, which stands before it in an Envelope.
const ENVELOPE_VERSION: i16 = 0;
/// The tagged field that has the groups there. A controller that does not know it skips it.
const GROUPS_TAG: u32 = 10_000;

/// The identity of a client, such as `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Principal {
    pub principal_type: Text,
    pub name: Text,
    /// Whether the client has authenticated with a delegation token of this principal.
    pub is_token: bool,
    /// Type and name as ACLs have them, and the groups of the login.
    pub identity: Arc<Identity>,
}

impl Principal {
    /// A client that has not authenticated.
    pub(crate) fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    pub(crate) fn user(name: &str) -> Self {
        Self::new(USER, name)
    }

    /// Reads `TYPE:NAME`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.split_once(':')
            .map(|(principal_type, name)| Self::new(principal_type, name))
    }

    fn new(principal_type: &str, name: &str) -> Self {
        Identity::new(format!("{principal_type}:{name}"), &[]).into()
    }

    /// The same principal, authenticated with a delegation token.
    pub(crate) fn by_token(self) -> Self {
        Self {
            is_token: true,
            ..self
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.identity.principal
    }

    /// Returns what the authorizer needs to know of this client.
    pub(crate) fn at(&self, address: IpAddr) -> Member<'_> {
        Subject {
            principal: self.as_str(),
            address,
        }
        .in_groups(&self.identity.groups)
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        self.as_str() == ANONYMOUS
    }

    /// Writes the field `request_principal` of an Envelope.
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = [
            &ENVELOPE_VERSION.to_be_bytes()[..],
            &compact(&self.principal_type),
            &compact(&self.name),
        ]
        .concat();
        let has_groups = !self.identity.groups.is_empty();
        bytes.extend([u8::from(self.is_token), u8::from(has_groups)]);
        if has_groups {
            let field = self.identity.to_text();
            bytes.put_varint(GROUPS_TAG);
            bytes.put_varint(field.len() as u32);
            bytes.extend(field.as_bytes());
        }
        bytes.into()
    }

    /// Reads that field.
    pub(crate) fn decode(bytes: Bytes) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        reader
            .read_i16()
            .ok()
            .filter(|version| *version == ENVELOPE_VERSION)?;

        let plain = Self::new(
            &reader.read_string(true).ok()?,
            &reader.read_string(true).ok()?,
        );
        let is_token = reader.read_bool().ok()?;
        let mut principal = Some(plain);
        let read = reader.read_tagged_fields(|tag, field| {
            if tag == GROUPS_TAG {
                let text = field.take(field.remaining())?;
                principal = str::from_utf8(&text)
                    .ok()
                    .and_then(Identity::parse)
                    .map(Self::from);
            }
            Ok(tag == GROUPS_TAG)
        });
        read.ok().and(principal).map(|principal| Self {
            is_token,
            ..principal
        })
    }
}

fn compact(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.put_varint(text.len() as u32 + 1);
    bytes.extend(text.as_bytes());
    bytes
}

impl From<Identity> for Principal {
    fn from(identity: Identity) -> Self {
        let (principal_type, name) = identity.principal.split_once(':').unwrap_or_default();
        let principal_type = Text::copy_from(principal_type);
        let name = Text::copy_from(name);
        Self {
            principal_type,
            name,
            is_token: false,
            identity: Arc::new(identity),
        }
    }
}

/// The client on whose behalf a request goes to the controller (KIP-590).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Requester<'a> {
    pub principal: &'a Principal,
    pub address: IpAddr,
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{Message, principal::DefaultPrincipalData};

    #[test]
    fn an_envelope_has_the_groups_and_keeps_kafkas_format() {
        for groups in [&[][..], &["shop", &"x".repeat(300)]] {
            let principal =
                Principal::from(Identity::new("User:a:b".to_owned(), groups)).by_token();
            let mut reader = Reader::new(principal.encode().slice(2..));
            let data = DefaultPrincipalData::decode(&mut reader, ENVELOPE_VERSION).unwrap();
            assert_eq!(
                (&*data.name, data.token_authenticated, reader.remaining()),
                ("a:b", true, 0)
            );
            assert_eq!(Principal::decode(principal.encode()), Some(principal));
        }
    }
}
