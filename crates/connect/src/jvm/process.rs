//! Child processes, and the lines of JSON that the launcher exchanges with this process.

use super::{
    error::{Error, Result},
    folder::PluginClass,
    relay::Relay,
};
use serde::Deserialize;
use serde_json::Value;
use std::{
    io::{self, BufRead, BufReader, Read, Write},
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::Duration,
};
use tokio::{
    select,
    sync::mpsc,
    time::{sleep, timeout},
};

/// A longer line is split.
const MAX_LINE_BYTES: u64 = 4 << 20;
const MAX_CAUSE_CHARACTERS: usize = 600;
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A little more than the launcher gives itself.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(22);

/// A line that a child has printed.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Event {
    /// The worker serves requests.
    Port(u16),
    /// The result of a scan.
    Classes(Vec<PluginClass>),
    Relay(Relay),
    Log(LogEntry),
    /// Anything else, such as a message of the JVM itself.
    Text(String),
}

#[derive(Deserialize)]
pub(super) struct LogEntry {
    level: String,
    logger: String,
    message: String,
    trace: String,
}

/// A child. Dropping it kills it.
pub(super) struct Process {
    child: Child,
    input: Option<mpsc::UnboundedSender<String>>,
    events: mpsc::Receiver<Event>,
    /// The last error that it has logged.
    pub(super) last_error: Option<String>,
    /// The beginning of its other output.
    pub(super) output: String,
}

impl Process {
    pub(super) fn start(command: &mut Command) -> io::Result<Self> {
        // Ctrl-C must reach only this process, which then stops its parts in order.
        let child = host::process::in_own_group(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (input, mut lines) = mpsc::unbounded_channel::<String>();
        let (sender, events) = mpsc::channel(64);
        let mut process = Self {
            child,
            input: Some(input),
            events,
            last_error: None,
            output: String::new(),
        };

        let child = &mut process.child;
        let mut stdin = child.stdin.take().expect("it is piped");
        thread::Builder::new()
            .name("java-input".to_owned())
            .spawn(move || {
                while let Some(line) = lines.blocking_recv() {
                    let _ = stdin.write_all(line.as_bytes());
                }
            })?;
        read_events(child.stdout.take().expect("it is piped"), sender.clone())?;
        read_events(child.stderr.take().expect("it is piped"), sender)?;
        Ok(process)
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn send(&self, message: &Value) {
        if let Some(input) = &self.input {
            let _ = input.send(format!("{message}\n"));
        }
    }

    /// Logs the child's output up to its next other event. Returns `None` when it has ended.
    pub(super) async fn next_event(&mut self) -> Option<Event> {
        loop {
            // A grandchild can keep the pipes open, so their end is not waited for.
            let has_ended = self.status().is_some();
            select! {
                biased;
                Some(event) = self.events.recv() => match event {
                    Event::Log(entry) => self.log(&entry),
                    Event::Text(line) => self.note(&line),
                    other => return Some(other),
                },
                () = sleep(EXIT_POLL_INTERVAL) => if has_ended {
                    return None;
                },
            }
        }
    }

    /// Waits for the end of a program, and returns whether it has succeeded.
    pub(super) async fn finish(&mut self, program: &'static str, limit: Duration) -> Result<bool> {
        self.input = None;
        let end = async { while self.next_event().await.is_some() {} };
        timeout(limit, end)
            .await
            .map_err(|_| Error::Timeout(program, limit))?;
        Ok(self.status().is_some_and(|status| status.success()))
    }

    /// Lets the launcher commit its offsets and leave its group.
    pub(super) async fn stop(mut self) {
        if let Err(error) = self.finish("Java", SHUTDOWN_TIMEOUT).await {
            tracing::warn!("{error}, and is killed");
        }
    }

    /// Describes an unexpected end.
    pub(super) fn failure(&mut self) -> Error {
        let status = self
            .status()
            .map(|status| status.to_string())
            .unwrap_or_default();
        Error::Ended(match (&self.last_error, self.output.trim()) {
            (Some(error), _) => format!("{status}; its last error was: {error}"),
            (None, "") => status,
            (None, output) => format!("{status}; it has printed: {output}"),
        })
    }

    /// Once connectors have run, the output can have their records, which only the log may show.
    pub(super) fn forget_output(&mut self) {
        self.last_error = None;
        self.output.clear();
    }

    fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    fn note(&mut self, line: &str) {
        tracing::info!(target: "java", "{line}");
        if self.output.len() < MAX_CAUSE_CHARACTERS {
            self.output += &format!("{line:.MAX_CAUSE_CHARACTERS$} ");
        }
    }

    fn log(&mut self, entry: &LogEntry) {
        let LogEntry {
            level,
            logger,
            message,
            trace,
        } = entry;
        let trace = Some(trace.trim()).filter(|trace| !trace.is_empty());

        match level.as_str() {
            "FATAL" | "ERROR" => {
                tracing::error!(target: "java", logger, trace, "{message}");
                let root_cause =
                    trace.and_then(|trace| trace.rsplit("\nCaused by: ").next()?.lines().next());
                let cause = root_cause.unwrap_or(message);
                self.last_error = Some(format!("{cause:.MAX_CAUSE_CHARACTERS$}"));
            }
            "WARN" => tracing::warn!(target: "java", logger, trace, "{message}"),
            _ => tracing::info!(target: "java", logger, trace, "{message}"),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read_events(pipe: impl Read + Send + 'static, events: mpsc::Sender<Event>) -> io::Result<()> {
    let read = move || {
        let mut pipe = BufReader::new(pipe);
        let mut line = Vec::new();
        while let Ok(1..) = (&mut pipe)
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line)
        {
            let event = serde_json::from_slice(&line)
                .unwrap_or_else(|_| Event::Text(String::from_utf8_lossy(&line).trim().to_owned()));
            if events.blocking_send(event).is_err() {
                return;
            }
            line.clear();
        }
    };
    thread::Builder::new()
        .name("java-output".to_owned())
        .spawn(read)
        .map(drop)
}
