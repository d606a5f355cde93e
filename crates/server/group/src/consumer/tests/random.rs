//! Clients of both protocols come and go, while responses are lost, the log refuses, topics change
//! and the coordinator moves.

use super::{
    classic_members::{classic_beat, classic_id, classic_join, sync},
    patterns::with_pattern,
    *,
};
use crate::{Join, Leave, LeavingMember, MemberId};
use coordinator::Refusal;
use proptest::{prelude::*, test_runner::RngSeed};
use protocol::ErrorCode;

/// Clients 0 and 1 are dynamic, 2 and 3 are static, and 4 and 5 are classic.
const CLIENTS: usize = 6;
/// Topics and a pattern.
const SUBSCRIPTIONS: [(&str, &str); 6] = [
    ("a", ""),
    ("ab", ""),
    ("bc", ""),
    ("", "[ac]"),
    ("b", "c"),
    ("", ""),
];

#[derive(Clone, Debug)]
enum Step {
    /// A client acts on its last assignment and sends a heartbeat.
    Run {
        client: usize,
        is_lost: bool,
    },
    Subscribe {
        client: usize,
        subscription: usize,
    },
    Stop {
        client: usize,
        leaves: bool,
    },
    Wait(u64),
    AddPartition(char),
    Search,
    Refuse(bool),
    Reload,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        30 => (0..CLIENTS, prop::bool::weighted(0.1)).prop_map(|(client, is_lost)| Step::Run { client, is_lost }),
        3 => (0..CLIENTS, 0..SUBSCRIPTIONS.len()).prop_map(|(client, subscription)| Step::Subscribe { client, subscription }),
        3 => (0..CLIENTS, any::<bool>()).prop_map(|(client, leaves)| Step::Stop { client, leaves }),
        5 => prop::sample::select(vec![100, 1000, 1000, 12_000]).prop_map(Step::Wait),
        1 => prop::char::range('a', 'c').prop_map(Step::AddPartition),
        3 => Just(Step::Search),
        2 => prop::bool::weighted(0.2).prop_map(Step::Refuse),
        1 => Just(Step::Reload),
    ]
}

#[derive(Debug, Default)]
struct Client {
    index: usize,
    restarts: usize,
    subscription: usize,
    epoch: i32,
    /// What it reads. It gives a partition up one step after it was told to.
    owned: Assignment,
    assigned: Assignment,
    /// Its next heartbeat has all fields, or it joins again.
    is_unsure: bool,
}

impl Client {
    fn name(&self) -> String {
        format!("{}.{}", self.index, self.restarts)
    }

    fn is_classic(&self) -> bool {
        self.index >= 4
    }

    fn member_id(&self) -> MemberId {
        if self.is_classic() {
            classic_id(&self.name())
        } else {
            self.name().as_str().into()
        }
    }

    fn heartbeat(&self, epoch: i32) -> Heartbeat {
        let instance_id = (self.index >= 2).then_some(self.index.to_string().as_str().into());
        Heartbeat {
            instance_id,
            ..beat(&self.name(), epoch)
        }
    }

    fn run(&mut self, world: &mut World, is_lost: bool) {
        let has_changed = self.owned != self.assigned;
        self.owned.clone_from(&self.assigned);
        let result = if self.is_classic() {
            self.run_classic(world)
        } else {
            self.run_modern(world, has_changed)
        };
        self.is_unsure = is_lost || result.is_err();

        match result {
            _ if is_lost => {}
            Ok((epoch, assigned)) => {
                self.epoch = epoch;
                self.assigned = assigned.unwrap_or_else(|| self.assigned.clone());
                self.owned.extend(&self.assigned);
            }
            Err(ErrorCode::COORDINATOR_NOT_AVAILABLE | ErrorCode::REBALANCE_IN_PROGRESS) => {}
            Err(_) => (self.epoch, self.owned, self.assigned) = Default::default(),
        }
    }

    fn run_modern(
        &self,
        world: &mut World,
        has_changed: bool,
    ) -> Result<(i32, Option<Assignment>), ErrorCode> {
        let mut heartbeat = self.heartbeat(self.epoch);
        let is_full = self.is_unsure || self.epoch == 0;
        if is_full {
            let (topics, pattern) = SUBSCRIPTIONS[self.subscription];
            let all = Heartbeat {
                topics: Some(names(topics)),
                rebalance_timeout_ms: Some(10_000),
                ..heartbeat
            };
            heartbeat = with_pattern(pattern, all);
        }
        heartbeat.owned = (is_full || has_changed).then(|| by_topic(self.owned.iter().copied()));
        let reply = world.ask(heartbeat).map_err(|error| error.code())?;
        Ok((reply.member_epoch, reply.assignment.as_deref().map(flat)))
    }

