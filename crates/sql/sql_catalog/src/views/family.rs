//! Pure: decides which views share a trunk, and which trunks must run.
//!
//! A *family* is a trunk, which reads, stores and joins some tables, and the views whose branches read
//! its log. The trunk runs like a generation of a view, but the catalog has it only within the
//! definitions of its members. So it comes with the first, and goes with the last.
//!
//! Each member keeps its own application. So it can lag, fail or move without the others.
use super::state_reuse::SourceColumns;
use crate::{
    catalog::{
        definition::{Definition, DefinitionKind, TableInput, ViewRole, ViewSource, WantedView},
        errors::system_error,
    },
    engine::Engine,
};
use incremental::{BranchColumns, SharedPart, Source, ViewPlan};
use std::{collections::BTreeMap, sync::Arc};
use web::Operation;

/// A family starts by itself only with a view that has so many related ones.
pub const MIN_RELATED_VIEWS: usize = 2;

/// What a new trunk keeps of a database's tables for later members, by the index of the table. The
/// members must read the same columns of such a table if it has no entry.
pub type SpareColumns = BTreeMap<usize, Vec<usize>>;

/// A view, as far as it matters for sharing.
pub struct Candidate<'a> {
    pub view: &'a Definition,
    pub part: SharedPart,
    /// The indexes of its sources, in the order of the trunk.
    order: Vec<usize>,
}

/// Why a view runs alone.
#[derive(Debug, thiserror::Error)]
pub enum Obstacle {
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
}

