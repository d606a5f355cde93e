//! Chooses partitions for records that do not name one.
//!
//! [`Partitioner::Kafka`] hashes the key with murmur2, as Kafka's own producers do, so that records
//! with the same key meet in one partition. For records without a key, [`Sticky`] stays with a
//! partition for about one batch and then draws another one. Partitions with fewer waiting batches
//! are more likely, so slow brokers get less (KIP-794). The other choices come from librdkafka, and
//! round robin from Kafka.
//!
//! Random numbers come from a seed. Equal seeds and records give equal choices.
use std::{fmt, sync::Arc};

/// How to choose the partition of a record that does not name one (`partitioner.class`, or
/// librdkafka's `partitioner`).
///
/// librdkafka's partitioners put each key into the same partition as librdkafka does. Those with
/// `Random` in their name choose a random partition for a record without a key. The others hash it
/// like an empty key.
#[derive(Clone, Default)]
pub enum Partitioner {
    /// Kafka's default: murmur2 of the key. Records without a key are spread as with
    /// [`Partitioner::Sticky`].
    #[default]
    Kafka,
    /// One partition for about a batch, then another one, whatever the key (Kafka's default with
    /// `partitioner.ignore.keys`).
    Sticky,
    /// One partition after the other, whatever the key (Kafka's `RoundRobinPartitioner`).
    RoundRobin,
    /// A random partition, whatever the key.
    Random,
    /// CRC-32 of the key.
    Consistent,
    /// CRC-32 of the key. A random partition if the key is missing or empty (librdkafka's default).
    ConsistentRandom,
    /// librdkafka's `murmur2`: the hash of Java's client, also for records without a key.
    Murmur2,
    /// Murmur2 of the key. A random partition if there is no key. This was Kafka's default before
    /// 2.4.
    Murmur2Random,
    /// 32-bit FNV-1a of the key, as in Sarama.
    Fnv1a,
    /// librdkafka's `fnv1a_random`: the FNV-1a hash of the key, and a random partition without a
    /// key.
    Fnv1aRandom,
    /// A function of the program. See [`Partitioner::custom`].
    Custom(Custom),
}

type Custom = Arc<dyn Fn(&PartitionerInput<'_>) -> usize + Send + Sync>;

/// A record without a partition, as a [`Partitioner::custom`] gets it.
#[derive(Clone, Copy, Debug)]
pub struct PartitionerInput<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The key. `None` is Kafka's null.
    pub key: Option<&'a [u8]>,
    /// The value. `None` is Kafka's null, which marks a tombstone.
    pub value: Option<&'a [u8]>,
    /// Number of partitions of the topic, at least 1.
    pub partitions: usize,
}

impl Partitioner {
    /// Chooses partitions with a function of the program.
    ///
    /// `choose` must return a partition below [`PartitionerInput::partitions`], or the record is
    /// refused. [`Producer::send`](crate::Producer::send) calls it. If it panics, only that call
    /// panics.
    ///
    /// ```
    /// # use mainstem_client::Partitioner;
    /// let by_length = Partitioner::custom(|record| record.value.map_or(0, <[u8]>::len) % record.partitions);
    /// ```
    pub fn custom(choose: impl Fn(&PartitionerInput<'_>) -> usize + Send + Sync + 'static) -> Self {
        Self::Custom(Arc::new(choose))
    }
}

impl fmt::Debug for Partitioner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kafka => "Kafka",
            Self::Sticky => "Sticky",
            Self::RoundRobin => "RoundRobin",
            Self::Random => "Random",
            Self::Consistent => "Consistent",
            Self::ConsistentRandom => "ConsistentRandom",
            Self::Murmur2 => "Murmur2",
            Self::Murmur2Random => "Murmur2Random",
            Self::Fnv1a => "Fnv1a",
            Self::Fnv1aRandom => "Fnv1aRandom",
            Self::Custom(_) => "Custom",
        })
    }
}

/// Chooses partitions for one topic.
#[derive(Debug)]
pub(crate) struct Chooser {
    partitioner: Partitioner,
    sticky: Sticky,
    random_fraction: SplitMix64,
    turn: usize,
}

/// Number of batches that wait for a partition. `None` if it has no leader, or its leader accepts
/// nothing.
pub(crate) type Load = Option<usize>;

