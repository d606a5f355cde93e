//! Pure: what a statement asks of a materialized view, and what the catalog knows around it.
use super::{options::ViewOptions, state_reuse::Meaning};
use crate::catalog::{
    definition::{Definition, ViewSource},
    objects::Objects,
    relation::Relation,
};
use incremental::ViewPlan;
use std::sync::Arc;

pub const PROTECT_HISTORY: &str = "mainstem.sql.views.protect.history";
pub const KEEP_HISTORY: &str = "mainstem.sql.views.keep.history";

/// What a statement asks for.
pub struct NewView {
    pub plan: ViewPlan,
    /// The plans that earlier releases have made of the same query.
    pub earlier_plans: Vec<ViewPlan>,
    /// One for each source of the plan.
    pub sources: Vec<ViewSource>,
    pub options: ViewOptions,
    pub relatives: Relatives,
    pub topic: String,
    pub is_frozen: bool,
    /// See [`SinkOutput::inherits_parts`](crate::catalog::sink::SinkOutput::inherits_parts).
    pub inherits_parts: bool,
    /// The replaced or dropped view that has this topic.
    pub previous: Option<Arc<Definition>>,
    /// When that was dropped.
    pub dropped_at_ms: Option<i64>,
    /// Whether that had the same query text and options.
    pub repeats_statement: bool,
    /// The value of [`PROTECT_HISTORY`].
    pub protects_history: Option<bool>,
    /// Whether the previous one no longer fits a view that it reads.
    pub was_paused: bool,
}

impl NewView {
    /// Whether somebody has asked for a result of only the records that are left.
    pub fn wants_rebuild(&self) -> bool {
        self.options.accepts_loss
            || (self.dropped_at_ms.is_some()
                && self.protects_history == Some(false)
                && !self.keeps_history())
    }

    /// Whether an edit whose past cannot be computed again applies from now on.
    pub(super) fn keeps_history(&self) -> bool {
        self.options.keeps_history == Some(true) && !self.options.accepts_loss
    }

    pub(super) fn resumption_warning(&self) -> Option<String> {
        const WARNING: &str = "the view keeps the history of the dropped one; to count only the \
            records that are left, replace it WITH (accept_loss = true)";
        self.dropped_at_ms.map(|_| WARNING.to_owned())
    }

    pub fn meaning(&self) -> Meaning<'_> {
        Meaning {
            plan: &self.plan,
            earlier_plans: &self.earlier_plans,
            sources: &self.sources,
            options: &self.options,
            is_frozen: self.is_frozen,
        }
    }
}

/// With whom a new view may share.
#[derive(Default)]
pub struct Relatives {
    /// The owner of the new view, in the stored form.
    pub owner: Option<String>,
    /// The views of that owner, also those that the same transaction defines.
    views: Vec<Arc<Relation>>,
}

impl Relatives {
    pub fn of(view: &Relation, objects: &Objects) -> Self {
        let owner = &view.privileges.owner;
        let others = objects
            .relations
            .values()
            .filter(|it| it.id != view.id && it.privileges.owner == *owner);
        Self {
            owner: owner.clone(),
            views: others.cloned().collect(),
        }
    }

    /// Returns the latest generation of each view.
    pub fn definitions(&self) -> impl Iterator<Item = &Definition> {
        self.views.iter().filter_map(|it| it.definitions().last())
    }
}
