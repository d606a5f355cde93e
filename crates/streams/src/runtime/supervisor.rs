//! Starts the parts of an instance, and ends them together.
//!
//! The network, restores and standbys run in a tokio runtime of the instance. Each stream thread is
//! a thread of the system beside it, because it calls the program's functions, which may compute or
//! block for long. With a `pool`, instances share the runtime, and borrow these threads.

use super::thread::{Control, StreamThread};
use crate::{
    cluster::{barrier_lookup, globals::GlobalReader, monitor, watermark_lookup::WatermarkLookup},
    instance::{
        failures::finished, health::ApplicationFailure, pool::Workers, serde_link::link_serdes,
        settings::Settings, shared::Shared,
    },
    model::{error::Error, sync::BoxFuture},
    processing::topology::Topology,
};
use std::{
    future::{Future, poll_fn},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::oneshot,
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};

/// Spawned futures have this type, so that tokio's task is compiled once for all of them.
type Job<T> = BoxFuture<Result<T, Error>>;

/// Gives the outcome of an instance when it has ended.
pub(super) type Ending = JoinHandle<Result<(), Error>>;

/// Keeps an instance running. When it is dropped, the instance ends without a commit.
pub(super) struct Instance {
    pub(super) shared: Arc<Shared>,
    _workers: Arc<Workers>,
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.shared.lifecycle.abort();
    }
}

/// Starts an instance. The future is boxed, so that the runtime is compiled here and not in each
/// program that polls it.
pub(super) fn start(topology: Topology, settings: Settings) -> Job<(Instance, Ending)> {
    Box::pin(async move {
        let workers = match &settings.tuning.pool {
            Some(pool) => Arc::clone(&pool.0),
            None => Arc::new(Workers::new(settings.config.threads)?),
        };

        // The client's connections live in the instance's runtime. The set ends the job if this
        // call is dropped.
        let mut beginning = JoinSet::new();
        beginning.spawn_on::<Job<_>>(Box::pin(begin(topology, settings)), workers.handle());
        let Startup {
            shared,
            threads,
            mut work,
        } = finished(beginning.join_next().await.expect("it has a job"))?;
        let instance = Instance {
            shared: Arc::clone(&shared),
            _workers: Arc::clone(&workers),
        };
        for thread in threads {
            work.spawn_on(start_thread(&shared, thread, &workers)?, workers.handle());
        }

        let ending = workers
            .handle()
            .spawn::<Job<()>>(Box::pin(supervise(shared, work)));
        Ok((instance, ending))
    })
}

/// An instance whose stream threads are still to be started.
struct Startup {
    shared: Arc<Shared>,
    threads: Vec<StreamThread>,
    work: JoinSet<Result<(), Error>>,
}

/// Connects, fills the global tables, and joins the group.
async fn begin(topology: Topology, settings: Settings) -> Result<Startup, Error> {
    let shared = Arc::new(Shared::open(topology, settings).await?);
    let mut work = JoinSet::new();
    if !shared.topology.0.globals.is_empty() {
        let reader = GlobalReader::fill(&shared).await?;
        work.spawn(until_stop(
            &shared,
            shared.tuning.stop_timeout / 2,
            reader.follow(shared.lifecycle.stop_signal()),
        ));
    }

    work.spawn(until_stop(
        &shared,
        Duration::ZERO,
        monitor::watch(Arc::clone(&shared)),
    ));
    for component in shared.barriers.components() {
        work.spawn(until_stop(
            &shared,
            Duration::ZERO,
            barrier_lookup::take_on_request(Arc::clone(&shared), component),
        ));
    }

    for subtopology in shared.watermarks.keys() {
        let lookup = WatermarkLookup::open(&shared, *subtopology).await;
        work.spawn(until_stop(&shared, Duration::ZERO, lookup.run()));
    }

    let mut threads = Vec::new();
    for number in 0..shared.config.threads.max(1) {
        threads.push(StreamThread::open(Arc::clone(&shared), number).await?);
    }

    Ok(Startup {
        shared,
        threads,
        work,
    })
}

/// Ends a job at most `grace` after the instance stops, whatever it waits for.
fn until_stop(
    shared: &Shared,
    grace: Duration,
    job: impl Future<Output = Result<(), Error>> + Send + 'static,
) -> Job<()> {
    let mut stop = shared.lifecycle.stop_signal();
    let overdue = async move {
        let _ = stop.wait_for(|stop| *stop).await;
        sleep(grace).await;
    };
    Box::pin(async move {
        tokio::select! {
            biased;
            outcome = job => outcome,
            () = overdue => Ok(()),
        }
    })
}

/// Starts a stream thread. Returns the job that waits for its end.
fn start_thread(
    shared: &Arc<Shared>,
    thread: StreamThread,
    workers: &Arc<Workers>,
) -> Result<Job<()>, Error> {
    let control = thread.control();
    let owner = Arc::downgrade(shared);
    let kept = Arc::clone(workers);
    let (report, outcome) = oneshot::channel();
    let run = Box::pin(async move {
        let mut run = Box::pin(thread.run());
        let linked = poll_fn(|context| {
            link_serdes(owner.clone());
            run.as_mut().poll(context)
        });
        let outcome = linked.await;
        drop(run);
        let _ = report.send(outcome);
        // The runtime must outlive the loop.
        drop(kept);
    });

    if shared.tuning.pool.is_some() {
        workers.run_on_demand(run);
    } else {
        let thread = std::thread::Builder::new().name("streams".to_owned());
        let workers = Arc::clone(workers);
        thread
            .spawn(move || workers.handle().block_on(run))
            .map_err(|error| Error::Thread(error.into()))?;
    }

    Ok(Box::pin(wait_for_thread(
        Arc::clone(shared),
        control,
        outcome,
    )))
}

/// Waits for a stream thread, but after a stop only for the stop timeout.
async fn wait_for_thread(
    shared: Arc<Shared>,
    control: Arc<Control>,
    mut outcome: oneshot::Receiver<Result<(), Error>>,
) -> Result<(), Error> {
    let limit = shared.tuning.stop_timeout;
    let overdue = async {
        let _ = shared.lifecycle.stop_signal().wait_for(|stop| *stop).await;
        while control.is_in_record() {
            sleep(Duration::from_millis(10)).await;
        }
        // The rest is for leaving the group.
        sleep(limit / 5 * 4).await;
    };

    let outcome = tokio::select! {
        outcome = &mut outcome => Ok(outcome),
        () = overdue => {
            control.cancel();
            timeout(limit / 6, outcome).await
        }
    };

    match outcome {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(Error::Thread("a stream thread has panicked".into())),
        Err(_) => Err(super::thread::not_committed(limit)),
    }
}

/// Waits for all parts. When one fails, the others stop, too.
async fn supervise(shared: Arc<Shared>, mut work: JoinSet<Result<(), Error>>) -> Result<(), Error> {
    let mut outcome = Ok(());
    while let Some(ended) = work.join_next().await {
        let ended = finished(ended);
        if ended.is_err() {
            shared.lifecycle.request_stop();
            outcome = outcome.and(ended);
        }
    }

    let failure = |error: &Error| match error {
        Error::Record { .. } if !shared.config.errors.logs_causes => {
            ApplicationFailure(error.to_string().into())
        }
        _ => ApplicationFailure(transport::Chain(error).to_string().into()),
    };
    shared
        .lifecycle
        .end(outcome.as_ref().copied().map_err(failure));
    outcome
}