impl Chooser {
    pub(crate) fn new(partitioner: Partitioner, seed: u64) -> Self {
        Self {
            partitioner,
            sticky: Sticky::default(),
            random_fraction: SplitMix64(seed),
            turn: 0,
        }
    }

    /// Returns the partition for a record of `size` bytes. That of a [`Partitioner::custom`] may
    /// not exist.
    pub(crate) fn choose(
        &mut self,
        record: &PartitionerInput<'_>,
        load: impl Fn(usize) -> Load,
        is_near: impl Fn(usize) -> bool,
        size: usize,
        batch_size: usize,
    ) -> usize {
        let count = record.partitions;
        let key = record.key.unwrap_or_default();
        match (&self.partitioner, record.key) {
            (Partitioner::Kafka, Some(key)) => partition_for_key(key, count),
            (Partitioner::Kafka, None) | (Partitioner::Sticky, _) => self.sticky.choose(
                &mut self.random_fraction,
                count,
                load,
                is_near,
                size,
                batch_size,
            ),
            (Partitioner::RoundRobin, _) => {
                self.turn = self.turn.wrapping_add(1);
                nth_available(self.turn - 1, count, load)
            }
            (Partitioner::Random, _)
            | (Partitioner::Murmur2Random | Partitioner::Fnv1aRandom, None) => {
                self.random(count, load)
            }
            (Partitioner::ConsistentRandom, _) if key.is_empty() => self.random(count, load),
            (Partitioner::Consistent | Partitioner::ConsistentRandom, _) => {
                crc32(key) as usize % count
            }
            (Partitioner::Murmur2 | Partitioner::Murmur2Random, _) => partition_for_key(key, count),
            (Partitioner::Fnv1a | Partitioner::Fnv1aRandom, _) => fnv1a(key) as usize % count,
            (Partitioner::Custom(choose), _) => choose(record),
        }
    }

    fn random(&mut self, count: usize, load: impl Fn(usize) -> Load) -> usize {
        nth_available(self.random_fraction.below(count), count, load)
    }
}

/// Returns one partition after the other among those that have a leader, or among all if none has.
fn nth_available(turn: usize, count: usize, load: impl Fn(usize) -> Load) -> usize {
    let all_available = (0..count).all(|partition| load(partition).is_some());
    let available = (0..count)
        .filter(|&partition| load(partition).is_some())
        .count();
    if all_available || available == 0 {
        return turn % count;
    }
    let mut those = (0..count).filter(|&partition| load(partition).is_some());
    those
        .nth(turn % available)
        .expect("the turn is below their number")
}

/// CRC-32 as in zlib.
pub fn crc32(data: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(data);
    crc.sum()
}

/// 32-bit FNV-1a, made positive as in Sarama and librdkafka.
pub fn fnv1a(data: &[u8]) -> u32 {
    const OFFSET: u32 = 0x811c_9dc5;
    const PRIME: u32 = 0x0100_0193;
    let hash = data.iter().fold(OFFSET, |hash, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(PRIME)
    });
    (hash as i32).unsigned_abs()
}

/// Returns the murmur2 hash that Kafka's clients use for keys.
pub fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;

    // Keys are shorter than 4 GiB, so the lower half of the length is enough.
    let mut hash = SEED ^ data.len() as u32;
    let (words, rest) = data.as_chunks();
    for word in words {
        let mut k = u32::from_le_bytes(*word);
        k = k.wrapping_mul(M);
        k ^= k >> R;
        k = k.wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ k;
    }
    if !rest.is_empty() {
        for (i, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * i);
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}

/// Returns the partition that Kafka's clients choose for a key in a topic with `partitions`
/// partitions (at least 1).
pub fn partition_for_key(key: &[u8], partitions: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % partitions
}

/// Chooses partitions for records without a key (KIP-794).
#[derive(Clone, Debug, Default)]
pub(crate) struct Sticky {
    current: Option<usize>,
    bytes: usize,
}

