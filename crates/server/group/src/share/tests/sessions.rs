use super::TOPIC;
use crate::share::sessions::{ConnectionId, Error, SessionKey, SessionUpdate, ShareSessions};

fn key(member: &str) -> SessionKey {
    SessionKey {
        group_id: "g".into(),
        member_id: member.into(),
    }
}

/// Fetches as member `a` on connection 0. Returns the partitions in the order in which they are
/// read.
fn fetch(
    sessions: &mut ShareSessions,
    epoch: i32,
    named: &[i32],
    forgotten: &[i32],
) -> Result<Vec<i32>, Error> {
    let [named, forgotten] =
        [named, forgotten].map(|list| list.iter().map(|index| (TOPIC, *index)).collect::<Vec<_>>());
    let update = SessionUpdate {
        epoch,
        named: &named,
        forgotten: &forgotten,
        max_partitions: 3,
    };
    Ok(sessions
        .fetch(&key("a"), ConnectionId(0), update)?
        .all
        .iter()
        .map(|(_, index)| *index)
        .collect())
}

#[test]
fn a_session_remembers_its_partitions_and_counts_its_requests() {
    let sessions = &mut ShareSessions::new(1);
    assert_eq!(fetch(sessions, 1, &[], &[]), Err(Error::NotFound));
    assert_eq!(fetch(sessions, -1, &[], &[]), Err(Error::NotFound));
    assert_eq!(fetch(sessions, 0, &[0, 1], &[]), Ok(vec![0, 1]));
    assert_eq!(fetch(sessions, 1, &[], &[]), Ok(vec![1, 0]));
    assert_eq!(
        fetch(sessions, 1, &[], &[]),
        Err(Error::InvalidEpoch {
            sent: 1,
            expected: 2
        })
    );
    assert_eq!(
        sessions.acknowledge(&key("a"), ConnectionId(0), 0),
        Err(Error::InvalidEpoch {
            sent: 0,
            expected: 2
        })
    );
    assert_eq!(sessions.acknowledge(&key("a"), ConnectionId(0), 2), Ok(()));
    assert_eq!(fetch(sessions, 3, &[2], &[0]), Ok(vec![1, 2]));
    assert_eq!(
        fetch(sessions, 4, &[3, 4], &[]),
        Err(Error::TooManyPartitions(3))
    );
    assert!(matches!(
        fetch(sessions, 5, &[], &[]),
        Err(Error::InvalidEpoch { .. })
    ));
    assert_eq!(
        fetch(sessions, 0, &[5], &[]),
        Ok(vec![5]),
        "its own place is free for it"
    );

    let update = SessionUpdate {
        epoch: 0,
        named: &[],
        forgotten: &[],
        max_partitions: 3,
    };
    assert_eq!(
        sessions.fetch(&key("b"), ConnectionId(1), update),
        Err(Error::LimitReached(1))
    );
}

#[test]
fn a_session_ends_with_the_connection_that_used_it_last() {
    let sessions = &mut ShareSessions::new(1);
    assert_eq!(fetch(sessions, 0, &[0], &[]), Ok(vec![0]));
    assert_eq!(sessions.acknowledge(&key("a"), ConnectionId(1), 1), Ok(()));
    assert_eq!(sessions.disconnect(ConnectionId(0)), []);
    assert_eq!(sessions.disconnect(ConnectionId(1)), [key("a")]);
    assert_eq!(sessions.sizes(), (0, 0));
}
