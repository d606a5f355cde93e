//! The loop of the task behind SQL's `CREATE SINK`. It reads tables instead of topics, and needs no
//! converter and no consumer group.
//!
//! `inputs` finds the tables and their moments. Each has a `delivery`, which brings its changes to
//! a [`TableTarget`] and keeps its own error. `record_target` is that target for the sinks that
//! take only records. Tables take turns, unless the target has transactions: then `together`
//! delivers them.

mod backlog;
mod comparison;
mod delivery;
mod inputs;
mod jobs;
mod record_target;
mod records;
mod session;
mod tickets;
mod together;
mod transaction;

use super::{
    context::WorkerContext,
    sql_conversion::ValueOptions,
    task::{Command, Context, stop_requested},
};
use crate::{Error, Result, config_def::Settings};
use client::Cluster;
use connect_api::{
    managed::{Requests, TableAction, TableComparison, TableRequest},
    table_sink::TableTarget,
};
use delivery::Delivery;
use inputs::Inputs;
use record_target::RecordTarget;
use session::Session;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use table::manifest::Relation;
use together::Together;
use tokio::{select, time::sleep};

/// How often it looks for new moments.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often it looks at the tables that are at rest, whose readers can lose their rights.
const FULL_PASS_INTERVAL: Duration = Duration::from_secs(3);

pub(crate) struct TableSink {
    session: Session,
    inputs: Inputs,
    requests: Requests,
    /// The tables of the last manifest, by their names.
    listed: BTreeMap<String, Relation>,
    /// Those of them that no job has taken.
    deliveries: BTreeMap<String, Delivery>,
    last_full_pass: Instant,
}

impl TableSink {
    /// Returns the task's loop. `settings` are the connector's, and `own` its task's.
    pub(crate) async fn start(
        shared: &Arc<WorkerContext>,
        context: Context,
        cluster: &Cluster,
        settings: &Settings,
        own: &Settings,
    ) -> Result<impl Future<Output = Result<()>> + use<>> {
        let (values, own_target) = {
            let mut connector = shared.connector(settings)?;
            let values = ValueOptions::of(settings, connector.decimal_support());
            (values, connector.table_target())
        };
        let target: Box<dyn TableTarget> = match own_target {
            Some(target) => target,
            None => Box::new(RecordTarget::open(shared, &context, settings, own).await?),
        };

        let keeps_schemas = target.keeps_schemas();
        let sink = Self {
            inputs: Inputs::open(
                cluster,
                context.guard.clone(),
                settings,
                values,
                keeps_schemas,
            )
            .await?,
            requests: context.metrics.requests.open(&context.secrets),
            listed: BTreeMap::new(),
            deliveries: BTreeMap::new(),
            last_full_pass: Instant::now(),
            session: Session::new(context, cluster, settings),
        };
        Ok(sink.run(target))
    }

    /// A round can end anywhere, because the next task begins at the target's bookmark.
    async fn run(mut self, mut target: Box<dyn TableTarget>) -> Result<()> {
        let stop = stop_requested(self.session.commands());
        let Some(joint) = target.joint() else {
            select! {
                () = Box::pin(self.take_turns(&mut *target)) => {}
                () = stop => {}
            }
            return Ok(());
        };

        let mut together = Together::new(&self.session, joint);
        select! {
            () = Box::pin(together.work(&mut self)) => {}
            () = stop => {}
        }
        together.stop().await;
        Ok(())
    }

    async fn take_turns(&mut self, target: &mut dyn TableTarget) {
        loop {
            match self.session.command() {
                Command::Stop => return,
                Command::Pause => {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                Command::Run => {}
            }

            let listed = Box::pin(self.list_tables()).await;
            self.session.note_listing(listed.as_ref().err());
            if listed.is_ok() {
                Box::pin(self.advance_tables(target)).await;
            }

            select! {
                Some(pending) = self.requests.recv() => {
                    let outcome = Box::pin(self.answer(target, &pending.request)).await;
                    self.session.report();
                    pending.answer(outcome);
                }
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }

    /// Reads the journals. Returns whether the tables that are at rest need a look too.
    async fn is_full_pass(&mut self) -> bool {
        let now = Instant::now();
        let is_full =
            self.inputs.take_news().await || now >= self.last_full_pass + FULL_PASS_INTERVAL;
        if is_full {
            self.last_full_pass = now;
        }
        is_full
    }

    /// Without changes, its work hardly grows with the number of tables.
    async fn advance_tables(&mut self, target: &mut dyn TableTarget) {
        let now = Instant::now();
        let is_full = self.is_full_pass().await;

        let mut needs_report = is_full;
        for delivery in self.deliveries.values_mut() {
            if is_full || !delivery.is_at_rest() {
                delivery
                    .advance(&self.session, target, &mut self.inputs)
                    .await;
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
                .force_round(&self.session, target, &mut self.inputs)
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
        let listed = relations.into_iter().map(|it| (it.name.clone(), it));
        let earlier = std::mem::replace(&mut self.listed, listed.collect());

        for (name, relation) in &earlier {
            if self.listed.get(name) != Some(relation) {
                self.deliveries.remove(name);
                self.session.remove_table(name);
            }
        }

        for (name, relation) in &self.listed {
            if earlier.get(name) != Some(relation) {
                self.session.add_table(relation);
                self.deliveries
                    .insert(name.clone(), Delivery::new(relation.clone()));
            }
        }
        Ok(())
    }

    /// Returns the names of the tables that a request is about.
    async fn tables_of(&mut self, request: &TableRequest) -> Result<Vec<String>> {
        if request.action == TableAction::Check && self.session.record_kind.is_some() {
            return Err(record_target::unreadable());
        }

        self.list_tables().await?;
        match &request.table {
            None => Ok(self.listed.keys().cloned().collect()),
            Some(name) if self.listed.contains_key(name) => Ok(vec![name.clone()]),
            Some(name) => Err(Error::new(format!(
                "it has no table {name}; SHOW SINK lists its tables"
            ))),
        }
    }

    async fn answer(
        &mut self,
        target: &mut dyn TableTarget,
        request: &TableRequest,
    ) -> Result<Vec<TableComparison>> {
        let mut answers = Vec::new();
        for name in self.tables_of(request).await? {
            let delivery = self.deliveries.get_mut(&name).expect("no job has taken it");
            let answered = delivery.answer(request.action, &self.session, target, &mut self.inputs);
            answers.push(
                Box::pin(answered)
                    .await
                    .unwrap_or_else(|error| TableComparison {
                        error: Some(session::one_line(&error)),
                        ..TableComparison::new(name)
                    }),
            );
        }
        Ok(answers)
    }
}
