//! Pure: chooses the next step of a move in place.
//!
//! The brokers of both programs work under the controllers of either, but the controllers cannot
//! vote together. So the quorum shrinks to one controller, the bridge, which changes its program
//! and then lets the quorum grow again. Kafka's brokers never run under Mainstem's controllers.
use base::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The program that a node runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Software {
    /// Apache Kafka.
    #[default]
    Kafka,
    /// Mainstem.
    Mainstem,
}

/// A running broker.
#[derive(Clone, Debug)]
pub struct Broker {
    /// What it runs.
    pub software: Software,
    /// Whether `process.roles` has `controller`, with or without a vote.
    pub is_controller: bool,
    /// Whether it has `controller.quorum.voters`.
    pub has_static_voters: bool,
    /// Its `controller.quorum.bootstrap.servers`.
    pub known_controllers: Vec<String>,
}

/// The nodes of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// The brokers.
    pub brokers: BTreeMap<NodeId, Broker>,
    /// What the voters run.
    pub controllers: Software,
    /// The voters, with their addresses.
    pub voters: BTreeMap<NodeId, Option<String>>,
    /// The running nodes that read the metadata without a vote.
    pub observers: BTreeSet<NodeId>,
    /// Whether the voters can change.
    pub is_dynamic: bool,
}

/// What an operator does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Raise `kraft.version` to 1.
    MakeDynamic,
    /// Restart a broker with a bootstrap list, which must have this address.
    ListControllers(NodeId, Option<String>),
    /// Start a new controller that is no broker.
    StartBridge,
    /// Let a running controller vote.
    AddVoter(NodeId),
    /// Take a controller's vote.
    RemoveVoter(NodeId),
    /// Restart a node with this program, as a broker only.
    RunBroker(NodeId, Software),
    /// Restart the only voter with the other program.
    SwitchController(NodeId),
    /// Start a node with the other program, as a controller that joins the quorum.
    RunController(NodeId),
    /// Nothing is left.
    Done,
}

impl Layout {
    /// Returns the next step towards a cluster that runs `goal`, and has these voters.
    pub fn next_step(&self, goal: Software, voters: &BTreeSet<NodeId>) -> Step {
        if self.controllers == goal {
            self.grow(goal, voters)
        } else {
            self.shrink()
        }
    }

    fn shrink(&self) -> Step {
        let is_alone = self.voters.len() == 1;
        if !is_alone && let Some(step) = self.make_dynamic() {
            return step;
        }

        let is_separate = |id: &NodeId| !self.brokers.contains_key(id);
        let bridge = self
            .voters
            .iter()
            .rfind(|(id, _)| is_alone || is_separate(id));
        let Some((&bridge, address)) = bridge else {
            let started = self.observers.iter().copied().rfind(is_separate);
            return started.map_or(Step::StartBridge, Step::AddVoter);
        };

        // A broker that knows only former voters finds no leader, and hangs in its shutdown.
        for (id, broker) in &self.brokers {
            let knows_bridge = address
                .as_ref()
                .is_none_or(|it| broker.known_controllers.contains(it));
            if !is_alone && !knows_bridge {
                return Step::ListControllers(*id, address.clone());
            }
        }

        for (&id, broker) in self.brokers.iter().filter(|(id, _)| **id != bridge) {
            if self.voters.contains_key(&id) {
                return Step::RemoveVoter(id);
            }
            if broker.is_controller || broker.software == Software::Kafka {
                return Step::RunBroker(id, Software::Mainstem);
            }
        }

        let other = self.voters.keys().copied().find(|id| *id != bridge);
        other.map_or(Step::SwitchController(bridge), Step::RemoveVoter)
    }

    fn grow(&self, goal: Software, voters: &BTreeSet<NodeId>) -> Step {
        // The voters come first, because one controller is a single point of failure.
        if let Some(&id) = voters.iter().find(|id| !self.voters.contains_key(id)) {
            let is_ready = match self.brokers.get(&id) {
                Some(broker) => broker.is_controller,
                None => self.observers.contains(&id),
            };
            let step = if is_ready {
                Step::AddVoter(id)
            } else {
                Step::RunController(id)
            };
            return self.make_dynamic().unwrap_or(step);
        }

        if let Some((&id, _)) = self.brokers.iter().find(|(_, it)| it.software != goal) {
            return Step::RunBroker(id, goal);
        }
        match self.voters.keys().find(|id| !voters.contains(id)) {
            Some(&id) => self.make_dynamic().unwrap_or(Step::RemoveVoter(id)),
            None => Step::Done,
        }
    }

    fn make_dynamic(&self) -> Option<Step> {
        if !self.is_dynamic {
            return Some(Step::MakeDynamic);
        }
        let (&id, _) = self.brokers.iter().find(|(_, it)| it.has_static_voters)?;
        Some(Step::ListControllers(id, None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three brokers of Kafka, which know only the controller with the address `1`.
    fn cluster(voters: &[i32]) -> Layout {
        let broker = |id| Broker {
            software: Software::Kafka,
            is_controller: voters.contains(&id),
            has_static_voters: false,
            known_controllers: vec!["1".to_owned()],
        };
        Layout {
            brokers: (1..=3).map(|id| (NodeId(id), broker(id))).collect(),
            voters: voters
                .iter()
                .map(|id| (NodeId(*id), Some(id.to_string())))
                .collect(),
            is_dynamic: true,
            ..Layout::default()
        }
    }

    #[test]
    fn no_vote_is_removed_before_all_brokers_know_the_bridge() {
        let next =
            |voters: &[i32]| cluster(voters).next_step(Software::Mainstem, &[NodeId(1)].into());
        assert_eq!(next(&[1, 2, 3]), Step::StartBridge);
        assert_eq!(
            next(&[1, 2, 3, 9]),
            Step::ListControllers(NodeId(1), Some("9".to_owned()))
        );
        assert_eq!(next(&[1]), Step::RunBroker(NodeId(2), Software::Mainstem));
    }
}