    /// It takes part only in a consumer group with members, and otherwise stands still.
    fn run_classic(&self, world: &mut World) -> Result<(i32, Option<Assignment>), ErrorCode> {
        if consumer_group(world.driver.core()).is_none_or(|group| group.members.is_empty()) {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        let name = self.name();
        let code = |error: Failure| error.code();
        if self.epoch > 0 && !self.is_unsure {
            return world
                .ask(classic_beat(&name, self.epoch))
                .map(|()| (self.epoch, None))
                .map_err(code);
        }

        let join = classic_join(&name, SUBSCRIPTIONS[self.subscription].0, &self.owned);
        let generation = world
            .ask(Join {
                member_id: Some(self.member_id()),
                ..join
            })
            .map_err(code)?
            .generation
            .0;

        let synced = world.ask(sync(&name, generation)).map_err(code)?;
        Ok((generation, Some(world.decoded(&synced.assignment))))
    }

    fn stop(&mut self, world: &mut World, leaves: bool) {
        let member = LeavingMember {
            member_id: Some(self.member_id()),
            ..LeavingMember::default()
        };
        match leaves {
            false => {}
            true if self.is_classic() => {
                drop(world.ask(Leave {
                    group_id: group_id(),
                    members: vec![member],
                }));
            }
            true => drop(world.ask(self.heartbeat(if self.index >= 2 { -2 } else { -1 }))),
        }

        *self = Self {
            index: self.index,
            restarts: self.restarts + 1,
            subscription: self.subscription,
            ..Self::default()
        };
    }
}

fn take(world: &mut World, clients: &mut [Client], step: &Step) {
    match *step {
        Step::Run { client, is_lost } => clients[client].run(world, is_lost),
        Step::Subscribe {
            client,
            subscription,
        } => {
            (clients[client].subscription, clients[client].is_unsure) = (subscription, true);
        }
        Step::Stop { client, leaves } => clients[client].stop(world, leaves),
        Step::Wait(ms) => world.wait(ms),
        Step::AddPartition(name) => {
            world.set_topic(
                name,
                world
                    .cluster
                    .topic(topic_id(name))
                    .map_or(0, |topic| topic.partition_count)
                    + 1,
            );
        }
        Step::Search => world.run_searches(),
        Step::Refuse(refuses) => world.log.refuse = refuses.then_some(Refusal::NotEnoughReplicas),
        Step::Reload => world.reload(),
    }
}

/// A client that the group has removed is a zombie: it has missed a timeout, and its commits are
/// refused.
fn check_single_owners(world: &World, clients: &mut [Client]) {
    let members = consumer_group(world.driver.core()).map(|group| &group.members);
    let mut owned = Assignment::new();
    for client in clients {
        if members.is_some_and(|members| members.contains_key(&client.member_id())) {
            assert!(
                client
                    .owned
                    .iter()
                    .all(|partition| owned.insert(*partition)),
                "{client:?} is not the only owner"
            );
        } else {
            (client.owned, client.assigned) = Default::default();
        }
    }
}

fn play(steps: &[Step], interval_ms: u64, policy: &str) {
    let mut world = World::new();
    world.configure(|config, settings| {
        config.group_consumer_migration_policy = policy.to_owned();
        settings.consumer_assignment_interval_ms = Duration::from_millis(interval_ms);
    });
    let mut clients: Vec<_> = (0..CLIENTS)
        .map(|index| Client {
            index,
            ..Client::default()
        })
        .collect();
    let round = (0..CLIENTS)
        .map(|client| Step::Run {
            client,
            is_lost: false,
        })
        .chain([Step::Search, Step::Wait(2000)]);
    let calm: Vec<_> = [Step::Refuse(false)]
        .into_iter()
        .chain(round.cycle().take(35 * (CLIENTS + 2)))
        .collect();
    let mut follower = new_shard();
    let mut replayed_to = 0;
    for step in steps.iter().chain(&calm) {
        take(&mut world, &mut clients, step);
        check_single_owners(&world, &mut clients);
        let new = &world.log.entries[replayed_to..];
        for entry in new {
            replay(&mut follower, entry);
            assert!(consumer_group(&follower).is_none_or(|group| {
                group
                    .index
                    .holders
                    .keys()
                    .all(|partition| group.index.holders.get(partition) == 1)
            }));
        }

        if !new.is_empty() || world.log.refuse.is_some() {
            assert_same(&follower, world.driver.core());
        }
        replayed_to += new.len();
    }

    assert_eq!(world.summary(), "consumer Stable 6");
    for topic in world.cluster.topics() {
        let subscribes = |client: &&Client| {
            let (topics, pattern) = SUBSCRIPTIONS[client.subscription];
            topics.contains(&*topic.name)
                || (pattern.contains(&*topic.name) && !client.is_classic())
        };
        let read = |client: &Client| {
            client
                .owned
                .iter()
                .filter(|(id, _)| *id == topic.id)
                .count()
        };

        let expected = if clients.iter().any(|client| subscribes(&client)) {
            topic.partition_count as usize
        } else {
            0
        };
        assert_eq!(
            clients.iter().filter(subscribes).map(read).sum::<usize>(),
            expected,
            "{}",
            topic.name
        );
        assert_eq!(
            clients.iter().map(read).sum::<usize>(),
            expected,
            "{}",
            topic.name
        );
    }
    let entries = &world.log.entries;
    for cut in [0, entries.len() / 3, entries.len() / 2] {
        let (head, rest) = entries.split_at(cut);
        assert_same(
            &replayed(head.iter().chain(&compacted(rest))),
            world.driver.core(),
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), rng_seed: RngSeed::Fixed(848), ..ProptestConfig::default() })]

    #[test]
    fn no_partition_has_two_owners_and_every_prefix_of_the_log_gives_the_state(
        steps in prop::collection::vec(step(), 0..200),
        interval_ms in prop::sample::select(vec![0, 1000]),
        policy in prop::sample::select(vec!["bidirectional", "upgrade"]),
    ) {
        play(&steps, interval_ms, policy);
    }
}

fn cases() -> u32 {
    std::env::var("PROPTEST_CASES")
        .ok()
        .and_then(|cases| cases.parse().ok())
        .unwrap_or(64)
}
