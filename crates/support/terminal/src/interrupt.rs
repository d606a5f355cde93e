//! Lets a command shut down gracefully after SIGINT, SIGTERM or SIGHUP: it can still deliver or
//! write what it has read.
//!
//! A second signal ends the process at once. A thread of its own listens for signals, so that this
//! always works. A signal right after the first one belongs to it: see [`REPEAT_WINDOW`].
use crate::{EndSignals, Exit, REPEAT_WINDOW};
use std::{io, process, sync::mpsc, thread, time::Instant};
use tokio::sync::watch;

/// The process cannot listen for signals.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen for signals")]
pub struct ListenError(#[from] io::Error);

/// Whether a signal asked the command to end.
#[derive(Clone, Debug)]
pub struct Interrupt(watch::Receiver<Option<Exit>>);

impl Interrupt {
    /// Starts to listen. From now on the first signal does not end the process by itself.
    pub fn listen() -> Result<Self, ListenError> {
        let (first_signal, receiver) = watch::channel(None);
        let (is_ready, ready) = mpsc::channel();
        thread::spawn(move || listen_forever(&first_signal, &is_ready));
        let listening = ready
            .recv()
            .unwrap_or_else(|_| Err(io::ErrorKind::BrokenPipe.into()));
        Ok(listening.map(|()| Self(receiver))?)
    }

    /// Returns the exit code of the first signal, if there was one.
    pub fn signal(&self) -> Option<Exit> {
        *self.0.borrow()
    }

    /// Whether there was a signal.
    pub fn is_requested(&self) -> bool {
        self.signal().is_some()
    }

    /// Waits for the first signal, and returns its exit code.
    pub async fn wait(&mut self) -> Exit {
        let first_signal = self.0.wait_for(Option::is_some).await.map(|exit| *exit);
        match first_signal {
            Ok(exit) => exit.unwrap_or(Exit::Interrupted),
            // The thread that listens is gone, so there will be no signal.
            Err(_) => std::future::pending().await,
        }
    }
}

fn listen_forever(
    first_signal: &watch::Sender<Option<Exit>>,
    is_ready: &mpsc::Sender<io::Result<()>>,
) {
    let built = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build();
    let result = built.and_then(|runtime| {
        runtime.block_on(async {
            let mut signals = EndSignals::listen()?;
            let _ = is_ready.send(Ok(()));
            let mut first = None;
            loop {
                let exit = signals.next().await;
                let first = *first.get_or_insert_with(Instant::now);
                if first_signal.send_if_modified(|known| known.replace(exit).is_none()) {
                    continue;
                }
                if first.elapsed() >= REPEAT_WINDOW {
                    process::exit(exit as i32);
                }
            }
        })
    });
    let _ = is_ready.send(result);
}
