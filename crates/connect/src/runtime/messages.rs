//! What programs and the REST API ask of the task that owns a worker's state, in both modes.

use super::worker::EndSignal;
use crate::{
    Result,
    herder::{Connector, Herder, Refusal, Request},
};
use tokio::sync::{mpsc, oneshot};

pub(crate) type Inspection = Box<dyn FnOnce(&Herder) + Send>;

pub(crate) enum Message {
    Request(Request, oneshot::Sender<Result<Option<Connector>, Refusal>>),
    Inspection(Inspection),
    /// Asks for the ends of tasks that were told to stop.
    Ends(String, oneshot::Sender<Vec<EndSignal>>),
    Stop(oneshot::Sender<()>),
}

/// Sends a message with a channel for its response, and waits for that.
pub(crate) async fn ask<M, T>(
    inbox: &mpsc::Sender<M>,
    message: impl FnOnce(oneshot::Sender<T>) -> M,
) -> Result<T, Problem> {
    let stopped = || Problem::Failed("the worker has stopped".to_owned());
    let (sender, response) = oneshot::channel();
    inbox.send(message(sender)).await.map_err(|_| stopped())?;
    response.await.map_err(|_| stopped())
}

/// Why a request was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The request itself is wrong.
    #[error("{0}")]
    Invalid(String),
    /// It is about something that does not exist.
    #[error("{0}")]
    Unknown(String),
    /// It does not fit what there is.
    #[error("{0}")]
    Conflict(String),
    /// The request is right, but something else went wrong.
    #[error("{0}")]
    Failed(String),
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let text = refusal.to_string();
        match refusal {
            Refusal::Exists(_) => Self::Conflict(text),
            Refusal::UnknownConnector(_) | Refusal::UnknownTask(_) => Self::Unknown(text),
            Refusal::Rebalancing => Self::Conflict(text),
            Refusal::Failed(_) => Self::Failed(text),
        }
    }
}
