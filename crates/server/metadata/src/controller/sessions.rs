//! Decides which brokers have been silent too long, and when a broker that shuts down may go.
//!
//! Kept in the memory of the leading controller only: a new leader [starts every session
//! anew](Sessions::restart), so that a change of controller never fences a broker that is alive. A
//! caller that hands over all heartbeats it has received before it asks for the
//! [expired](Sessions::expire) sessions fences nobody who has spoken in time, also after a pause.
//!
//! A session ends early if the broker's port [refuses connections](Sessions::note_refused), but
//! never sooner than [`Sessions::MINIMUM`] after its last heartbeat. A firewall can refuse for a
//! broker that lives. So a fenced broker is unfenced only when it has applied its own fencing: a
//! broker that is told that it is not fenced has missed no change of leaders that fencing made.
//!
//! A broker that several controllers find [silent](Sessions::replace_silent) can lose partitions
//! without being fenced. It is told that it has not caught up until it has applied that.
//!
//! The broker in the controller's own process needs no sign of life: it lives as long as the
//! controller does.
//!
//! A controlled shutdown ends when all other brokers know that the broker leads nothing any more.
//! Until then their clients may be sent to it.
//!
//! Not here: clocks; what fencing means (`fence_broker`).
use super::{
    Decision, Heartbeat, HeartbeatReply, SilentNode,
    brokers::{check_epoch, demote},
    fence_broker, heartbeat,
    log_elections::LogReports,
};
use crate::{Error, MetadataImage};
use base::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// A little more than the default of `broker.heartbeat.interval.ms`.
const NEXT_HEARTBEAT: Duration = Duration::from_millis(2500);

/// When each broker's last heartbeat came. Only the leading controller knows this, in memory.
#[derive(Clone, Debug)]
pub struct Sessions {
    /// `broker.session.timeout.ms`.
    timeout: Duration,
    /// The broker in the controller's own process.
    own_broker: Option<NodeId>,
    /// The controller's epoch in which the sessions began; `None` before the first.
    epoch: Option<LeaderEpoch>,
    sessions: BTreeMap<NodeId, Session>,
    pub(super) log_reports: LogReports,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    epoch: BrokerEpoch,
    heard_at: Instant,
    /// How far the broker has applied the metadata log; [`Offset::NONE`] until it has said so to
    /// this controller.
    metadata_offset: Offset,
    /// The last record that took a partition from the broker, once it leads none and wants to shut
    /// down.
    led_until: Option<Offset>,
    /// Whether `heard_at` is the time of a heartbeat, and not only the start of the session.
    has_heartbeat: bool,
    /// When the broker closed the connection after which it refused a new one.
    closed_at: Option<Instant>,
    /// The record that the fenced broker must have applied to be unfenced.
    unfence_at: Option<Offset>,
    /// The last record that may have taken a partition from the broker because it was silent.
    demoted_at: Offset,
}

impl Session {
    fn new(epoch: BrokerEpoch, heard_at: Instant) -> Self {
        Self {
            epoch,
            heard_at,
            metadata_offset: Offset::NONE,
            led_until: None,
            has_heartbeat: false,
            closed_at: None,
            unfence_at: None,
            demoted_at: Offset::NONE,
        }
    }

    fn end(&self, timeout: Duration) -> Instant {
        // The last heartbeat of a killed process may arrive after its connection was closed. A
        // later one proves that it lives.
        let is_gone =
            |closed_at| !self.has_heartbeat || self.heard_at < closed_at + Sessions::MINIMUM;
        self.heard_at
            + if self.closed_at.is_some_and(is_gone) {
                timeout.min(Sessions::MINIMUM)
            } else {
                timeout
            }
    }
}

impl Sessions {
    /// The shortest time from a broker's heartbeat to the early end of its session. For that long,
    /// the broker can be sure that it is not fenced.
    pub const MINIMUM: Duration = Duration::from_millis(250);

