//! Machines that lose power at any moment, and with it what was not synced.
use super::{
    cluster::{Cluster, Member, endpoint, key},
    *,
};
use host::files::FileSystem as _;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};

/// A disk at some moment, and how many topics had been answered by then.
struct Moment {
    disk: MemoryFileSystem,
    answered: u128,
}

/// Keeps what a crash would leave before each operation on the disk.
#[derive(Clone, Default)]
struct Recorder {
    moments: Arc<Mutex<Vec<Moment>>>,
    answered: Arc<Mutex<u128>>,
}

impl Recorder {
    fn record(
        &self,
        disk: &MemoryFileSystem,
        leave: fn(&MemoryFileSystem, u64) -> MemoryFileSystem,
    ) {
        let recorder = self.clone();
        let watched = disk.clone();
        disk.interrupt(0, move || {
            let mut moments = recorder.moments.lock();
            let left = leave(&watched, moments.len() as u64);
            moments.push(Moment {
                disk: left,
                answered: *recorder.answered.lock(),
            });
            recorder.record(&watched, leave);
        });
    }
}

fn config_on(disk: &MemoryFileSystem) -> QuorumConfig {
    // Segments are small, so that there are several.
    QuorumConfig {
        segment_bytes: 600,
        host: machine(disk),
        ..config(Path::new(DISK))
    }
}

/// Starts on what is left, and finds the topics from 0 on: all that were answered, and perhaps the
/// next.
async fn check(disk: &MemoryFileSystem, answered: u128, what: &str) -> Quorum {
    let quorum = match Quorum::start(config_on(disk)).await {
        Ok(quorum) => quorum,
        Err(error) => panic!("{what}: {error}: {:?}", std::error::Error::source(&error)),
    };
    let image = quorum.image();
    let found = image.topic_count() as u128;
    assert!(
        (answered..=answered + 1).contains(&found),
        "{what}: {found} topics, {answered} were answered"
    );

    for number in 0..found {
        assert!(
            image.topic_named(&format!("topic-{number}")).is_some(),
            "{what}: topic {number}"
        );
    }
    quorum
}

/// Creates topics and takes snapshots, and returns the disk as it may be found after a crash before
/// any operation.
async fn live(leave: fn(&MemoryFileSystem, u64) -> MemoryFileSystem) -> Vec<Moment> {
    let disk = MemoryFileSystem::new();
    let recorder = Recorder::default();
    disk.create_folder(Path::new(DISK)).unwrap();
    recorder.record(&disk, leave);
    for from in [0, 6] {
        let quorum = Quorum::start(config_on(&disk)).await.unwrap();
        for number in from..from + 6 {
            commit(&quorum, vec![topic(number)]).await;
            *recorder.answered.lock() += 1;
            if number % 4 == 2 {
                quorum.snapshot_now().await.unwrap();
            }
        }
        quorum.shutdown().await;
    }

    disk.stop_interrupting();
    std::mem::take(&mut *recorder.moments.lock())
}

#[tokio::test(start_paused = true)]
async fn a_voter_keeps_what_it_answered_through_a_crash_at_any_moment() {
    let moments = live(MemoryFileSystem::crash).await;
    assert!(moments.len() > 100, "{}", moments.len());
    for (at, Moment { disk, answered }) in moments.iter().enumerate() {
        let quorum = check(disk, *answered, &format!("crash {at}")).await;
        // It goes on from there.
        let found = quorum.image().topic_count() as u128;
        commit(&quorum, vec![topic(found)]).await;
        let again = disk.crash(at as u64);
        quorum.shutdown().await;
        check(&again, found + 1, &format!("crash {at}, and another"))
            .await
            .shutdown()
            .await;
    }
}

/// What a killed process wrote can be read, but may not be on the disk yet.
#[tokio::test(start_paused = true)]
async fn a_crash_after_a_kill_loses_nothing_either() {
    let moments = live(|disk, _| disk.kill()).await;
    for (at, Moment { disk, answered }) in moments.iter().enumerate() {
        let quorum = check(disk, *answered, &format!("kill {at}")).await;
        let found = quorum.image().topic_count() as u128;
        for seed in 0..4 {
            let what = format!("kill {at}, and crash {seed}");
            check(&disk.crash(seed), found, &what)
                .await
                .shutdown()
                .await;
        }
        quorum.shutdown().await;
    }
}

