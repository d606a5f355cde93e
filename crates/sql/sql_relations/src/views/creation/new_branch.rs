//! Rebuilds a member of a family from its trunk, which still has the rows that the topics have lost.
use super::NewView;
use crate::views::service::MaterializedViews;
use query::Result;
use sql_catalog::{
    catalog::definition::{Definition, DefinitionKind, Extent, Membership, TrunkStart, ViewSource},
    views::family::Candidate,
};
use sql_runtime::cluster::brokers::extent;

/// The place of a new generation in the family of the previous one.
pub(super) struct NewBranch {
    pub family: Membership,
    /// Those of the previous generation, whose history it has.
    pub extents: Vec<Extent>,
}

impl MaterializedViews {
    /// Returns `None` unless the trunk has the joins and the columns of the new query.
    pub(super) async fn new_branch(&self, new: &NewView) -> Result<Option<NewBranch>> {
        let may_stay = !new.wants_rebuild()
            && new.options.family != Some(false)
            && !new.is_frozen
            && new.options.sink.is_none()
            && self.has_state(new);
        let Some(mut branch) = on_same_trunk(new).filter(|_| may_stay) else {
            return Ok(None);
        };
        let family = &mut branch.family;
        if !self.is_intact(&family.trunk).await? {
            return Ok(None);
        }

        let log = extent(self.context.cluster(), &family.trunk.topic).await?;
        family.backfill_end = log.ends[0];
        family.start = TrunkStart {
            offset: family.backfill_end,
            listed_ms: self.context.environment.now(),
        };
        Ok(Some(branch))
    }
}

fn on_same_trunk(new: &NewView) -> Option<NewBranch> {
    let previous = new.previous.as_deref()?;
    let DefinitionKind::Member { family, .. } = &previous.kind else {
        return None;
    };
    let extent_of = |source: &ViewSource| {
        previous
            .extents
            .iter()
            .find(|it| it.topic == source.topic())
            .cloned()
    };

    let after = Definition {
        plan: new.plan.clone(),
        sources: new.sources.clone(),
        extents: new.sources.iter().map(extent_of).collect::<Option<_>>()?,

        // A limit keeps a new view out of a family, but is not worth a history.
        max_state_bytes: None,
        dead_letter_topic: new.options.dead_letter_topic.clone(),
        ..previous.clone()
    };

    let trunk = &family.trunk;
    let before = Candidate::of_plan(previous).ok()?.in_terms_of(trunk)?;
    let candidate = Candidate::of(&after).ok()?.in_terms_of(trunk)?;
    let fits = candidate.part.joins_like(&before.part) && candidate.fits(trunk);
    fits.then(|| NewBranch {
        family: Membership {
            branch: candidate.part.branch(&family.trunk.plan),
            ..Membership::clone(family)
        },
        extents: after.extents.clone(),
    })
}
