//! Random topologies on a real broker must end with the results of a plain batch computation.
//!
//! A seed chooses the operators, the records, the partitions, caches, commits and threads, the
//! guarantee and the group protocol, and when instances start and stop. `MAINSTEM_TEST_SEED` is the
//! first seed. `MAINSTEM_TEST_MINUTES` runs further seeds for that long.

mod inputs;
mod program;

use crate::{LIMIT, Place, groups::Group};
use client::{
    Admin, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    producer::Record,
};
use inputs::{Input, Inputs};
use mainstem_streams::{Application, Config, GroupProtocol, Guarantee, State, Topology};
use program::Program;
use std::{
    env,
    path::Path,
    time::{Duration, Instant},
};

/// The last one joins a stream that goes to two sinks.
const SEEDS_OF_CI: [u64; 8] = [0, 1, 2, 3, 4, 5, 6, 804_195_285];
const APPLICATION: &str = "app";

#[tokio::test(flavor = "multi_thread")]
async fn random_topologies_give_the_results_of_a_batch() {
    let number = |name| {
        env::var(name)
            .ok()
            .map(|text: String| text.parse::<u64>().unwrap())
    };
    if let Some(minutes) = number("MAINSTEM_TEST_MINUTES") {
        let began = Instant::now();
        for seed in (testkit::seed()..).take_while(|_| began.elapsed().as_secs() < minutes * 60) {
            check(seed).await;
        }
        return;
    }

    let seeds = match testkit::chosen_seed() {
        Some(first) => (first..).take(SEEDS_OF_CI.len()).collect(),
        None => SEEDS_OF_CI.to_vec(),
    };
    // A seed mostly waits for its group, so several run at once.
    let every_third = async |first| {
        for seed in seeds.iter().skip(first).step_by(3) {
            Box::pin(check(*seed)).await;
        }
    };
    tokio::join!(every_third(0), every_third(1), every_third(2));
}

#[derive(Clone, Copy, Debug)]
struct Mode {
    guarantee: Guarantee,
    protocol: GroupProtocol,
}

impl Mode {
    /// Consecutive seeds have all combinations.
    fn of(seed: u64) -> Self {
        Self {
            guarantee: if seed % 3 == 1 {
                Guarantee::ExactlyOnce
            } else {
                Guarantee::AtLeastOnce
            },
            protocol: if seed % 5 == 1 || seed % 5 == 2 {
                GroupProtocol::Streams
            } else {
                GroupProtocol::Classic
            },
        }
    }

    /// Whether several threads can read a history. Brokers spread the writers of a repartition
    /// topic at once, and the records of the slower thread become late.
    fn keeps_histories_in_order(self) -> bool {
        self.protocol == GroupProtocol::Classic
    }
}

async fn check(seed: u64) {
    let random = &mut Random(seed);
    let inputs = Inputs::generate(random, testkit::now_ms() / 60_000 * 60_000 - 3_600_000);
    let program = Program::generate(random, &inputs);
    let partitions = random.pick(&[1, 2, 3, 4]);
    let mode = Mode::of(seed);
    println!(
        "seed {seed}: {partitions} partitions, {mode:?}; {}",
        program.text.join("; ")
    );
    let place = Place::new().await;
    for topic in inputs::TOPICS {
        place.create(topic, partitions).await;
    }
    place.create(program::OUTPUT, 1).await;

    let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    for (index, round) in inputs.rounds.iter().enumerate() {
        send(&place, &round.history).await;
        let mut instances =
            vec![start(&place, &program.topology, folders[0].path(), mode, random).await];
        if random.chance(3) && mode.keeps_histories_in_order() {
            instances.push(start(&place, &program.topology, folders[1].path(), mode, random).await);
        }

        // Otherwise the instances stop with a backlog.
        if index + 1 == inputs.rounds.len() || !round.live.is_empty() {
            wait_until_idle(&place, &program, &instances).await;
            send(&place, &round.live).await;
            wait_until_idle(&place, &program, &instances).await;
        } else {
            tokio::time::sleep(Duration::from_millis(random.below(300))).await;
        }

        for instance in instances {
            instance.stop().await.unwrap();
        }
    }
    if let Err(difference) = program.compare(&place.read(program::OUTPUT).await) {
        panic!("seed {seed}: {difference}\n{}", program.topology.describe());
    }
}

