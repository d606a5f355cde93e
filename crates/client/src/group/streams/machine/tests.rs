use super::*;
use protocol::ErrorCode;
use std::time::Duration;

/// A member that is played: a heartbeat every 100 ms.
struct Play {
    member: Machine,
    start: Instant,
    requested: Option<(u64, Heartbeat)>,
}

fn tasks(active: &[i32]) -> StreamsTasks {
    let active = if active.is_empty() {
        Default::default()
    } else {
        [("0".to_owned(), active.to_vec())].into()
    };
    StreamsTasks {
        active,
        ..Default::default()
    }
}

impl Play {
    fn new() -> Self {
        let backoff = Backoff {
            initial: Duration::from_millis(50),
            max: Duration::from_millis(200),
        };
        let start = Instant::now();
        Self {
            member: Machine::new(backoff, "m".to_owned()),
            start,
            requested: None,
        }
    }

    /// The epoch and the active tasks of the next heartbeat; empty for none.
    #[track_caller]
    fn says(&mut self, ms: u64, expected: &str) {
        let requested = self.member.next(self.start + Duration::from_millis(ms));
        let shown = requested
            .as_ref()
            .map(|(_, heartbeat)| match &heartbeat.tasks {
                Some(tasks) => {
                    format!(
                        "{} has {:?}",
                        heartbeat.epoch,
                        tasks.active.get("0").unwrap_or(&Vec::new())
                    )
                }
                None => heartbeat.epoch.to_string(),
            });
        assert_eq!(shown.unwrap_or_default(), expected, "at {ms} ms");
        self.requested = requested.or(self.requested.take());
    }

    fn receives(&mut self, ms: u64, response: Result<Reply, Error>) -> NextStep {
        let (number, _) = self.requested.take().expect("something was asked");
        self.member
            .on_response(self.start + Duration::from_millis(ms), number, response)
    }

    #[track_caller]
    fn gets(&mut self, ms: u64, epoch: i32, active: Option<&[i32]>) {
        let assignment = Assignment {
            tasks: active.map(tasks),
            statuses: Vec::new(),
            endpoint_epoch: 0,
            endpoints: None,
        };
        let reply = Reply {
            epoch,
            interval: Duration::from_millis(100),
            assignment,
        };
        assert!(matches!(self.receives(ms, Ok(reply)), NextStep::Nothing));
    }

    /// What the program is told, with the number of the change.
    #[track_caller]
    fn tells(&mut self, expected: &str) -> u64 {
        let (number, event) = self.member.event().expect("the program is told something");
        let shown = match &event {
            StreamsEvent::Tasks(tasks) => {
                format!("{:?}", tasks.active.get("0").unwrap_or(&Vec::new()))
            }
            StreamsEvent::Lost => "lost".to_owned(),
            StreamsEvent::Failed(_) => "failed".to_owned(),
            other => format!("{other:?}"),
        };
        assert_eq!(shown, expected);
        number.unwrap_or(0)
    }

    /// In epoch 1, with these tasks.
    #[track_caller]
    fn settled(active: &[i32]) -> Self {
        let mut play = Self::new();
        play.says(0, "0 has []");
        play.gets(0, 1, Some(active));
        let number = play.tells(&format!("{active:?}"));
        play.says(0, "");
        play.member.complete_change(number);
        play.says(0, &format!("1 has {active:?}"));
        play.gets(0, 1, None);
        play
    }
}

fn refused(code: ErrorCode) -> Result<Reply, Error> {
    Err(Error::refused("group", code.0, None))
}

#[test]
fn tasks_are_reported_when_the_program_has_them() {
    let mut play = Play::settled(&[0, 1]);
    play.says(99, "");
    play.says(100, "1");
    play.gets(100, 2, Some(&[1]));
    let number = play.tells("[1]");
    // Heartbeats go on while the program gives up its task.
    play.says(150, "");
    play.says(200, "2");
    play.gets(200, 2, None);
    play.member.complete_change(number);
    play.says(210, "2 has [1]");
}

#[test]
fn a_member_without_tasks_learns_that_it_has_joined() {
    Play::settled(&[]);
}

#[test]
fn only_the_last_assignment_follows_a_change_that_takes_long() {
    let mut play = Play::settled(&[0]);
    play.says(100, "1");
    play.gets(100, 2, Some(&[0, 1]));
    let first = play.tells("[0, 1]");
    for (ms, epoch, assigned) in [(200, 3, &[0, 1, 2][..]), (300, 4, &[3])] {
        play.says(ms, &(epoch - 1).to_string());
        play.gets(ms, epoch, Some(assigned));
    }
    assert!(play.member.event().is_none());
    play.member.complete_change(first);
    assert_ne!(play.tells("[3]"), first);
}

#[test]
fn a_fenced_member_gives_up_its_tasks_before_it_joins_again() {
    let mut play = Play::settled(&[0]);
    play.says(100, "1");
    play.gets(100, 2, Some(&[0, 1]));
    let change = play.tells("[0, 1]");
    play.says(200, "2");
    play.receives(200, refused(ErrorCode::FENCED_MEMBER_EPOCH));
    assert_eq!(play.member.identity().generation, -1);
    let loss = play.tells("lost");
    // That it has carried out the change before says nothing about the loss.
    play.member.complete_change(change);
    play.says(200, "");
    play.member.complete_change(loss);
    play.says(200, "0 has []");
}

#[test]
fn a_failed_heartbeat_is_repeated_with_all_that_it_may_have_said() {
    let mut play = Play::settled(&[0]);
    play.says(100, "1");
    assert!(matches!(
        play.receives(100, refused(ErrorCode::NOT_COORDINATOR)),
        NextStep::FindCoordinator
    ));
    play.says(149, "");
    play.says(150, "1 has [0]");
}

#[test]
fn a_final_error_is_told_and_the_program_can_try_again() {
    let mut play = Play::new();
    play.says(0, "0 has []");
    play.receives(0, refused(ErrorCode::STREAMS_INVALID_TOPOLOGY));
    let number = play.tells("failed");
    play.says(1000, "");
    assert!(play.member.is_away());
    play.member.complete_change(number);
    play.says(1000, "0 has []");
}

#[test]
fn a_member_leaves_whatever_it_waits_for() {
    let mut play = Play::settled(&[0]);
    play.says(100, "1");
    play.member.leave();
    play.says(100, "-1");
    play.receives(100, Err(Error::Closed));
    assert!(play.member.is_away());
}
