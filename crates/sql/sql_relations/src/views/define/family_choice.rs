//! Gives a new generation its [family](super::family), if it should have one.
use super::creator::ViewCreator;
use crate::views::progress::Progress;
use host::random_seed;
use query::{Error, Result, SqlState};
use sql_catalog::{
    catalog::{
        definition::{Definition, DefinitionKind, Membership, TrunkStart},
        errors::system_error,
    },
    engine::NewTopic,
    views::{
        family::{Candidate, MIN_RELATED_VIEWS, Obstacle, SpareColumns},
        new_view::Relatives,
        options::ViewOptions,
    },
};
use sql_runtime::cluster::{brokers::extent, topic_settings::visible_settings};
use std::collections::BTreeSet;

/// Views that are created within this time load the same snapshot, and the changes since.
const SNAPSHOT_REUSE_MS: i64 = 60_000;
/// A member's command has its plan twice, and must still fit into a record.
const MAX_PLAN_BYTES: usize = 64 << 10;

/// What a statement says about the family of its view.
pub(crate) struct FamilyRequest<'a> {
    pub relatives: &'a Relatives,
    /// The option `family`.
    pub wanted: Option<bool>,
    /// The generation that it replaces.
    pub previous: Option<&'a Definition>,
    /// The view's result log, whose settings a new trunk takes.
    pub log: NewTopic,
}

