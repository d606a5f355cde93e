//! Hands the rows of a subscription with moments to the thread of a connection.
use postgres_wire::{Event, Subscription, internal_error};
use query::{Result, Value};
use sql_statements::adhoc::control::Control;
use std::{fmt, sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// Rows that follow each other so closely go into one response.
const MIN_WAIT: Duration = Duration::from_millis(1);

pub(super) struct Changes {
    pub rows: mpsc::Receiver<Result<Vec<Value>>>,
    pub control: Arc<Control>,
}

impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Changes")
    }
}

impl Subscription for Changes {
    fn next(&mut self, limit: Duration) -> Result<Event> {
        match self
            .control
            .wait_idly(self.rows.recv(), limit.max(MIN_WAIT))?
        {
            Some(row) => row.ok_or_else(internal_error)?.map(Event::Row),
            None => Ok(Event::Timeout),
        }
    }
}
