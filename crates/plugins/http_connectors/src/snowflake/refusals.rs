//! Pure: what a task does about rows that Snowflake has accepted and then refused or lost. It tells
//! only how many it has refused.

use super::{api::ChannelStatus, channel::Channel, names, table::Table};
use connect_api::{Error, Result, loss::AcceptedLosses};

#[derive(Default)]
pub(super) struct Refusals {
    /// Whether `errors.tolerance` is `all`.
    pub are_tolerated: bool,
    pub accepted: AcceptedLosses,
    /// How many rows were refused while this task ran, and the last report on them.
    pub count: u64,
    pub last: Option<String>,
}

impl Refusals {
    /// Reports a channel that is behind the offset `known`, which it had committed.
    pub(super) fn note_setback(
        &mut self,
        channel: &Channel,
        known: i64,
        committed: Option<i64>,
    ) -> Result<()> {
        let name = &channel.name;
        let table = names::quote(&channel.table);
        let message = match committed {
            Some(committed) => {
                let message = format!(
                    "the channel {name} is back from offset {known} at {committed}, so {table} \
                     lacks the rows between them"
                );
                self.accepted.check(
                    &format!("{name} from {known} back at {}", channel.token(committed)),
                    &message,
                )?;
                message
            }
            // Snowflake also drops a channel that has been idle for long.
            None => format!(
                "the channel {name} was gone; if {table} was created again, it lacks the rows up \
                 to offset {known}"
            ),
        };
        tracing::warn!("{message}");
        self.last = Some(message);
        Ok(())
    }

    /// Reports the rows that were refused since the last status, or since the channel's token was
    /// written.
    pub(super) fn check(
        &mut self,
        channel: &mut Channel,
        status: &ChannelStatus,
        table: Option<&Table>,
    ) -> Result<()> {
        let known = channel
            .refused_rows
            .or_else(|| status.committed.as_ref()?.refused_rows);
        let count = status.refused_rows.saturating_sub(known.unwrap_or(0));
        if count > 0 {
            let name = &channel.name;
            let last_error = &status.last_error;
            let quoted = names::quote(&channel.table);
            let place = if table.is_some_and(|table| table.has_error_logging) {
                format!("`SELECT * FROM ERROR_TABLE({quoted})` shows them")
            } else {
                format!("the table {quoted} has no ERROR_LOGGING, so they are only in Kafka")
            };
            let message = format!(
                "Snowflake has refused {count} rows of the channel {name}: {last_error}; {place}"
            );
            let id = format!("{} refused rows of {name} in {quoted}", status.refused_rows);

            // A token without a count says nothing about the rows for which an earlier task has
            // failed.
            let is_past =
                channel.refused_rows.is_none() && (known.is_none() || self.accepted.contains(&id));
            if !self.are_tolerated && !is_past {
                return Err(Error::loss(
                    &id,
                    format!("{message}; the sink would go on without them"),
                ));
            }

            tracing::warn!("{message}");
            self.count += if channel.refused_rows.is_some() {
                count
            } else {
                0
            };
            self.last = Some(message);
        }

        channel.refused_rows = Some(status.refused_rows);
        Ok(())
    }
}
