//! Sends requests to the leading controller when that is another node.
//!
//! Like Kafka's brokers, it repeats a request until a leading controller has answered it, or the
//! time is over. So the controller may see a request twice.
use crate::context::{NodeContext, principal::Requester};
use bytes::Bytes;
use protocol::{
    AddRaftVoterResponse, AllocateProducerIdsResponse, AlterPartitionReassignmentsResponse,
    AlterPartitionResponse, ApiKey, AssignReplicasToDirsResponse, BrokerHeartbeatResponse,
    BrokerRegistrationResponse, ControllerRegistrationResponse, CreateTopicsResponse,
    EnvelopeRequest, EnvelopeResponse, ErrorCode, IncrementalAlterConfigsResponse,
    RemoveRaftVoterResponse, Request, decode_response, encode_request,
};
use quorum::{ControllerAt, Error, MetadataFeed};
use std::{collections::BTreeMap, net::IpAddr, time::Duration};
use transport::{Backoff, Chain, Config, Dialer, Peers, Purpose};
use wire::Text;

/// Bytes in front of a frame that say how long it is.
const LENGTH_PREFIX: usize = 4;
/// Pauses between attempts to connect to a controller.
const RECONNECT: Backoff = Backoff {
    initial: Duration::from_millis(50),
    max: Duration::from_secs(1),
};
/// How long to wait for another leader before the same controller is asked again.
const RETRY: Duration = Duration::from_millis(100);

/// A response that says for the whole request whether it was refused.
pub(crate) trait TopLevelError {
    fn error_code(&self) -> ErrorCode;
}

macro_rules! top_level_errors {
    ($($response:ty),+) => {$(
        impl TopLevelError for $response {
            fn error_code(&self) -> ErrorCode {
                ErrorCode(self.error_code)
            }
        }
    )+};
}

top_level_errors!(
    AddRaftVoterResponse,
    AllocateProducerIdsResponse,
    AlterPartitionReassignmentsResponse,
    AlterPartitionResponse,
    AssignReplicasToDirsResponse,
    BrokerHeartbeatResponse,
    BrokerRegistrationResponse,
    ControllerRegistrationResponse,
    EnvelopeResponse,
    RemoveRaftVoterResponse
);

/// A controller that does not lead says so for each topic.
impl TopLevelError for CreateTopicsResponse {
    fn error_code(&self) -> ErrorCode {
        let code = self.topics.first().map(|topic| ErrorCode(topic.error_code));
        code.filter(|code| *code == ErrorCode::NOT_CONTROLLER)
            .unwrap_or(ErrorCode::NONE)
    }
}

/// A controller that does not lead says so for each resource.
impl TopLevelError for IncrementalAlterConfigsResponse {
    fn error_code(&self) -> ErrorCode {
        let code = self.responses.first().map(|it| ErrorCode(it.error_code));
        code.filter(|code| *code == ErrorCode::NOT_CONTROLLER)
            .unwrap_or(ErrorCode::NONE)
    }
}

/// All other errors go to the caller with their details.
impl TopLevelError for undo::UndoResponse {
    fn error_code(&self) -> ErrorCode {
        match self.code() {
            ErrorCode::NOT_CONTROLLER => ErrorCode::NOT_CONTROLLER,
            _ => ErrorCode::NONE,
        }
    }
}

#[derive(Debug)]
pub(crate) struct RemoteController {
    feed: MetadataFeed,
    peers: Peers,
    client_id: Text,
    /// `request.timeout.ms`
    timeout: Duration,
    /// Half of `broker.session.timeout.ms`, so that a heartbeat that nobody answers is not the last
    /// one.
    heartbeat_timeout: Duration,
}

impl RemoteController {
    pub(crate) fn new(node: &NodeContext) -> Self {
        let config = &node.config;
        let network = node.host.network.clone();
        let client_id = format!("broker-{}", config.node.node_id);
        let timeout = config.node.request_timeout_ms;
        let connections = Config {
            client_id: client_id.clone(),
            request_timeout: timeout,
            network,
            ..Config::default()
        };
        let dialer = Dialer::with_credentials(connections, node.security.to_controllers.clone());
        Self {
            feed: node.metadata.clone(),
            peers: Peers::new(dialer, RECONNECT).in_cluster(&node.cluster_id),
            client_id: client_id.into(),
            timeout,
            heartbeat_timeout: config.node.broker_session_timeout_ms / 2,
        }
    }

