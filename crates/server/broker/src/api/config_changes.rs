//! What both ways of altering settings share: which resources the controller decides.
use crate::{
    cluster::dynamic_config,
    context::{NodeContext, config_view::to_properties},
};
use ::metadata::{ConfigResource, ConfigResourceType};
use config::Properties;
use protocol::ErrorCode;
use wire::Text;

#[derive(Clone, Debug)]
pub(crate) struct ResourceError {
    pub code: ErrorCode,
    pub message: String,
}

/// Rejects settings of other brokers: whether a value is acceptable is for that broker to say.
/// Tries this broker's settings of TLS and SASL as `change` leaves them.
pub(crate) fn check_broker(
    node: &NodeContext,
    resource_type: i8,
    name: &Text,
    change: &dyn Fn(&mut Properties),
) -> Result<(), ResourceError> {
    let invalid = |message| ResourceError {
        code: ErrorCode::INVALID_REQUEST,
        message,
    };
    if resource_type != ConfigResourceType::Broker.to_wire() || name.is_empty() {
        return Ok(());
    }
    if **name != *node.node_id.to_string() {
        return Err(invalid(format!("broker `{name}` is not registered")));
    }
    if node.security.listeners().is_empty() {
        return Ok(());
    }

    let stored = node
        .image()
        .config(&ConfigResource::broker(node.node_id))
        .map(to_properties)
        .unwrap_or_default();
    let mut own = stored.clone();
    change(&mut own);
    dynamic_config::check_security(node, &own, &stored).map_err(invalid)
}

/// Answers for each resource in the order of the request. Those that `answer_here` has no answer
/// for go to the controller, all of them in one request.
pub(crate) async fn answer_each<Resource, Response>(
    resources: Vec<Resource>,
    answer_here: impl Fn(&Resource) -> Option<Response>,
    ask: impl AsyncFnOnce(Vec<Resource>) -> Vec<Response>,
) -> Vec<Response> {
    let here: Vec<Option<Response>> = resources.iter().map(answer_here).collect();
    let others: Vec<Resource> = resources
        .into_iter()
        .zip(&here)
        .filter(|(_, here)| here.is_none())
        .map(|(resource, _)| resource)
        .collect();
    let mut answered = match others.is_empty() {
        true => Vec::new(),
        false => ask(others).await,
    }
    .into_iter();
    let mut answered = || {
        answered
            .next()
            .expect("there is a response for each resource")
    };
    here.into_iter()
        .map(|here| here.unwrap_or_else(&mut answered))
        .collect()
}
