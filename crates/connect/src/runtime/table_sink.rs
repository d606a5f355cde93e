//! The loop of the task behind SQL's `CREATE SINK`. It reads tables instead of topics, and needs no
//! converter and no consumer group.
//!
//! `inputs` finds the tables and their moments. Each has a `delivery`, which brings its changes to
//! a [`TableTarget`] and keeps its own error. `record_target` is that target for the sinks that
//! take only records.

mod comparison;
mod conversion;
mod delivery;
mod inputs;
mod record_target;
mod records;
mod session;

use super::{
    context::WorkerContext,
    task::{Command, Context, stop_requested},
};
use crate::{Error, Result, config_def::Settings};
use client::Cluster;
use connect_api::{
    managed::{self, Requests, TableAction, TableComparison, TableRequest},
    table_sink::{self, TableTarget},
};
use delivery::Delivery;
use inputs::Inputs;
use record_target::RecordTarget;
use records::RecordKind;
use session::Session;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{select, time::sleep};

/// How often it looks for new moments.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often it looks at the tables that are at rest, whose readers can lose their rights.
const FULL_PASS_INTERVAL: Duration = Duration::from_secs(3);

pub(crate) struct TableSink {
    session: Session,
    inputs: Inputs,
    requests: Requests,
    /// By the names of their tables in the target.
    deliveries: BTreeMap<String, Delivery>,
    last_full_pass: Instant,
}

impl TableSink {
    /// `settings` are the connector's, and `own` its task's.
    pub(crate) async fn new(
        shared: &Arc<WorkerContext>,
        context: Context,
        cluster: &Cluster,
        settings: &Settings,
        own: &Settings,
    ) -> Result<Self> {
        let own_target = shared.connector(settings)?.table_target();
        let target: Box<dyn TableTarget> = match own_target {
            Some(target) => target,
            None => Box::new(RecordTarget::open(shared, &context, settings, own).await?),
        };

        let setting = |key: &str| settings.get(key).map_or("", String::as_str);
        let inputs = Inputs::open(cluster, context.guard.clone(), settings).await?;
        Ok(Self {
            inputs,
            requests: context.metrics.requests.open(&context.secrets),
            deliveries: BTreeMap::new(),
            last_full_pass: Instant::now(),
            session: Session {
                context,
                target,
                cluster: cluster.clone(),
                name: setting(managed::NAME).to_owned(),
                record_kind: RecordKind::of(settings),
                interval: Duration::from_millis(setting(table_sink::INTERVAL).parse().unwrap_or(0)),
                tables: BTreeMap::new(),
            },
        })
    }

    /// A round can end anywhere, because the next task begins at the target's bookmark.
    pub(crate) async fn run(mut self) -> Result<()> {
        let commands = self.session.context.commands.clone();
        select! {
            outcome = Box::pin(self.work()) => outcome,
            () = stop_requested(commands) => Ok(()),
        }
    }

    async fn work(&mut self) -> Result<()> {
        loop {
            match self.session.context.command() {
                Command::Stop => return Ok(()),
                Command::Pause => {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                Command::Run => {}
            }

            let listed = Box::pin(self.list_tables()).await;
            self.session.note_listing(listed.as_ref().err());
            if listed.is_ok() {
                Box::pin(self.advance_tables()).await;
            }

            select! {
                Some(pending) = self.requests.recv() => {
                    let outcome = Box::pin(self.answer(&pending.request)).await;
                    self.session.report();
                    pending.answer(outcome);
                }
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }

    /// Without changes, its work hardly grows with the number of tables.
    async fn advance_tables(&mut self) {
        let now = Instant::now();
        let is_full =
            self.inputs.take_news().await || now >= self.last_full_pass + FULL_PASS_INTERVAL;
        if is_full {
            self.last_full_pass = now;
        }

        let mut needs_report = is_full;
        for delivery in self.deliveries.values_mut() {
            if is_full || !delivery.is_at_rest() {
                delivery.advance(&mut self.session, &mut self.inputs).await;
                needs_report = true;
            }
        }

        // Idle tables take turns, because each round costs the target several queries.
        let idle = self
            .deliveries
            .values_mut()
            .filter_map(|it| Some((it.idle_since(now)?, it)));
        if let Some((_, delivery)) = idle.min_by_key(|(since, _)| *since) {
            delivery
                .force_round(&mut self.session, &mut self.inputs)
                .await;
        }
        if needs_report {
            self.session.report();
        }
    }

    /// A table that has left the manifest stays in the target.
    async fn list_tables(&mut self) -> Result<()> {
        let Some(relations) = self.inputs.changed_relations().await? else {
            return Ok(());
        };

        self.deliveries
            .retain(|_, it| relations.contains(&it.relation));
        self.session
            .tables
            .retain(|name, _| self.deliveries.contains_key(name));
        for relation in relations {
            self.session.table(&relation);
            self.deliveries
                .entry(relation.name.clone())
                .or_insert_with(|| Delivery::new(relation));
        }
        Ok(())
    }

    async fn answer(&mut self, request: &TableRequest) -> Result<Vec<TableComparison>> {
        if request.action == TableAction::Check && self.session.record_kind.is_some() {
            return Err(record_target::unreadable());
        }
        self.list_tables().await?;
        if let Some(name) = request
            .table
            .as_ref()
            .filter(|it| !self.deliveries.contains_key(*it))
        {
            return Err(Error::new(format!(
                "it has no table {name}; SHOW SINK lists its tables"
            )));
        }

        let mut answers = Vec::new();
        for (name, delivery) in &mut self.deliveries {
            if request.table.as_ref().is_none_or(|only| only == name) {
                let outcome =
                    Box::pin(delivery.answer(request.action, &mut self.session, &mut self.inputs))
                        .await;
                answers.push(outcome.unwrap_or_else(|error| TableComparison {
                    error: Some(session::one_line(&error)),
                    ..TableComparison::new(name)
                }));
            }
        }
        Ok(answers)
    }
}