    /// Sends a request of this broker.
    pub(crate) async fn request<R: Request>(
        &self,
        purpose: Purpose,
        request: &R,
    ) -> Result<R::Response, Error>
    where
        R::Response: TopLevelError,
    {
        let timeout = match purpose {
            Purpose::Heartbeat => self.heartbeat_timeout,
            _ => self.timeout,
        };
        let mut last_failure = None;
        let answered =
            tokio::time::timeout(timeout, self.repeat(purpose, request, &mut last_failure)).await;
        let response = match answered {
            Ok(answered) => answered?,
            Err(_) => return Err(last_failure.unwrap_or(Error::NoLeader)),
        };

        match response.error_code() {
            ErrorCode::NONE => Ok(response),
            code => Err(Error::Refused {
                code,
                message: None,
            }),
        }
    }

    /// Sends a client's request in an Envelope, so that the controller knows whose it is (KIP-590).
    pub(crate) async fn forward<R: Request>(
        &self,
        requester: Requester<'_>,
        request: &R,
        version: i16,
    ) -> Result<R::Response, Error> {
        let frame = encode_request(0, Some(self.client_id.clone()), request, version);
        let frame = frame.map_err(|error| malformed(&error))?;
        // A new voter must catch up first. Changes of in-sync replicas must not wait behind that.
        let is_slow = matches!(R::KEY, ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter);
        let purpose = if is_slow {
            Purpose::Coordinator
        } else {
            Purpose::Control
        };
        let response = self.forward_frame(requester, purpose, frame).await?;
        decode_response::<R>(response, version)
            .map(|(_, response)| response)
            .map_err(|error| malformed(&error))
    }

    async fn forward_frame(
        &self,
        requester: Requester<'_>,
        purpose: Purpose,
        frame: Vec<Bytes>,
    ) -> Result<Bytes, Error> {
        let envelope = EnvelopeRequest {
            request_data: Bytes::from(frame.concat()).slice(LENGTH_PREFIX..),
            request_principal: Some(requester.principal.encode()),
            client_host_address: match requester.address.to_canonical() {
                IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
                IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
            },
        };
        Ok(self
            .request(purpose, &envelope)
            .await?
            .response_data
            .unwrap_or_default())
    }

    async fn repeat<R: Request>(
        &self,
        purpose: Purpose,
        request: &R,
        last_failure: &mut Option<Error>,
    ) -> Result<R::Response, Error>
    where
        R::Response: TopLevelError,
    {
        loop {
            let Some(controller) = self.feed.other_controller(None).await else {
                return Err(Error::Stopped);
            };
            let response = tokio::select! {
                biased;
                response = self.send(&controller, purpose, request) => response,
                // The one that was asked leads no more, and may never answer.
                _ = self.feed.other_controller(Some(&controller)) => continue,
            };

            match response {
                Ok(response) if response.error_code() != ErrorCode::NOT_CONTROLLER => {
                    return Ok(response);
                }
                Ok(_) => {
                    self.peers.reconnect(controller.id, purpose);
                    *last_failure = Some(Error::NotLeader { leader: None });
                }
                Err(error) if error.is_retriable() => {
                    tracing::debug!(controller = %controller.id, error = %Chain(&error), "the controller does not respond");
                    *last_failure = Some(error.into());
                }
                Err(error) => return Err(error.into()),
            }

            // Another leader ends the pause.
            let _ =
                tokio::time::timeout(RETRY, self.feed.other_controller(Some(&controller))).await;
        }
    }

    async fn send<R: Request>(
        &self,
        controller: &ControllerAt,
        purpose: Purpose,
        request: &R,
    ) -> Result<R::Response, transport::Error> {
        self.peers.set_addresses(BTreeMap::from([(
            controller.id,
            controller.address.clone(),
        )]));
        self.peers.request(controller.id, purpose, request).await
    }
}

fn malformed(error: &dyn std::error::Error) -> Error {
    let message = Some(format!("the request cannot be forwarded: {error}"));
    Error::Refused {
        code: ErrorCode::UNKNOWN_SERVER_ERROR,
        message,
    }
}
