//! Pure: decides what a topic of the target is to the source's topic with its name.
use copies::ledger::Link;

/// What is known about a topic that both clusters have.
#[derive(Clone, Copy, Default)]
pub(super) struct Facts<'a> {
    /// Identifies the source's topic.
    pub origin: &'a str,
    /// The setting `mainstem.copy.of` in the target.
    pub copy_of: Option<&'a str>,
    /// The target's link to the source.
    pub forward: Option<&'a Link>,
    /// The source's link to the target.
    pub backward: Option<&'a Link>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The target lacks the topic.
    Missing,
    /// It can become a copy if its partitions end at these offsets, and any others at 0.
    Candidate(Vec<i64>),
    Copy,
    /// It was a copy, and has its own producers now.
    Promoted,
    Conflict(Conflict),
}

/// Why a topic is not copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Conflict {
    OwnRecords,
    ChangedSincePromotion,
    OtherOrigin,
    SourceIsCopy,
    MorePartitions,
}

impl Conflict {
    pub(super) fn message(self) -> &'static str {
        match self {
            Self::OwnRecords => {
                "has records in the target already, so its offsets are taken; delete it there, or \
                 leave it out"
            }
            Self::ChangedSincePromotion => {
                "no longer ends in the target where its copy was promoted; save what only the \
                 target has, and delete it there"
            }
            Self::OtherOrigin => {
                "is the copy of another topic in the target, or the source's was created again; \
                 delete the copy, or leave it out"
            }
            Self::SourceIsCopy => "is still a copy of the target's topic; finish that mirror first",
            Self::MorePartitions => {
                "has more partitions in the target, where new records would not follow their \
                 keys; delete it there"
            }
        }
    }
}

impl Facts<'_> {
    /// Returns the forward link, unless the direction has changed since.
    pub(super) fn current_link(&self) -> Option<&Link> {
        self.forward
            .filter(|link| link.reversals >= self.reversals())
    }

    /// Returns the count for a new forward link.
    pub(super) fn reversals(&self) -> u32 {
        self.backward.map_or(0, |link| link.reversals + 1)
    }

    pub(super) fn role(&self) -> Role {
        match self.copy_of {
            Some(origin) if origin == self.origin => return Role::Copy,
            Some(_) => return Role::Conflict(Conflict::OtherOrigin),
            None => {}
        }

        // Only the ledger can mark a copy in Apache Kafka.
        if let Some(link) = self.current_link() {
            let is_copy = link.producer_id.is_some() && link.promoted_at.is_none();
            return if is_copy { Role::Copy } else { Role::Promoted };
        }

        match self.backward.map(|link| &link.promoted_at) {
            None => Role::Candidate(Vec::new()),
            Some(Some(ends)) => Role::Candidate(ends.clone()),
            Some(None) if self.forward.is_some() => Role::Promoted,
            Some(None) => Role::Conflict(Conflict::SourceIsCopy),
        }
    }
}

/// Returns why a [candidate](Role::Candidate) with these end offsets cannot become a copy.
pub(super) fn check_ends(expected: &[i64], ends: impl Iterator<Item = i64>) -> Option<Conflict> {
    let padded = expected.iter().copied().chain(std::iter::repeat(0));
    let differs = ends.zip(padded).any(|(end, expected)| end != expected);
    let conflict = if expected.is_empty() {
        Conflict::OwnRecords
    } else {
        Conflict::ChangedSincePromotion
    };
    differs.then_some(conflict)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each link is its count of reversals, and its end at the promotion.
    fn role(forward: Option<(u32, Option<i64>)>, backward: Option<(u32, Option<i64>)>) -> Role {
        let link = |(reversals, end): (u32, Option<i64>)| Link {
            reversals,
            promoted_at: end.map(|end| vec![end]),
            ..Link::default()
        };
        let [forward, backward] = [forward, backward].map(|it| it.map(link));
        Facts {
            forward: forward.as_ref(),
            backward: backward.as_ref(),
            ..Facts::default()
        }
        .role()
    }

    #[test]
    fn the_direction_changes_only_after_a_promotion() {
        assert_eq!(role(None, None), Role::Candidate(vec![]));
        assert_eq!(
            role(None, Some((0, None))),
            Role::Conflict(Conflict::SourceIsCopy)
        );
        assert_eq!(role(None, Some((0, Some(8)))), Role::Candidate(vec![8]));
        assert_eq!(role(Some((0, Some(8))), Some((1, None))), Role::Promoted);
        assert_eq!(
            role(Some((0, Some(8))), Some((1, Some(13)))),
            Role::Candidate(vec![13])
        );
        assert_eq!(
            role(Some((1, Some(13))), Some((0, Some(8)))),
            Role::Promoted
        );
    }
}
