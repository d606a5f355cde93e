//! Tells the lookups of views when the tables have what the database has committed.
//!
//! Unlike `FLUSH`, that happens many times a second, so it reads no catalog.

use super::{Capture, within};
use crate::cdc::watermark::{Commits, Watermark};
use connect_api::Result;
use table::source::{LookupRequests, LookupServer, SourceWriter};

pub(super) struct Lookups {
    server: LookupServer,
    /// The requests that it works on, and the end of the log after their arrival. Later ones wait,
    /// or a source that lags would never reach an end.
    open: Option<(LookupRequests, Watermark)>,
}

impl Lookups {
    pub(super) fn start(writer: &SourceWriter) -> Self {
        Self {
            server: writer.serve_lookups(),
            open: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_none() && !self.server.has_requests()
    }
}

impl Capture<'_> {
    pub(super) async fn take_lookups(&mut self) -> Result<()> {
        if self.lookups.open.is_none()
            && let Some(requests) = self.lookups.server.take_requests()
        {
            let end = within(
                self.query_timeout(),
                self.database.watermark(Commits::Flushed),
            )
            .await?;
            self.lookups.open = Some((requests, end));
        }
        Ok(())
    }

    /// Must be called when all that was read is published.
    pub(super) fn answer_lookups(&mut self) {
        let Lookups { server, open } = &mut self.lookups;
        if let Some((requests, _)) = open.take_if(|(_, end)| self.database.has_reached(end)) {
            server.respond(requests, self.writer.moment());
        }
    }
}