async fn start(
    place: &Place,
    topology: &Topology,
    folder: &Path,
    mode: Mode,
    random: &mut Random,
) -> Application {
    let is_on_disk = !random.chance(3);
    let threads = random.pick(&[1, 1, 2]);
    let config = Config {
        guarantee: mode.guarantee,
        protocol: mode.protocol,
        threads: if mode.keeps_histories_in_order() {
            threads
        } else {
            1
        },
        caches: !random.chance(4),
        commit_interval: Some(Duration::from_millis(random.pick(&[5, 30, 100]))),
        state: if is_on_disk {
            State::on_disk(folder, 16 << 20).unwrap()
        } else {
            State::default()
        },
        buffered_records: random.pick(&[3, 50, 1000]),
        ..place.config(APPLICATION)
    };

    let threads = config.threads;
    let caches = config.caches;
    let commits = config.commit_interval;
    println!(
        "  start: {threads} threads, caches {caches}, commits {commits:?}, on disk {is_on_disk}"
    );

    let standbys = [(
        "num.standby.replicas",
        "streams.num.standby.replicas",
        random.pick(&["0", "0", "1"]),
    )];
    crate::start(
        topology,
        config,
        &Group::of(place, mode.protocol).configure(&standbys).await,
    )
    .await
}

async fn send(place: &Place, inputs: &[Input]) {
    for Input {
        topic,
        key,
        value,
        timestamp,
    } in inputs
    {
        let value = value.map(i64::to_be_bytes);
        let key = Some(key.as_bytes());
        let value = value.as_ref().map(|bytes| &bytes[..]);
        let record = Record {
            topic,
            key,
            value,
            timestamp: Some(*timestamp),
            ..Record::default()
        };
        place.producer.send(record).await.unwrap();
    }
    place.producer.flush().await.unwrap();
}

/// Results are written before offsets are committed. So nothing more comes once the committed
/// offsets are the ends that the topics have afterwards.
async fn wait_until_idle(place: &Place, program: &Program, instances: &[Application]) {
    let admin = Admin::new(&place.cluster);
    let began = Instant::now();
    loop {
        let committed = admin.group_offsets(APPLICATION).await.unwrap_or_default();
        let topics = admin.list_topics().await.unwrap();
        let is_read = |name: &str| {
            program.sources.contains(&name)
                || (name.starts_with(APPLICATION) && !name.ends_with("-changelog"))
        };
        let partitions = topics
            .iter()
            .filter(|topic| is_read(&topic.name))
            .flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|partition| TopicPartition::new(topic.name.clone(), partition.index))
            });

        let specs = partitions.map(|at| (at, OffsetSpec::Latest)).collect();
        let ends: Vec<_> = admin
            .list_offsets(&specs, IsolationLevel::ReadUncommitted)
            .await
            .all()
            .unwrap();
        let behind: Vec<_> = (ends
            .iter()
            .map(|(at, end)| (at, committed.get(at).map_or(0, |it| it.offset), end.offset)))
        .filter(|(_, committed, end)| Some(*committed) != *end)
        .collect();
        if behind.is_empty() && has_no_open_transaction(&admin).await {
            return;
        }

        let statuses: Vec<_> = instances.iter().map(Application::status).collect();
        assert!(
            began.elapsed() < LIMIT,
            "{statuses:?}, and these are not processed: {behind:?}"
        );
        tokio::time::sleep(Duration::from_millis(30)).await;
    }
}

/// The marker of a transaction can reach the offsets before the output.
async fn has_no_open_transaction(admin: &Admin) -> bool {
    let output = [(TopicPartition::new(program::OUTPUT, 0), OffsetSpec::Latest)].into();
    let end = async |isolation| {
        admin
            .list_offsets(&output, isolation)
            .await
            .only()
            .unwrap()
            .offset
    };
    end(IsolationLevel::ReadCommitted).await == end(IsolationLevel::ReadUncommitted).await
}

/// `SplitMix64`.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }

    fn number(&mut self, limit: i64) -> i64 {
        self.below(limit.cast_unsigned()).cast_signed()
    }

    /// True once in so many calls.
    fn chance(&mut self, calls: u64) -> bool {
        self.below(calls) == 0
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.below(choices.len() as u64)).unwrap()].clone()
    }
}
