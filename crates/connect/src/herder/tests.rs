use super::*;
use Action::{PauseTask, ResumeTask, StartConnector, StartTask, StopConnector, StopTask};

/// A herder with a clock that the test sets.
struct Play {
    herder: Herder,
    start: Instant,
    now: Duration,
}

fn settings(value: &str) -> Settings {
    [("value".to_owned(), value.to_owned())].into()
}

fn new(value: &str) -> NewConnector {
    let defaults = crate::settings::connector::definition(Kind::Source, &Default::default());
    let named = [("name", "a"), ("connector.class", "A")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    let restarts = Restarts::new(&defaults.parse(&named.into()).unwrap());
    NewConnector {
        config: settings(value),
        kind: Kind::Source,
        version: "1".to_owned(),
        restarts,
        limit: Some(3),
    }
}

fn id(task: usize) -> TaskId {
    TaskId {
        connector: "a".to_owned(),
        task,
    }
}

impl Play {
    /// Begins with a connector of two tasks that run. Their runs are 2 and 3.
    fn with_two_tasks() -> Self {
        let mut play = Self {
            herder: Herder::default(),
            start: Instant::now(),
            now: Duration::ZERO,
        };
        let created = play.ask(Request::Create("a".to_owned(), new("1"), Target::Running));
        assert_eq!(
            created,
            [StartConnector {
                name: "a".to_owned(),
                run: 1
            }]
        );
        assert!(!play.connector().is_settled());

        let started = play.divide(1, &["x", "y"]);
        assert_eq!(started, [start(0, 2), start(1, 3)]);
        play.started(0, 2);
        play.started(1, 3);
        assert_eq!(
            play.states(),
            [State::Running, State::Running, State::Running]
        );
        play
    }

    fn ask(&mut self, request: Request) -> Vec<Action> {
        self.herder
            .request(self.start + self.now, request)
            .expect("it is allowed")
    }

    fn report(&mut self, report: Report) -> Vec<Action> {
        self.herder.report(self.start + self.now, report)
    }

    fn divide(&mut self, run: u64, tasks: &[&str]) -> Vec<Action> {
        let tasks = Ok(tasks.iter().map(|value| settings(value)).collect());
        self.report(Report::TaskConfigs {
            name: "a".to_owned(),
            run,
            tasks,
        })
    }

    fn started(&mut self, task: usize, run: u64) {
        self.report(Report::Started {
            id: id(task),
            run,
            is_paused: false,
        });
    }

    fn fail(&mut self, task: usize, run: u64) {
        let cause = Cause {
            trace: "away".to_owned(),
            allows_restart: true,
            restarts: None,
        };
        self.herder
            .task_failed(self.start + self.now, &id(task), run, cause);
    }

    fn connector(&self) -> &Connector {
        self.herder.connector("a").expect("it is there")
    }

    /// The states of the connector and its tasks.
    fn states(&self) -> Vec<State> {
        let connector = self.connector();
        let tasks = connector.tasks.iter().map(|task| task.status.state);
        [connector.status.state].into_iter().chain(tasks).collect()
    }
}

fn start(task: usize, run: u64) -> Action {
    StartTask {
        id: id(task),
        run,
        is_paused: false,
    }
}

#[test]
fn only_changed_tasks_start_again() {
    let mut play = Play::with_two_tasks();
    assert_eq!(
        play.divide(1, &["x", "z", "new"]),
        [start(1, 4), start(2, 5)]
    );
    assert_eq!(play.divide(1, &["x"]), [StopTask(id(1)), StopTask(id(2))]);
    assert_eq!(play.divide(7, &["late"]), [], "an earlier run says nothing");
}

#[test]
fn a_new_configuration_restarts_all_tasks() {
    let mut play = Play::with_two_tasks();
    let changed = play.ask(Request::Put("a".to_owned(), new("2")));
    assert_eq!(
        changed,
        [StartConnector {
            name: "a".to_owned(),
            run: 4
        }]
    );
    assert_eq!(play.divide(4, &["x", "y"]), [start(0, 5), start(1, 6)]);

    let exists = play.herder.request(
        play.start,
        Request::Create("a".to_owned(), new("3"), Target::Running),
    );
    assert_eq!(
        exists.unwrap_err().to_string(),
        "Connector a already exists"
    );
    assert_eq!(play.connector().config, settings("2"));
}

#[test]
fn tasks_that_were_edited_in_a_pause_resume_only_with_their_new_settings() {
    let mut play = Play::with_two_tasks();
    let name = || "a".to_owned();
    play.ask(Request::SetTargetState(name(), Target::Paused));
    play.ask(Request::Put(name(), new("2")));

    let actions = play.ask(Request::SetTargetState(name(), Target::Running));
    assert!(
        matches!(actions[..], [StartConnector { .. }]),
        "{actions:?}"
    );
    assert_eq!(play.divide(4, &["x", "y"]), [start(0, 5), start(1, 6)]);
}

#[test]
fn connectors_pause_and_stop() {
    let mut play = Play::with_two_tasks();
    let aim = |target| Request::SetTargetState("a".to_owned(), target);
    assert_eq!(
        play.ask(aim(Target::Paused)),
        [PauseTask(id(0)), PauseTask(id(1))]
    );
    assert_eq!(play.ask(aim(Target::Paused)), []);
    assert_eq!(
        play.ask(aim(Target::Running)),
        [ResumeTask(id(0)), ResumeTask(id(1))]
    );

    let stopped = StopConnector {
        name: "a".to_owned(),
        is_deleted: false,
    };
    assert_eq!(
        play.ask(aim(Target::Stopped)),
        [stopped, StopTask(id(0)), StopTask(id(1))]
    );
    assert_eq!(play.states(), [State::Stopped]);
    play.fail(0, 2);
    assert_eq!(
        play.ask(aim(Target::Running)),
        [StartConnector {
            name: "a".to_owned(),
            run: 4
        }]
    );
    assert_eq!(play.divide(4, &["x"]), [start(0, 5)]);
}

#[test]
fn a_deleted_connector_cleans_up_after_its_tasks() {
    let mut play = Play::with_two_tasks();
    let deleted = StopConnector {
        name: "a".to_owned(),
        is_deleted: true,
    };
    assert_eq!(
        play.ask(Request::Delete("a".to_owned())),
        [StopTask(id(0)), StopTask(id(1)), deleted]
    );
    assert!(play.herder.connector("a").is_none());
    assert_eq!(play.divide(1, &["x"]), []);

    let unknown = play
        .herder
        .request(play.start, Request::Delete("a".to_owned()))
        .unwrap_err();
    assert_eq!(unknown.to_string(), "Connector a not found");
}

#[test]
fn failed_tasks_start_again_after_a_pause_that_grows() {
    let mut play = Play::with_two_tasks();
    let mut run = 2;
    for pause in [10, 20, 40, 80, 160, 300, 300] {
        play.fail(0, run);
        assert_eq!(play.states()[1], State::Failed);
        assert_eq!(
            play.herder.next_tick(play.start + play.now),
            Some(Duration::from_secs(pause))
        );
        play.now += Duration::from_secs(pause) - Duration::from_millis(1);
        assert_eq!(play.herder.tick(play.start + play.now), []);
        play.now += Duration::from_millis(1);
        run = if run == 2 { 4 } else { run + 1 };
        assert_eq!(play.herder.tick(play.start + play.now), [start(0, run)]);
        play.started(0, run);
        assert_eq!(play.states()[1], State::Running);
    }

    play.now += Duration::from_secs(301);
    play.fail(0, run);
    assert_eq!(
        play.herder.next_tick(play.start + play.now),
        Some(Duration::from_secs(10)),
        "it had recovered"
    );
}

#[test]
fn restarts_can_be_limited_to_what_failed() {
    let mut play = Play::with_two_tasks();
    play.fail(1, 3);
    let restart = |includes_tasks, only_failed| Request::Restart {
        name: "a".to_owned(),
        includes_tasks,
        only_failed,
    };
    assert_eq!(play.ask(restart(false, true)), []);
    assert_eq!(play.ask(restart(true, true)), [start(1, 4)]);
    assert_eq!(
        play.states(),
        [State::Running, State::Running, State::Restarting]
    );

    let connector = StartConnector {
        name: "a".to_owned(),
        run: 5,
    };
    assert_eq!(
        play.ask(restart(true, false)),
        [connector, start(0, 6), start(1, 7)]
    );
    assert_eq!(play.ask(Request::RestartTask(id(1))), [start(1, 8)]);

    let unknown = play
        .herder
        .request(play.start, Request::RestartTask(id(2)))
        .unwrap_err();
    assert_eq!(unknown.to_string(), "Task a-2 not found");
}

#[test]
fn a_connector_with_no_or_too_many_tasks_says_so() {
    let mut play = Play::with_two_tasks();
    play.divide(1, &[]);
    assert!(
        play.connector()
            .status
            .trace
            .as_ref()
            .is_some_and(|trace| trace.contains("no tasks"))
    );
    play.divide(1, &["1", "2", "3", "4"]);
    assert_eq!(play.connector().status.state, State::Failed);
}
