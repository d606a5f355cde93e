//! The produce requests that wait until their records are committed (`acks=all`).
//!
//! A partition's log grows in order, so those that the high watermark has passed are always at the
//! front. Moving the high watermark costs as much as there are requests to answer, however many
//! wait behind them.
//!
//! Not here: deadlines. They belong to the request, which may wait for several partitions; a
//! request that was answered for another reason is removed with [`CommitQueue::retain`], or comes
//! out in its turn and is ignored.
use base::Offset;
use planted::planted;
use std::collections::VecDeque;

/// `T` names a waiting request to the caller.
#[derive(Clone, Debug)]
pub struct CommitQueue<T> {
    /// Ordered by the offset that must be reached.
    waiting: VecDeque<(Offset, T)>,
}

impl<T> Default for CommitQueue<T> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
        }
    }
}

impl<T> CommitQueue<T> {
    /// Adds a request whose last record lies before `end`.
    ///
    /// The high watermark may have passed `end` already. So call [`committed`](Self::committed)
    /// afterwards with the high watermark as it is then.
    pub fn push(&mut self, end: Offset, request: T) {
        // Two threads may come here in another order than they appended in, but never far apart.
        let behind = self
            .waiting
            .iter()
            .rev()
            .take_while(|(other, _)| *other > end)
            .count();
        self.waiting
            .insert(self.waiting.len() - behind, (end, request));
    }

    /// Removes and returns the requests whose records are all below the high watermark, oldest
    /// first.
    pub fn committed(&mut self, high_watermark: Offset) -> impl Iterator<Item = T> {
        let is_committed = |end: Offset| end <= high_watermark || planted!(AcknowledgedTooEarly);
        let count = self.waiting.partition_point(|(end, _)| is_committed(*end));
        self.waiting.drain(..count).map(|(_, request)| request)
    }

    /// Removes and returns all requests, because the broker leads the partition no longer. Nobody
    /// here can say whether their records will be committed.
    pub fn resign(&mut self) -> impl Iterator<Item = T> {
        self.waiting.drain(..).map(|(_, request)| request)
    }

    /// Removes the requests that `keep` refuses, for instance because their time was over.
    pub fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.waiting.retain(|(_, request)| keep(request));
    }

    /// Whether nobody waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ends in the order in which they came, and which requests each high watermark answers.
    #[track_caller]
    fn check(ends: &[i64], answered: &[(i64, &[i64])]) {
        let mut queue = CommitQueue::default();
        for &end in ends {
            queue.push(Offset(end), end);
        }
        for &(high_watermark, expected) in answered {
            assert_eq!(
                queue.committed(Offset(high_watermark)).collect::<Vec<_>>(),
                expected
            );
        }
    }

    #[test]
    fn the_high_watermark_answers_from_the_front() {
        check(&[], &[(5, &[])]);
        check(
            &[3, 5, 9],
            &[(2, &[]), (3, &[3]), (8, &[5]), (8, &[]), (99, &[9])],
        );
        check(&[3, 3, 4], &[(3, &[3, 3]), (4, &[4])]);
        check(&[3, 9, 5], &[(5, &[3, 5]), (9, &[9])]);
    }

    #[test]
    fn all_are_answered_when_the_leader_resigns() {
        let mut queue = CommitQueue::default();
        for end in 1..=4 {
            queue.push(Offset(end), end);
        }
        queue.retain(|&request| request != 2);
        assert_eq!(queue.committed(Offset(1)).collect::<Vec<_>>(), [1]);
        assert_eq!(queue.resign().collect::<Vec<_>>(), [3, 4]);
        assert!(queue.is_empty());
    }
}