impl Sticky {
    /// Returns the partition for a record of `size` bytes. `switch_after` is the batch size. Partitions
    /// in other racks are drawn only if no near one is available.
    fn choose(
        &mut self,
        random_fraction: &mut SplitMix64,
        partitions: usize,
        load: impl Fn(usize) -> Load,
        is_near: impl Fn(usize) -> bool,
        size: usize,
        switch_after: usize,
    ) -> usize {
        let current = match self.current {
            Some(current)
                if self.bytes < switch_after && current < partitions && load(current).is_some() =>
            {
                current
            }
            _ => {
                self.bytes = 0;
                let has_near = (0..partitions).any(|index| is_near(index) && load(index).is_some());
                draw(random_fraction, partitions, |index| {
                    load(index).filter(|_| !has_near || is_near(index))
                })
            }
        };
        self.current = Some(current);
        self.bytes += size;
        current
    }
}

/// Draws a partition that can be reached. A shorter queue makes it more likely.
fn draw(
    random_fraction: &mut SplitMix64,
    partitions: usize,
    load: impl Fn(usize) -> Load,
) -> usize {
    let Some(longest) = (0..partitions).filter_map(&load).max() else {
        return random_fraction.below(partitions);
    };
    let weight = |partition| load(partition).map_or(0, |waiting| longest + 1 - waiting);
    let mut left = random_fraction.below((0..partitions).map(weight).sum());
    for partition in 0..partitions {
        match left.checked_sub(weight(partition)) {
            Some(less) => left = less,
            None => return partition,
        }
    }
    unreachable!("what was drawn lies below the sum of the weights")
}

/// The generator splitmix64. It is good enough to spread records, and can be repeated from its
/// seed.
#[derive(Clone, Debug)]
struct SplitMix64(u64);

impl SplitMix64 {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % bound.max(1) as u64) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_is_kafkas() {
        // Values that Kafka's own tests hold its hash to, as signed 32-bit numbers.
        for (key, hash) in [
            (&b"21"[..], -973_932_308),
            (b"foobar", -790_332_482),
            (b"a-little-bit-long-string", -985_981_536),
            (b"a-little-bit-longer-string", -1_486_304_829),
            (
                b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
                -58_897_971,
            ),
            (b"abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key) as i32, hash, "{key:?}");
        }
    }

    #[test]
    fn fnv1a_is_saramas() {
        // Values that librdkafka's own test holds its hash to.
        for (key, hash) in [
            (&b"kafka"[..], 0x0d33_c4e1),
            (b"giberish123456789", 0x77a5_8295),
            (b"1234", 0x023b_dd03),
            (b"4", 0x310c_a263),
            (b"PreAmbleWillBeRemoved,ThePrePartThatIs", 0x65cb_d69c),
            (b"", 0x7ee3_623b),
        ] {
            assert_eq!(fnv1a(key), hash, "{key:?}");
        }
    }

    #[test]
    fn crc32_is_zlibs() {
        for (key, crc) in [
            (&b""[..], 0),
            (b"123456789", 0xcbf4_3926),
            (b"The quick brown fox jumps over the lazy dog", 0x414f_a339),
        ] {
            assert_eq!(crc32(key), crc, "{key:?}");
        }
    }

    fn place(
        partitioner: &Partitioner,
        key: Option<&[u8]>,
        partitions: usize,
        nth: usize,
    ) -> usize {
        let mut chooser = Chooser::new(partitioner.clone(), 7);
        let record = PartitionerInput {
            topic: "t",
            key,
            value: Some(b"12345"),
            partitions,
        };
        (0..=nth)
            .map(|_| chooser.choose(&record, |_| Some(0), |_| false, 10, 100))
            .last()
            .expect("one at least")
    }

