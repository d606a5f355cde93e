//! The standard streams and the console on Windows.
use super::check;
use std::{
    fs::File,
    io::{self, IsTerminal, Read, Write},
    os::windows::io::{AsHandle, AsRawHandle, OwnedHandle},
    ptr::null_mut,
    sync::LazyLock,
    thread,
};
use windows_sys::Win32::System::{
    Console::{
        CONSOLE_SCREEN_BUFFER_INFO, ENABLE_ECHO_INPUT, ENABLE_LINE_INPUT,
        ENABLE_VIRTUAL_TERMINAL_PROCESSING, GetConsoleMode, GetConsoleOutputCP,
        GetConsoleScreenBufferInfo, SetConsoleMode, SetConsoleOutputCP,
    },
    Pipes::PeekNamedPipe,
};

/// A pipe with the lines that a person types, in UTF-8 and without carriage returns. The console
/// itself would give bytes of its code page, and cannot tell whether a line is complete.
static TYPED_LINES: LazyLock<io::Result<OwnedHandle>> = LazyLock::new(|| {
    let (reader, mut writer) = io::pipe()?;
    let copy = move || {
        io::stdin()
            .lines()
            .try_for_each(|line| writer.write_all((line? + "\n").as_bytes()))
    };
    thread::Builder::new().spawn(copy)?;
    Ok(reader.into())
});

pub(crate) fn stdin() -> io::Result<File> {
    if io::stdin().is_terminal() {
        return Ok(TYPED_LINES
            .as_ref()
            .map_err(io::Error::other)?
            .try_clone()?
            .into());
    }
    Ok(io::stdin().as_handle().try_clone_to_owned()?.into())
}

pub(crate) fn stdout() -> io::Result<File> {
    Ok(io::stdout().as_handle().try_clone_to_owned()?.into())
}

pub(crate) fn is_readable(file: &File) -> io::Result<bool> {
    let mut bytes = 0;
    // SAFETY: the file is open, and the system writes only `bytes`.
    let result = unsafe {
        PeekNamedPipe(
            file.as_raw_handle(),
            null_mut(),
            0,
            null_mut(),
            &raw mut bytes,
            null_mut(),
        )
    };
    // It fails for a file on a disk, and at the end of a pipe.
    Ok(result == 0 || bytes > 0)
}

pub(crate) fn wait_until_readable(mut file: &File) -> io::Result<()> {
    // Even a read of no bytes waits for a pipe.
    file.read(&mut []).map(drop)
}

pub(crate) fn on_stdout_closed(_action: Box<dyn FnOnce() + Send>) {}

pub(crate) fn size() -> Option<(usize, usize)> {
    let mut screen = CONSOLE_SCREEN_BUFFER_INFO::default();
    // SAFETY: the system checks the handle, and writes only `screen`.
    check(unsafe { GetConsoleScreenBufferInfo(io::stdout().as_raw_handle(), &raw mut screen) })
        .ok()?;
    let window = screen.srWindow;
    let count = |first: i16, last: i16| (first..=last).len();
    Some((
        count(window.Left, window.Right),
        count(window.Top, window.Bottom),
    ))
}

#[derive(Debug)]
pub(crate) struct InputMode(u32);

impl InputMode {
    pub(crate) fn current() -> io::Result<Self> {
        mode(&io::stdin()).map(Self)
    }

    pub(crate) fn raw(&self) -> Self {
        Self(self.0 & !(ENABLE_LINE_INPUT | ENABLE_ECHO_INPUT))
    }

    pub(crate) fn apply(&self) -> io::Result<()> {
        set_mode(&io::stdin(), self.0)
    }
}

fn mode(stream: &dyn AsRawHandle) -> io::Result<u32> {
    let mut mode = 0;
    // SAFETY: the system checks the handle, and writes only `mode`.
    check(unsafe { GetConsoleMode(stream.as_raw_handle(), &raw mut mode) })?;
    Ok(mode)
}

fn set_mode(stream: &dyn AsRawHandle, mode: u32) -> io::Result<()> {
    // SAFETY: the system checks the handle.
    check(unsafe { SetConsoleMode(stream.as_raw_handle(), mode) })
}

/// While it lives, the console understands UTF-8 and escape sequences.
pub(super) struct Utf8Console {
    former_code_page: u32,
}

impl Utf8Console {
    pub(super) fn enter() -> Option<Self> {
        const UTF_8: u32 = 65_001;
        for stream in [&io::stdout() as &dyn AsRawHandle, &io::stderr()] {
            // It fails for a stream that is no console.
            let _ = mode(stream)
                .and_then(|mode| set_mode(stream, mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING));
        }
        // The programs of a pipeline share the code page, so only the last one changes it.
        // SAFETY: the calls take no pointer.
        io::stdout().is_terminal().then(|| unsafe {
            let former_code_page = GetConsoleOutputCP();
            SetConsoleOutputCP(UTF_8);
            Self { former_code_page }
        })
    }
}

impl Drop for Utf8Console {
    fn drop(&mut self) {
        // SAFETY: the call takes no pointer.
        unsafe { SetConsoleOutputCP(self.former_code_page) };
    }
}
