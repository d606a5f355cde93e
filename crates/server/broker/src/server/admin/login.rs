//! The users of the admin port: those of the node's own listeners with SASL, with the rights that
//! its authorizer gives them.
//!
//! The other HTTP ports ask a broker over the network. This one runs both sides of the same SASL
//! exchange in the process, so it also works on a node that is only a controller.
use super::NodeStatus;
use crate::context::{
    NodeContext,
    principal::Principal,
    security::{
        exchange::{Exchange, ExchangeOutcome, FailureKind, Login},
        mechanisms::EnabledMechanism,
    },
};
use config::ServerConfig;
use security::{
    Client, Mechanism,
    acl::{self, CLUSTER_NAME, ResourceType},
};
use std::{net::Ipv4Addr, sync::Arc};
use web::{
    Account, Authenticator, Credentials, LoginError, LoginFuture, Operation, Operations, Resource,
};

#[derive(Debug)]
pub(super) struct NodeUsers(Arc<NodeStatus>);

struct NodeAccount {
    node: Arc<NodeContext>,
    principal: Principal,
}

impl NodeUsers {
    /// Returns `None` if no listener has SASL.
    pub(super) fn of(
        config: &ServerConfig,
        status: &Arc<NodeStatus>,
    ) -> Option<Box<dyn Authenticator>> {
        let mut protocols = config
            .listeners
            .iter()
            .filter_map(|listener| config.protocol_of(&listener.name));
        protocols
            .any(|protocol| protocol.has_sasl())
            .then(|| Box::new(Self(status.clone())) as _)
    }
}

impl Authenticator for NodeUsers {
    fn log_in<'a>(&'a self, credentials: &'a Credentials) -> LoginFuture<'a, Arc<dyn Account>> {
        Box::pin(async move {
            let not_running = || LoginError::Unavailable("the node starts or stops".to_owned());
            let services = self
                .0
                .services
                .get()
                .filter(|services| services.node.is_running());
            let node = &services.ok_or_else(not_running)?.node;
            let listeners = node
                .security
                .listeners()
                .iter()
                .filter(|listener| listener.is_served);
            let mechanisms: Vec<_> = listeners
                .filter_map(|listener| listener.mechanisms())
                .collect();

            let mut failure = LoginError::Refused;
            for enabled in mechanisms.iter().flat_map(|mechanisms| &mechanisms.enabled) {
                match exchange(node, enabled, credentials).await {
                    Some(Ok(Login { principal, .. })) => {
                        let node = node.clone();
                        return Ok(Arc::new(NodeAccount { node, principal }) as Arc<dyn Account>);
                    }
                    Some(Err(FailureKind::Outage)) => {
                        failure = LoginError::Unavailable("LDAP is not available".to_owned());
                    }
                    _ => {}
                }
            }
            Err(failure)
        })
    }
}

/// Returns `None` if the mechanism cannot send these credentials.
async fn exchange(
    node: &NodeContext,
    enabled: &Arc<EnabledMechanism>,
    credentials: &Credentials,
) -> Option<Result<Login, FailureKind>> {
    let nonce = format!("{:032x}", rand::random::<u128>());
    let started = match (enabled.mechanism.parse::<Mechanism>().ok()?, credentials) {
        (Mechanism::Plain, Credentials::Password { user, password }) => {
            Client::plain(user, password)
        }
        (Mechanism::Scram(hash), Credentials::Password { user, password }) => {
            Client::scram(hash, user, password, nonce, false)
        }
        (Mechanism::Scram(hash), Credentials::DelegationToken { id, hmac }) => {
            Client::scram(hash, id, hmac, nonce, true)
        }
        (Mechanism::OauthBearer, Credentials::BearerToken(token)) => {
            Client::oauthbearer(token, &Default::default())
        }
        _ => return None,
    };

    let (mut message, mut client) = started.ok()?;
    let mut server = Exchange::new(enabled.clone());
    loop {
        let (challenge, next) = match server.respond(&message, &node.image(), node.now_ms()).await {
            Ok(ExchangeOutcome::Done(_, login)) => return Some(Ok(login)),
            Ok(ExchangeOutcome::Challenge(challenge, next)) => (challenge, next),
            Err(failure) => return Some(Err(failure.kind)),
        };
        // The iterations of SCRAM must not hold up the probes.
        let (response, advanced) =
            tokio::task::spawn_blocking(move || (client.respond(&challenge), client))
                .await
                .ok()?;
        (message, client, server) = (response.ok()??, advanced, *next);
    }
}

impl Account for NodeAccount {
    fn principal(&self) -> Option<&str> {
        Some(self.principal.as_str())
    }

    fn operations<'a>(&'a self, resources: &'a [Resource]) -> LoginFuture<'a, Vec<Operations>> {
        let image = self.node.image();
        // As on the other ports, the host of an ACL means the HTTP server and not the caller.
        let subject = self.principal.at(Ipv4Addr::LOCALHOST.into());
        let is_allowed = |operation| {
            self.node.access_control.as_ref().is_none_or(|control| {
                let acls = image.acl_index();
                control
                    .authorizer
                    .authorize_member(
                        acls,
                        subject,
                        operation,
                        ResourceType::Cluster,
                        CLUSTER_NAME,
                    )
                    .is_allowed()
            })
        };

        let known = [
            (acl::Operation::Describe, Operation::Describe),
            (acl::Operation::Alter, Operation::Alter),
        ];
        let of_cluster = known
            .into_iter()
            .filter(|(operation, _)| is_allowed(*operation))
            .map(|(_, it)| it)
            .collect();
        let operations = |resource| {
            if resource == &Resource::Cluster {
                of_cluster
            } else {
                Operations::NONE
            }
        };
        Box::pin(std::future::ready(Ok(resources
            .iter()
            .map(operations)
            .collect())))
    }
}
