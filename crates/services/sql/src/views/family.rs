//! Pure: decides which views share a trunk, and which trunks must run.
//!
//! A *family* is a trunk, which reads, stores and joins some tables, and the views whose branches read
//! its log. The trunk runs like a generation of a view, but the catalog has it only within the
//! definitions of its members. So it comes with the first, and goes with the last.
//!
//! Each member keeps its own application. So it can lag, fail or move without the others.
use crate::{
    catalog::definition::{Definition, ViewRole, ViewSource, WantedView},
    engine::Engine,
};
use incremental::{SharedPart, Source, ViewPlan};
use std::{collections::BTreeMap, sync::Arc};
use web::Operation;

/// A view, as far as it matters for sharing.
pub(super) struct Candidate<'a> {
    pub view: &'a Definition,
    pub part: SharedPart,
    /// The indexes of its sources, in the order of the trunk.
    order: Vec<usize>,
}

/// Why a view runs alone.
#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("it is a table, which reads its sources only once")]
    Frozen,
    #[error("max_state_bytes could not limit the shared state")]
    StateLimit,
    #[error("it writes a sink or a dead letter topic")]
    Outputs,
    #[error("it has several partitions")]
    Partitions,
    #[error("it must read tables, and no stream, watermark or materialized view")]
    Sources,
    #[error("the topic {0} is not known to have cleanup.policy=compact")]
    Retention(String),
    #[error("a server runs an earlier release")]
    EarlierRelease,
}

impl<'a> Candidate<'a> {
    pub(super) fn of(view: &'a Definition) -> Result<Self, Obstacle> {
        if view.is_frozen {
            return Err(Obstacle::Frozen);
        }
        if view.max_state_bytes.is_some() {
            return Err(Obstacle::StateLimit);
        }
        if view.output.is_some() || view.dead_letter_topic.is_some() {
            return Err(Obstacle::Outputs);
        }
        if view.plan.partitions() > 1 {
            return Err(Obstacle::Partitions);
        }
        if view
            .sources
            .iter()
            .any(|it| matches!(it, ViewSource::View { .. }))
        {
            return Err(Obstacle::Sources);
        }

        let mut order = Vec::from_iter(0..view.sources.len());
        order.sort_by_key(|source| view.sources[*source].topic());
        let part = SharedPart::of(&view.plan, &order).ok_or(Obstacle::Sources)?;
        Ok(Self { view, part, order })
    }

    /// Puts what it has for each source into the order of the trunk.
    pub(super) fn ordered<T: Clone>(&self, of_sources: &[T]) -> Vec<T> {
        self.order
            .iter()
            .map(|it| of_sources[*it].clone())
            .collect()
    }

    /// Whether one trunk could serve both, if it had the columns of both.
    pub(super) fn is_related(&self, other: &Self) -> bool {
        let sources = self.ordered(&self.view.sources);
        if sources != other.ordered(&other.view.sources) {
            return false;
        }

        // A database can change any column, or put a NaN into it. That must stop only its readers.
        let is_captured =
            |source: &ViewSource| matches!(source, ViewSource::Table(it) if it.captured.is_some());
        let mut tables = sources
            .iter()
            .zip(self.part.tables())
            .zip(other.part.tables());
        tables.all(|((source, own), others)| !is_captured(source) || own.columns == others.columns)
            && self.view.skips_errors == other.view.skips_errors
            && self.part.joins_like(&other.part)
    }

    /// Whether the trunk of a related view has the rows that this one would find in the topics.
    pub(super) fn fits(&self, trunk: &Definition) -> bool {
        let extents = self.ordered(&self.view.extents);
        let mut pairs = extents.iter().zip(&trunk.extents);
        pairs.all(|(now, then)| now.topic_id == then.topic_id && now.starts == then.starts)
            && self.reads_only(|table, column| trunk.plan.sources()[table].columns.contains(column))
    }

    /// Whether a new trunk is likely to pay. It costs more than a view does, and cannot get further
    /// columns. So there must be some related views, and their columns must have stopped growing.
    pub(super) fn should_start_family(&self, related: &[Self]) -> bool {
        const MIN_RELATED_VIEWS: usize = 2;

        related.len() >= MIN_RELATED_VIEWS
            && self.reads_only(|table, column| {
                related
                    .iter()
                    .any(|it| it.part.tables()[table].columns.contains(column))
            })
    }

    /// Returns a trunk with its own columns, and with those of the related views.
    pub(super) fn trunk_plan(&self, related: &[Self]) -> ViewPlan {
        let mut tables = self.part.tables().to_vec();
        for (table, Source { columns, .. }) in tables.iter_mut().enumerate() {
            columns.extend(
                related
                    .iter()
                    .flat_map(|it| &it.part.tables()[table].columns),
            );
            columns.sort_unstable();
            columns.dedup();
        }
        self.part.trunk(&tables)
    }

    fn reads_only(&self, is_present: impl Fn(usize, &usize) -> bool) -> bool {
        let mut tables = self.part.tables().iter().enumerate();
        tables.all(|(table, source)| source.columns.iter().all(|it| is_present(table, it)))
    }
}

/// Returns the trunks of all families, and then the generations of all views.
pub(crate) fn trunks_and_views(engine: &Engine) -> Vec<WantedView> {
    let views = engine.materialized_views();

    let mut trunks = BTreeMap::new();
    for member in &views {
        let Some(family) = &member.definition.family else {
            continue;
        };
        let trunk = trunks
            .entry(family.trunk.id.clone())
            .or_insert_with(|| WantedView {
                name: format!("family {}", family.trunk.id),
                definition: Arc::new(family.trunk.clone()),
                role: ViewRole::Suspended,
                kind: member.kind,
                is_draining: false,
                is_paused: false,
                owner: family.owner.clone(),
                needed: family
                    .trunk
                    .source_topics()
                    .into_iter()
                    .map(|it| Operation::Read.on_topic(it))
                    .collect(),
                dropped_at_ms: member.dropped_at_ms,
            });

        // It runs while any member does, and then keeps its state for as long as the last one.
        trunk.dropped_at_ms = trunk
            .dropped_at_ms
            .zip(member.dropped_at_ms)
            .map(|(one, other)| one.max(other));
        if member.role != ViewRole::Suspended {
            trunk.role = ViewRole::Publishing;

            // A view that was handed over must outlast its earlier owner. Each member also checks
            // the rights of its own owner.
            if member.owner != family.owner {
                trunk.owner.clone_from(&member.owner);
            }
        }
    }
    trunks.into_values().chain(views).collect()
}
