//! Signals, and what Windows has in their place.
use crate::system::process::SignalStream;
use std::{future::pending, io};

/// A notification for a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Signal {
    /// SIGINT, or Ctrl-C.
    Interrupt,
    /// SIGTERM. On Windows: Ctrl-Break, a shutdown, or [`terminate`](crate::process::terminate).
    Terminate,
    /// SIGHUP: the terminal was closed. It stays ignored under `nohup`.
    HangUp,
    /// SIGWINCH: the terminal has another size. Not on Windows.
    Resize,
    /// SIGTSTP, or Ctrl-Z. Not on Windows.
    Suspend,
}

impl Signal {
    /// Starts to listen. From now on the signal does not have its usual effect. Needs a runtime
    /// with I/O.
    pub fn listen(self) -> io::Result<Listener> {
        SignalStream::open(self).map(Listener)
    }
}

/// Receives one kind of signal.
#[derive(Debug)]
pub struct Listener(Option<SignalStream>);

impl Listener {
    /// Waits for the next signal. Cancelling the wait loses none.
    pub async fn recv(&mut self) {
        match &mut self.0 {
            Some(stream) => stream.recv().await,
            None => pending().await,
        }
    }
}
