//! The source. Each file is a source partition, and its offset is the number of records that were
//! read.
//!
//! A bad file is set aside and named in the task's status, while the others go on. An outage is
//! retried, and never counts against a file.

mod confluent;
mod envelope;
mod file;
mod fs;
mod notes;
mod path_columns;
mod plan;
mod progress;
mod scanner;
mod spooldir;
mod spooldir_schema;

use client::ByteCount;
use connect_api::{
    Result,
    config_def::{Config, ConfigDef, Settings},
    connector::{Connector, Finding, SourceTask, Step},
    plugin::ConnectorPlugin,
    record::{Document, SourceOffsets, SourceRecord},
    status::WaitKind,
    transactions::ExactlyOnceSupport,
};
use file_io::blocking::Blocking;
use plan::Plan;
use scanner::Scanner;
use std::{sync::Arc, time::Duration};

/// The setting in which a task gets its index and the number of tasks, as `1/4`.
const SHARE: &str = "mainstem.task.share";
/// How long a poll without records waits at most.
const MAX_WAIT: Duration = Duration::from_millis(200);

pub(crate) fn plugins() -> Vec<ConnectorPlugin> {
    let mut all = vec![fs::plugin()];
    all.extend(spooldir::plugins());
    all.extend(confluent::plugins());
    all
}

type MakePlan = Arc<dyn Fn(&Config) -> Result<Plan> + Send + Sync>;

fn plugin(class: &str, definition: ConfigDef, plan: MakePlan) -> ConnectorPlugin {
    let plan: MakePlan = Arc::new(move |config| {
        let plan = plan(config)?;
        plan.require_resources().map(|()| plan)
    });
    let for_task = plan.clone();
    let task = move |config: &Config| {
        let share = config
            .settings()
            .get(SHARE)
            .and_then(|share| share.split_once('/'));
        let share =
            share.and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?)));
        Ok(Task(Blocking::new(Scanner::new(for_task(config)?, share))))
    };
    ConnectorPlugin::source(class, definition, task).with_connector(move |config| {
        Ok(SourceConnector {
            plan: Blocking::new(plan(config)?),
            settings: config.settings().clone(),
        })
    })
}

/// Gives each task the files whose names have its hash.
struct SourceConnector {
    plan: Blocking<Plan>,
    settings: Settings,
}

impl Connector for SourceConnector {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        let task = |index| {
            let mut settings = self.settings.clone();
            settings.insert(SHARE.to_owned(), format!("{index}/{max_tasks}"));
            settings
        };
        let tasks = (0..max_tasks).map(task).collect();
        Box::pin(async { Ok(tasks) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            Vec::from_iter(
                self.plan
                    .run(|plan| plan.check())
                    .await
                    .err()
                    .map(|error| error.into_finding()),
            )
        })
    }

    fn check_offset(&self, partition: &Document, offset: Option<&Document>) -> Result<()> {
        let key = self.plan.lock().partition_key();
        if partition.len() != 1 || !partition.get(key).is_some_and(serde_json::Value::is_string) {
            return Err(connect_api::Error::new(format!(
                r#"a partition must look like {{"{key}": "FILE"}}"#
            )));
        }
        if offset.is_some_and(|offset| progress::Progress::from_offset(offset).is_none()) {
            return Err(connect_api::Error::new(
                r#"an offset must look like {"offset": RECORDS}"#,
            ));
        }
        Ok(())
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        ExactlyOnceSupport::Supported
    }
}

struct Task(Blocking<Scanner>);

impl SourceTask for Task {
    fn restore(&mut self, part: &SourceOffsets) -> Result<bool> {
        self.0.lock().restore(part).map(|()| true)
    }

    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        Box::pin(async { self.0.lock().restore(from) })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            let records = self
                .0
                .run(move |scanner| scanner.poll(room.as_usize()))
                .await?;
            let idle = self.0.lock().idle_time();
            if records.is_empty() && !idle.is_zero() {
                tokio::time::sleep(idle.min(MAX_WAIT)).await;
            }
            Ok(records)
        })
    }

    fn take_positions(&mut self) -> SourceOffsets {
        std::mem::take(&mut self.0.lock().positions)
    }

    fn will_be_shown(&mut self) {
        self.0.lock().become_preview();
    }

    fn is_at_end(&self) -> bool {
        !self.0.lock().idle_time().is_zero()
    }

    fn wait_kind(&self) -> Option<WaitKind> {
        // It waits only for files that cannot be read.
        Some(WaitKind::MissingInput)
    }

    fn waits_for(&self) -> Option<String> {
        self.0.try_lock()?.waits_for()
    }

    fn progress(&self) -> connect_api::progress::Progress {
        self.0
            .try_lock()
            .map(|scanner| scanner.report())
            .unwrap_or_default()
    }

    fn delivered<'a>(&'a mut self, up_to: &'a SourceOffsets) -> Step<'a, Result<()>> {
        // A poll that the worker has dropped may still run. The next task then cleans up.
        self.0
            .try_lock()
            .into_iter()
            .for_each(|mut scanner| scanner.delivered(up_to));
        Box::pin(async { Ok(()) })
    }
}
