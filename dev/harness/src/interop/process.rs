//! Programs that we start: never left behind, never waited for without end, their output always
//! kept.

use crate::{steps, workspace};
use anyhow::{Context, Result, bail, ensure};
use std::{
    ffi::{OsStr, OsString},
    fs::{self, File},
    io::{Read, Write},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
    time::{Duration, Instant},
};

const POLL: Duration = Duration::from_millis(10);

/// A command that the kernel ends when the thread that started it is gone, however that came about.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL", "--"])
        .arg(program)
        .stdin(Stdio::null());
    // `.cargo/config.toml` sets it for the compiler, but databases and DuckDB would read it, too.
    command.env_remove("MALLOC_CONF");
    // Python compiles each module only once, and writes nothing beside the sources.
    command
        .env("PYTHONPYCACHEPREFIX", workspace::target().join("pycache"))
        .env_remove("PYTHONDONTWRITEBYTECODE");
    command
}

/// Returns a command that runs a script below `interop`, with `suitekit` on its path.
pub(super) fn python(script: &str) -> Command {
    let mut python = command("python3");
    python
        .arg(workspace::root().join("interop").join(script))
        .env("PYTHONPATH", python_path([]));
    python
}

/// Returns a `PYTHONPATH` with these folders and with `suitekit`, the helpers of all scripts.
pub(crate) fn python_path(folders: impl IntoIterator<Item = PathBuf>) -> OsString {
    let mut path = workspace::root().join("interop/python").into_os_string();
    for folder in folders {
        path.push(":");
        path.push(folder);
    }
    path
}

/// What a program left when it had ended.
#[derive(Debug)]
pub(crate) struct Outcome {
    shown: String,
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Outcome {
    /// The standard output of a program that must have succeeded.
    pub(crate) fn ok(self) -> Result<String> {
        ensure!(self.status.success(), "{self}");
        Ok(self.stdout)
    }

    /// Everything that a program printed that must have failed.
    pub(crate) fn refused(self) -> Result<String> {
        ensure!(!self.status.success(), "should have been refused: {self}");
        Ok(self.all())
    }

    pub(crate) fn all(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{}: {}\n{}",
            self.shown,
            self.status,
            steps::tail(&self.all(), 25)
        )
    }
}

/// Runs a program to its end, with `input` on its standard input.
pub(crate) fn capture(command: &mut Command, input: &[u8], timeout: Duration) -> Result<Outcome> {
    let shown = show(command);
    let stdin = if input.is_empty() {
        Stdio::null()
    } else {
        Stdio::piped()
    };
    let mut child = command
        .stdin(stdin)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start {shown}"))?;
    let pipe = child.stdin.take();
    let input = input.to_vec();
    thread::spawn(move || pipe.map(|mut pipe| pipe.write_all(&input)));
    let stdout = read_in_background(child.stdout.take().context("stdout is piped")?);
    let stderr = read_in_background(child.stderr.take().context("stderr is piped")?);

    let status = wait(&mut child, timeout);
    let [stdout, stderr] = [&stdout, &stderr].map(collect_output);
    let status = status
        .with_context(|| format!("{shown}\n{}", steps::tail(&format!("{stdout}{stderr}"), 25)))?;
    Ok(Outcome {
        shown,
        status,
        stdout,
        stderr,
    })
}

/// Runs a program that must succeed, between two files, for what is too much to keep in memory
/// twice.
pub(crate) fn between(
    command: &mut Command,
    input: Option<&Path>,
    output: &Path,
    timeout: Duration,
) -> Result<()> {
    let shown = show(command);
    let input = input.map_or_else(
        || Ok(Stdio::null()),
        |path| File::open(path).map(Stdio::from),
    )?;
    let errors = output.with_extension("stderr");
    let mut child = command
        .stdin(input)
        .stdout(File::create(output)?)
        .stderr(File::create(&errors)?)
        .spawn()
        .with_context(|| format!("cannot start {shown}"))?;
    let status = wait(&mut child, timeout).with_context(|| shown.clone())?;
    ensure!(
        status.success(),
        "{shown}: {status}\n{}",
        steps::tail(&fs::read_to_string(errors)?, 25)
    );
    Ok(())
}

fn read_in_background(mut pipe: impl Read + Send + 'static) -> Receiver<Vec<u8>> {
    let (sender, chunks) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = [0; 8192];
        while let Ok(length @ 1..) = pipe.read(&mut buffer) {
            if sender.send(buffer[..length].to_vec()).is_err() {
                break;
            }
        }
    });
    chunks
}

