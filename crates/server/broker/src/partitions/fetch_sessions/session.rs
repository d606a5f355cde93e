//! Pure: the partitions of one fetch session, their order, and which of them are due.
//!
//! Invariant: a partition that is not due has been read after the session's waiter was registered
//! with it, and had nothing more to send.
use super::{
    Circumstances, Error, Interest, LastResponse, PartitionKey, PartitionResponse, Request, Wanted,
};
use std::collections::{BTreeSet, HashMap};

/// How often a consumer's fetch reads all partitions, whether they have changed or not. So it learns
/// of what wakes nobody and costs no record: a log start offset that retention has moved, a nearer
/// replica that has caught up, or a user who has left a group.
pub(super) const FULL_READ_INTERVAL_MS: u64 = 1000;

#[derive(Debug)]
pub(super) struct Session {
    /// The epoch that the next request must carry.
    next_epoch: i32,
    by_id: bool,
    numbers: HashMap<PartitionKey, usize>,
    /// By number. A partition that is forgotten leaves its number to the next new one.
    partitions: Vec<Option<CachedPartition>>,
    free_numbers: Vec<usize>,
    /// The numbers of the partitions that the next fetch reads.
    due: BTreeSet<usize>,
    last_rank: u64,
    /// The circumstances and the time of the last fetch that had all partitions due.
    circumstances: Option<Circumstances>,
    full_read_ms: i64,
}

#[derive(Debug)]
struct CachedPartition {
    key: PartitionKey,
    interest: Interest,
    reported: LastResponse,
    /// A fetch reads the lowest rank first.
    rank: u64,
}

impl Session {
    pub(super) fn new(by_id: bool) -> Self {
        Self {
            next_epoch: 1,
            by_id,
            numbers: HashMap::new(),
            partitions: Vec::new(),
            free_numbers: Vec::new(),
            due: BTreeSet::new(),
            last_rank: 0,
            circumstances: None,
            full_read_ms: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.numbers.len()
    }

    /// Applies an incremental request.
    pub(super) fn advance(&mut self, now_ms: i64, request: Request) -> Result<(), Error> {
        if self.next_epoch != request.epoch {
            return Err(Error::InvalidEpoch {
                sent: request.epoch,
                expected: self.next_epoch,
            });
        }
        if self.by_id != request.by_id {
            return Err(Error::MixedNaming);
        }
        // The epoch wraps to 1, because 0 opens a session and -1 closes it.
        self.next_epoch = request.epoch.checked_add(1).unwrap_or(1);

        for (key, interest) in request.partitions {
            self.watch(key, interest);
        }
        for key in &request.forgotten {
            self.forget(key);
        }

        let is_consumer = request.circumstances.is_some();
        let is_overdue = is_consumer && now_ms.abs_diff(self.full_read_ms) >= FULL_READ_INTERVAL_MS;
        if is_overdue || request.circumstances != self.circumstances {
            self.due = self.numbers.values().copied().collect();
            self.circumstances = request.circumstances;
            self.full_read_ms = now_ms;
        }
        Ok(())
    }

    /// Adds a partition at the end of the order, or changes what is wanted of it. Returns its number.
    pub(super) fn watch(&mut self, key: PartitionKey, interest: Interest) -> usize {
        let number = match self.numbers.get(&key) {
            Some(number) => *number,
            None => self.add(key, interest),
        };
        if let Some(cached) = &mut self.partitions[number] {
            cached.interest = interest;
        }

        self.due.insert(number);
        number
    }

    fn add(&mut self, key: PartitionKey, interest: Interest) -> usize {
        let number = self.free_numbers.pop().unwrap_or_else(|| {
            self.partitions.push(None);
            self.partitions.len() - 1
        });

        self.last_rank += 1;
        self.numbers.insert(key.clone(), number);
        self.partitions[number] = Some(CachedPartition {
            key,
            interest,
            reported: LastResponse::NOTHING,
            rank: self.last_rank,
        });
        number
    }

    fn forget(&mut self, key: &PartitionKey) {
        if let Some(number) = self.numbers.remove(key) {
            self.partitions[number] = None;
            self.free_numbers.push(number);
            self.due.remove(&number);
        }
    }

    /// Returns all partitions, in the order of fairness.
    pub(super) fn all(&self) -> Vec<(PartitionKey, Interest)> {
        let all = self.in_order(0..self.partitions.len());
        all.into_iter().map(|it| (it.key, it.interest)).collect()
    }

    /// Makes the partitions due that have woken the waiter. Returns all that are due, in the order
    /// of fairness.
    pub(super) fn due(&mut self, woken: &[usize]) -> Vec<Wanted> {
        // A forgotten partition wakes the waiter once more.
        let known = woken.iter().filter(|it| self.partitions[**it].is_some());
        self.due.extend(known);
        self.in_order(self.due.iter().copied())
    }

    fn in_order(&self, numbers: impl Iterator<Item = usize>) -> Vec<Wanted> {
        let cached = |number: usize| Some((number, self.partitions[number].as_ref()?));
        let mut partitions: Vec<_> = numbers.filter_map(cached).collect();
        partitions.sort_unstable_by_key(|(_, cached)| cached.rank);

        let wanted = partitions.into_iter().map(|(number, cached)| Wanted {
            key: cached.key.clone(),
            interest: cached.interest,
            reported: cached.reported,
            number,
        });
        wanted.collect()
    }

    /// Takes a partition off the due ones, if a response could leave it out.
    pub(super) fn settle(&mut self, wanted: &Wanted, response: PartitionResponse) {
        let is_unchanged = |cached: &mut CachedPartition| cached.reported == response.reported;
        if !stays_due(response) && self.cached(wanted).is_some_and(is_unchanged) {
            self.due.remove(&wanted.number);
        }
    }

    /// Records what a fetch has found in a partition. Returns whether that is news to the fetcher.
    pub(super) fn record_response(&mut self, wanted: &Wanted, response: PartitionResponse) -> bool {
        self.last_rank += 1;
        let last_rank = self.last_rank;
        let Some(cached) = self.cached(wanted) else {
            return true;
        };

        let is_news =
            response.has_records || response.must_report || cached.reported != response.reported;
        // An error replaces the offsets, so they must be reported again once it has passed.
        cached.reported = if response.must_report {
            LastResponse::NOTHING
        } else {
            response.reported
        };
        if response.has_records {
            cached.rank = last_rank;
        }

        if stays_due(response) {
            self.due.insert(wanted.number);
        } else {
            self.due.remove(&wanted.number);
        }
        is_news
    }

    /// Returns `None` if a later request has removed the partition.
    fn cached(&mut self, wanted: &Wanted) -> Option<&mut CachedPartition> {
        let cached = self.partitions[wanted.number].as_mut()?;
        (cached.key == wanted.key).then_some(cached)
    }
}

/// A fetcher that does not move on gets the same records again, or the same error.
fn stays_due(response: PartitionResponse) -> bool {
    response.has_records || response.must_report || response.has_more
}
