//! Rebuilds a member of a family from its trunk, which still has the rows that the topics have lost.
use super::{Decider, Step, Which};
use crate::{
    catalog::definition::{Definition, DefinitionKind, Extent, Membership, ViewSource},
    views::{family::Candidate, new_view::NewView},
};

/// The place of a new generation in the family of the previous one.
pub struct NewBranch {
    /// It still has the previous generation's offsets in the trunk's log.
    pub family: Membership,
    /// Those of the previous generation, whose history it has.
    pub extents: Vec<Extent>,
}

impl<'a> Decider<'a, '_> {
    /// Returns `None` unless the trunk has the joins and the columns of the new query.
    pub(super) fn new_branch(&self) -> Step<'a, Option<NewBranch>> {
        let Self { new, previous, .. } = *self;
        let DefinitionKind::Member { family, .. } = &previous.kind else {
            return Ok(None);
        };
        let may_stay = !new.wants_rebuild()
            && new.options.family != Some(false)
            && !new.is_frozen
            && new.options.sink.is_none()
            && self.has_state();

        match on_same_trunk(new, previous, family) {
            Some(branch) if may_stay && self.is_intact(Which::Trunk, &family.trunk)? => {
                Ok(Some(branch))
            }
            _ => Ok(None),
        }
    }
}

fn on_same_trunk(new: &NewView, previous: &Definition, family: &Membership) -> Option<NewBranch> {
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
            ..family.clone()
        },
        extents: after.extents.clone(),
    })
}