impl<'a> Candidate<'a> {
    pub fn of(view: &'a Definition) -> Result<Self, Obstacle> {
        let is_sink = match view.kind {
            DefinitionKind::Frozen { .. } => return Err(Obstacle::Frozen),
            DefinitionKind::View { .. } | DefinitionKind::Member { .. } => false,
            DefinitionKind::Upserts { .. }
            | DefinitionKind::Events { .. }
            | DefinitionKind::Retained { .. } => true,
        };
        if view.max_state_bytes.is_some() {
            return Err(Obstacle::StateLimit);
        }
        if is_sink || view.dead_letter_topic.is_some() {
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
        Self::of_plan(view)
    }

    /// A member can have got options since, with which it would not have joined.
    pub(crate) fn of_plan(view: &'a Definition) -> Result<Self, Obstacle> {
        let mut order = Vec::from_iter(0..view.sources.len());
        order.sort_by_key(|source| view.sources[*source].topic());
        let part = SharedPart::of(&view.plan, &order).ok_or(Obstacle::Sources)?;
        Ok(Self { view, part, order })
    }

    /// Returns it with the positions that its columns have in a trunk, if that reads them from the
    /// same records in the same way. Its tables may have been declared with other columns since.
    pub fn in_terms_of(self, trunk: &Definition) -> Option<Self> {
        let part = self.part.in_terms_of(&trunk.plan, &self.order)?;
        let is_read_alike = |(table, source): (usize, &usize)| {
            let own = SourceColumns {
                source: &self.view.sources[*source],
                read: &self.part.tables()[table].columns,
            };
            own.are_read_like(SourceColumns {
                source: &trunk.sources[table],
                read: &part.tables()[table].columns,
            })
        };

        let fits = self.order.iter().enumerate().all(is_read_alike);
        fits.then_some(Self { part, ..self })
    }

    /// Puts what it has for each source into the order of the trunk.
    pub fn ordered<T: Clone>(&self, of_sources: &[T]) -> Vec<T> {
        self.order
            .iter()
            .map(|it| of_sources[*it].clone())
            .collect()
    }

    /// Whether one trunk could serve both, if it had the columns of both.
    pub fn is_related(&self, other: &Self) -> bool {
        self.sources().eq(other.sources())
            && self.view.skips_errors == other.view.skips_errors
            && self.part.joins_like(&other.part)
    }

    /// Returns another view, if it is related.
    pub fn related(&self, view: &'a Definition) -> Option<Self> {
        // Most views fail here, before their plan is analyzed.
        let has_same_sources = view.sources.len() == self.view.sources.len()
            && view.sources.iter().all(|it| self.view.sources.contains(it));
        if !has_same_sources {
            return None;
        }
        Self::of(view).ok().filter(|it| self.is_related(it))
    }

    /// Whether both join the same topics in the same way, as all members of a family do.
    pub fn joins_like(&self, other: &Self) -> bool {
        let topics = self.sources().map(ViewSource::topic);
        topics.eq(other.sources().map(ViewSource::topic)) && self.part.joins_like(&other.part)
    }

    /// Returns its sources in the order of the trunk.
    fn sources(&self) -> impl Iterator<Item = &ViewSource> {
        self.order.iter().map(|it| &self.view.sources[*it])
    }

    /// Whether the trunk of a related view has the rows that this one would find in the topics.
    pub fn fits(&self, trunk: &Definition) -> bool {
        let extents = self.ordered(&self.view.extents);
        let mut pairs = extents.iter().zip(&trunk.extents);
        pairs.all(|(now, then)| now.topic_id == then.topic_id && now.starts == then.starts)
            && self.reads_only(|table, column| trunk.plan.sources()[table].columns.contains(column))
            && self.reads_required_columns(trunk)
    }

    /// Whether both read the same columns of a database's tables.
    pub fn has_same_captured_columns(&self, other: &Self) -> bool {
        let sources = self.ordered(&self.view.sources);
        let mut tables = sources
            .iter()
            .zip(self.part.tables())
            .zip(other.part.tables());
        tables.all(|((source, own), others)| {
            captured(source).is_none() || own.columns == others.columns
        })
    }

    /// A database can change any column, or put a NaN into it. That must stop only its readers.
    fn reads_required_columns(&self, trunk: &Definition) -> bool {
        let mut tables = trunk
            .sources
            .iter()
            .zip(trunk.plan.sources())
            .zip(self.part.tables());
        tables.all(|((source, shared), own)| {
            captured(source).is_none_or(|table| {
                shared
                    .columns
                    .iter()
                    .all(|it| own.columns.contains(it) || table.optional_columns.contains(it))
            })
        })
    }

    /// Whether a new trunk is likely to pay. It costs more than a view does, and cannot get further
    /// columns. So there must be some related views, and their columns must have stopped growing.
    pub fn should_start_family(&self, related: &[Self], spare: &SpareColumns) -> bool {
        related.len() >= MIN_RELATED_VIEWS
            && self.reads_only(|table, column| {
                spare.get(&table).is_some_and(|it| it.contains(column))
                    || related
                        .iter()
                        .any(|it| it.part.tables()[table].columns.contains(column))
            })
    }

    /// Returns the sources of a new trunk with this plan.
    pub fn trunk_sources(&self, plan: &ViewPlan, spare: &SpareColumns) -> Vec<ViewSource> {
        let mut sources = self.ordered(&self.view.sources);
        for &table in spare.keys() {
            if let ViewSource::Table(input) = &mut sources[table] {
                let columns = plan.sources()[table].columns.iter().copied();
                input.optional_columns = columns
                    .filter(|it| !self.part.joins_on(table, *it))
                    .collect();
            }
        }
        sources
    }

    /// Returns a trunk with its own columns, those of the related views, and the spare ones.
    pub fn trunk_plan(&self, related: &[Self], spare: &SpareColumns) -> ViewPlan {
        let mut tables = self.part.tables().to_vec();
        for (table, Source { columns, .. }) in tables.iter_mut().enumerate() {
            columns.extend(
                related
                    .iter()
                    .flat_map(|it| &it.part.tables()[table].columns),
            );
            columns.extend(spare.get(&table).into_iter().flatten());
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

/// Returns the table of a source, if that follows a database.
pub fn captured(source: &ViewSource) -> Option<&TableInput> {
    match source {
        ViewSource::Table(table) if table.captured.is_some() => Some(table),
        _ => None,
    }
}

/// Returns where a generation must expect the placeholders of its trunk.
pub fn branch_columns(view: &Definition) -> query::Result<BranchColumns> {
    let has_placeholders = |source: &ViewSource| {
        matches!(source, ViewSource::Topic(_))
            || captured(source).is_some_and(|it| !it.optional_columns.is_empty())
    };
    let Some(trunk) = view
        .trunk()
        .filter(|it| it.sources.iter().any(has_placeholders))
    else {
        return Ok(BranchColumns::default());
    };

    let tables = Vec::from_iter(trunk.sources.iter().map(has_placeholders));
    let member = Candidate::of_plan(view)
        .map_err(system_error)?
        .in_terms_of(trunk)
        .ok_or_else(|| system_error("the view does not fit the trunk of its family"))?;
    Ok(member.part.branch_columns(&trunk.plan, &tables))
}

/// Returns the trunks of all families, and then the generations of all views.
pub fn trunks_and_views(engine: &Engine) -> Vec<WantedView> {
    with_trunks(engine.materialized_views())
}

/// Puts the trunks of some views before them.
pub fn with_trunks(views: Vec<WantedView>) -> Vec<WantedView> {
    let mut trunks = BTreeMap::new();
    for member in &views {
        let DefinitionKind::Member { family, .. } = &member.definition.kind else {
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
