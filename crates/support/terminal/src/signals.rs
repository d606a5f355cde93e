//! The signals that ask a process to end: SIGINT, SIGTERM, and SIGHUP when its terminal is closed.
use crate::Exit;
use host::signals::{Listener, Signal};
use std::{io, time::Duration};

/// A signal within this time after the first one counts as the same request. `timeout` and service
/// managers send a signal to a process and then to its group.
pub const REPEAT_WINDOW: Duration = Duration::from_secs(1);

/// Listens for the signals that ask a process to end.
#[derive(Debug)]
pub struct EndSignals {
    interrupt: Listener,
    terminate: Listener,
    hang_up: Listener,
}

impl EndSignals {
    /// Starts to listen. From now on these signals do not end the process by themselves. Needs a
    /// runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            interrupt: Signal::Interrupt.listen()?,
            terminate: Signal::Terminate.listen()?,
            hang_up: Signal::HangUp.listen()?,
        })
    }

    /// Waits for the next signal, and returns its exit code.
    pub async fn next(&mut self) -> Exit {
        tokio::select! {
            _ = self.interrupt.recv() => Exit::Interrupted,
            _ = self.terminate.recv() => Exit::Terminated,
            _ = self.hang_up.recv() => Exit::HungUp,
        }
    }
}
