//! Merges the items of a query with its warnings, so that all warnings come before the last item.

use ksql::request::reply::{Item, Rows};
use sql_runtime::request::reply::Warnings;
use tokio::sync::mpsc::error::TryRecvError;

pub(super) enum Message {
    Item(Item),
    Warning(String),
    /// The last item, with the warnings that were no messages of their own.
    Last(Item, Vec<String>),
}

pub(super) struct Messages {
    warnings: Warnings,
    /// Whether the client can tell a warning from a row. ksqlDB's clients cannot.
    wants_warnings: bool,
    /// The last item, while the warnings before it are sent.
    postponed: Option<Item>,
}

impl Messages {
    pub(super) fn new(warnings: Warnings, wants_warnings: bool) -> Self {
        Self {
            warnings,
            wants_warnings,
            postponed: None,
        }
    }

    /// Waits for the next message, or returns `None` at the end. It is cancel safe.
    pub(super) async fn next(&mut self, rows: &mut Rows) -> Option<Message> {
        let item = match self.postponed.take() {
            Some(item) => Some(item),
            None => tokio::select! {
                item = rows.items.recv() => item,
                warning = self.warnings.next(), if self.wants_warnings && !rows.are_pulled() => {
                    return Some(Message::Warning(warning));
                }
            },
        };
        self.message_for(item)
    }

    pub(super) fn try_next(&mut self, rows: &mut Rows) -> Result<Message, TryRecvError> {
        // The rows of a busy subscription must not hold its warnings back.
        if self.wants_warnings
            && !rows.are_pulled()
            && let Some(warning) = self.warnings.pop()
        {
            return Ok(Message::Warning(warning));
        }

        match self
            .postponed
            .take()
            .map_or_else(|| rows.items.try_recv(), Ok)
        {
            Err(TryRecvError::Empty) => Err(TryRecvError::Empty),
            item => self
                .message_for(item.ok())
                .ok_or(TryRecvError::Disconnected),
        }
    }

    fn message_for(&mut self, item: Option<Item>) -> Option<Message> {
        if let Some(Item::Row(_) | Item::Line(_)) = item {
            return item.map(Message::Item);
        }
        if self.wants_warnings
            && let Some(warning) = self.warnings.pop()
        {
            self.postponed = item;
            return Some(Message::Warning(warning));
        }
        Some(Message::Last(
            item?,
            std::iter::from_fn(|| self.warnings.pop()).collect(),
        ))
    }
}
