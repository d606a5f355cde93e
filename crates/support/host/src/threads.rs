//! Where work runs: on threads of its own, or, in a simulation, as tasks of the one thread that
//! there is.
use parking_lot::Mutex;
use std::{
    fmt,
    future::Future,
    io,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};
use tokio::{
    runtime::{Builder, Handle, RuntimeMetrics},
    sync::{mpsc as queue, watch},
    task::JoinHandle,
};

/// How threads are made.
#[derive(Clone, Debug, Default)]
pub enum Threads {
    /// By the system.
    #[default]
    Own,
    /// Not at all. What would run on another thread is a task on the caller's runtime.
    Simulated(Pace),
}

/// How long each piece of work takes on a simulated machine.
#[derive(Clone)]
pub struct Pace {
    of_next: Arc<dyn Fn() -> Duration + Send + Sync>,
    of_bucket: Option<Arc<Self>>,
}

impl Pace {
    /// `of_next` returns how long the next piece of blocking work takes.
    pub fn new(of_next: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Self {
            of_next: Arc::new(of_next),
            of_bucket: None,
        }
    }

    /// Gives requests to a bucket a pace of their own.
    #[must_use]
    pub fn with_bucket(mut self, pace: Self) -> Self {
        self.of_bucket = Some(Arc::new(pace));
        self
    }

    async fn work(&self) {
        tokio::time::sleep((self.of_next)()).await;
    }
}

impl fmt::Debug for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pace")
    }
}

impl Threads {
    /// Whether this is part of a simulation.
    pub fn is_simulated(&self) -> bool {
        matches!(self, Self::Simulated(_))
    }

    /// Returns the threads for a folder that stands in for a bucket.
    #[must_use]
    pub fn for_bucket(&self) -> Self {
        match self {
            Self::Simulated(Pace {
                of_bucket: Some(pace),
                ..
            }) => Self::Simulated(Pace::clone(pace)),
            _ => self.clone(),
        }
    }

    /// How many threads can compute at the same time.
    pub fn cores(&self) -> usize {
        match self {
            Self::Own => thread::available_parallelism().map_or(1, usize::from),
            Self::Simulated(_) => 1,
        }
    }

    /// Runs work that may wait for a disk. It is done even if nobody waits for it.
    pub fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        match self {
            Self::Own => tokio::task::spawn_blocking(work),
            Self::Simulated(pace) => {
                let pace = pace.clone();
                tokio::spawn(async move {
                    pace.work().await;
                    work()
                })
            }
        }
    }

    /// Starts a thread that runs tasks. Up to `blocking` further ones do their blocking work.
    pub fn tasks(&self, name: String, blocking: usize) -> io::Result<TaskThread> {
        match self {
            Self::Own => TaskThread::start(name, blocking),
            Self::Simulated(_) => Ok(TaskThread {
                handle: Handle::current(),
                running: Running::here(),
            }),
        }
    }

    /// Starts a thread that carries out commands in their order.
    pub fn worker<C: Send + 'static>(
        &self,
        name: String,
        mut work: impl FnMut(C) + Send + 'static,
    ) -> io::Result<Worker<C>> {
        self.retrying_worker(name, move |command| {
            work(command);
            None
        })
    }

    /// Like [`worker`](Self::worker), for commands that may have to wait. One that `work` gives
    /// back is tried again after the pause, and those behind it wait for it.
    pub fn retrying_worker<C: Send + 'static>(
        &self,
        name: String,
        mut work: impl FnMut(C) -> Option<(Duration, C)> + Send + 'static,
    ) -> io::Result<Worker<C>> {
        match self {
            Self::Own => {
                let (sender, commands) = mpsc::channel();
                let run = move || {
                    for mut command in commands {
                        while let Some((pause, again)) = work(command) {
                            thread::sleep(pause);
                            command = again;
                        }
                    }
                };
                let thread = thread::Builder::new().name(name).spawn(run)?;
                Ok(Worker(Inner::Thread(sender, thread)))
            }
            Self::Simulated(pace) => {
                let (sender, mut commands) = queue::unbounded_channel();
                let pace = pace.clone();
                let task = tokio::spawn(async move {
                    while let Some(mut command) = commands.recv().await {
                        pace.work().await;
                        while let Some((pause, again)) = work(command) {
                            tokio::time::sleep(pause).await;
                            command = again;
                        }
                    }
                });
                Ok(Worker(Inner::Task(sender, task)))
            }
        }
    }
}

/// A thread that runs tasks until it is stopped or dropped.
#[derive(Debug)]
pub struct TaskThread {
    handle: Handle,
    running: Running,
}

#[derive(Debug)]
enum Running {
    Thread {
        stop: watch::Sender<bool>,
        thread: Option<thread::JoinHandle<()>>,
    },
    /// The tasks, which nothing else ends.
    Here(Mutex<Vec<JoinHandle<()>>>),
}

impl Running {
    fn here() -> Self {
        Self::Here(Mutex::default())
    }
}

