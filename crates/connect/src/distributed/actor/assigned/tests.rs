use super::*;
use crate::distributed::state::configs::ConfigRecord;
use Action::{PauseTask, ResumeTask, StartConnector, StartTask, StopConnector, StopTask};

/// A worker that has everything in a topic of configurations.
struct Play {
    configs: Configs,
    assigned: LocalWork,
    start: Instant,
    now: Duration,
}

fn id(task: usize) -> TaskId {
    TaskId {
        connector: "a".to_owned(),
        task,
    }
}

fn settings(value: &str) -> Settings {
    [("value".to_owned(), value.to_owned())].into()
}

fn restarts(_: &Settings) -> Restarts {
    let defaults =
        crate::settings::connector::definition(crate::catalogue::Kind::Source, &Default::default());
    let named = [("name", "a"), ("connector.class", "A")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    Restarts::new(&defaults.parse(&named.into()).unwrap())
}

impl Play {
    /// Begins with a connector of two tasks that run. The runs are 1, 2 and 3.
    fn with_two_tasks() -> Self {
        let (configs, assigned) = Default::default();
        let mut play = Self {
            configs,
            assigned,
            start: Instant::now(),
            now: Duration::ZERO,
        };
        play.configure("1");
        assert_eq!(
            play.divide(2),
            [start_connector(1), start_task(0, 2), start_task(1, 3)]
        );
        for task in 0..2 {
            play.assigned.started(&id(task), task as u64 + 2, false);
        }

        play.assigned.take_updates();
        play
    }

    fn write(&mut self, record: &ConfigRecord) {
        let record = record.encode();
        self.configs
            .read(
                self.configs.offset().max(0),
                &record.key,
                record.value.as_deref(),
            )
            .unwrap();
    }

    fn configure(&mut self, value: &str) {
        self.write(&ConfigRecord::Connector {
            name: "a".to_owned(),
            config: Some(settings(value)),
        });
    }

    fn divide(&mut self, tasks: usize) -> Vec<Action> {
        for task in 0..tasks {
            self.write(&ConfigRecord::Task {
                id: id(task),
                config: settings("x"),
            });
        }
        self.write(&ConfigRecord::Commit {
            connector: "a".to_owned(),
            tasks,
        });
        self.follow()
    }

    fn aim(&mut self, target: Target) -> Vec<Action> {
        self.write(&ConfigRecord::Target {
            connector: "a".to_owned(),
            target: Some(target),
        });
        self.follow()
    }

    fn follow(&mut self) -> Vec<Action> {
        let parts: Vec<_> = crate::distributed::balance::leader::configured(&self.configs)
            .into_iter()
            .collect();
        self.assigned
            .follow(self.start + self.now, &self.configs, &parts, restarts)
    }

    fn updates(&mut self) -> Vec<(String, State)> {
        let updates = self.assigned.take_updates().into_iter();
        updates
            .map(|updates| (updates.part.to_string(), updates.status.state))
            .collect()
    }
}

fn start_connector(run: u64) -> Action {
    StartConnector {
        name: "a".to_owned(),
        run,
    }
}

fn start_task(task: usize, run: u64) -> Action {
    StartTask {
        id: id(task),
        run,
        is_paused: false,
    }
}

fn stop_connector(is_deleted: bool) -> Action {
    StopConnector {
        name: "a".to_owned(),
        is_deleted,
    }
}

#[test]
fn only_what_has_changed_starts_anew() {
    let mut play = Play::with_two_tasks();
    assert_eq!(play.follow(), []);
    assert_eq!(play.divide(3), [start_task(2, 4)]);
    assert_eq!(play.divide(1), [StopTask(id(1)), StopTask(id(2))]);
    assert_eq!(
        play.updates(),
        [
            ("a-1".to_owned(), State::Unassigned),
            ("a-2".to_owned(), State::Unassigned)
        ]
    );
    play.configure("2");
    assert_eq!(play.follow(), [start_connector(5)]);
    assert_eq!(play.divide(1), [start_task(0, 6)]);
}

#[test]
fn tasks_that_were_edited_in_a_pause_resume_only_with_their_new_settings() {
    let mut play = Play::with_two_tasks();
    play.aim(Target::Paused);
    play.configure("2");
    assert_eq!(play.follow(), []);

    assert_eq!(play.aim(Target::Running), [start_connector(6)]);
    assert_eq!(play.divide(2), [start_task(0, 7), start_task(1, 8)]);
}

#[test]
fn a_task_that_moves_to_another_worker_waits_for_new_settings_only_after_a_pause() {
    for (target, is_paused) in [(Target::Paused, true), (Target::Running, false)] {
        let mut play = Play::with_two_tasks();
        play.aim(target);
        play.configure("2");
        play.aim(Target::Running);

        play.assigned = LocalWork::default();
        let start = StartTask {
            id: id(0),
            run: 2,
            is_paused,
        };
        assert_eq!(play.follow()[1], start);
        assert_eq!(play.divide(2), [start_task(0, 4), start_task(1, 5)]);
    }
}

#[test]
fn tasks_resume_if_an_edit_in_their_pause_was_undone() {
    let mut play = Play::with_two_tasks();
    play.aim(Target::Paused);
    play.configure("2");
    play.configure("1");

    assert_eq!(
        play.aim(Target::Running)[1..],
        [ResumeTask(id(0)), ResumeTask(id(1))]
    );
}

#[test]
fn everybody_learns_what_a_worker_does() {
    let mut play = Play::with_two_tasks();
    assert_eq!(
        play.aim(Target::Paused),
        [stop_connector(false), PauseTask(id(0)), PauseTask(id(1))]
    );
    assert_eq!(play.updates(), [("a".to_owned(), State::Paused)]);
    assert_eq!(
        play.aim(Target::Running),
        [start_connector(5), ResumeTask(id(0)), ResumeTask(id(1))]
    );
    assert!(play.assigned.divided("a", 5, None) && !play.assigned.divided("a", 1, None));
    assert_eq!(play.updates(), [("a".to_owned(), State::Running)]);

    // The statuses of a deleted connector are deleted, so nobody writes new ones.
    play.write(&ConfigRecord::Connector {
        name: "a".to_owned(),
        config: None,
    });
    assert_eq!(
        play.follow(),
        [StopTask(id(0)), StopTask(id(1)), stop_connector(true)]
    );
    assert_eq!(play.assigned.take_given_up("a"), Some(settings("1")));
    assert_eq!(play.updates(), []);
}

#[test]
fn a_failed_task_starts_again_after_a_pause() {
    let mut play = Play::with_two_tasks();
    let now = play.start;
    play.assigned.failed(
        now,
        &id(0),
        99,
        crate::Error::new("an earlier start").into(),
    );
    assert_eq!(play.assigned.next_tick(now), None);
    play.assigned
        .failed(now, &id(0), 2, crate::Error::new("away").into());
    assert_eq!(play.updates(), [("a-0".to_owned(), State::Failed)]);

    let pause = play.assigned.next_tick(now).unwrap();
    assert_eq!(play.assigned.tick(now), []);
    assert_eq!(play.assigned.tick(now + pause), [start_task(0, 4)]);
    assert_eq!(play.updates(), [("a-0".to_owned(), State::Restarting)]);

    // By request, at once, and only what has failed.
    play.assigned
        .failed(now, &id(1), 3, crate::Error::new("away").into());
    let restart = Restart {
        connector: "a".to_owned(),
        includes_tasks: true,
        only_failed: true,
    };
    assert_eq!(play.assigned.restart(now, &restart), [start_task(1, 5)]);
}
