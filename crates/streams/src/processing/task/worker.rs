//! Runs the [`Worker`] of a task, which takes the place of its operators.
use super::Task;
use crate::{
    model::{
        error::{BoxError, Error},
        record::OutputRecord,
    },
    processing::{
        partition_group::Partition,
        worker::{Feed, MakeWorker, STORE, Worker, WorkerContext, WorkerInput, WorkerStep},
    },
};
use client::TopicPartition;
use std::{cell::Cell, collections::BTreeMap, sync::Arc, time::Instant};

pub(super) struct WorkerSlot {
    make: MakeWorker,
    /// It opens with its first step, when the task knows its offsets.
    worker: Option<Box<dyn Worker>>,
    pub(super) committed_reports: Vec<String>,
    /// That of the last checkpoint.
    pub(super) report: String,
    common_version: u16,
    upstream_offsets: BTreeMap<TopicPartition, i64>,
}

impl WorkerSlot {
    pub(super) fn new(make: &MakeWorker) -> Self {
        Self {
            make: Arc::clone(make),
            worker: None,
            committed_reports: Vec::new(),
            report: String::new(),
            common_version: 0,
            upstream_offsets: BTreeMap::new(),
        }
    }
}

impl Task {
    /// Makes these the only partitions of a worker, which can have any number of each topic.
    pub(crate) fn set_worker_inputs(&mut self, inputs: &[&TopicPartition]) -> Result<(), Error> {
        for at in inputs {
            self.add_input(at)?;
        }
        self.inputs.partitions.retain(|it| inputs.contains(&&it.at));
        Ok(())
    }

    /// Moves the inputs without waiting records to the consumer's positions, past transaction
    /// markers and removed records.
    pub(crate) fn pass_gaps(&mut self, position: impl Fn(&TopicPartition) -> Option<i64>) {
        for input in &mut self.inputs.partitions {
            if input.waiting.is_empty() {
                input.position = input.position.max(position(&input.at));
            }
        }
    }

    /// Whether its worker supplies the records of an input itself.
    pub(crate) fn is_supplied(&self, at: &TopicPartition) -> bool {
        let is_it = |input: &Partition| input.feed == Feed::Worker && input.at == *at;
        self.worker.is_some() && self.inputs.partitions.iter().any(is_it)
    }

    /// Returns the inputs that its worker has just stopped supplying, each with its next offset.
    pub(crate) fn take_seeks(&mut self) -> Vec<(TopicPartition, i64)> {
        let mut seeks = Vec::new();
        for input in &mut self.inputs.partitions {
            if input.feed == Feed::AwaitsSeek {
                input.feed = Feed::Consumer;
                let waiting_end = input.waiting.back().map(|it| it.offset + 1);
                seeks.extend(
                    waiting_end
                        .or(input.position)
                        .map(|it| (input.at.clone(), it)),
                );
            }
        }
        seeks
    }

    pub(crate) fn step_worker(
        &mut self,
        wall_time: i64,
        deadline: Instant,
        common_version: u16,
    ) -> Result<(WorkerStep, Vec<OutputRecord>), Error> {
        if let Some(slot) = &mut self.worker {
            slot.common_version = common_version;
        }
        self.set_wall_time(wall_time);
        self.inputs.forget_order();
        let step = self.with_worker(Some(deadline), |worker, context| worker.step(context))?;
        Ok((step, std::mem::take(&mut self.engine.outputs)))
    }

    /// Returns what was given to [`WorkerContext::commit_upstream_offset`] since the last call.
    pub(crate) fn take_upstream_offsets(&mut self) -> BTreeMap<TopicPartition, i64> {
        let offsets = self.worker.as_mut().map(|slot| &mut slot.upstream_offsets);
        offsets.map(std::mem::take).unwrap_or_default()
    }

    pub(super) fn checkpoint_worker(&mut self) -> Result<(), Error> {
        let report = self.with_worker(None, |worker, context| worker.checkpoint(context))?;
        if let Some(slot) = &mut self.worker {
            slot.report = report;
        }
        Ok(())
    }

    /// Returns the default in a task without a worker.
    fn with_worker<T: Default>(
        &mut self,
        deadline: Option<Instant>,
        call: impl FnOnce(&mut dyn Worker, &mut WorkerContext<'_>) -> Result<T, BoxError>,
    ) -> Result<T, Error> {
        let Some(slot) = &mut self.worker else {
            return Ok(T::default());
        };

        let mut inputs = self.inputs.partitions.iter_mut().map(|input| WorkerInput {
            at: &input.at,
            waiting: &mut input.waiting,
            waiting_bytes: &mut input.waiting_bytes,
            position: &mut input.position,
            feed: &mut input.feed,
        });
        let mut context = WorkerContext {
            inbox: inputs.next().expect("the inbox is the first input"),
            sources: inputs.collect(),
            committed_reports: &slot.committed_reports,
            store: self.engine.stores.find(STORE)?,
            engine: &mut self.engine,
            deadline,
            common_version: slot.common_version,
            upstream_offsets: &mut slot.upstream_offsets,
            last_read: Cell::default(),
        };

        let failed = |error: BoxError| Error::Group {
            application: self.application_id.clone(),
            reason: transport::Chain(&*error).to_string(),
        };
        let worker = match slot.worker.take() {
            Some(worker) => worker,
            None => (slot.make)(&mut context).map_err(failed)?,
        };
        call(&mut **slot.worker.insert(worker), &mut context).map_err(failed)
    }
}
