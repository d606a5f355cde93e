//! Pure: turns the status of a connector, as Connect's REST API has it, into findings.
use super::{Part, Problem, ServerGroup, report::severity_of_skips};
use crate::doctor::Severity::{self, Broken, Note, Warning};
use serde_json::Value;
use terminal::{counted, word};

/// What follows the description of a loss in a trace.
pub(super) const LOSS_ADVICE: &str = ". The task stays failed until you run";

/// Returns one word for a connector and its tasks. Connect calls it `RUNNING` even if all its tasks have failed.
pub fn connector_state<'a>(own: &'a str, tasks: &[Value]) -> &'a str {
    let has = |field: &str, value: &str| tasks.iter().any(|task| task[field] == value);
    match own {
        _ if has("state", "FAILED") => "FAILED",
        "RUNNING" if has("health", "unhealthy") => "UNHEALTHY",
        "RUNNING" if tasks.iter().any(is_retrying) => "RETRYING",
        "RUNNING" if has("state", "UNASSIGNED") => "UNASSIGNED",
        own => own,
    }
}

/// Returns the messages of a trace without Java's stack frames: that of the error, those of its causes, and when the next start is.
pub fn trace_summary(trace: &str) -> String {
    let causes = trace
        .lines()
        .skip(1)
        .filter_map(|line| line.trim_start().strip_prefix("Caused by: "));
    let reason = trace
        .lines()
        .take(1)
        .chain(causes)
        .collect::<Vec<_>>()
        .join(": ");

    match trace
        .lines()
        .skip(1)
        .find_map(|line| line.strip_prefix("Starts again "))
    {
        Some(when) => format!("{reason}; starts again {when}"),
        None => reason,
    }
}

pub(super) fn tasks(status: &Value) -> &[Value] {
    status["tasks"].as_array().map_or(&[], Vec::as_slice)
}

/// Whether the status is second-hand. The task's own worker publishes its problems, but not its own death.
pub(super) fn runs_elsewhere(task: &Value) -> bool {
    task["state"] == "RUNNING"
        && task["health"] == "unknown"
        && task["progress"].is_null()
        && task["runtime"] != "java"
}

fn is_retrying(task: &Value) -> bool {
    task["waits_for"].as_str().is_some_and(|what| {
        what.starts_with("another attempt") || what.starts_with("the database: ")
    })
}

fn lacks_input(task: &Value) -> bool {
    task["waits_for"]
        .as_str()
        .is_some_and(|what| what.contains(" cannot be ") || what.ends_with(" does not exist"))
}

/// Returns the warnings of a task. Those about the past, and remarks on how files were read, need no attention.
fn warnings(task: &Value) -> impl Iterator<Item = (Severity, &str)> {
    let texts = task["warnings"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str);
    texts.enumerate().map(move |(index, text)| {
        let is_past = task["past_warnings"]
            .as_array()
            .is_some_and(|past| past.contains(&Value::from(index)));
        (
            if is_past || text.contains(", most recently in ") {
                Note
            } else {
                Warning
            },
            text,
        )
    })
}

pub(super) fn problems(status: &Value, groups: &[ServerGroup], now_ms: i64) -> Vec<Problem> {
    let name = status["name"].as_str().unwrap_or_default();
    let subject = format!("connector `{name}`");
    let name = word(name);
    let tasks = tasks(status);
    let mut problems: Vec<Problem> = Vec::new();
    let mut add = |severity, what: &str, next_step: &str| {
        // The tasks of a connector often have the same problem.
        if !problems.iter().any(|known| known.finding.what == what) {
            problems.push(Problem::new(
                Part::Connectors,
                severity,
                &subject,
                what,
                next_step,
            ));
        }
    };

    for task in [&status["connector"]].into_iter().chain(tasks) {
        if let Some((severity, what, next_step)) = fault(task, &name, groups) {
            add(severity, &what, &next_step);
        }
        for (severity, warning) in warnings(task) {
            add(
                severity,
                &format!("warns: {warning}"),
                "check whether its data is what you expect",
            );
        }
    }

    match status["connector"]["state"].as_str() {
        Some(state @ ("PAUSED" | "STOPPED")) => {
            add(
                Note,
                &format!("is {}", state.to_lowercase()),
                &format!("to go on, run `mainstem connect resume {name}`"),
            );
        }
        Some("RUNNING") if tasks.is_empty() => {
            add(
                Warning,
                "has no tasks",
                "check that its settings select a table, a topic or a file",
            );
        }
        _ => {}
    }

    let numbers = |key: &'static str| {
        tasks
            .iter()
            .filter_map(move |task| task["progress"][key].as_i64())
    };
    if let skipped @ 1.. = numbers("dropped_records").fold(0, i64::saturating_add) {
        add(
            severity_of_skips(numbers("last_error_ms").max(), now_ms),
            &format!(
                "has skipped records: {}",
                counted(skipped.unsigned_abs(), "record")
            ),
            "see why in its dead letter queue or in the worker's log; `mainstem connect dlq replay QUEUE` sends each dead letter once more",
        );
    }
    problems
}

/// Returns what keeps a connector or a task from working, and the next step.
fn fault(task: &Value, name: &str, groups: &[ServerGroup]) -> Option<(Severity, String, String)> {
    let trace = task["trace"].as_str();
    let worker = task["worker_id"].as_str().unwrap_or_default();
    let awaited = || Some(format!("waits for {}", task["waits_for"].as_str()?));
    let reason = trace
        .map(trace_summary)
        .or_else(awaited)
        .unwrap_or_else(|| "its worker's log says why".to_owned());
    let repair = || "repair what it waits for; it then goes on by itself".to_owned();
    let start = || {
        "start the worker if it is down; either way, the task starts again after `scheduled.rebalance.max.delay.ms`"
            .to_owned()
    };
    let workers = || groups.iter().filter(|group| group.part == Part::Connectors);
    let has_left = workers().next().is_some()
        && !workers().any(|it| it.urls.is_empty() || it.has_worker(worker));
    Some(match task["state"].as_str()? {
        "FAILED" => match trace.and_then(|trace| trace.split_once(LOSS_ADVICE)) {
            Some((loss, _)) => (
                Broken,
                format!("has stopped at a loss of data: {}", trace_summary(loss)),
                format!("to go on without that data, run `mainstem connect accept-loss {name}`"),
            ),
            None => (
                Broken,
                format!("has failed: {reason}"),
                format!("remove the cause, then run `mainstem connect restart --failed {name}`"),
            ),
        },
        "UNASSIGNED" if trace.is_some_and(|trace| trace.contains(" is gone; ")) => {
            (Broken, format!("has lost its worker: {worker}"), start())
        }
        "UNASSIGNED" => (Warning, "waits for a worker".to_owned(), start()),
        "RESTARTING" => (
            Warning,
            "is restarting".to_owned(),
            "if this lasts, see the worker's log".to_owned(),
        ),
        "PAUSED" if task["runtime"] == "java" && task["health"] == "unhealthy" => (
            Broken,
            format!("may not run: {reason}"),
            format!("grant the right or hand it over, then run `mainstem connect resume {name}`"),
        ),
        _ if task["health"] == "unhealthy" => {
            (Broken, format!("gets no work done: {reason}"), repair())
        }
        _ if is_retrying(task) => (Warning, format!("is retrying: {reason}"), repair()),
        _ if lacks_input(task) => (
            Warning,
            format!("cannot read all of its input: {reason}"),
            repair(),
        ),
        _ if runs_elsewhere(task) && has_left => {
            (Broken, format!("has lost its worker: {worker}"), start())
        }
        _ => return None,
    })
}
