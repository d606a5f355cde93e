//! Processes, their signals and their machine on Windows.
//!
//! Windows has no SIGTERM. In its place, a process waits for an event whose name has the id of the
//! process.
use super::{check, console::Utf8Console, wide};
use crate::signals::Signal;
use std::{
    fs, io,
    os::windows::{
        io::{AsRawHandle, HandleOrNull, OwnedHandle},
        process::CommandExt,
    },
    panic,
    path::Path,
    process::Command,
    ptr,
    sync::LazyLock,
    thread,
};
use tokio::{signal::windows as signals, sync::watch};
use windows_sys::Win32::{
    Foundation::{
        ERROR_DISK_FULL, ERROR_DISK_QUOTA_EXCEEDED, ERROR_TOO_MANY_OPEN_FILES, WAIT_OBJECT_0,
    },
    System::{
        SystemInformation::{
            ComputerNameDnsHostname, GetComputerNameExW, GlobalMemoryStatusEx, MEMORYSTATUSEX,
        },
        Threading::{
            CREATE_NEW_PROCESS_GROUP, CreateEventW, EVENT_MODIFY_STATE, INFINITE, OpenEventW,
            OpenProcess, PROCESS_TERMINATE, SetEvent, TerminateProcess, WaitForSingleObject,
        },
    },
};

const WSAEMFILE: i32 = 10_024;
pub(crate) const OUT_OF_FILES: [i32; 2] = [ERROR_TOO_MANY_OPEN_FILES.cast_signed(), WSAEMFILE];
pub(crate) const OUT_OF_SPACE: [i32; 2] = [
    ERROR_DISK_FULL.cast_signed(),
    ERROR_DISK_QUOTA_EXCEEDED.cast_signed(),
];
pub(crate) const ALIAS_SUFFIXES: &[&str] = &[".bat"];

pub(crate) fn open_file_limit() -> Option<u64> {
    None
}

pub(crate) fn raise_open_file_limit() -> io::Result<()> {
    Ok(())
}

pub(crate) fn machine_name() -> String {
    let mut name = [0; 256];
    let mut length = 256;
    // SAFETY: the system writes `length`, and at most so many characters.
    match check(unsafe {
        GetComputerNameExW(ComputerNameDnsHostname, name.as_mut_ptr(), &raw mut length)
    }) {
        Ok(()) => String::from_utf16_lossy(&name[..length as usize]),
        Err(_) => "localhost".to_owned(),
    }
}

pub(crate) fn machine_memory() -> Option<u64> {
    let mut status = MEMORYSTATUSEX {
        dwLength: size_of::<MEMORYSTATUSEX>() as u32,
        ..Default::default()
    };
    // SAFETY: the system writes only `status`.
    check(unsafe { GlobalMemoryStatusEx(&raw mut status) }).ok()?;
    Some(status.ullTotalPhys)
}

pub(crate) fn run_main<T: Send + 'static>(main: fn() -> T) -> T {
    let _console = Utf8Console::enter();
    // The first thread has a stack of only 1 MiB.
    match thread::Builder::new()
        .name("main".to_owned())
        .stack_size(8 << 20)
        .spawn(main)
    {
        Ok(thread) => thread
            .join()
            .unwrap_or_else(|panic| panic::resume_unwind(panic)),
        Err(_) => main(),
    }
}

pub(crate) fn in_own_group(command: &mut Command) -> &mut Command {
    command.creation_flags(CREATE_NEW_PROCESS_GROUP)
}

pub(crate) fn leads_group() -> bool {
    true
}

pub(crate) fn create_alias(program: &Path, name: &str, alias: &Path) -> io::Result<()> {
    let template = include_str!("../../alias.bat")
        .trim_end()
        .replace("{name}", name)
        + "\r\n";
    let (before, after) = template
        .split_once("{program}")
        .expect("the template names the program");
    let is_alias = |text: String| {
        text.starts_with(before) && text.ends_with(after) && text.lines().count() == 1
    };
    if alias.exists() && !fs::read_to_string(alias).is_ok_and(is_alias) {
        return Err(io::ErrorKind::AlreadyExists.into());
    }

    let folder = crate::fs::canonical(alias.parent().ok_or(io::ErrorKind::InvalidInput)?)?;
    let program = path_in_batch_file(&crate::fs::canonical(program)?, &folder);
    if !program.is_ascii() {
        return Err(io::Error::other(format!(
            "a batch file cannot name {program}, which is not ASCII"
        )));
    }
    fs::write(alias, [before, &program, after].concat())
}