    /// Returns no sessions. Each will end `timeout` after its last heartbeat.
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            own_broker: None,
            epoch: None,
            sessions: BTreeMap::new(),
            log_reports: LogReports::default(),
        }
    }

    /// Names the broker in the controller's own process, whose session never ends.
    #[must_use]
    pub fn with_own_broker(self, id: NodeId) -> Self {
        Self {
            own_broker: Some(id),
            ..self
        }
    }

    /// Starts every session anew if the image is the first of another epoch than before. The
    /// controller calls this before each decision.
    pub fn enter_epoch_of(&mut self, image: &MetadataImage, now: Instant) {
        let epoch = Some(image.epoch());
        if self.epoch != epoch {
            self.epoch = epoch;
            self.restart(image, now);
        }
    }

    /// Begins a session for every broker that is not fenced, as if it had just been heard. A new
    /// controller does this first.
    pub fn restart(&mut self, image: &MetadataImage, now: Instant) {
        self.sessions.clear();
        self.log_reports = LogReports::default();
        for broker in image.live_brokers() {
            self.renew(broker.id, broker.epoch, now);
            // The former controller may have found it silent.
            self.session(broker.id, broker.epoch, now).demoted_at = image.last_offset();
        }
    }

    /// Takes note of a broker's sign of life, and decides what it changes like [`heartbeat`].
    ///
    /// A broker that wants to shut down is let go when all other brokers that are active have
    /// applied the records that took its partitions away. It is fenced then, and its next process
    /// need not wait for the end of the session.
    pub fn heartbeat(
        &mut self,
        image: &MetadataImage,
        beat: &Heartbeat,
        now: Instant,
    ) -> Result<Decision<HeartbeatReply>, Error> {
        let is_fenced = check_epoch(image, beat.broker, beat.epoch)?.fenced;
        let session = self.session(beat.broker, beat.epoch, now);

        // The image may have had records that were never committed.
        let last = image.last_offset();
        session.unfence_at =
            is_fenced.then(|| session.unfence_at.map_or(last, |offset| offset.min(last)));

        let is_behind = session
            .unfence_at
            .is_some_and(|offset| beat.metadata_offset < offset);
        let mut decision = heartbeat(
            image,
            &Heartbeat {
                want_fence: beat.want_fence || is_behind,
                ..*beat
            },
        )?;
        session.has_heartbeat = true;
        session.metadata_offset = beat.metadata_offset;

        let reply = &mut decision.reply;
        reply.is_caught_up &= beat.metadata_offset >= session.demoted_at.min(last);

        // A fenced broker leads nothing, and clients were sent elsewhere when it was fenced.
        if reply.should_shut_down && !reply.is_fenced {
            let last_record = image.last_offset().plus(decision.records.len() as i64);
            let led_until = *session.led_until.get_or_insert(last_record);
            reply.should_shut_down = self.others_know(image, beat.broker, led_until);
            if reply.should_shut_down {
                let mut after = image.clone();
                after.apply_all(&decision.records)?;
                decision
                    .records
                    .extend(fence_broker(&after, beat.broker, beat.epoch)?.records);
            }
        }

        if decision.reply.should_shut_down {
            self.forget(beat.broker);
        }
        Ok(decision)
    }

    fn others_know(&self, image: &MetadataImage, broker: NodeId, offset: Offset) -> bool {
        let mut others = image
            .brokers()
            .filter(|other| other.id != broker && other.is_active());
        others.all(|other| {
            let session = self.sessions.get(&other.id);
            session.is_some_and(|session| {
                session.epoch == other.epoch && session.metadata_offset >= offset
            })
        })
    }

    /// Begins or extends the session of a broker.
    pub fn renew(&mut self, broker: NodeId, epoch: BrokerEpoch, now: Instant) {
        // A broker that registers has led nothing in this epoch, so it need only know its
        // registration.
        self.session(broker, epoch, now)
            .unfence_at
            .get_or_insert(Offset(epoch.0));
    }

    /// Notes that a broker closed a connection at `closed_at`, and that its address has refused a
    /// new one since. Its session ends [`Sessions::MINIMUM`] after its last heartbeat, unless
    /// heartbeats go on.
    pub fn note_refused(&mut self, broker: NodeId, epoch: BrokerEpoch, closed_at: Instant) {
        if let Some(session) = self
            .sessions
            .get_mut(&broker)
            .filter(|session| session.epoch == epoch)
        {
            session.closed_at = Some(closed_at);
        }
    }

    /// Gives the partitions of a silent broker to other in-sync replicas, and fences it. Replies
    /// whether anything changes.
    ///
    /// A partition whose other in-sync replicas are all `overdue`, or that has none, would only go
    /// offline or lose records. The broker keeps it, and stays unfenced until its session times
    /// out.
    pub fn replace_silent(
        &mut self,
        image: &MetadataImage,
        node: SilentNode,
        overdue: &BTreeSet<NodeId>,
        now: Instant,
    ) -> Decision<bool> {
        let broker = check_epoch(image, node.id, node.broker_epoch)
            .ok()
            .filter(|broker| !broker.fenced);
        let Some((broker, session)) = broker.zip(self.sessions.get_mut(&node.id)) else {
            return Decision::reply(false);
        };

        // Heartbeats that go on without keepalives prove that it lives. A broker that receives
        // nothing sends only one more.
        let has_later_heartbeat = session.has_heartbeat && session.heard_at >= node.overdue_at;
        let grace = if has_later_heartbeat {
            NEXT_HEARTBEAT
        } else {
            Self::MINIMUM
        };
        if now < session.heard_at + grace {
            return Decision::reply(false);
        }

        let records = demote(image, broker, overdue);
        if !records.is_empty() {
            session.demoted_at = image.last_offset().plus(records.len() as i64);
            session.unfence_at = None;
        }

        Decision {
            reply: !records.is_empty(),
            records,
        }
    }

    /// The session of this registration, which begins or goes on now.
    fn session(&mut self, broker: NodeId, epoch: BrokerEpoch, now: Instant) -> &mut Session {
        let new = Session::new(epoch, now);
        let session = self.sessions.entry(broker).or_insert(new);
        *session = if session.epoch == epoch {
            Session {
                heard_at: now,
                ..*session
            }
        } else {
            new
        };
        session
    }

    /// Ends all sessions without fencing anybody: another controller leads.
    pub fn clear(&mut self) {
        self.epoch = None;
        self.sessions.clear();
    }

    /// Ends the session of a broker.
    pub fn forget(&mut self, broker: NodeId) {
        self.sessions.remove(&broker);
    }

    /// Whether no other process may register as this broker. The one in the controller's own
    /// process is registered by that process, so it is always a new start of it.
    pub fn is_valid(&self, broker: NodeId, epoch: BrokerEpoch, now: Instant) -> bool {
        let session = self
            .sessions
            .get(&broker)
            .filter(|_| self.own_broker != Some(broker));
        session.is_some_and(|session| session.epoch == epoch && now < session.end(self.timeout))
    }

    /// Ends the sessions that have run out and names their brokers.
    #[must_use = "these brokers are to be fenced"]
    pub fn expire(&mut self, now: Instant) -> Vec<(NodeId, BrokerEpoch)> {
        let timeout = self.timeout;
        let own = self.own_broker;
        let is_silent =
            |id: &NodeId, session: &mut Session| Some(*id) != own && session.end(timeout) <= now;
        let silent = self.sessions.extract_if(.., is_silent);
        silent
            .map(|(broker, session)| (broker, session.epoch))
            .collect()
    }

    /// Has [`Sessions::expire`] name a broker again after a pause, because it could not be fenced.
    /// Nothing comes of it if the broker is heard first.
    pub fn expire_again(&mut self, broker: NodeId, epoch: BrokerEpoch, now: Instant) {
        const PAUSE: Duration = Duration::from_millis(500);
        let heard_at = (now + PAUSE).checked_sub(self.timeout).unwrap_or(now);
        self.sessions
            .entry(broker)
            .or_insert(Session::new(epoch, heard_at));
    }

    /// When a session can next run out.
    pub fn wake_at(&self) -> Option<Instant> {
        let others = self
            .sessions
            .iter()
            .filter(|(id, _)| Some(**id) != self.own_broker);
        others.map(|(_, session)| session.end(self.timeout)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::testing::{broker, cluster, commit},
        *,
    };
    use crate::BrokerRegistration;

    #[test]
    fn a_session_ends_at_the_timeout_and_not_before() {
        let start = Instant::now();
        let ms = |ms| start + Duration::from_millis(ms);
        let mut sessions = Sessions::new(Duration::from_millis(100));
        let one = NodeId(1);
        let two = NodeId(2);
        sessions.renew(one, BrokerEpoch(5), ms(0));
        sessions.renew(two, BrokerEpoch(6), ms(0));
        assert!(sessions.is_valid(one, BrokerEpoch(5), ms(99)));
        assert!(
            !sessions.is_valid(one, BrokerEpoch(4), ms(99)),
            "another incarnation"
        );
        assert_eq!(sessions.expire(ms(99)), []);
        sessions.renew(one, BrokerEpoch(5), ms(99));
        assert_eq!(sessions.wake_at(), Some(ms(100)));
        assert_eq!(sessions.expire(ms(100)), [(two, BrokerEpoch(6))]);
        assert_eq!(sessions.wake_at(), Some(ms(199)));
        sessions.forget(one);
        assert_eq!(sessions.wake_at(), None);
    }

    #[test]
    fn a_broker_that_could_not_be_fenced_is_named_again() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut sessions = Sessions::new(Duration::from_secs(9));
        let brokers = [1, 2].map(|id| (NodeId(id), BrokerEpoch(5)));
        for (id, epoch) in brokers {
            sessions.renew(id, epoch, start);
        }
        assert_eq!(sessions.expire(at(9000)), brokers);
        for (id, epoch) in brokers {
            sessions.expire_again(id, epoch, at(9000));
        }
        sessions.renew(NodeId(2), BrokerEpoch(5), at(9100));
        assert_eq!(sessions.expire(at(9499)), []);
        assert_eq!(sessions.expire(at(9500)), brokers[..1]);
        assert_eq!(sessions.wake_at(), Some(at(18_100)));
    }

    #[test]
    fn the_controllers_own_broker_is_never_fenced() {
        let start = Instant::now();
        let image = cluster(&[1, 2]);
        let mut sessions = Sessions::new(Duration::from_millis(100)).with_own_broker(NodeId(1));
        sessions.enter_epoch_of(&image, start);
        assert_eq!(sessions.wake_at(), Some(start + Duration::from_millis(100)));
        assert_eq!(
            sessions.expire(start + Duration::from_secs(1)),
            [(NodeId(2), broker(2).epoch)]
        );
        assert_eq!(sessions.wake_at(), None);
        sessions.enter_epoch_of(&image, start);
        assert_eq!(sessions.wake_at(), None, "the same epoch goes on");
        assert!(
            !sessions.is_valid(NodeId(1), broker(1).epoch, start),
            "it starts again"
        );
    }

    fn beat(id: i32, metadata_offset: Offset, want_shutdown: bool) -> Heartbeat {
        let BrokerRegistration { id, epoch, .. } = broker(id);
        Heartbeat {
            broker: id,
            epoch,
            metadata_offset,
            want_fence: false,
            want_shutdown,
        }
    }

    /// A session of 9 s begins at 0 ms. Returns when it ends.
    fn end_ms(heartbeats_ms: &[u64], closed_ms: Option<u64>) -> u128 {
        let start = Instant::now();
        let image = cluster(&[1]);
        let at = |ms| start + Duration::from_millis(ms);
        let mut sessions = Sessions::new(Duration::from_secs(9));
        sessions.restart(&image, start);
        sessions.note_refused(NodeId(1), BrokerEpoch(0), start);
        if let Some(closed_ms) = closed_ms {
            sessions.note_refused(NodeId(1), broker(1).epoch, at(closed_ms));
        }

        for ms in heartbeats_ms {
            assert_eq!(
                sessions
                    .heartbeat(&image, &beat(1, image.last_offset(), false), at(*ms))
                    .unwrap()
                    .records,
                []
            );
        }

        let end = sessions.wake_at().unwrap();
        assert!(sessions.is_valid(NodeId(1), broker(1).epoch, end - Duration::from_millis(1)));
        assert!(!sessions.is_valid(NodeId(1), broker(1).epoch, end));
        assert_eq!(sessions.expire(end - Duration::from_millis(1)), []);
        assert_eq!(sessions.expire(end).len(), 1);
        (end - start).as_millis()
    }

    #[test]
    fn a_refused_connection_ends_the_session_early() {
        assert_eq!(
            end_ms(&[2000], None),
            11_000,
            "it was an earlier process that refused"
        );
        assert_eq!(end_ms(&[2000], Some(3000)), 2250);
        assert_eq!(
            end_ms(&[2000, 3010], Some(3000)),
            3260,
            "a heartbeat was under way"
        );
        assert_eq!(
            end_ms(&[2000, 4000], Some(3000)),
            13_000,
            "a firewall refuses, and the broker lives"
        );
        assert_eq!(
            end_ms(&[], Some(0)),
            250,
            "the former controller may have taken a heartbeat"
        );
    }

    #[test]
    fn a_broker_is_unfenced_when_it_knows_that_it_was_fenced() {
        let mut image = cluster(&[1, 2]);
        let before = image.last_offset();
        let fenced = fence_broker(&image, NodeId(1), broker(1).epoch).unwrap();
        commit(&mut image, fenced);
        let after = image.last_offset();
        let mut sessions = Sessions::new(Duration::from_secs(9));
        for (applied, is_fenced) in [(before, true), (before, true), (after, false)] {
            let decision = sessions
                .heartbeat(&image, &beat(1, applied, false), Instant::now())
                .unwrap();
            assert_eq!(commit(&mut image, decision).is_fenced, is_fenced);
            // It need not keep up with later records.
            image.skip_control_records(5);
        }
    }

    #[test]
    fn a_new_controller_waits_for_every_live_broker() {
        let now = Instant::now();
        let mut image = cluster(&[1, 2, 3]);
        let fenced = fence_broker(&image, NodeId(3), broker(3).epoch).unwrap();
        commit(&mut image, fenced);
        let mut sessions = Sessions::new(Duration::from_millis(100));
        sessions.restart(&image, now);
        assert_eq!(sessions.expire(now + Duration::from_millis(99)), []);
        let silent = [1, 2].map(|id| (NodeId(id), broker(id).epoch));
        assert_eq!(sessions.expire(now + Duration::from_millis(100)), silent);
    }

    #[test]
    fn a_broker_may_go_when_the_others_know_that_it_leads_nothing() {
        let now = Instant::now();
        let mut image = cluster(&[1, 2, 3]);
        let mut sessions = Sessions::new(Duration::from_secs(9));
        let mut may_go = |beat: &Heartbeat, image: &mut MetadataImage| {
            let decision = sessions.heartbeat(image, beat, now).unwrap();
            commit(image, decision).should_shut_down
        };
        let before = image.last_offset();
        assert!(!may_go(&beat(2, before, false), &mut image));
        assert!(
            !may_go(&beat(1, before, true), &mut image),
            "nobody knows it yet"
        );

        let after = image.last_offset();
        assert!(after > before);
        assert!(!may_go(&beat(2, after, false), &mut image));
        assert!(
            !may_go(&beat(1, after, true), &mut image),
            "broker 3 has not been heard of"
        );
        assert!(!may_go(&beat(3, before, false), &mut image));
        assert!(
            !may_go(&beat(1, after, true), &mut image),
            "broker 3 is behind"
        );
        assert!(!may_go(&beat(3, after, false), &mut image));
        assert!(may_go(&beat(1, after, true), &mut image));
        assert!(image.broker(NodeId(1)).unwrap().fenced);
        assert!(
            may_go(&beat(1, after, true), &mut image),
            "the answer was lost"
        );

        let mut alone = cluster(&[1]);
        assert!(
            may_go(&beat(1, Offset::ZERO, true), &mut alone),
            "the last broker waits for nobody"
        );
        assert!(
            !sessions.is_valid(NodeId(1), broker(1).epoch, now),
            "its next process may come at once"
        );
    }
}
