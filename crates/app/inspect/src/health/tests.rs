use super::{
    Status::{Broken, Healthy, Unknown, Warning},
    results::{CheckState, Observation},
    *,
};
use crate::doctor::Severity;
use serde_json::json;
use std::time::{Duration, Instant};

const NOW_MS: i64 = 1_000_000;

#[track_caller]
fn check(problems: &[Problem], status: Status, what: &str) {
    let [problem] = problems else {
        panic!("{what}: {problems:?}")
    };
    assert_eq!(
        (problem.status, problem.finding.what.as_str()),
        (status, what)
    );
}

fn group(id: &str, part: Part) -> [ServerGroup; 1] {
    [ServerGroup {
        id: id.to_owned(),
        part,
        urls: vec!["http://a:1/".to_owned()],
    }]
}

#[test]
fn a_part_without_a_current_result_is_unknown() {
    let start = Instant::now();
    let at = |second| start + Duration::from_secs(second);
    let seen = |state: &CheckState, second| {
        let report = results::report(std::slice::from_ref(state), at(second));
        (
            report.parts[&Part::Brokers],
            report.counts.len(),
            report.findings.iter().any(|it| it.is_stale),
        )
    };

    let found = || {
        let problems = vec![Problem::new(Part::Brokers, Severity::Note, "a", "b", "c")];
        Ok(Some(Observation {
            problems,
            counts: [("brokers", 3)].into(),
            ..Observation::default()
        }))
    };

    let mut state = CheckState::new(Part::Brokers, "the cluster".to_owned());
    assert!(state.start_if_due(at(0)) && !state.start_if_due(at(0)));
    assert_eq!(seen(&state, 0), (Unknown, 0, false));
    state.end(at(0), found());
    assert!(!state.start_if_due(at(0)) && state.start_if_due(at(1)));
    assert_eq!(
        [seen(&state, 2), seen(&state, 3)],
        [(Healthy, 1, false), (Unknown, 0, true)]
    );
    state.end(at(5), Err(CheckError::Unreachable(String::new())));
    assert_eq!(seen(&state, 5), (Broken, 0, true));
    state.end(at(6), found());
    assert!(state.start_if_due(at(60)));
    assert_eq!(seen(&state, 60), (Unknown, 0, true));
    state.end(at(60), Err(CheckError::Denied(String::new())));
    assert_eq!(seen(&state, 60), (Unknown, 0, false));
}

#[test]
fn a_check_that_always_outlasts_a_scrape_has_a_result() {
    let start = Instant::now();
    let at = |second| start + Duration::from_secs(second);
    let mut state = CheckState::new(Part::Groups, "groups".to_owned());
    for second in [0, 60] {
        assert!(state.start_if_due(at(second)));
        state.end(at(second + 6), Ok(Some(Observation::default())));
    }
    assert!(state.start_if_due(at(120)));
    let status =
        |second| results::report(std::slice::from_ref(&state), at(second)).parts[&Part::Groups];
    assert_eq!([status(124), status(129)], [Healthy, Unknown]);
}

#[test]
fn the_report_changes_when_the_next_check_becomes_overdue() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let checks = [(Part::Brokers, 300), (Part::Groups, 700)].map(|(part, usual_ms)| {
        let mut state = CheckState::new(part, String::new());
        for ms in [0, 5000] {
            assert!(state.start_if_due(at(ms)));
            state.end(at(ms + usual_ms), Ok(Some(Observation::default())));
        }
        assert!(state.start_if_due(at(10_000)));
        state
    });

    let left = |ms| results::time_until_overdue(&checks, at(ms)).map(|left| left.as_millis());
    assert_eq!(
        [left(12_000), left(12_500), left(13_000)],
        [Some(300), Some(200), None]
    );

    let status = |ms| results::report(&checks, at(ms)).parts[&Part::Brokers];
    assert_eq!([status(12_299), status(12_300)], [Healthy, Unknown]);
}

#[test]
fn a_running_connector_has_the_problems_of_its_tasks() {
    let of = |task| {
        let status =
            json!({ "name": "c", "connector": { "state": "RUNNING" }, "tasks": [task, task] });
        let status = serde_json::from_value(status).unwrap();
        connectors::problems(&status, &group("workers", Part::Connectors), NOW_MS)
    };
    let failed = |trace: &str| of(json!({ "state": "FAILED", "trace": trace }));
    check(
        &failed("a\n\tat B\nCaused by: c"),
        Broken,
        "has failed: a: c",
    );
    check(
        &failed(&connect_api::status::loss_trace("gap", "it")),
        Broken,
        "has stopped at a loss of data: gap",
    );

    let waiting = |health| {
        of(
            json!({ "state": "RUNNING", "health": health, "wait_kind": "retry", "waits_for": "another attempt" }),
        )
    };
    check(
        &waiting("healthy"),
        Warning,
        "is retrying: waits for another attempt",
    );
    check(
        &waiting("unhealthy"),
        Broken,
        "gets no work done: waits for another attempt",
    );

    let of_kind =
        |kind, text| of(json!({ "state": "RUNNING", "wait_kind": kind, "waits_for": text }));
    check(
        &of_kind("retry", "it"),
        Warning,
        "is retrying: waits for it",
    );
    assert!(of_kind("normal", "a line that does not exist").is_empty());

    let skipped = |at| of(json!({ "progress": { "dropped_records": 1, "last_error_ms": at } }));
    check(&skipped(NOW_MS), Warning, "has skipped records: 2 records");
    check(&skipped(1), Healthy, "has skipped records: 2 records");
    let on = |worker| of(json!({ "state": "RUNNING", "health": "unknown", "worker_id": worker }));
    check(&on("b:1"), Broken, "has lost its worker: b:1");
    assert!(on("a:1").is_empty());

    let gone = json!({ "state": "UNASSIGNED", "worker_id": "b:1", "trace": "the worker b:1 is gone; wait" });
    check(&of(gone), Broken, "has lost its worker: b:1");
    check(&of(json!({ "warnings": ["gap"] })), Warning, "warns: gap");
    check(
        &of(json!({ "warnings": ["gap"], "past_warnings": [0] })),
        Healthy,
        "warns: gap",
    );
}

