//! Partitions that lose their newest records, and the committed offsets that point there. `share`
//! and `transactions` have their own cases.
use crate::monitored::{DATA, ENDLESS_SESSION, Node, cluster};
use host::files::FileSystem;
use protocol::OffsetFetchRequest;
use std::{collections::BTreeMap, path::Path};
use testkit::{Wire, commit_request, eventually, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Node 2 leads `t`, and node 3 after it.
    UncleanElection,
    /// There is only node 1.
    PowerCut,
    /// There is only node 1. It is killed, and its segment is cut between two batches.
    CutAfterKill,
}

pub(crate) const LOSSES: [Loss; 2] = [Loss::UncleanElection, Loss::PowerCut];

/// A cluster with the topic `t`. Node 1 has all coordinators.
pub(crate) struct Scene {
    pub nodes: BTreeMap<i32, Node>,
    loss: Loss,
    leader: i32,
}

impl Scene {
    pub(crate) fn new(loss: Loss, settings: &[(&str, &str)]) -> Self {
        let (count, replicas): (_, &[i32]) = if loss == Loss::UncleanElection {
            (3, &[2, 3])
        } else {
            (1, &[1])
        };
        let own = [
            ENDLESS_SESSION,
            ("mainstem.durability", "os"),
            ("offsets.topic.replication.factor", "1"),
            ("transaction.state.log.replication.factor", "1"),
            ("share.coordinator.state.topic.replication.factor", "1"),
        ];

        let nodes = cluster(count, 1, &[settings, &own].concat());
        for topic in [
            "__consumer_offsets",
            "__transaction_state",
            "__share_group_state",
        ] {
            nodes[&1].create(topic, &[&[1]], &[]);
        }

        nodes[&1].create(
            "t",
            &[replicas],
            &[("unclean.leader.election.enable", "true")],
        );
        Self {
            nodes,
            loss,
            leader: replicas[0],
        }
    }

    pub(crate) fn coordinator(&self) -> Wire {
        let mut wire = self.nodes[&1].connect();
        wire.find_coordinator("g");
        wire
    }

    pub(crate) fn leader(&self) -> Wire {
        let mut wire = self.nodes[&self.leader].connect();
        eventually("the partition is served", || {
            (wire.list_offset("t", 0, -1).error_code == 0).then_some(())
        });
        wire
    }

    #[track_caller]
    pub(crate) fn wait_for_metric_of_leader(&self, series: &str, expected: f64) {
        self.nodes[&self.leader].wait_for_metric(series, expected);
    }

    /// Loses what `write` appends to a topic. Only a power cut can lose that of another topic than
    /// `t`.
    pub(crate) fn lose(&mut self, topic: &str, write: impl FnOnce(&Self)) {
        if self.loss == Loss::UncleanElection {
            self.nodes.get_mut(&3).unwrap().stop();
            eventually("the follower is out of sync", || {
                self.nodes[&2]
                    .partition("t")
                    .filter(|found| found.isr_nodes == [2])
            });
            write(self);
            self.nodes.remove(&2);
            eventually("nobody leads", || {
                self.nodes[&1]
                    .partition("t")
                    .filter(|found| found.leader_id < 0)
            });
            self.leader = 3;
        } else {
            let folder = Path::new(DATA).join(format!("{topic}-0"));
            let before = self.nodes[&1]
                .disk
                .files()
                .into_iter()
                .filter(|(path, _)| path.starts_with(&folder));
            write(self);

            let node = self.nodes.get_mut(&1).unwrap();
            let disk = node.disk.kill();

            // Checkpoints are written at intervals, so a power cut usually comes before they know
            // of the tail.
            for (path, _) in disk.files() {
                let proves_kill = path.ends_with(".mainstem-last-run");
                if path.starts_with(&folder)
                    || path.ends_with("replication-offset-checkpoint")
                    || proves_kill && self.loss == Loss::PowerCut
                {
                    disk.remove_file(&path).unwrap();
                }
            }

            before.for_each(|(path, content)| disk.plant(path, content));
            node.stop();
            node.disk = disk;
        }

        let node = self.nodes.get_mut(&self.leader).unwrap();
        node.start();
        node.wait_until_ready();
    }
}

fn commit(wire: &mut Wire, group: &str, offset: i64, leader_epoch: i32) {
    let mut request = commit_request(group, "t", 0, offset);
    request.topics[0].partitions[0].committed_leader_epoch = leader_epoch;
    assert_eq!(wire.ask(7, &request).topics[0].partitions[0].error_code, 0);
}

fn committed(wire: &mut Wire, group: &str) -> i64 {
    let request = OffsetFetchRequest {
        group_id: text(group),
        topics: None,
        ..Default::default()
    };
    eventually("the offset is fetched", || {
        Some(wire.ask(7, &request).topics.first()?.partitions[0].committed_offset)
    })
}

#[test]
fn an_offset_without_a_leader_epoch_goes_back_to_the_cut() {
    for loss in LOSSES {
        let mut scene = Scene::new(loss, &[]);
        scene.leader().append("t", 0, &["a", "b"]);
        scene.lose("t", |scene| {
            scene.leader().append("t", 0, &["c", "d"]);
            for (group, offset, leader_epoch) in
                [("ahead", 4, -1), ("behind", 1, -1), ("with epoch", 4, 0)]
            {
                commit(&mut scene.coordinator(), group, offset, leader_epoch);
            }
        });
        assert_eq!(scene.leader().append("t", 0, &["new"; 4]), 2);

        let wire = &mut scene.coordinator();
        assert_eq!(
            ["ahead", "behind", "with epoch"].map(|group| committed(wire, group)),
            [2, 1, 4],
            "{loss:?}"
        );
        commit(wire, "ahead", 5, -1);
        assert_eq!(committed(wire, "ahead"), 5);
        scene.nodes[&1].wait_for_metric("mainstem_group_rewinds_total", 1.0);
    }
}