    /// What librdkafka's formulas give; `None` where chance decides.
    #[test]
    fn keys_go_where_librdkafka_puts_them() {
        use Partitioner as P;
        let key = &b"kafka"[..];
        for (partitioner, with_key, with_empty, without) in [
            (
                P::Kafka,
                Some(murmur(b"kafka", 17)),
                Some(murmur(b"", 17)),
                None,
            ),
            (P::Sticky, None, None, None),
            (P::Random, None, None, None),
            (
                P::Consistent,
                Some(crc32(key) as usize % 17),
                Some(0),
                Some(0),
            ),
            (
                P::ConsistentRandom,
                Some(crc32(key) as usize % 17),
                None,
                None,
            ),
            (
                P::Murmur2,
                Some(murmur(b"kafka", 17)),
                Some(murmur(b"", 17)),
                Some(murmur(b"", 17)),
            ),
            (
                P::Murmur2Random,
                Some(murmur(b"kafka", 17)),
                Some(murmur(b"", 17)),
                None,
            ),
            (
                P::Fnv1a,
                Some(0x0d33_c4e1 % 17),
                Some(0x7ee3_623b % 17),
                Some(0x7ee3_623b % 17),
            ),
            (
                P::Fnv1aRandom,
                Some(0x0d33_c4e1 % 17),
                Some(0x7ee3_623b % 17),
                None,
            ),
            (
                P::custom(|record| record.value.map_or(0, <[u8]>::len)),
                Some(5),
                Some(5),
                Some(5),
            ),
        ] {
            for (key, expected) in [
                (Some(key), with_key),
                (Some(b""), with_empty),
                (None, without),
            ] {
                let mut seen: Vec<usize> = (0..200)
                    .map(|nth| place(&partitioner, key, 17, nth))
                    .collect();
                seen.sort_unstable();
                seen.dedup();
                match expected {
                    Some(partition) => assert_eq!(seen, [partition], "{partitioner:?} {key:?}"),
                    None => assert!(seen.len() > 8, "{partitioner:?} {key:?} {seen:?}"),
                }
            }
        }
    }

    fn murmur(key: &[u8], partitions: u32) -> usize {
        ((murmur2(key) & 0x7fff_ffff) % partitions) as usize
    }

    #[test]
    fn round_robin_takes_turns_among_those_with_a_leader() {
        let mut chooser = Chooser::new(Partitioner::RoundRobin, 7);
        let record = PartitionerInput {
            topic: "t",
            key: Some(b"k"),
            value: None,
            partitions: 3,
        };
        let mut turns = |available: &[usize]| -> Vec<usize> {
            let load = |partition| available.contains(&partition).then_some(0);
            (0..4)
                .map(|_| chooser.choose(&record, load, |_| false, 1, 1))
                .collect()
        };
        assert_eq!(turns(&[0, 1, 2]), [0, 1, 2, 0]);
        assert_eq!(turns(&[0, 2]), [0, 2, 0, 2]);
        assert_eq!(turns(&[]), [2, 0, 1, 2]);
    }

    /// Sends `records` of 10 bytes with a batch size of 100 and counts them by partition.
    fn spread(loads: &[Load], records: usize) -> Vec<usize> {
        spread_near(loads, &[], records)
    }

    fn spread_near(loads: &[Load], near: &[usize], records: usize) -> Vec<usize> {
        let mut chooser = Chooser::new(Partitioner::Kafka, 7);
        let mut counts = vec![0; loads.len()];
        let record = PartitionerInput {
            topic: "t",
            key: None,
            value: None,
            partitions: loads.len(),
        };
        for _ in 0..records {
            counts[chooser.choose(&record, |p| loads[p], |p| near.contains(&p), 10, 100)] += 1;
        }
        counts
    }

    #[test]
    fn records_leave_the_rack_only_if_it_has_no_available_partition() {
        assert_eq!(
            spread_near(&[Some(0), Some(9), None], &[1, 2], 500),
            [0, 500, 0]
        );
        assert_eq!(
            spread_near(&[Some(0), None, None], &[1, 2], 500),
            [500, 0, 0]
        );
    }

    #[test]
    fn sticks_for_a_batch_then_moves() {
        assert_eq!(
            spread(&[Some(0); 8], 10).iter().filter(|&&n| n > 0).count(),
            1
        );
        let counts = spread(&[Some(0); 4], 40_000);
        assert!(
            counts.iter().all(|n| (9_000..11_000).contains(n)),
            "{counts:?}"
        );
        assert!(counts.iter().all(|n| n % 10 == 0), "{counts:?}");
    }

    #[test]
    fn avoids_partitions_without_a_leader() {
        let counts = spread(&[Some(0), None, Some(0)], 2_000);
        assert_eq!(counts[1], 0);
        assert!(counts[0] > 0 && counts[2] > 0);
        assert_eq!(spread(&[None; 3], 30).iter().sum::<usize>(), 30);
    }

    #[test]
    fn slow_partitions_get_less() {
        // Weights 1, 3 and 4.
        let counts = spread(&[Some(3), Some(1), Some(0)], 80_000);
        for (count, expected) in counts.iter().zip([10_000, 30_000, 40_000]) {
            assert!(count.abs_diff(expected) < expected / 10, "{counts:?}");
        }
    }
}
