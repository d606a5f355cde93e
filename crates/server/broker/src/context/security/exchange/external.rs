//! The logins whose users are kept outside the cluster: by Kerberos, and in a directory.
use super::{Exchange, ExchangeOutcome, Failure, FailureKind, Login, Pending};
use crate::context::{
    principal::Principal,
    read_threads::on_read_thread,
    security::{
        directory::{self, Directory},
        kerberos::{Accepted, Acceptor, KerberosVerifier},
        lookups::is_reserved,
        mechanisms::EnabledMechanism,
    },
};
use ::metadata::MetadataImage;
use security::{Mechanism, acl::Identity, plain};
use std::{collections::BTreeMap, sync::Arc};

pub(super) async fn verify_ticket(
    enabled: Arc<EnabledMechanism>,
    verifier: Arc<KerberosVerifier>,
    earlier: Option<Acceptor>,
    message: &[u8],
    image: &MetadataImage,
) -> Result<ExchangeOutcome, Failure> {
    let (keys, message) = (verifier.clone(), message.to_vec());
    let accepted = on_read_thread(move || keys.respond(earlier, &message)).await;

    let name = match accepted {
        Ok(Accepted::User(name)) => name,
        Ok(Accepted::Challenge(challenge, acceptor)) => {
            let pending = Some(Pending::Gssapi(acceptor));
            return Ok(ExchangeOutcome::Challenge(
                challenge,
                Box::new(Exchange { enabled, pending }),
            ));
        }
        Err(error) => {
            return Err(Failure::invalid_credentials(
                enabled.mechanism,
                String::new(),
                error.to_string(),
            ));
        }
    };

    // Replication must not depend on the directory.
    let mut identity = Identity::new(format!("User:{name}"), &[]);
    if let Some(directory) = enabled.directory.as_ref()
        && directory.serves(enabled.mechanism)
        && !verifier.is_node(&name)
    {
        match directory.look_up(&name, None).await {
            Ok(user) if user.principal == identity.principal => identity.groups = user.groups,
            Ok(user) => {
                // Active Directory gives a ticket for any spelling, and a denial has only one.
                let spelled = user.principal.strip_prefix("User:").unwrap_or_default();
                if is_reserved(spelled, image) || verifier.is_node(spelled) {
                    let reason = format!("the cluster has a user `{spelled}` of its own");
                    return Err(failure(
                        enabled.mechanism,
                        name,
                        &directory::Error::Refused(reason),
                    ));
                }
                identity = user;
            }
            Err(directory::Error::UnknownUser) => {}
            Err(error) => return Err(failure(enabled.mechanism, name, &error)),
        }
    }
    Ok(done(identity.into()))
}

/// Returns the directory that has the password of this name, if any can have it.
pub(super) fn directory_for<'a>(
    enabled: &'a EnabledMechanism,
    name: &str,
    image: &MetadataImage,
) -> Option<&'a Arc<Directory>> {
    let directory = enabled.directory.as_ref()?;
    (directory.serves(Mechanism::Plain.name()) && !is_reserved(name, image)).then_some(directory)
}

pub(super) async fn verify_password(
    directory: &Arc<Directory>,
    credentials: plain::Credentials,
    local_users: &BTreeMap<String, String>,
    image: &MetadataImage,
) -> Result<ExchangeOutcome, Failure> {
    let found = directory
        .look_up(&credentials.username, Some(credentials.reveal_password()))
        .await;

    let error = match found.map(Principal::from) {
        Ok(user) if is_reserved(&user.name, image) || local_users.contains_key(&*user.name) => {
            directory::Error::Refused(format!("the cluster has a user `{}` of its own", user.name))
        }
        Ok(user) => return Ok(done(user)),
        Err(error) => error,
    };
    Err(failure(
        Mechanism::Plain.name(),
        credentials.username,
        &error,
    ))
}

fn done(principal: Principal) -> ExchangeOutcome {
    ExchangeOutcome::Done(
        Vec::new(),
        Login {
            principal,
            expires_ms: None,
        },
    )
}

fn failure(mechanism: &str, name: String, error: &directory::Error) -> Failure {
    let mut failure = Failure::invalid_credentials(mechanism, name, error.to_string());
    if let directory::Error::Unavailable(_) = error {
        failure.kind = FailureKind::Outage;
    }
    failure
}