/// Returns the output of a program that has ended. A process that it left behind may hold the pipe
/// open forever, so the wait is limited.
fn collect_output(chunks: &Receiver<Vec<u8>>) -> String {
    let deadline = Instant::now() + Duration::from_secs(30);
    let mut bytes = Vec::new();
    while let Ok(chunk) = chunks.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
        bytes.extend_from_slice(&chunk);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Waits for a program. After the timeout, kills it with every process that it has started.
pub(super) fn wait(child: &mut Child, timeout: Duration) -> Result<ExitStatus> {
    let started = Instant::now();
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if started.elapsed() > timeout {
            kill_descendants(child.id());
            child.kill()?;
            child.wait()?;
            bail!("did not end within {}", steps::seconds(timeout));
        }
        thread::sleep(POLL);
    }
}

/// The command as one would type it.
fn show(command: &Command) -> String {
    let words: Vec<_> = command
        .get_args()
        .skip(3)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    words.join(" ")
}

/// Asks again and again until the answer is there, or the time is over.
pub(crate) fn until<T>(
    what: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    let started = Instant::now();
    loop {
        if let Some(answer) = poll()? {
            return Ok(answer);
        }
        ensure!(
            started.elapsed() < timeout,
            "no {what} within {}",
            steps::seconds(timeout)
        );
        thread::sleep(POLL);
    }
}

/// A program that goes on beside us; it ends with this value at the latest.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    name: String,
    log: PathBuf,
    errors: PathBuf,
}

impl Process {
    /// Both outputs go to files: `LOG` and, if it is not the same, `LOG.stderr`.
    pub(crate) fn start(name: &str, command: &mut Command, log: &Path) -> Result<Self> {
        let errors = log.with_extension("stderr");
        let child = command
            .stdin(Stdio::null())
            .stdout(File::create(log)?)
            .stderr(File::create(&errors)?)
            .spawn()
            .with_context(|| format!("cannot start {}", show(command)))?;
        Ok(Self {
            child,
            name: name.to_owned(),
            log: log.to_path_buf(),
            errors,
        })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn output(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    pub(crate) fn errors(&self) -> String {
        fs::read_to_string(&self.errors).unwrap_or_default()
    }

    /// As the kernel does to a process that used too much memory.
    pub(crate) fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    pub(crate) fn signal(&self, signal: &str) -> Result<()> {
        steps::quiet(
            Command::new("kill")
                .arg(format!("-{signal}"))
                .arg(self.pid().to_string()),
        )?;
        Ok(())
    }

    /// Asks it to stop, and waits until it has.
    pub(crate) fn stop(&mut self, timeout: Duration) -> Result<()> {
        self.signal("TERM")?;
        wait(&mut self.child, timeout).with_context(|| format!("stopping {}", self.name))?;
        Ok(())
    }

    /// Returns how it ended, if it has.
    pub(crate) fn ended(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    pub(crate) fn wait(&mut self, timeout: Duration) -> Result<ExitStatus> {
        wait(&mut self.child, timeout).with_context(|| format!("waiting for {}", self.name))
    }

    /// Waits until its output satisfies `found`; fails at once if the program ends first.
    pub(crate) fn until(
        &mut self,
        what: &str,
        timeout: Duration,
        found: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let started = Instant::now();
        loop {
            let ended = self.child.try_wait()?;
            let said = format!("{}{}", self.output(), self.errors());
            if found(&said) {
                return Ok(());
            }

            if let Some(status) = ended {
                bail!(
                    "{} ended ({status}) before {what}\n{}",
                    self.name,
                    steps::tail(&said, 25)
                );
            }

            if started.elapsed() > timeout {
                bail!(
                    "{}: no {what} within {}\n{}",
                    self.name,
                    steps::seconds(timeout),
                    steps::tail(&said, 25)
                );
            }
            thread::sleep(POLL);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Kills the children of a process, their children, and so on. A killed script cannot stop its own
/// servers.
fn kill_descendants(ancestor: u32) {
    let processes: Vec<(u32, u32)> = all_ids()
        .filter_map(|pid| Some((pid, parent_of(pid)?)))
        .collect();

    let mut descendants = Vec::new();
    let mut unvisited = vec![ancestor];
    while let Some(next) = unvisited.pop() {
        for &(pid, _) in processes.iter().filter(|(_, parent)| *parent == next) {
            descendants.push(pid.to_string());
            unvisited.push(pid);
        }
    }

    // Some may have ended by now.
    let _ = Command::new("kill").arg("-KILL").args(descendants).output();
}

/// Returns the ids of all processes in this namespace.
pub(super) fn all_ids() -> impl Iterator<Item = u32> {
    fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

fn parent_of(pid: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    parent.trim().parse().ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use crate::interop::process;
    use std::time::Duration;

    #[test]
    fn a_hanging_script_is_named_though_its_child_holds_the_output_open() {
        let mut script = process::command("sh");
        script.args(["-c", "sleep 3600 & wait"]);

        let error = process::capture(&mut script, b"", Duration::from_secs(1)).unwrap_err();
        let error = format!("{error:#}");
        assert!(error.contains("sleep 3600"), "{error}");
        assert!(error.contains("did not end"), "{error}");
    }
}