impl TaskThread {
    fn start(name: String, blocking: usize) -> io::Result<Self> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(blocking)
            .build()?;
        let handle = runtime.handle().clone();
        let (stop, mut stopped) = watch::channel(false);
        let thread = thread::Builder::new().name(name).spawn(move || {
            // The sender lives as long as the thread is wanted, so an error means the same as a
            // stop.
            runtime.block_on(async { drop(stopped.wait_for(|stopped| *stopped).await) });
        })?;
        Ok(Self {
            handle,
            running: Running::Thread {
                stop,
                thread: Some(thread),
            },
        })
    }

    /// Runs a task on this thread.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let task = self.handle.spawn(task);
        if let Running::Here(tasks) = &self.running {
            let mut tasks = tasks.lock();
            tasks.retain(|task| !task.is_finished());
            tasks.push(task);
        }
    }

    /// Returns the metrics of the thread's runtime.
    pub fn metrics(&self) -> RuntimeMetrics {
        self.handle.metrics()
    }

    /// Ends every task soon, without waiting for that.
    pub fn end(&self) {
        match &self.running {
            Running::Thread { stop, .. } => drop(stop.send_replace(true)),
            Running::Here(tasks) => tasks.lock().drain(..).for_each(|task| task.abort()),
        }
    }

    /// Ends every task, and waits for that where it is another thread.
    pub fn stop(&mut self) {
        self.end();
        if let Running::Thread { thread, .. } = &mut self.running
            && let Some(thread) = thread.take()
        {
            // A panic inside a task was caught by it; the thread itself does nothing that can fail.
            let _ = thread.join();
        }
    }

    /// Ends every task soon. Nobody waits for the thread, which may have work that blocks.
    pub fn abandon(mut self) {
        self.end();
        if let Running::Thread { thread, .. } = &mut self.running {
            *thread = None;
        }
    }
}

impl Drop for TaskThread {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Carries out commands in their order.
#[derive(Debug)]
pub struct Worker<C>(Inner<C>);

#[derive(Debug)]
enum Inner<C> {
    Thread(mpsc::Sender<C>, thread::JoinHandle<()>),
    Task(queue::UnboundedSender<C>, JoinHandle<()>),
}

impl<C> Worker<C> {
    /// Gives the command back if the worker is gone, because a command panicked.
    pub fn send(&self, command: C) -> Result<(), C> {
        match &self.0 {
            Inner::Thread(sender, _) => sender.send(command).map_err(|refused| refused.0),
            Inner::Task(sender, _) => sender.send(command).map_err(|refused| refused.0),
        }
    }

    /// Lets it do what it was told, and waits for that on a thread that may wait.
    pub async fn finish(self) {
        match self.0 {
            Inner::Thread(sender, thread) => {
                drop(sender);
                drop(tokio::task::spawn_blocking(move || thread.join()).await);
            }
            Inner::Task(sender, task) => {
                drop(sender);
                drop(task.await);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The same work on threads and in a simulation.
    fn kinds() -> [Threads; 2] {
        [
            Threads::Own,
            Threads::Simulated(Pace::new(|| Duration::from_millis(1))),
        ]
    }

    #[tokio::test]
    async fn a_worker_does_everything_in_order_before_it_ends() {
        for threads in kinds() {
            let (sender, seen) = mpsc::channel();
            let worker = threads
                .worker("worker".to_owned(), move |command| {
                    sender.send(command).unwrap();
                })
                .unwrap();
            (0..50).for_each(|command| worker.send(command).unwrap());
            worker.finish().await;
            assert!(seen.into_iter().eq(0..50), "{threads:?}");
        }
    }

    #[tokio::test]
    async fn those_behind_a_command_that_waits_wait_too() {
        for threads in kinds() {
            let (sender, seen) = mpsc::channel();
            let mut refusals = 3;
            let work = move |command| {
                if command == 1 && refusals > 0 {
                    refusals -= 1;
                    return Some((Duration::from_millis(1), command));
                }
                sender.send(command).unwrap();
                None
            };
            let worker = threads.retrying_worker("worker".to_owned(), work).unwrap();
            (0..4).for_each(|command| worker.send(command).unwrap());
            worker.finish().await;
            assert!(seen.into_iter().eq(0..4), "{threads:?}");
        }
    }

    #[tokio::test]
    async fn blocking_work_is_done_though_nobody_waits() {
        for threads in kinds() {
            assert_eq!(threads.blocking(|| 7).await.unwrap(), 7);
            let (done, seen) = tokio::sync::oneshot::channel();
            drop(threads.blocking(move || done.send(())));
            seen.await.unwrap();
        }
    }

    #[tokio::test]
    async fn tasks_end_with_their_thread() {
        struct Guard(Option<tokio::sync::oneshot::Sender<()>>);
        impl Drop for Guard {
            fn drop(&mut self) {
                self.0.take().unwrap().send(()).unwrap();
            }
        }
        let ends: [fn(TaskThread); 3] = [|mut tasks| tasks.stop(), TaskThread::abandon, drop];

        for (threads, end_all) in kinds()
            .iter()
            .flat_map(|threads| ends.map(|end| (threads, end)))
        {
            let tasks = threads.tasks("tasks".to_owned(), 1).unwrap();
            let (ended, end) = tokio::sync::oneshot::channel();
            let (begun, begin) = tokio::sync::oneshot::channel();
            tasks.spawn(async move {
                let _guard = Guard(Some(ended));
                begun.send(()).unwrap();
                std::future::pending::<()>().await;
            });
            begin.await.unwrap();
            end_all(tasks);
            end.await.unwrap();
        }
    }
}
