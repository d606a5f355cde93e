//! The standard streams and the terminal on Unix.
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::{Errno, retry_on_intr},
    termios::{self, LocalModes, OptionalActions, Termios},
};
use std::{
    fs::File,
    io,
    os::{fd::AsFd, unix::fs::FileTypeExt},
    thread,
};

pub(crate) fn stdin() -> io::Result<File> {
    Ok(io::stdin().as_fd().try_clone_to_owned()?.into())
}

pub(crate) fn stdout() -> io::Result<File> {
    Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
}

pub(crate) fn is_readable(file: &File) -> io::Result<bool> {
    Ok(wait_for(file, PollFlags::IN, Some(&Timespec::default()))? > 0)
}

pub(crate) fn wait_until_readable(file: &File) -> io::Result<()> {
    wait_for(file, PollFlags::IN, None)?;
    Ok(())
}

fn wait_for(file: &File, events: PollFlags, timeout: Option<&Timespec>) -> Result<usize, Errno> {
    retry_on_intr(|| poll(&mut [PollFd::new(file, events)], timeout))
}

pub(crate) fn on_stdout_closed(action: Box<dyn FnOnce() + Send>) {
    let Ok(out) = stdout() else { return };
    if out
        .metadata()
        .is_ok_and(|found| found.file_type().is_fifo() || found.file_type().is_socket())
    {
        thread::spawn(move || {
            // Without events to wait for, `poll` returns only for errors. A closed other end is
            // one.
            if wait_for(&out, PollFlags::empty(), None).is_ok_and(|count| count > 0) {
                action();
            }
        });
    }
}

pub(crate) fn size() -> Option<(usize, usize)> {
    let size = termios::tcgetwinsize(io::stdout()).ok()?;
    Some((size.ws_col.into(), size.ws_row.into()))
}

#[derive(Debug)]
pub(crate) struct InputMode(Termios);

impl InputMode {
    pub(crate) fn current() -> io::Result<Self> {
        Ok(Self(termios::tcgetattr(io::stdin())?))
    }

    pub(crate) fn raw(&self) -> Self {
        let mut raw = self.0.clone();
        raw.local_modes
            .remove(LocalModes::ICANON | LocalModes::ECHO);
        Self(raw)
    }

    pub(crate) fn apply(&self) -> io::Result<()> {
        Ok(termios::tcsetattr(
            io::stdin(),
            OptionalActions::Now,
            &self.0,
        )?)
    }
}
