//! Several voters in one process, whose messages a test can hold back, and whose machines it can
//! turn off.
use super::*;
use crate::messages::{self, Answer, Message};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use host::files::FileSystem as _;
use openraft::raft::VoteRequest;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use records::Batches;
use std::io;

/// Who is there, and who cannot be reached.
#[derive(Default)]
pub(super) struct Members {
    pub(super) running: BTreeMap<NodeId, Member>,
    pub(super) cut_off: BTreeSet<NodeId>,
    /// Nobody reaches these, but they reach the others.
    deaf: BTreeSet<NodeId>,
    /// Messages from and to these are lost, and nobody is told.
    pub(super) frozen: BTreeSet<NodeId>,
    pub(super) round_trip: Duration,
    pub(super) bytes_per_second: Option<u64>,
    /// For members that are opened from now on.
    pub(super) has_default_timeouts: bool,
    ports: BTreeMap<NodeId, u16>,
    disks: BTreeMap<NodeId, MemoryFileSystem>,
    starts: u64,
    /// Votes that were given before they were durable.
    pub(super) hasty_votes: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Member {
    /// Tells a member from the one that it was before its machine was turned off.
    pub(super) start: u64,
    pub(super) quorum: Quorum,
}

impl Members {
    /// The receiver, if both are running since these starts and no line is cut.
    fn reach(&self, from: (NodeId, u64), to: NodeId, port: Option<u16>) -> io::Result<Member> {
        let is_cut = [from.0, to].iter().any(|id| self.cut_off.contains(id));
        let is_cut = is_cut || self.deaf.contains(&to) || self.ports.get(&to).copied() != port;
        let is_there = self
            .running
            .get(&from.0)
            .is_some_and(|member| member.start == from.1);
        let receiver = self
            .running
            .get(&to)
            .filter(|_| is_there && !is_cut)
            .cloned();
        receiver.ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
    }

    /// Whoever gives a vote must know it after a crash, or it could give another.
    fn check_vote(&mut self, voter: NodeId, asked: Bytes, answer: Bytes) {
        let Ok((
            _,
            Message::Vote {
                request: VoteRequest { vote, .. },
                ..
            },
        )) = messages::decode(asked)
        else {
            return;
        };
        let is_given = matches!(messages::decode_answer(answer), Ok(Answer::Vote(answer)) if answer.vote_granted);
        let left = self.disks[&voter].crash(vote.leader_id.term);
        let known = quorum_state::read(&left, &log_dir(Path::new(DISK))).unwrap();
        let known = known
            .and_then(|state| state.vote)
            .map(|vote| vote.leader_id);
        let is_known =
            known.is_some_and(|known| known == vote.leader_id || known.term > vote.leader_id.term);
        if is_given && !is_known {
            self.hasty_votes
                .push(format!("{voter} voted for {vote}, and knows of {known:?}"));
        }
    }