impl ViewCreator<'_> {
    pub(crate) async fn choose_family(
        &self,
        view: &Definition,
        request: FamilyRequest<'_>,
    ) -> Result<Option<Box<Membership>>> {
        let FamilyRequest {
            relatives,
            wanted,
            previous,
            log,
        } = request;
        if !wanted.unwrap_or_else(|| view.plan.to_stored().len() <= MAX_PLAN_BYTES) {
            return Ok(None);
        }
        let candidate = match Candidate::of(view) {
            Ok(candidate) => candidate,
            Err(obstacle) => return alone(&obstacle, wanted),
        };

        // A predecessor that runs alone is about to go, and so is no reason for a trunk.
        let predecessor = previous.filter(|it| it.family().is_some());
        let others = Vec::from_iter(relatives.definitions().chain(predecessor));
        let sibling = self.latest_sibling(&candidate, &others, relatives).await?;

        // Only a new trunk needs them, and finding them takes an analysis of each plan.
        let mut related = Vec::<Candidate<'_>>::new();
        if sibling.is_none() {
            related.extend(others.iter().filter_map(|it| candidate.related(it)));
        }

        let mut spare = SpareColumns::new();
        if sibling.is_none() && (wanted.is_some() || related.len() >= MIN_RELATED_VIEWS) {
            spare = Box::pin(self.spare_columns(&candidate)).await?;
        }
        if spare.is_empty() {
            related.retain(|it| candidate.has_same_captured_columns(it));
        }

        if sibling.is_none() && wanted.is_none() && !candidate.should_start_family(&related, &spare)
        {
            return Ok(None);
        }
        if let Some(sibling) = sibling
            && wanted.is_none()
            && Box::pin(self.has_skipped_records(&sibling.trunk)).await?
        {
            return Ok(None);
        }
        if let Some(obstacle) = self.obstacle(view).await? {
            return alone(&obstacle, wanted);
        }

        let trunk = match sibling {
            Some(sibling) => sibling.trunk.clone(),
            None => self.new_trunk(&candidate, &related, &spare, log).await?,
        };
        let present = extent(self.context.cluster(), &trunk.topic).await?;
        let backfill_end = present.ends[0];
        let now = self.context.environment.now();
        let recent = sibling.map(|it| it.start).filter(|it| {
            (now - it.listed_ms).abs() < SNAPSHOT_REUSE_MS && it.offset >= present.starts[0]
        });

        Ok(Some(Box::new(Membership {
            owner: relatives.owner.clone(),
            branch: candidate.part.branch(&trunk.plan),
            start: recent.unwrap_or(TrunkStart {
                offset: backfill_end,
                listed_ms: now,
            }),
            backfill_end,
            trunk,
        })))
    }

    /// Returns the last view that has joined a trunk which fits, unless one of the two has stopped.
    async fn latest_sibling<'a>(
        &self,
        candidate: &Candidate<'a>,
        others: &[&'a Definition],
        relatives: &Relatives,
    ) -> Result<Option<&'a Membership>> {
        let latest = self.latest_fitting_member(candidate, others, relatives);
        Ok(match latest {
            Some(sibling) if Box::pin(self.is_intact(&sibling.trunk)).await? => latest,
            _ => None,
        })
    }

    /// Goes from the latest members to the earlier ones, and mostly examines one of each family.
    fn latest_fitting_member<'a>(
        &self,
        candidate: &Candidate<'a>,
        others: &[&'a Definition],
        relatives: &Relatives,
    ) -> Option<&'a Membership> {
        let members = others
            .iter()
            .filter_map(|view| Some((*view, view.family()?)));
        let mut members = Vec::from_iter(members.filter(|(_, it)| it.owner == relatives.owner));
        members.sort_by_key(|(_, family)| family.start.listed_ms);

        let mut unfit_trunks = BTreeSet::new();
        for (view, family) in members.into_iter().rev() {
            let trunk = &family.trunk;
            if unfit_trunks.contains(&trunk.id) {
                continue;
            }
            let Ok(member) = Candidate::of(view) else {
                continue;
            };

            if !candidate.joins_like(&member) {
                unfit_trunks.insert(&trunk.id);
            } else if candidate.is_related(&member)
                && self.views.known(view).is_none_or(|it| it.check().is_ok())
            {
                if candidate.fits(trunk) && self.is_joinable(trunk) {
                    return Some(family);
                }
                unfit_trunks.insert(&trunk.id);
            }
        }
        None
    }

    /// Such records may be readable by now, or gone. A new view that runs alone finds that out.
    async fn has_skipped_records(&self, trunk: &Definition) -> Result<bool> {
        let progress = Progress::of(self.context, trunk).await?;
        Ok(progress.sum(|report| report.skipped_records) > 0)
    }

    /// A trunk without running members may have lost its state. An unknown one is not committed yet.
    fn is_joinable(&self, trunk: &Definition) -> bool {
        self.views
            .known(trunk)
            .is_none_or(|it| it.check().is_ok() && self.views.family_size(trunk) > 0)
    }

    async fn obstacle(&self, view: &Definition) -> Result<Option<Obstacle>> {
        // With retention, a member would have a history that only its trunk knows.
        for source in &view.sources {
            let settings = visible_settings(self.context.cluster(), source.topic())
                .await
                .map_err(system_error)?;
            if settings
                .get("cleanup.policy")
                .is_none_or(|it| it != "compact")
            {
                return Ok(Some(Obstacle::Retention(source.topic().to_owned())));
            }
        }
        Ok(None)
    }

    async fn new_trunk<'a>(
        &self,
        candidate: &Candidate<'a>,
        related: &[Candidate<'a>],
        spare: &SpareColumns,
        mut log: NewTopic,
    ) -> Result<Definition> {
        let id = format!("{:016x}", random_seed());
        log.name = self.context.result_log(&id);
        for (name, value) in [
            ("cleanup.policy", "delete"),
            ("retention.ms", "-1"),
            ("retention.bytes", "-1"),
        ] {
            log.configs.insert(name.to_owned(), value.to_owned());
        }
        let log_id = self.create(&log).await?;

        let view = candidate.view;
        let plan = candidate.trunk_plan(related, spare);
        Ok(Definition {
            id,
            sources: candidate.trunk_sources(&plan, spare),
            plan,
            extents: candidate.ordered(&view.extents),
            topic: log.name,
            topic_id: log_id.clone(),
            kind: DefinitionKind::View {
                result_log_id: log_id,
                revision: None,
                connector: None,
            },
            formats: ViewOptions::default().formats(),
            ..view.clone()
        })
    }
}

/// Fails if the statement insists on a family.
fn alone(obstacle: &Obstacle, wanted: Option<bool>) -> Result<Option<Box<Membership>>> {
    if wanted.is_none() {
        return Ok(None);
    }
    let message = format!("the view cannot be in a family: {obstacle}");
    Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint("Remove the option family."))
}
