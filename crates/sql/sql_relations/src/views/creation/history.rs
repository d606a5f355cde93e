//! Finds out whether an edit can compute the past again, and lets nobody lose it unasked.
use super::{NewView, PROTECT_HISTORY, revision::continued};
use crate::views::service::MaterializedViews;
use query::{Error, Result};
use sql_catalog::catalog::definition::{Definition, Extent, ViewSource};
use sql_runtime::cluster::brokers::NOT_READY;

impl MaterializedViews {
    /// Says why a new generation cannot read all that the previous one has counted.
    pub(super) async fn loss_of(
        &self,
        new: &NewView,
        extents: &[Extent],
    ) -> Result<Option<String>> {
        let Some(previous) = new.previous.as_deref() else {
            return Ok(None);
        };
        if let Some(loss) = deleted_records(new, extents) {
            return Ok(Some(loss));
        }

        // Counting reads a whole topic, which a statement that changes nothing must not cost.
        if self.should_resume(previous, new, false) && self.is_intact(previous).await? {
            return Ok(None);
        }
        if new.keeps_history()
            && let Some(suspicion) = self.uncounted_gaps(previous).await?
        {
            return Ok(Some(suspicion));
        }
        self.compacted_records(previous, extents).await
    }

    /// Returns a warning if the view no longer reads a source whose history only it has.
    pub(super) async fn check_abandoned_history(&self, new: &NewView) -> Result<Option<String>> {
        let is_read = |old: &ViewSource| new.sources.iter().any(|it| it.topic() == old.topic());
        let previous = new.previous.as_deref();
        let Some(previous) =
            previous.filter(|it| !it.is_frozen() && !it.sources.iter().all(is_read))
        else {
            return Ok(None);
        };
        let Some(history) = self.sole_history(previous).await? else {
            return Ok(None);
        };

        let loss = format!("the earlier result is discarded, although {history}");
        if new.protects_history == Some(true) || new.keeps_history() {
            self.check_loss_is_wanted(new, &loss).await?;
        }
        Ok(Some(loss))
    }

    /// Refuses to discard a history unless somebody has asked for that.
    pub(super) async fn check_loss_is_wanted(&self, new: &NewView, loss: &str) -> Result<()> {
        const ACCEPT: &str =
            "To build it from the records that are left, add WITH (accept_loss = true)";

        let Some(previous) = new.previous.as_ref().filter(|_| !new.options.accepts_loss) else {
            return Ok(());
        };
        let can_resume = self.has_state(new) && self.is_intact(previous).await?;
        let keep = match continued(previous, &new.meaning()) {
            Ok(_) if can_resume && !new.keeps_history() => {
                "To apply the edit from now on, add WITH (keep_history = true).".to_owned()
            }
            Ok(_) => "keep_history cannot apply, because the view's state cannot go on.".to_owned(),
            Err(reason) => format!(
                "keep_history cannot apply, because {reason}. A second view would leave this one \
                 its history."
            ),
        };
        if new.dropped_at_ms.is_none() || new.keeps_history() {
            return Err(Error::new(NOT_READY, loss).with_hint(format!("{keep} {ACCEPT}.")));
        }

        // Whoever drops a view and writes another statement wants other rows. A tool that repeats
        // the statement expects the same ones.
        if !new
            .protects_history
            .unwrap_or(new.repeats_statement && can_resume)
        {
            return Ok(());
        }

        let mut hint = format!("{keep} {ACCEPT}, or SET {PROTECT_HISTORY} = false.");
        if can_resume {
            hint += &format!(
                " To keep its history, undo the change of the view or of what it reads, and \
                 create it within {} hours of the DROP.",
                self.context.resumption_ms() / 3_600_000
            );
        }
        let message = format!("the dropped view cannot resume, and {loss}");
        Err(Error::new(NOT_READY, message).with_hint(hint))
    }
}

/// Finds the losses that the starts and the ends of the topics show.
pub(super) fn deleted_records(new: &NewView, extents: &[Extent]) -> Option<String> {
    let earlier = new
        .previous
        .iter()
        .filter(|it| !it.is_frozen())
        .flat_map(|it| &it.extents);
    // A database source fills each new topic with all rows, and can use a name again.
    let is_captured = |topic: &str| {
        new.sources.iter().any(|source| {
            source.topic() == topic
                && matches!(source, ViewSource::Table(table) if table.captured.is_some())
        })
    };

    for before in earlier.filter(|it| !is_captured(&it.topic)) {
        let Some(now) = extents.iter().find(|it| it.topic == before.topic) else {
            continue;
        };
        let first = |partition: usize| before.starts.get(partition).copied().unwrap_or(0);
        let starts = now.starts.iter().enumerate();
        let lost = match starts
            .map(|(partition, start)| (start - first(partition)).max(0))
            .sum::<i64>()
        {
            _ if now.topic_id != before.topic_id => "it was created again or restored".to_owned(),
            0 => continue,
            count => format!("{count} of its offsets are deleted"),
        };
        return Some(format!(
            "the topic {} no longer has all records that the view has covered so far: {lost}",
            now.topic
        ));
    }
    lost_lookups(
        new.previous.as_deref().filter(|it| !it.is_frozen())?,
        extents,
    )
}

/// A lookup has paired each row with a table's row of that time, which no topic keeps.
pub(super) fn lost_lookups(view: &Definition, present: &[Extent]) -> Option<String> {
    let has_changed = |before: &Extent| {
        present
            .iter()
            .any(|now| now.topic == before.topic && now.ends != before.ends)
    };
    let source = view
        .plan
        .looked_up_sources()
        .into_iter()
        .find(|it| has_changed(&view.extents[*it]))?;
    Some(format!(
        "the view has looked up rows of {} that have changed since",
        view.sources[source].topic()
    ))
}
