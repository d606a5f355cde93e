//! Tells whoever is refused an edit what to write instead.
//!
//! A hint names only a choice that works, in a place that the statement has. A view is also edited by
//! the statement of a source, a plain view or a function, so a setting then stands for the option.
use super::{Decider, Publication, Step, Which, history::Loss, revision::continued};
use crate::{engine::stored_settings::HISTORY, views::new_view::NewView};

/// Whether an edit could apply from now on.
pub(super) enum WayToKeep {
    Open,
    /// The stored rows of a table would be converted, which takes time and so must be asked for.
    Conversion,
    /// The text says why not.
    Closed(String),
}

impl<'a> Decider<'a, '_> {
    pub(super) fn way_to_keep(&self, can_resume: bool) -> Step<'a, WayToKeep> {
        let Self { new, previous, .. } = *self;
        let plan = match continued(previous, &new.meaning(), self.terms()) {
            Ok(plan) => plan,
            Err(reason) => return Ok(WayToKeep::Closed(reason.to_string())),
        };

        let is_open = can_resume
            && !new.keeps_history()
            && self.publication(Which::Previous, previous)? != Publication::Nothing;
        Ok(if !is_open {
            WayToKeep::Closed("the view's state cannot go on".to_owned())
        } else if plan.converted_sources().is_empty() {
            WayToKeep::Open
        } else {
            WayToKeep::Conversion
        })
    }
}

impl WayToKeep {
    pub(super) fn hint(&self, new: &NewView) -> String {
        let mut hint = match self {
            Self::Open => format!(
                "To apply the edit from now on, {}.",
                how_to_choose(new, "keep")
            ),
            Self::Conversion => format!(
                "To keep the history and convert the stored rows, {}. The view would need no choice \
                 if the column became a numeric without either precision or scale.",
                how_to_choose(new, "keep")
            ),
            Self::Closed(reason) => format!(
                "The option history = 'keep' cannot apply, because {reason}. A second view \
                 would leave this one its history."
            ),
        };
        hint += &format!(
            " To build it from the records that are left, {}.",
            how_to_choose(new, "discard")
        );

        let mut earlier_zone = new.previous.iter().map(|it| it.plan.zone());
        if let Some(zone) = earlier_zone.find(|it| !it.has_rules_of(new.plan.zone())) {
            hint += &format!(
                " To stay in the view's time zone, first run SET TIME ZONE '{}'.",
                zone.name()
            );
        }
        hint
    }

    /// Returns a loss as the plan of a file reports it.
    pub(super) fn for_plan(&self, loss: &Loss) -> String {
        match (loss, self) {
            (Loss::AbandonedSource(text), _) => text.clone(),
            (Loss::Records(text), Self::Open | Self::Conversion) => {
                format!("{text}; with --history keep, the edit applies from now on instead")
            }
            (Loss::Records(text), Self::Closed(reason)) => {
                format!("{text}; the history cannot be kept, because {reason}")
            }
        }
    }
}

fn is_sink(new: &NewView) -> bool {
    new.options.sink.is_some() || new.options.connector.is_some()
}

pub(super) fn how_to_choose(new: &NewView, value: &str) -> String {
    if is_sink(new) {
        return if new.has_same_text {
            format!("first run SET {HISTORY} = '{value}'")
        } else {
            "add the option accept_loss = true".to_owned()
        };
    }

    if new.options.keeps_history.is_some() {
        format!("write history = '{value}' in the place of your choice")
    } else if new.has_same_text {
        format!("first run SET {HISTORY} = '{value}'")
    } else {
        format!("add WITH (history = '{value}')")
    }
}
