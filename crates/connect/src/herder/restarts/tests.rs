use super::*;

fn timer(now: Instant) -> RestartTimer {
    RestartTimer::new(
        Restarts {
            first_delay: Some(Duration::from_secs(1)),
            max_delay: Duration::from_secs(4),
            failures: 0,
        },
        now,
    )
}

#[test]
fn a_pause_does_not_count_as_recovery() {
    let mut now = Instant::now();
    let mut timer = timer(now);
    for seconds in [1, 2, 4, 4, 4] {
        now += Duration::from_millis(1);
        assert_eq!(
            timer.note_failure(now, Error::new("away").into()),
            format!("away\nStarts again after {seconds}s")
        );
        now = timer.due().unwrap();
        timer.note_start(now);
    }
}

#[test]
fn an_error_rules_out_a_restart_whatever_its_text() {
    let now = Instant::now();
    let mut timer = timer(now);
    assert_eq!(
        timer.note_failure(now, Error::new("[hidden]").without_restart().into()),
        "[hidden]"
    );
    assert_eq!(timer.due(), None);
}
