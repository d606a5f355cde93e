//! Finds out whether an edit can compute the past again, and lets nobody lose it unasked.
use super::{Decider, Decision, Refusal, Step, Way, Which, go, revision::continued};
use crate::{
    catalog::definition::{Definition, Extent, ViewSource},
    views::new_view::{NewView, PROTECT_HISTORY},
};
use postgres_wire::codes::NOT_IN_PREREQUISITE_STATE;
use query::Error;
use std::fmt;

/// What a rebuild lacks of the previous generation's history.
#[derive(Clone, Debug)]
pub enum Loss {
    /// A source no longer has all records. The text says which, and why.
    Records(String),
    /// The new query leaves a source out. The text says what only the earlier result has.
    AbandonedSource(String),
}

impl Loss {
    /// Returns it as a plan reports it. That is refused only later, so it has no hint.
    pub fn for_plan(self, new: &NewView) -> String {
        match self {
            Self::Records(loss)
                if new.keeps_history()
                    && let Some(previous) = &new.previous
                    && let Err(reason) = continued(previous, &new.meaning()) =>
            {
                format!("{loss}; keep_history cannot apply, because {reason}")
            }
            Self::Records(text) | Self::AbandonedSource(text) => text,
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Records(reason) => f.write_str(reason),
            Self::AbandonedSource(history) => {
                write!(f, "the earlier result is discarded, although {history}")
            }
        }
    }
}

impl<'a> Decider<'a, '_> {
    /// Says why a new generation cannot read all that the previous one has counted.
    pub(super) fn lost_records(&self) -> Step<'a, Option<String>> {
        if let Some(reason) = deleted_records(self.new, self.facts.extents) {
            return Ok(Some(reason));
        }

        // Counting reads a whole topic, which a statement that changes nothing must not cost.
        if self.resumes(false)? {
            return Ok(None);
        }
        if self.new.keeps_history()
            && let Some(suspicion) = self.uncounted_gaps()?
        {
            return Ok(Some(suspicion));
        }
        self.compacted_records()
    }

    /// The sources of the new query lack nothing, as far as is proven. One that it leaves out may.
    pub(super) fn rebuild_from_all_records(&self) -> Step<'a, Decision<'a>> {
        let Self { new, previous, .. } = *self;
        let is_read = |old: &ViewSource| new.sources.iter().any(|it| it.topic() == old.topic());

        let mut loss = None;
        if !previous.is_frozen() && !previous.sources.iter().all(is_read) {
            loss = self.sole_history()?.map(Loss::AbandonedSource);
        }
        if let Some(loss) = &loss
            && (new.protects_history == Some(true) || new.keeps_history())
        {
            self.check_loss_is_wanted(loss)?;
        }

        let warnings = [loss.as_ref().map(Loss::to_string), self.uncounted_gaps()?];
        Ok(go(Way::Rebuild(loss), warnings.into_iter().flatten()))
    }

    pub(super) fn rebuild_from_fewer_records(&self, reason: String) -> Step<'a, Decision<'a>> {
        let new = self.new;
        let loss = Loss::Records(reason.clone());
        self.check_loss_is_wanted(&loss)?;

        // After a second edit, the first generation still has the longest history.
        let stores_nothing = new.wants_rebuild()
            || new.is_frozen
            || new.options.sink.is_some()
            || self.kept().is_some();
        let way = if stores_nothing {
            Way::Rebuild(Some(loss))
        } else {
            let keeps_dropped = self.keeps_dropped()?;
            Way::RebuildUnasked {
                loss,
                keeps_dropped,
            }
        };
        Ok(go(way, [reason]))
    }

    /// Refuses to discard a history unless somebody has asked for that.
    fn check_loss_is_wanted(&self, loss: &Loss) -> Step<'a, ()> {
        const ACCEPT: &str =
            "To build it from the records that are left, add WITH (accept_loss = true)";

        let Self {
            new,
            previous,
            facts,
        } = *self;
        if new.options.accepts_loss {
            return Ok(());
        }
        let refuse = |message: String, hint: String| {
            Err(Decision::Refuse(Refusal::LosesHistory {
                loss: loss.clone(),
                error: Error::new(NOT_IN_PREREQUISITE_STATE, message).with_hint(hint),
            }))
        };

        let can_resume = self.has_state() && self.is_intact(Which::Previous, previous)?;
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
            return refuse(loss.to_string(), format!("{keep} {ACCEPT}."));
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
                facts.resumption_ms / 3_600_000
            );
        }
        refuse(format!("the dropped view cannot resume, and {loss}"), hint)
    }
}

/// Finds the losses that the starts and the ends of the topics show.
pub fn deleted_records(new: &NewView, extents: &[Extent]) -> Option<String> {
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
pub fn lost_lookups(view: &Definition, present: &[Extent]) -> Option<String> {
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