/// `cmd` does not read UTF-8. A path from the batch file's own folder leaves out the name of the
/// user, which may need that.
fn path_in_batch_file(program: &Path, folder: &Path) -> String {
    let escaped = |path: &Path| path.to_string_lossy().replace('%', "%%");
    for (levels, common) in folder.ancestors().enumerate() {
        if let Ok(rest) = program.strip_prefix(common) {
            return format!("%~dp0{}{}", r"..\".repeat(levels), escaped(rest));
        }
    }
    escaped(program)
}

fn event_name(id: u32) -> Vec<u16> {
    wide(format!("mainstem-terminate-{id}"))
}

fn owned(handle: HandleOrNull) -> io::Result<OwnedHandle> {
    handle.try_into().map_err(|_| io::Error::last_os_error())
}

pub(crate) fn terminate(id: u32) -> io::Result<()> {
    let name = event_name(id);
    // SAFETY: the name ends with a zero, and the call returns a new handle or null.
    match owned(unsafe {
        HandleOrNull::from_raw_handle(OpenEventW(EVENT_MODIFY_STATE, 0, name.as_ptr()))
    }) {
        // SAFETY: the event is open.
        Ok(event) => check(unsafe { SetEvent(event.as_raw_handle()) }),
        // As SIGTERM does to a process that does not listen for it.
        Err(error) if error.kind() == io::ErrorKind::NotFound => kill(id),
        Err(error) => Err(error),
    }
}

pub(crate) fn kill(id: u32) -> io::Result<()> {
    // SAFETY: the call returns a new handle or null.
    let process =
        owned(unsafe { HandleOrNull::from_raw_handle(OpenProcess(PROCESS_TERMINATE, 0, id)) })?;
    // SAFETY: the process is open.
    check(unsafe { TerminateProcess(process.as_raw_handle(), 1) })
}

pub(crate) fn suspend() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Changes whenever this process is asked to [`terminate`].
static TERMINATIONS: LazyLock<io::Result<watch::Sender<()>>> = LazyLock::new(|| {
    let name = event_name(std::process::id());
    // SAFETY: the name ends with a zero, and the call returns a new handle or null.
    let event = owned(unsafe {
        HandleOrNull::from_raw_handle(CreateEventW(ptr::null(), 0, 0, name.as_ptr()))
    })?;
    let terminations = watch::Sender::new(());
    let sender = terminations.clone();
    thread::Builder::new().spawn(move || {
        // SAFETY: the event is open.
        while unsafe { WaitForSingleObject(event.as_raw_handle(), INFINITE) } == WAIT_OBJECT_0 {
            sender.send_replace(());
        }
    })?;
    Ok(terminations)
});

#[derive(Debug)]
pub(crate) enum SignalStream {
    Interrupt(signals::CtrlC),
    Terminate(
        signals::CtrlBreak,
        signals::CtrlShutdown,
        watch::Receiver<()>,
    ),
    HangUp(signals::CtrlClose),
}

impl SignalStream {
    /// Returns `None` if the signal cannot arrive.
    pub(crate) fn open(signal: Signal) -> io::Result<Option<Self>> {
        Ok(Some(match signal {
            Signal::Interrupt => Self::Interrupt(signals::ctrl_c()?),
            Signal::Terminate => {
                let event = TERMINATIONS.as_ref().map_err(io::Error::other)?.subscribe();
                Self::Terminate(signals::ctrl_break()?, signals::ctrl_shutdown()?, event)
            }
            Signal::HangUp => Self::HangUp(signals::ctrl_close()?),
            Signal::Resize | Signal::Suspend => return Ok(None),
        }))
    }

    pub(crate) async fn recv(&mut self) {
        match self {
            Self::Interrupt(key) => _ = key.recv().await,
            Self::HangUp(window) => _ = window.recv().await,
            Self::Terminate(key, shutdown, event) => tokio::select! {
                _ = key.recv() => {}
                _ = shutdown.recv() => {}
                _ = event.changed() => {}
            },
        }
    }
}
