//! Replays what a real PostgreSQL has answered to our queries, as ad-hoc queries and as views.
//!
//! Both are tested here, because this is the first crate that has both engines. The recordings are
//! in `interop/postgres-clients/answers`, and `recordings.py` beside that folder explains them.
//! `differences.txt` has our answer, and the reason, wherever it is not PostgreSQL's.

mod answer;
mod recording;
mod tables;

use super::{cluster::Cluster, database::Random};
use answer::Answer;
use query::{Error, STACK_BYTES, SqlState};
use recording::{Case, Recording};
use std::{panic, thread};
use tables::{MAX_MEMORY_BYTES, Tables};

const DIFFERENCES: &str = "differences";
const MAX_SHOWN_FAILURES: usize = 40;

/// Compares our answers with those of a recording. `replay` returns one for each step.
fn check(name: &str, replay: impl Fn(&Recording, &Case) -> Vec<Answer> + Sync) {
    let recording = Recording::read(name);
    let differences = Recording::read(DIFFERENCES);
    assert!(!recording.cases.is_empty(), "{name} has no queries");

    let failure_of = |case: &Case| {
        let known = differences.case(&case.sql).unwrap_or(case);
        let replayed = panic::catch_unwind(panic::AssertUnwindSafe(|| replay(&recording, case)));
        let problem = match replayed {
            Ok(answers) => first_mismatch(&answers, known)?,
            Err(_) => "it panics".to_owned(),
        };
        Some(format!("> {}\n  in {}: {problem}", case.sql, case.zone))
    };
    let failures: Vec<_> =
        with_deep_stack(|| recording.cases.iter().filter_map(failure_of).collect());

    assert!(
        failures.is_empty(),
        "{} of {} queries in {name}.txt have other answers:\n{}",
        failures.len(),
        recording.cases.len(),
        failures[..failures.len().min(MAX_SHOWN_FAILURES)].join("\n")
    );
}

fn first_mismatch(answers: &[Answer], expected: &Case) -> Option<String> {
    assert_eq!(answers.len(), expected.answers.len(), "{}", expected.sql);
    let (index, (ours, recorded)) = answers
        .iter()
        .zip(&expected.answers)
        .enumerate()
        .find(|(_, (ours, recorded))| !ours.satisfies(recorded, &expected.sql))?;

    Some(format!(
        "after step {}\n  ours:     {}\n  recorded: {}",
        index + 1,
        ours.beside(recorded),
        recorded.beside(ours)
    ))
}

fn with_deep_stack<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let builder = thread::Builder::new().stack_size(STACK_BYTES);
        builder.spawn_scoped(scope, work).unwrap().join().unwrap()
    })
}

/// Runs each query anew after each step. With a threshold, its rows spill beyond that size.
fn check_queries(name: &str, spill_threshold_bytes: Option<usize>) {
    check(name, |recording, case| {
        let mut tables = Tables::new(recording, spill_threshold_bytes);
        let answer_after = |changes: &Vec<_>| {
            tables.apply(changes);
            tables.query(case).unwrap_or_else(|it| case.failure(&it))
        };
        recording.steps.iter().map(answer_after).collect()
    });
}

/// Keeps each query as a view, whose subtasks pause and restart at random. A step is an epoch.
fn check_views(name: &str, partitions: u32) {
    check(name, |recording, case| {
        let mut tables = Tables::new(recording, None);
        let plan = match tables.plan(case, partitions) {
            Ok(plan) => plan,
            Err(error) => return vec![case.failure(&error); recording.steps.len()],
        };

        let random = Random(case.sql.len() as u64);
        let mut cluster = Cluster::with_limits(
            &plan,
            Some(random),
            query::algebra::RowLimits::of_memory(MAX_MEMORY_BYTES),
        );
        let answer_after = |changes: &Vec<_>| {
            cluster.run_epoch(&tables.apply(changes), 0).unwrap();
            match cluster.failures.iter().next() {
                Some(((_, message, _), code)) => {
                    case.failure(&Error::new(SqlState::from_code(code), message))
                }
                None => Answer::of_view(&plan, cluster.rows.values()),
            }
        };
        recording.steps.iter().map(answer_after).collect()
    });
}

#[test]
fn all_syntax_gives_the_rows_of_postgres() {
    check_queries("accepted", None);
}

#[test]
fn errors_have_the_codes_and_positions_of_postgres() {
    check_queries("rejected", None);
}

#[test]
fn each_function_and_operator_answers_as_in_postgres() {
    check_queries("calls", None);
}

#[test]
fn casts_and_mixed_types_answer_as_in_postgres() {
    check_queries("expressions", None);
}

#[test]
fn paths_templates_and_patterns_answer_as_in_postgres() {
    check_queries("languages", None);
}

#[test]
fn random_queries_answer_as_in_postgres() {
    check_queries("relational", None);
}

#[test]
fn quantifiers_and_alternatives_answer_as_in_postgres() {
    check_queries("lookups", None);
}

/// With the second threshold, a step has some rows in memory and the others in a file.
#[test]
fn queries_that_spill_answer_as_in_postgres() {
    for threshold_bytes in [1, 700] {
        check_queries("accepted", Some(threshold_bytes));
        check_queries("relational", Some(threshold_bytes));
    }
}

#[test]
fn the_queries_of_views_answer_as_in_postgres() {
    check_queries("written-views", None);
    check_queries("random-views", None);
}

#[test]
fn written_views_have_the_rows_of_postgres_after_each_step() {
    check_views("written-views", 1);
    check_views("written-views", 3);
}

#[test]
fn random_views_have_the_rows_of_postgres_after_each_step() {
    check_views("random-views", 1);
}

#[test]
fn partitioned_random_views_have_the_rows_of_postgres_after_each_step() {
    check_views("random-views", 3);
}

#[test]
fn each_known_difference_differs_from_a_recording() {
    let names = Recording::names().filter(|name| name != DIFFERENCES);
    let recordings: Vec<_> = names.map(|name| Recording::read(&name)).collect();

    for known in Recording::read(DIFFERENCES).cases {
        let mut recorded = recordings.iter().filter_map(|it| it.case(&known.sql));
        assert!(
            recorded.any(|case| first_mismatch(&case.answers, &known).is_some()),
            "remove this from {DIFFERENCES}.txt: {}",
            known.sql
        );
    }
}
