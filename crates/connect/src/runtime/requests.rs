//! Passes SQL's `CHECK`, `REFRESH` and `FLUSH` to a running task, and its answer back.
//!
//! Such work can outlast any HTTP request. So the caller gives it an id, and asks again with that.

use crate::{Error, Result};
use connect_api::{
    managed::{Answer, PendingRequest, Requests, TableComparison, TableRequest},
    secrets::Secrets,
};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time::timeout};

const MAX_WAITING_REQUESTS: usize = 256;
const RESPONSE_TIME: Duration = Duration::from_secs(5);
/// A caller that has not asked again for so long has left.
const RETENTION: Duration = Duration::from_secs(60);

/// The way to one task. It outlives the task's restarts.
#[derive(Debug, Default)]
pub(crate) struct RequestQueue(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    task: Option<mpsc::Sender<PendingRequest>>,
    secrets: Secrets,
    /// By their ids, each with the time at which its caller last asked.
    unanswered: BTreeMap<String, (Answer, Instant)>,
}

impl RequestQueue {
    /// Returns the requests for a task that starts.
    pub(crate) fn open(&self, secrets: &Secrets) -> Requests {
        let (sender, requests) = mpsc::channel(MAX_WAITING_REQUESTS);
        let mut state = self.state();
        state.task = Some(sender);
        state.secrets = secrets.clone();
        requests
    }

    /// Returns `None` if the caller must ask again. The error is retriable if no task has the
    /// request.
    pub(crate) async fn ask(
        &self,
        id: String,
        request: TableRequest,
    ) -> Result<Option<Vec<TableComparison>>> {
        let mut answer = self.submit(&id, request)?;
        let Ok(outcome) = timeout(RESPONSE_TIME, &mut answer).await else {
            self.state().unanswered.insert(id, (answer, Instant::now()));
            return Ok(None);
        };

        let secrets = &self.state().secrets;
        let mut tables = outcome
            .map_err(|_| Error::retriable("the task has ended before its answer"))?
            .map_err(|error| Error::new(secrets.hide(&error.trace())))?;
        for error in tables.iter_mut().filter_map(|it| it.error.as_mut()) {
            *error = secrets.hide(error);
        }
        Ok(Some(tables))
    }

    fn submit(&self, id: &str, request: TableRequest) -> Result<Answer> {
        let mut state = self.state();
        state
            .unanswered
            .retain(|_, (_, asked)| asked.elapsed() < RETENTION);
        if let Some((answer, _)) = state.unanswered.remove(id) {
            return Ok(answer);
        }

        let (pending, answer) = PendingRequest::new(request);
        match state.task.as_ref().map(|task| task.try_send(pending)) {
            Some(Ok(())) => Ok(answer),
            _ => Err(Error::retriable("the task takes no requests now")),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