/// A voter among others opens its folder, whenever it crashed.
async fn check_voter(cluster: &Cluster, id: i32, joins: bool, recorder: &Recorder) {
    cluster.disk(id).stop_interrupting();
    let moments = std::mem::take(&mut *recorder.moments.lock());
    assert!(moments.len() > 10, "{}", moments.len());
    for (at, Moment { disk, .. }) in moments.iter().enumerate() {
        match Quorum::open(QuorumConfig {
            joins,
            ..cluster.config(id, disk)
        })
        .await
        {
            Ok(quorum) => quorum.shutdown().await,
            Err(error) => panic!(
                "crash {at} of {id}: {error}: {:?}",
                std::error::Error::source(&error)
            ),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn new_voters_start_after_a_crash() {
    let cluster = Cluster::format(3, 0);
    let recorders: BTreeMap<i32, Recorder> = (1..=3).map(|id| (id, Recorder::default())).collect();
    for (id, recorder) in &recorders {
        recorder.record(&cluster.disk(*id), MemoryFileSystem::crash);
    }
    cluster.begin(3).await;
    for (id, recorder) in &recorders {
        check_voter(&cluster, *id, false, recorder).await;
    }

    let recorder = Recorder::default();
    recorder.record(&cluster.add_disk(4), MemoryFileSystem::crash);
    cluster.open_with(4, true).await;
    let new = cluster.member(4);
    let leader = cluster.member(cluster.leader(&[1, 2, 3]).await);
    let (added, ready) = tokio::join!(leader.add_voter(key(4), vec![endpoint(4)]), new.ready());
    added.unwrap();
    ready.unwrap();
    check_voter(&cluster, 4, true, &recorder).await;
}

/// The log of a leader that was cut off may reach beyond the offset at which the snapshot of the
/// others ends.
#[tokio::test(start_paused = true)]
async fn what_was_never_committed_gives_way_to_a_snapshot() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let offset = cluster.commit(&all, vec![topic(0)]).await;
    cluster.agree(&all, offset).await;
    let old = cluster.leader(&all).await;
    let others: Vec<i32> = all.into_iter().filter(|id| *id != old).collect();
    cluster.cut_off(&[old]);
    let member = cluster.member(old);
    let records = (1000..1100).map(topic).collect();
    let lost =
        tokio::spawn(async move { member.decide(|_| Ok(Decision { records, reply: () })).await });
    for number in 1..4 {
        cluster.commit(&others, vec![topic(number)]).await;
    }
    for id in &others {
        cluster.member(*id).snapshot_now().await.unwrap();
    }
    // A leader that has just started has no more than its snapshot and what comes after it.
    for id in &others {
        cluster.stop(*id).await;
    }
    for id in &others {
        cluster.open(*id).await;
    }
    let recorder = Recorder::default();
    recorder.record(&cluster.disk(old), MemoryFileSystem::crash);
    cluster.cut_off(&[]);
    let offset = cluster.commit(&all, vec![topic(4)]).await;
    cluster.agree(&all, offset).await;
    assert!(lost.await.unwrap().is_err());

    check_voter(&cluster, old, false, &recorder).await;
    cluster.stop(old).await;
    cluster.open(old).await;
    let offset = cluster.commit(&all, vec![topic(5)]).await;
    cluster.agree(&all, offset).await;
    let topics = cluster.member(old).image().topic_count();
    assert_eq!(topics, 6);
}

/// What must be true of a cluster at any time.
#[derive(Default)]
struct Invariants {
    /// Who led in each term.
    leaders: BTreeMap<u64, NodeId>,
    /// What the metadata was at each offset.
    images: BTreeMap<Offset, (LeaderEpoch, Vec<Record>)>,
    /// Where each start of each member was last.
    positions: BTreeMap<(NodeId, u64), Offset>,
    broken: Vec<String>,
}

impl Invariants {
    fn look(&mut self, id: NodeId, start: u64, quorum: &Quorum) {
        if let Ok(leader) = quorum.raft().as_leader() {
            let first = *self.leaders.entry(leader.term()).or_insert(id);
            if first != id {
                self.broken
                    .push(format!("{first} and {id} both led term {}", leader.term()));
            }
        }

        let image = quorum.image();
        let offset = image.next_offset();
        let before = self.positions.insert((id, start), offset);
        if before == Some(offset) {
            return;
        }

        if before.is_some_and(|before| before > offset) {
            self.broken
                .push(format!("{id} went back from {before:?} to {offset}"));
        }

        let found = (image.epoch(), contents(&image));
        let known = self.images.entry(offset).or_insert_with(|| found.clone());
        if *known != found {
            self.broken.push(format!(
                "{id} has other metadata at {offset}: {found:?}, not {known:?}"
            ));
        }
    }
}

/// Voters whose machines are turned off and cut off as the seed says, even all at once.
async fn survive(seed: u64, size: i32) {
    let mut random = StdRng::seed_from_u64(seed);
    let cluster = Cluster::start_with(size, seed).await;
    let all: Vec<i32> = (1..=size).collect();
    let invariants = Arc::new(Mutex::new(Invariants::default()));
    let watch = {
        let members = cluster.members.clone();
        let invariants = invariants.clone();
        tokio::spawn(async move {
            loop {
                let running = members.lock().running.clone();
                for (id, member) in running {
                    invariants.lock().look(id, member.start, &member.quorum);
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
    };

    let mut next = 0;
    let mut answered = Vec::new();
    for _ in 0..60 {
        let id = *all.choose(&mut random).unwrap();
        let running = cluster.members.lock().running.get(&NodeId(id)).cloned();
        match (random.random_range(0..16), running) {
            (0, Some(Member { start, .. })) => {
                // In the middle of what it does next.
                let members = cluster.members.clone();
                let crash = random.random();
                let lose_power = move || {
                    let mut members = members.lock();
                    if members
                        .running
                        .get(&NodeId(id))
                        .is_some_and(|member| member.start == start)
                    {
                        members.lose_power(NodeId(id), crash);
                    }
                };
                cluster
                    .disk(id)
                    .interrupt(random.random_range(0..20), lose_power);
            }
            (1, Some(_)) if random.random_range(0..4) == 0 => {
                for id in &all {
                    cluster
                        .members
                        .lock()
                        .lose_power(NodeId(*id), random.random());
                }
            }
            (2, Some(member)) => {
                drop(
                    tokio::time::timeout(Duration::from_secs(5), member.quorum.snapshot_now())
                        .await,
                );
            }
            (3, _) => cluster.cut_off(&[id]),
            (4, _) => cluster.cut_off(&all[..1 + size as usize / 2]),
            (5..8, _) => cluster.cut_off(&[]),
            (_, None) => cluster.open(id).await,
            (_, Some(member)) => {
                let running = cluster.members.lock().running.clone().into_values();
                let leader = running.map(|member| member.quorum).find(Quorum::is_leader);
                let records = vec![topic(next), setting("a", &next.to_string())];
                let leader = leader.unwrap_or(member.quorum);
                let decided = leader.decide(|_| Ok(Decision { records, reply: () }));
                let timeout = Duration::from_millis(random.random_range(1..2000));
                if let Ok(Ok(_)) = tokio::time::timeout(timeout, decided).await {
                    answered.push(next);
                }
                next += 1;
            }
        }
        tokio::time::sleep(Duration::from_millis(random.random_range(0..300))).await;
    }

    cluster.cut_off(&[]);
    for id in &all {
        cluster.disk(*id).stop_interrupting();
        if !cluster.members.lock().running.contains_key(&NodeId(*id)) {
            cluster.open(*id).await;
        }
    }

    let offset = cluster.commit(&all, vec![topic(next)]).await;
    cluster.agree(&all, offset).await;
    watch.abort();
    let mut broken = std::mem::take(&mut invariants.lock().broken);
    broken.append(&mut cluster.members.lock().hasty_votes);
    assert!(broken.is_empty(), "seed {seed}: {broken:#?}");

    let image = cluster.member(1).image();
    for number in &answered {
        assert!(
            image.topic_named(&format!("topic-{number}")).is_some(),
            "seed {seed}: topic {number} is lost"
        );
    }

    println!(
        "seed {seed}: {} of {next} changes were answered",
        answered.len()
    );
}

/// How many seeds to try: so many, times `MAINSTEM_CASES_FACTOR`.
fn cases(count: u64) -> u64 {
    let factor = std::env::var("MAINSTEM_CASES_FACTOR")
        .ok()
        .and_then(|factor| factor.parse::<u64>().ok());
    count * factor.unwrap_or(1)
}

#[tokio::test(start_paused = true)]
async fn three_voters_keep_what_was_answered() {
    for seed in 0..cases(6) {
        survive(seed, 3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn five_voters_keep_what_was_answered() {
    for seed in 0..cases(2) {
        survive(seed, 5).await;
    }
}