#[test]
fn queries_and_registries_say_what_stops_them() {
    let of = |query| queries::problems(&query, NOW_MS);
    check(
        &of(json!({ "statusCount": { "ERROR": 1 }, "reason": "full" })),
        Broken,
        "has failed: full",
    );
    check(
        &of(json!({ "waitsFor": "it" })),
        Broken,
        "gets no work done: waits for it",
    );

    let late = json!({ "recordErrors": { "late": 2, "failed": 0 }, "lastRecordErrorMs": NOW_MS });
    check(&of(late), Warning, "could not process some records: 2 late");
    let grown = json!({ "name": "stock", "state": "RUNNING", "hasMovedKeys": true });
    check(
        &views::problems(&grown),
        Warning,
        "writes upserts to a topic that has gained partitions, so old rows of moved keys stay",
    );

    let metrics = "mainstem_registry_leader_known 0\nmainstem_registry_subjects 1\n";
    check(
        &registry::problems("r", Origin::Setting, metrics),
        Warning,
        "has no leader, so new schemas have to wait",
    );
    assert!(registry::problems("r", Origin::Dev, metrics).is_empty());
}

#[test]
fn a_mirror_runs_only_while_its_group_has_a_member() {
    let of = |state, groups: &[_]| {
        Vec::from_iter(mirrors::problem("a", &[json!({ "state": state })], groups))
    };
    check(&of("RUNNING", &[]), Broken, "does not run");
    check(&of("UNASSIGNED", &[]), Warning, "does not run");
    assert!(of("RUNNING", &group("a-mm2", Part::Mirrors)).is_empty());
}

#[test]
fn causes_and_bundles_have_no_secrets() {
    assert_eq!(
        Problem::new(
            Part::Groups,
            Severity::Note,
            "",
            "has 12 of them: hunter2",
            ""
        )
        .cause(),
        "has N of them"
    );

    let config = json!({ "topics": "orders", "headers": "Key: hunter2" });
    let expanded =
        json!({ "info": { "config": config }, "status": { "tasks": [{ "trace": "hunter2" }] } });
    let packed = bundle::connector(&expanded).to_string();
    assert!(
        packed.contains("orders") && !packed.contains("hunter2"),
        "{packed}"
    );
    assert!(!bundle::is_harmless("jwks.url", "https://a:hunter2@b"));
    assert!(bundle::is_harmless("controller.quorum.voters", "1@a:9093"));
}

#[test]
fn equal_findings_are_merged_only_within_a_cluster() {
    let now = Instant::now();
    let checks = [("http://a", "a"), ("http://b", "a"), ("http://c", "c")].map(|(url, worker)| {
        let mut problem = Problem::new(
            Part::Connectors,
            Severity::Broken,
            "x",
            "has failed",
            "restart",
        );
        problem.server = Some(url.to_owned());

        let mut state = CheckState::new(Part::Connectors, url.to_owned());
        state.end(
            now,
            Ok(Some(Observation {
                cluster_ids: [worker.to_owned()].into(),
                ..vec![problem].into()
            })),
        );
        state
    });

    let steps = |checks| {
        Vec::from_iter(
            results::report(checks, now)
                .findings
                .into_iter()
                .map(|it| it.finding.next_step),
        )
    };
    assert_eq!(steps(&checks[..2]), ["restart"]);
    assert_eq!(
        steps(&checks[..]),
        ["on http://a: restart", "on http://c: restart"]
    );
}

#[test]
fn a_sink_has_read_nothing_only_if_none_of_its_tasks_has() {
    let idle = json!({ "state": "RUNNING", "waits_for": "it", "progress": { "new_topics": 1 } });
    let busy = json!({ "state": "RUNNING", "progress": { "lag_records": 0 } });
    for (second, expected) in [(&idle, 1), (&busy, 0)] {
        let status = json!({ "connector": { "state": "RUNNING" }, "tasks": [idle, second] });
        let status = serde_json::from_value(status).unwrap();
        assert_eq!(connectors::problems(&status, &[], NOW_MS).len(), expected);
    }
}

#[test]
fn a_connector_is_called_running_only_if_all_its_tasks_run() {
    for state in ["RUNNING", "FAILED", "UNASSIGNED", "RESTARTING"] {
        let tasks = [json!({ "state": "RUNNING" }), json!({ "state": state })];
        let tasks = tasks.map(|task| serde_json::from_value(task).unwrap());
        assert_eq!(connector_state("RUNNING", &tasks), state);
    }
}
