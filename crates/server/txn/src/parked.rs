//! Requests that wait until the previous transaction of their transactional id is complete.
use crate::Action;
use base::ProducerId;
use coordinator::Token;
use std::{
    collections::{BTreeMap, VecDeque},
    time::Instant,
};
use wire::Text;

/// An action that has no response yet.
#[derive(Debug)]
pub(crate) struct PendingAction {
    pub token: Token,
    pub action: Action,
    pub spare_id: Option<ProducerId>,
    /// When it stops waiting.
    pub deadline: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct ParkedActions {
    /// In the order of arrival. No queue is empty.
    by_id: BTreeMap<Text, VecDeque<PendingAction>>,
    deadlines: BTreeMap<(Instant, Token), Text>,
}

impl ParkedActions {
    pub(crate) fn push(&mut self, id: &Text, pending: PendingAction) {
        self.deadlines
            .insert((pending.deadline, pending.token), id.clone());
        self.by_id.entry(id.clone()).or_default().push_back(pending);
    }

    /// Removes and returns all actions of a transactional id.
    pub(crate) fn take(&mut self, id: &str) -> VecDeque<PendingAction> {
        let queue = self.by_id.remove(id).unwrap_or_default();
        for pending in &queue {
            self.deadlines.remove(&(pending.deadline, pending.token));
        }
        queue
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines
            .first_key_value()
            .map(|((deadline, _), _)| *deadline)
    }

    /// Removes one action whose deadline has passed.
    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<Token> {
        let ((_, token), id) = self
            .deadlines
            .first_entry()
            .filter(|first| first.key().0 <= now)?
            .remove_entry();
        let queue = self
            .by_id
            .get_mut(&id)
            .expect("a deadline belongs to a parked action");
        let place = queue.iter().position(|pending| pending.token == token);
        queue.remove(place.expect("a deadline belongs to a parked action"));
        if queue.is_empty() {
            self.by_id.remove(&id);
        }
        Some(token)
    }
}
