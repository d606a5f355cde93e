//! The share session with a broker. The broker remembers the partitions, so that requests name only
//! changes.
//!
//! A fetch with epoch 0 opens a session. Each further request has the next epoch, and -1 closes the
//! session. A session has one request at a time. If a broker refuses the session or does not
//! respond, the next fetch opens a new one. Locks end with their session. So acknowledgements of a
//! lost session are lost too, and their records are delivered again.
//!
//! Source: KIP-932.
use base::TopicId;
use std::collections::BTreeSet;

/// A partition with the id of its topic, as in share groups.
pub(super) type IdPartition = (TopicId, i32);

const OPENS: i32 = 0;
const CLOSES: i32 = -1;

#[derive(Debug, Default)]
pub(super) struct Session {
    epoch: i32,
    partitions: BTreeSet<IdPartition>,
}

/// The content of a fetch.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fetch {
    pub(super) epoch: i32,
    pub(super) added: Vec<IdPartition>,
    pub(super) forgotten: Vec<IdPartition>,
}

impl Session {
    /// Returns the next fetch for exactly these partitions.
    pub(super) fn fetch(&mut self, wanted: &BTreeSet<IdPartition>) -> Fetch {
        if self.epoch == OPENS {
            self.partitions.clear();
        }
        let fetch = Fetch {
            epoch: self.epoch,
            added: wanted.difference(&self.partitions).copied().collect(),
            forgotten: self.partitions.difference(wanted).copied().collect(),
        };
        self.partitions.clone_from(wanted);
        fetch
    }

    /// Returns the epoch of an acknowledgement. `None` if there is no session with records.
    pub(super) fn acknowledge(&self) -> Option<i32> {
        (self.epoch != OPENS).then_some(self.epoch)
    }

    /// Returns the epoch that closes the session. The request has the last acknowledgements.
    pub(super) fn close(&mut self) -> Option<i32> {
        let was_open = self.epoch != OPENS;
        self.reset();
        was_open.then_some(CLOSES)
    }

    /// Records that the broker has responded.
    pub(super) fn on_response(&mut self) {
        self.epoch = if self.epoch == i32::MAX {
            1
        } else {
            self.epoch + 1
        };
    }

    /// Starts a new session next time. The broker does not know this one, or may not have received
    /// a request.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(partition: i32) -> IdPartition {
        (TopicId::METADATA, partition)
    }

    /// Fetches these partitions and shows `epoch +added -forgotten`.
    #[track_caller]
    fn fetches(session: &mut Session, wanted: &[i32], expected: &str) {
        let fetch = session.fetch(&wanted.iter().map(|&partition| at(partition)).collect());
        let names = |sign: &str, partitions: &[IdPartition]| -> String {
            partitions
                .iter()
                .map(|(_, partition)| format!(" {sign}{partition}"))
                .collect()
        };
        let shown = format!(
            "{}{}{}",
            fetch.epoch,
            names("+", &fetch.added),
            names("-", &fetch.forgotten)
        );
        assert_eq!(shown, expected);
    }

    #[test]
    fn says_only_what_changed() {
        let mut session = Session::default();
        assert_eq!(session.acknowledge(), None);
        fetches(&mut session, &[0, 1], "0 +0 +1");
        session.on_response();
        fetches(&mut session, &[0, 1], "1");
        session.on_response();
        assert_eq!(session.acknowledge(), Some(2));
        session.on_response();
        fetches(&mut session, &[1, 2], "3 +2 -0");
        session.on_response();
        fetches(&mut session, &[], "4 -1 -2");
        session.on_response();
        assert_eq!((session.close(), session.close()), (Some(-1), None));
    }

    #[test]
    fn begins_anew_when_it_is_lost() {
        let mut session = Session::default();
        fetches(&mut session, &[0], "0 +0");
        session.reset();
        fetches(&mut session, &[0, 1], "0 +0 +1");
        session.on_response();
        session.reset();
        assert_eq!((session.acknowledge(), session.close()), (None, None));
    }

    #[test]
    fn epochs_wrap_past_the_one_that_opens() {
        let mut session = Session {
            epoch: i32::MAX,
            ..Default::default()
        };
        session.on_response();
        assert_eq!(session.acknowledge(), Some(1));
    }
}
