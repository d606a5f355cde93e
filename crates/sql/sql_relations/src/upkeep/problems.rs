//! What the upkeep has found: the field `upkeep` of `GET /views`.
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};
use sql_catalog::catalog::relation::Relation;
use sql_runtime::{request::failure::Failure, rights::access::Access};
use std::collections::BTreeMap;
use web::Operation;

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Problem {
    pub subject: String,
    /// Only those who may describe this topic learn of the problem.
    pub topic: Option<String>,
    /// Whether rows cannot be read. Otherwise it is a warning.
    pub is_broken: bool,
    /// Continues the sentence that the subject begins.
    pub what: String,
    pub next_step: String,
}

impl Problem {
    pub(super) fn of(relation: &Relation, what: String, next_step: &str) -> Self {
        Self {
            subject: format!("{} `{}`", relation.noun(), relation.full_name()),
            topic: relation.read_topic().map(str::to_owned),
            is_broken: false,
            what,
            next_step: next_step.to_owned(),
        }
    }

    /// Everybody sees it, so it leaves out the cause, which can name a topic.
    pub(super) fn of_server(purpose: &str) -> Self {
        Self {
            subject: "a SQL server".to_owned(),
            topic: None,
            is_broken: false,
            what: format!("cannot {purpose}"),
            next_step: "its log says why; it tries again by itself".to_owned(),
        }
    }
}

/// Those of the last round of each job.
#[derive(Default)]
pub struct Problems(Mutex<BTreeMap<&'static str, Vec<Problem>>>);

impl Problems {
    pub(super) fn replace(&self, job: &'static str, found: Vec<Problem>) {
        let mut all = self.0.lock();
        let known = all.entry(job).or_default();
        for problem in found.iter().filter(|it| !known.contains(it)) {
            tracing::warn!("{} {}", problem.subject, problem.what);
        }
        *known = found;
    }

    pub async fn list(&self, access: &Access) -> Result<Value, Failure> {
        let all = Vec::from_iter(self.0.lock().values().flatten().cloned());

        let mut visible = Vec::new();
        for problem in all {
            let right = problem
                .topic
                .as_ref()
                .map(|it| Operation::Describe.on_topic(it));
            if access.has_all(right.as_slice()).await? {
                visible.push(problem);
            }
        }
        Ok(json!(visible))
    }
}