    /// Turns a machine off. Its disk has what was synced, and of the rest what the seed says.
    pub(super) fn lose_power(&mut self, id: NodeId, seed: u64) {
        let Some(member) = self.running.remove(&id) else {
            return;
        };
        let disk = self.disks.get_mut(&id).expect("every member has a disk");
        *disk = disk.crash(seed);
        // What it still does reaches nobody, and a disk that is not read any more.
        tokio::spawn(async move { member.quorum.shutdown().await });
    }
}

/// The way of one member to the others.
struct Line {
    from: (NodeId, u64),
    members: Arc<Mutex<Members>>,
}

impl ControllerNetwork for Line {
    fn send(
        &self,
        to: NodeId,
        endpoints: &[VoterEndpoint],
        _: MessagePurpose,
        message: Bytes,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        let from = self.from;
        let members = self.members.clone();
        let port = endpoints.first().map(|endpoint| endpoint.port);
        Box::pin(async move {
            travel(&members, [from.0, to], message.len()).await;
            let receiver = members.lock().reach(from, to, port)?;
            let answer = receiver
                .quorum
                .answer(message.clone())
                .await
                .map_err(io::Error::other)?;
            travel(&members, [from.0, to], answer.len()).await;
            // Who was turned off or cut off meanwhile has not answered.
            let mut members = members.lock();
            if members.reach(from, to, port)?.start != receiver.start {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            members.check_vote(to, message, answer.clone());
            Ok(answer)
        })
    }

    fn closed(&self, to: NodeId, endpoints: &[VoterEndpoint]) -> BoxFuture<'static, ()> {
        let from = self.from;
        let members = self.members.clone();
        let port = endpoints.first().map(|endpoint| endpoint.port);
        Box::pin(async move {
            while members.lock().reach(from, to, port).is_ok() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
    }
}

/// Waits while so many bytes are under way between these two.
async fn travel(members: &Mutex<Members>, ends: [NodeId; 2], bytes: usize) {
    let (is_lost, time) = {
        let members = members.lock();
        let transfer = members
            .bytes_per_second
            .map_or(0, |rate| bytes as u64 * 1000 / rate);
        let is_lost = ends.iter().any(|id| members.frozen.contains(id));
        (
            is_lost,
            members.round_trip / 2 + Duration::from_millis(transfer),
        )
    };

    if is_lost {
        std::future::pending::<()>().await;
    } else if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}

pub(super) struct Cluster {
    pub(super) members: Arc<Mutex<Members>>,
    threads: Threads,
}

pub(super) fn key(id: i32) -> VoterKey {
    VoterKey {
        id: NodeId(id),
        directory: Uuid::from_u128(0xd0 + id as u128),
    }
}

pub(super) fn endpoint(id: i32) -> VoterEndpoint {
    VoterEndpoint {
        listener: Text::from("CONTROLLER"),
        host: Text::from("h"),
        port: 9000 + id as u16,
    }
}

impl Cluster {
    pub(super) async fn start(size: i32) -> Self {
        Self::start_with(size, 0).await
    }

    pub(super) async fn start_with(size: i32, seed: u64) -> Self {
        let cluster = Self::format(size, seed);
        cluster.begin(size).await;
        cluster
    }

    /// Disks for so many voters, and nobody who runs. The seed decides how long disks take.
    pub(super) fn format(size: i32, seed: u64) -> Self {
        let random = Mutex::new(StdRng::seed_from_u64(seed));
        let pace = Pace::new(move || Duration::from_micros(random.lock().random_range(0..5000)));
        let cluster = Self {
            members: Arc::default(),
            threads: Threads::Simulated(pace),
        };
        (1..=size).for_each(|id| cluster.format_disk(id, size));
        cluster
    }

    /// Gives a voter an empty disk, formatted for a quorum of so many.
    pub(super) fn format_disk(&self, id: i32, size: i32) {
        let voters: BTreeMap<_, _> = (1..=size).map(|id| (key(id), endpoint(id))).collect();
        bootstrap::write_voters_on(&self.add_disk(id), Path::new(DISK), &voters, 0).unwrap();
    }

    pub(super) async fn begin(&self, size: i32) {
        for id in 1..=size {
            self.open(id).await;
        }
        self.ready(&(1..=size).collect::<Vec<_>>()).await;
    }

    /// Waits for all at once, as the one that leads writes what the others wait for.
    pub(super) async fn ready(&self, ids: &[i32]) {
        let members: Vec<_> = ids.iter().map(|id| self.member(*id)).collect();
        let ready = futures_util::future::join_all(members.iter().map(Quorum::ready));
        for ready in tokio::time::timeout(Duration::from_secs(60), ready)
            .await
            .expect("a leader")
        {
            ready.unwrap();
        }
    }

    pub(super) fn add_disk(&self, id: i32) -> MemoryFileSystem {
        let disk = MemoryFileSystem::new();
        disk.create_folder(Path::new(DISK)).unwrap();
        self.members.lock().disks.insert(NodeId(id), disk.clone());
        disk
    }

    pub(super) fn disk(&self, id: i32) -> MemoryFileSystem {
        self.members.lock().disks[&NodeId(id)].clone()
    }

    pub(super) async fn open(&self, id: i32) {
        self.open_with(id, false).await;
    }

    pub(super) async fn open_with(&self, id: i32, joins: bool) {
        self.open_at(id, joins, endpoint(id)).await;
    }

    async fn open_at(&self, id: i32, joins: bool, endpoint: VoterEndpoint) {
        self.open_as(key(id), joins, endpoint).await;
    }

    pub(super) async fn open_as(&self, voter: VoterKey, joins: bool, endpoint: VoterEndpoint) {
        let id = voter.id.0;
        let directory_id = voter.directory;
        let start = {
            let mut members = self.members.lock();
            members.starts += 1;
            members.ports.insert(key(id).id, endpoint.port);
            members.starts
        };
        let network = Arc::new(Line {
            from: (key(id).id, start),
            members: self.members.clone(),
        });
        let config = QuorumConfig {
            joins,
            network,
            directory_id,
            endpoints: vec![endpoint],
            ..self.config(id, &self.disk(id))
        };

        let quorum = Quorum::open(config).await.unwrap();
        self.members
            .lock()
            .running
            .insert(key(id).id, Member { start, quorum });
    }

    /// For this member alone, with its data on that disk.
    pub(super) fn config(&self, id: i32, disk: &MemoryFileSystem) -> QuorumConfig {
        let timeout = Duration::from_millis(if self.members.lock().has_default_timeouts {
            1000
        } else {
            300
        });
        QuorumConfig {
            node_id: key(id).id,
            directory_id: key(id).directory,
            endpoints: vec![endpoint(id)],
            segment_bytes: 2000,
            election_timeout: timeout,
            election_backoff_max: timeout,
            host: Host {
                threads: self.threads.clone(),
                ..machine(disk)
            },
            ..config(Path::new(DISK))
        }
    }

    pub(super) fn member(&self, id: i32) -> Quorum {
        self.members.lock().running[&NodeId(id)].quorum.clone()
    }

    pub(super) async fn stop(&self, id: i32) {
        let member = self.members.lock().running.remove(&NodeId(id)).unwrap();
        member.quorum.shutdown().await;
    }

    pub(super) fn cut_off(&self, ids: &[i32]) {
        self.members.lock().cut_off = ids.iter().copied().map(NodeId).collect();
    }

    /// The member that the others among `ids` follow, once there is one.
    pub(super) async fn leader(&self, ids: &[i32]) -> i32 {
        for _ in 0..1000 {
            let leads = |id: &&i32| {
                let member = self.member(**id);
                member.is_leader()
                    && ids
                        .iter()
                        .all(|other| self.member(*other).leader() == Some(NodeId(**id)))
            };
            if let Some(leader) = ids.iter().find(leads) {
                return *leader;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("no leader among {ids:?}");
    }

    pub(super) async fn commit(&self, ids: &[i32], records: Vec<Record>) -> Offset {
        loop {
            let leader = self.member(self.leader(ids).await);
            let records = records.clone();
            let expected = leader.image();
            let decided = leader.decide(move |image| {
                let is_new = image.topic_count() == expected.topic_count();
                Ok(Decision {
                    records: if is_new { records } else { Vec::new() },
                    reply: (),
                })
            });
            match decided.await {
                Ok(committed) => return committed.offset,
                Err(Error::NotLeader { .. }) => {}
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// All of these members have the same metadata up to `offset`.
    pub(super) async fn agree(&self, ids: &[i32], offset: Offset) {
        let mut expected = None;
        for id in ids {
            let member = self.member(*id);
            let applied =
                tokio::time::timeout(Duration::from_secs(20), member.applied(offset)).await;
            let Ok(image) = applied else {
                panic!("member {id} stays behind: {:?}", member.describe())
            };
            let found = contents(&image.unwrap());
            assert_eq!(
                found,
                *expected.get_or_insert_with(|| found.clone()),
                "member {id}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn three_voters_lose_one_and_nothing_else() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let offset = cluster.commit(&all, vec![topic(1)]).await;
    cluster.agree(&all, offset).await;
    assert_eq!(
        cluster
            .member(1)
            .image()
            .feature_level("transaction.version"),
        2
    );
    assert_eq!(cluster.member(2).describe().voters.len(), 3);

    let first = cluster.leader(&all).await;
    let epoch = cluster.member(first).image().epoch();
    cluster.stop(first).await;
    let left: Vec<i32> = all.into_iter().filter(|id| *id != first).collect();
    let offset = cluster.commit(&left, vec![topic(2)]).await;
    cluster.agree(&left, offset).await;
    let image = cluster.member(left[0]).image();
    assert!(image.epoch() > epoch && image.topic_named("topic-1").is_some());

    cluster.open(first).await;
    cluster.ready(&[first]).await;
    let offset = cluster.commit(&all, vec![topic(3)]).await;
    cluster.agree(&all, offset).await;
    for id in all {
        cluster.stop(id).await;
    }
}

/// What a minority accepted is gone, and who was there gets an error or no answer.
#[tokio::test(start_paused = true)]
async fn a_leader_that_is_cut_off_commits_nothing() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let offset = cluster.commit(&all, vec![topic(1)]).await;
    cluster.agree(&all, offset).await;
    let old = cluster.leader(&all).await;
    cluster.cut_off(&[old]);
    let member = cluster.member(old);
    let lost = tokio::spawn(async move {
        member
            .decide(|_| {
                Ok(Decision {
                    records: vec![topic(9), topic(10)],
                    reply: (),
                })
            })
            .await
    });
    let others: Vec<i32> = all.into_iter().filter(|id| *id != old).collect();
    let offset = cluster.commit(&others, vec![topic(2)]).await;
    cluster.agree(&others, offset).await;
    assert!(!lost.is_finished());

    cluster.cut_off(&[]);
    let offset = cluster.commit(&all, vec![topic(3)]).await;
    cluster.agree(&all, offset).await;
    assert!(cluster.member(old).image().topic_named("topic-9").is_none());
    let refused = tokio::time::timeout(Duration::from_secs(20), lost)
        .await
        .expect("an answer")
        .unwrap();
    assert!(
        matches!(refused, Err(Error::Unknown | Error::NotLeader { .. })),
        "{refused:?}"
    );
}

/// The leader may write nothing when the broker's session ends.
#[tokio::test(start_paused = true)]
async fn a_silent_broker_is_fenced_once_most_voters_are_back() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let silent = NodeId(9);
    let broker = RegisterBrokerRecord {
        broker_id: silent.0,
        fenced: false,
        ..Default::default()
    };
    cluster.commit(&all, vec![broker.into()]).await;

    let leader = cluster.leader(&all).await;
    let member = cluster.member(leader);
    let heard = member.decide_with_sessions(move |image, sessions| {
        let epoch = image.broker(silent).expect("it is registered").epoch;
        sessions.renew(silent, epoch, tokio::time::Instant::now().into_std());
        Ok(Decision::reply(()))
    });
    heard.await.unwrap();

    let others: Vec<i32> = all.into_iter().filter(|id| *id != leader).collect();
    for id in &others {
        cluster.stop(*id).await;
    }

    tokio::time::sleep(Duration::from_secs(10)).await;
    for id in &others {
        cluster.open(*id).await;
    }

    cluster.ready(&others).await;
    let mut images = member.images();
    let fenced = images.wait_for(|image| image.broker(silent).is_some_and(|broker| broker.fenced));
    tokio::time::timeout(Duration::from_secs(60), fenced)
        .await
        .expect("it is fenced")
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_was_away_for_long_gets_a_snapshot() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let leader = cluster.leader(&all).await;
    let away = if leader == 3 { 2 } else { 3 };
    let present: Vec<i32> = all.into_iter().filter(|id| *id != away).collect();
    cluster.stop(away).await;
    for number in 0..20 {
        cluster
            .commit(
                &present,
                vec![topic(number), setting("a", &number.to_string())],
            )
            .await;
    }
    for id in &present {
        cluster.member(*id).snapshot_now().await.unwrap();
    }
    // A leader that has just started has no more than its snapshot and what comes after it.
    for id in &present {
        cluster.stop(*id).await;
    }
    for id in &present {
        cluster.open(*id).await;
    }
    cluster.commit(&present, vec![topic(50)]).await;

    cluster.open(away).await;
    cluster.ready(&[away]).await;
    let offset = cluster.commit(&all, vec![topic(51)]).await;
    cluster.agree(&all, offset).await;
    let names = cluster.disk(away).list(&log_dir(Path::new(DISK))).unwrap();
    assert_eq!(
        names
            .iter()
            .filter(|file| file.name.ends_with(".checkpoint"))
            .count(),
        1
    );

    // Its log goes on behind the snapshot, also after a restart.
    cluster.stop(away).await;
    cluster.open(away).await;
    cluster.ready(&[away]).await;
    let offset = cluster.commit(&all, vec![topic(52)]).await;
    cluster.agree(&all, offset).await;
}

#[tokio::test(start_paused = true)]
async fn the_first_voter_waits_for_another() {
    let cluster = Cluster::format(3, 0);
    cluster.open(1).await;
    let first = cluster.member(1);
    let ready = tokio::spawn(async move { first.ready().await });
    tokio::time::sleep(Duration::from_secs(100)).await;
    assert!(!ready.is_finished());
    cluster.open(2).await;
    tokio::time::timeout(Duration::from_secs(60), ready)
        .await
        .expect("two are enough")
        .unwrap()
        .unwrap();
}

/// They are a majority, but the third one has everything.
#[tokio::test(start_paused = true)]
async fn two_new_disks_do_not_make_a_new_cluster() {
    for leader_stays in [false, true] {
        let cluster = Cluster::start(3).await;
        let all = [1, 2, 3];
        let offset = cluster.commit(&all, vec![topic(1)]).await;
        cluster.agree(&all, offset).await;

        let lead = cluster.leader(&all).await;
        let left = if leader_stays { lead } else { lead % 3 + 1 };
        let lost: Vec<i32> = all.into_iter().filter(|id| *id != left).collect();
        for id in &lost {
            cluster.stop(*id).await;
            cluster.format_disk(*id, 3);
        }

        for id in &lost {
            cluster.open(*id).await;
        }
        cluster.ready(&lost).await;

        let offset = cluster.commit(&all, vec![topic(2)]).await;
        cluster.agree(&all, offset).await;
        assert_eq!(cluster.member(lost[0]).image().topic_count(), 2);
    }
}

/// It keeps its key, as voters do that the settings name.
#[tokio::test(start_paused = true)]
async fn a_voter_that_lost_its_disk_gets_the_log_again() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let offset = cluster.commit(&all, vec![topic(1)]).await;
    cluster.agree(&all, offset).await;
    let lead = cluster.leader(&all).await;
    let others: Vec<i32> = all.into_iter().filter(|id| *id != lead).collect();
    let behind = others[0];
    let lost = others[1];
    cluster.cut_off(&[behind]);
    cluster.commit(&[lead, lost], vec![topic(2)]).await;

    cluster.stop(lost).await;
    cluster.format_disk(lost, 3);
    cluster.stop(lead).await;
    cluster.cut_off(&[]);
    cluster.open(lost).await;
    // The one has nothing and the other too little: together they must not go on without what was
    // committed.
    for _ in 0..600 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(!others.iter().any(|id| cluster.member(*id).is_leader()));
    }
    cluster.open(lead).await;
    cluster.ready(&[lost]).await;
    let offset = cluster.commit(&all, vec![topic(3)]).await;
    cluster.agree(&all, offset).await;
    assert_eq!(cluster.member(lost).image().topic_count(), 3);

    // Under a leader that goes on, too.
    let lead = cluster.leader(&all).await;
    let lost = if lead == 1 { 2 } else { 1 };
    cluster.stop(lost).await;
    cluster.format_disk(lost, 3);
    cluster.open(lost).await;
    cluster.ready(&[lost]).await;
    assert_eq!(cluster.member(lost).image().topic_count(), 3);
}

#[tokio::test(start_paused = true)]
async fn messages_for_another_voter_are_refused() {
    let cluster = Cluster::start(1).await;
    let member = cluster.member(1);
    for message in [&b""[..], b"\0\0\x02c\0\0\0\x02", &[0; 64]] {
        let refused = member
            .answer(Bytes::copy_from_slice(message))
            .await
            .unwrap_err();
        assert!(matches!(refused, Error::Message(_)), "{refused}");
    }
}

/// Reads the log as a broker does.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_committed_can_be_read_from_the_leader() {
    let dir = tempfile::tempdir().unwrap();
    let quorum = start(dir.path()).await;
    commit(&quorum, vec![topic(1), topic(2)]).await;
    let epoch = quorum.image().epoch();
    let read = async |offset: Offset, last_epoch, wait| {
        let position = LogPosition { offset, last_epoch };
        quorum.read_log(position, 1, wait).await.unwrap()
    };
    let mut offset = Offset::ZERO;
    let mut last_epoch = LeaderEpoch(0);
    let mut topics = 0;
    while offset < quorum.image().next_offset() {
        let LogRead {
            high_watermark,
            part,
            ..
        } = read(offset, last_epoch, Duration::ZERO).await;
        assert_eq!(high_watermark, quorum.image().next_offset());

        let LogPart::Batches(batches) = part else {
            panic!("{part:?}")
        };
        assert_eq!(batches.len(), 1);
        for batch in Batches::new(batches[0].clone()) {
            let batch = batch.unwrap();
            batch.verify_crc().unwrap();
            assert_eq!(batch.header().base_offset, offset);
            (offset, last_epoch) = (batch.next_offset(), batch.header().partition_leader_epoch);
            topics += if batch.is_control() {
                0
            } else {
                batch.header().record_count
            };
        }
    }
    assert!(topics >= 4, "{topics} records");

    let waiting = read(offset, epoch, Duration::from_secs(20));
    let (read_later, _) = tokio::join!(waiting, commit(&quorum, vec![topic(3)]));
    assert!(
        matches!(&read_later.part, LogPart::Batches(batches) if batches.len() == 1),
        "{read_later:?}"
    );
    let diverging = read(offset, LeaderEpoch(epoch.0 + 1), Duration::ZERO)
        .await
        .part;
    assert!(
        matches!(diverging, LogPart::Diverging { epoch: found, .. } if found == epoch),
        "{diverging:?}"
    );

    quorum.snapshot_now().await.unwrap();
    let LogPart::Snapshot { end_offset, epoch } =
        read(Offset::ZERO, LeaderEpoch(0), Duration::ZERO)
            .await
            .part
    else {
        panic!("the log begins later")
    };
    let mut file = Vec::new();
    loop {
        let part = quorum
            .read_snapshot(end_offset, epoch, file.len() as u64, 100)
            .await
            .unwrap()
            .unwrap();
        file.extend_from_slice(&part.bytes);
        if file.len() as u64 == part.size {
            break;
        }
    }
    assert_eq!(
        file,
        fs::read(&files(dir.path(), ".checkpoint")[0]).unwrap()
    );
    assert_eq!(
        quorum
            .read_snapshot(end_offset, epoch, 1 << 30, 100)
            .await
            .unwrap(),
        None
    );
    assert_eq!(
        quorum
            .read_snapshot(Offset(1), epoch, 0, 100)
            .await
            .unwrap(),
        None
    );
}

#[tokio::test(start_paused = true)]
async fn voters_come_and_go() {
    let cluster = Cluster::start(1).await;
    let offset = cluster.commit(&[1], vec![topic(1)]).await;
    for id in [2, 3] {
        cluster.add_disk(id);
        cluster.open_with(id, true).await;
        let new = cluster.member(id);
        let (added, ready) = tokio::join!(
            async {
                cluster
                    .member(1)
                    .add_voter(key(id), vec![endpoint(id)])
                    .await
            },
            new.ready()
        );
        added.unwrap();
        ready.unwrap();
    }
    cluster.agree(&[1, 2, 3], offset).await;
    let voters = |id| {
        cluster
            .member(id)
            .describe()
            .voters
            .iter()
            .map(|voter| voter.key.id.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(voters(1), [1, 2, 3]);
    let again = cluster.member(1).add_voter(key(2), vec![endpoint(2)]).await;
    assert!(matches!(again, Err(Error::DuplicateVoter(_))), "{again:?}");

    // The leader goes, and the others go on.
    let leader = cluster.leader(&[1, 2, 3]).await;
    cluster
        .member(leader)
        .remove_voter(key(leader))
        .await
        .unwrap();
    assert!(!cluster.member(leader).is_leader());
    cluster.stop(leader).await;
    let left: Vec<i32> = [1, 2, 3].into_iter().filter(|id| *id != leader).collect();
    let offset = cluster.commit(&left, vec![topic(2)]).await;
    cluster.agree(&left, offset).await;
    assert_eq!(voters(left[0]), left);
    let elected = cluster.member(cluster.leader(&left).await);
    elected.remove_voter(key(leader)).await.unwrap();
    let unknown = elected.remove_voter(key(leader)).await;
    assert!(
        matches!(unknown, Err(Error::UnknownVoter(_))),
        "{unknown:?}"
    );

    // They know their voters after a restart.
    for id in &left {
        cluster.stop(*id).await;
    }
    for id in &left {
        cluster.open(*id).await;
    }
    let offset = cluster.commit(&left, vec![topic(3)]).await;
    cluster.agree(&left, offset).await;
}

/// The others cannot reach it before it says where it is.
#[tokio::test(start_paused = true)]
async fn a_voter_that_starts_at_another_address_is_found() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let leader = cluster.leader(&all).await;
    let follower = if leader == 1 { 2 } else { 1 };
    for (id, port) in [(follower, 9501), (leader, 9502), (follower, 9503)] {
        cluster.stop(id).await;
        cluster
            .open_at(
                id,
                false,
                VoterEndpoint {
                    port,
                    ..endpoint(id)
                },
            )
            .await;
        cluster.member(id).ready().await.unwrap();

        let offset = cluster
            .commit(&all, vec![setting("moved", &port.to_string())])
            .await;
        cluster.agree(&all, offset).await;
        for member in all {
            let has_learned = || {
                let voters = cluster.member(member).describe().voters;
                voters
                    .iter()
                    .any(|voter| voter.key == key(id) && voter.endpoints[0].port == port)
            };

            for _ in 0..500 {
                if has_learned() {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }

            assert!(
                has_learned(),
                "voter {member} does not know that voter {id} is at port {port}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_voter_notices_that_nobody_can_be_elected() {
    let cluster = Cluster::start(3).await;
    let last = cluster.member(1);
    let notices = async |is_lost| {
        for _ in 0..1000 {
            if last.has_lost_majority() == is_lost {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the others run, or have stopped: it is to be {is_lost} that a majority is lost");
    };

    // It started before the others.
    notices(false).await;
    for id in [2, 3] {
        cluster.stop(id).await;
    }
    notices(true).await;
}

/// Nobody could ask it for changes.
#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_be_reached_is_replaced() {
    let cluster = Cluster::start(3).await;
    let all = [1, 2, 3];
    let deaf = cluster.leader(&all).await;
    cluster.members.lock().deaf.insert(NodeId(deaf));
    let others: Vec<i32> = all.into_iter().filter(|id| *id != deaf).collect();
    let offset = cluster.commit(&others, vec![topic(1)]).await;
    cluster.agree(&others, offset).await;
    cluster.members.lock().deaf.clear();
    let offset = cluster.commit(&all, vec![topic(2)]).await;
    cluster.agree(&all, offset).await;
}

/// Nobody elects it again, not even if it starts first and has the whole log.
#[tokio::test(start_paused = true)]
async fn a_removed_controller_leads_no_more() {
    let cluster = Cluster::start(4).await;
    let all = [1, 2, 3, 4];
    let removed = cluster.leader(&all).await;
    let left: Vec<i32> = all.into_iter().filter(|id| *id != removed).collect();
    cluster
        .member(removed)
        .remove_voter(key(removed))
        .await
        .unwrap();
    let offset = cluster.commit(&left, vec![topic(1)]).await;
    cluster.agree(&all, offset).await;
    for id in all {
        cluster.stop(id).await;
    }

    cluster.open(removed).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    for id in &left {
        cluster.open(*id).await;
    }
    for _ in 0..500 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        assert!(!cluster.member(removed).is_leader());
    }
    cluster.ready(&all).await;
    let offset = cluster.commit(&left, vec![topic(2)]).await;
    cluster.agree(&all, offset).await;
}

/// Its node may be a broker, too.
#[tokio::test(start_paused = true)]
async fn a_controller_that_was_removed_while_it_was_away_gets_the_log() {
    let cluster = Cluster::start(4).await;
    let all = [1, 2, 3, 4];
    let leader = cluster.leader(&all).await;
    let away = if leader == 4 { 3 } else { 4 };
    cluster.stop(away).await;
    let left: Vec<i32> = all.into_iter().filter(|id| *id != away).collect();
    cluster
        .member(leader)
        .remove_voter(key(away))
        .await
        .unwrap();
    let gets_log = async |expected: bool| {
        for _ in 0..600 {
            let observers = cluster
                .member(cluster.leader(&left).await)
                .describe()
                .observers;
            if observers.iter().any(|observer| observer.key == key(away)) == expected {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!(
            "the leader sends the log to the removed controller: {}",
            !expected
        );
    };
    gets_log(true).await;
    gets_log(false).await;
    let offset = cluster.commit(&left, vec![topic(1)]).await;

    cluster.open(away).await;
    cluster.ready(&[away]).await;
    cluster.agree(&all, offset).await;
    gets_log(true).await;
    let leader = cluster.leader(&left).await;
    cluster
        .member(leader)
        .add_voter(key(away), vec![endpoint(away)])
        .await
        .unwrap();
    let offset = cluster.commit(&all, vec![topic(2)]).await;
    cluster.agree(&all, offset).await;
}

/// The way of a process to the others that they do not know.
struct Stranger(Arc<Mutex<Members>>);

impl ControllerNetwork for Stranger {
    fn send(
        &self,
        to: NodeId,
        _: &[VoterEndpoint],
        _: MessagePurpose,
        message: Bytes,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        let receiver = self
            .0
            .lock()
            .running
            .get(&to)
            .map(|member| member.quorum.clone());
        Box::pin(async move {
            let receiver = receiver.ok_or(io::ErrorKind::ConnectionRefused)?;
            receiver.answer(message).await.map_err(|error| match error {
                Error::SecondRun(_) => io::Error::new(io::ErrorKind::AlreadyExists, error),
                error => io::Error::other(error),
            })
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_a_controller_ends() {
    let cluster = Cluster::start(3).await;
    let disk = cluster.disk(3).crash(0);
    let network = Arc::new(Stranger(cluster.members.clone()));
    let copy = Quorum::open(QuorumConfig {
        network,
        ..cluster.config(3, &disk)
    })
    .await
    .unwrap();
    let refused = copy.ready().await;
    assert!(
        matches!(refused, Err(Error::SecondRun(NodeId(3)))),
        "{refused:?}"
    );
    copy.shutdown().await;

    let offset = cluster.commit(&[1, 2, 3], vec![topic(1)]).await;
    cluster.agree(&[1, 2, 3], offset).await;
}

/// A check that finds no faults proves nothing.
#[cfg(feature = "planted-bugs")]
#[tokio::test(start_paused = true)]
async fn a_planted_fault_of_votes_is_found() {
    planted::plant_everywhere(Some(planted::Bug::VoteNotSynced));
    let cluster = Cluster::start(3).await;
    let has_found = || !cluster.members.lock().hasty_votes.is_empty();
    for _ in 0..30 {
        if has_found() {
            break;
        }
        let leader = cluster.leader(&[1, 2, 3]).await;
        cluster.stop(leader).await;
        cluster.open(leader).await;
        cluster.member(leader).ready().await.unwrap();
    }

    planted::plant_everywhere(None);
    assert!(
        has_found(),
        "thirty elections without a vote that could be forgotten"
    );
}
