//! Processes, their signals and their machine on Unix.
use crate::signals::Signal;
use rustix::process::{self, Pid, Resource, Rlimit, getrlimit, setrlimit};
use std::{
    fs, io, mem,
    os::unix::{fs::symlink, process::CommandExt},
    path::Path,
    process::Command,
    ptr,
};
use tokio::signal::unix::{self as signals, SignalKind};

pub(crate) const OUT_OF_FILES: [i32; 2] = [libc::EMFILE, libc::ENFILE];
pub(crate) const OUT_OF_SPACE: [i32; 2] = [libc::ENOSPC, libc::EDQUOT];
pub(crate) const ALIAS_SUFFIXES: &[&str] = &["", ".sh"];

pub(crate) fn open_file_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

pub(crate) fn raise_open_file_limit() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    // The hard limit of macOS is "unlimited", which is not true. It always allows `OPEN_MAX`.
    #[cfg(target_os = "macos")]
    let wanted = Some(
        sysctl(c"kern.maxfilesperproc")
            .unwrap_or(10_240)
            .min(maximum.unwrap_or(u64::MAX)),
    );
    #[cfg(not(target_os = "macos"))]
    let wanted = maximum;

    if current != wanted {
        setrlimit(
            Resource::Nofile,
            Rlimit {
                current: wanted,
                maximum,
            },
        )?;
    }
    Ok(())
}

pub(crate) fn machine_name() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned()
}

/// Linux has it in a file.
#[cfg(not(target_os = "macos"))]
pub(crate) fn machine_memory() -> Option<u64> {
    None
}

#[cfg(target_os = "macos")]
pub(crate) fn machine_memory() -> Option<u64> {
    sysctl(c"hw.memsize")
}

/// Reads a number of four or eight bytes. All Macs are little-endian.
#[cfg(target_os = "macos")]
fn sysctl(name: &std::ffi::CStr) -> Option<u64> {
    let mut value = 0_u64;
    let mut size = size_of::<u64>();
    // SAFETY: the name ends with a zero, and the system writes at most `size` bytes to `value`.
    let result = unsafe {
        libc::sysctlbyname(
            name.as_ptr(),
            (&raw mut value).cast(),
            &raw mut size,
            ptr::null_mut(),
            0,
        )
    };
    (result == 0).then_some(value)
}

pub(crate) fn run_main<T>(main: fn() -> T) -> T {
    main()
}

pub(crate) fn in_own_group(command: &mut Command) -> &mut Command {
    command.process_group(0)
}

pub(crate) fn leads_group() -> bool {
    process::getpgrp() == process::getpid()
}

pub(crate) fn create_alias(program: &Path, _name: &str, alias: &Path) -> io::Result<()> {
    if alias.is_symlink() {
        fs::remove_file(alias)?;
    }
    symlink(program, alias)
}

pub(crate) fn terminate(id: u32) -> io::Result<()> {
    send(id, process::Signal::TERM)
}

pub(crate) fn kill(id: u32) -> io::Result<()> {
    send(id, process::Signal::KILL)
}

pub(crate) fn suspend() -> io::Result<()> {
    send(std::process::id(), process::Signal::STOP)
}

fn send(id: u32, signal: process::Signal) -> io::Result<()> {
    let id = id
        .try_into()
        .ok()
        .and_then(Pid::from_raw)
        .ok_or(io::ErrorKind::InvalidInput)?;
    Ok(process::kill_process(id, signal)?)
}

#[derive(Debug)]
pub(crate) struct SignalStream(signals::Signal);

impl SignalStream {
    /// Returns `None` if the signal cannot arrive.
    pub(crate) fn open(signal: Signal) -> io::Result<Option<Self>> {
        let number = match signal {
            Signal::Interrupt => libc::SIGINT,
            Signal::Terminate => libc::SIGTERM,
            Signal::HangUp if is_ignored(libc::SIGHUP) => return Ok(None),
            Signal::HangUp => libc::SIGHUP,
            Signal::Resize => libc::SIGWINCH,
            Signal::Suspend => libc::SIGTSTP,
        };
        Ok(Some(Self(signals::signal(SignalKind::from_raw(number))?)))
    }

    pub(crate) async fn recv(&mut self) {
        self.0.recv().await;
    }
}

fn is_ignored(signal: libc::c_int) -> bool {
    // SAFETY: zeros are a valid `sigaction`. Without a new action, the system only writes the
    // present one.
    unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        libc::sigaction(signal, ptr::null(), &raw mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_ignored_signal_is_known() {
        // Every Rust program ignores SIGPIPE.
        assert!(super::is_ignored(libc::SIGPIPE));
        assert!(!super::is_ignored(libc::SIGSEGV));
    }
}
