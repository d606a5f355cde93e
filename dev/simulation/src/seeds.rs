//! Runs many simulations, each in a process of its own, because some libraries count things for the
//! whole process.
use crate::Variant;
use std::{
    env,
    io::{self, Read},
    ops::Range,
    process::{Command, ExitStatus, Stdio},
    sync::{
        Mutex,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

/// A simulation that takes longer hangs.
const TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) fn range(text: &str) -> Option<Range<u64>> {
    let (first, end) = text.split_once("..")?;
    Some(first.parse().ok()?..end.parse().ok()?)
}

/// Runs a simulation for each seed, `jobs` at a time; zero is one for each core. Prints those that
/// fail. Returns whether none did.
pub(crate) fn run(seeds: Range<u64>, jobs: usize, variant: Variant) -> bool {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let jobs = if jobs == 0 { cores } else { jobs };
    let started = Instant::now();
    let count = seeds.end.saturating_sub(seeds.start);
    let next = Mutex::new(seeds);
    let failed = Mutex::new(Vec::new());
    let take = || {
        next.lock()
            .expect("nothing panics while it holds this lock")
            .next()
    };
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(seed) = take() {
                    let arguments = [
                        vec!["--seed".to_owned(), seed.to_string()],
                        variant.arguments(),
                    ]
                    .concat();
                    if let Err(output) = simulate(&arguments) {
                        let repeat = format!(
                            "cargo run -p mainstem-simulation -- {}",
                            arguments.join(" ")
                        );
                        println!("{output}\nSeed {seed} failed. To repeat it: {repeat}\n");
                        failed
                            .lock()
                            .expect("nothing panics while it holds this lock")
                            .push(seed);
                    }
                }
            });
        }
    });

    let mut failed = failed
        .into_inner()
        .expect("nothing panics while it holds this lock");
    failed.sort_unstable();

    let seconds = started.elapsed().as_secs_f64();
    println!(
        "{count} simulations in {seconds:.0} s, {} failed: {failed:?}",
        failed.len()
    );
    failed.is_empty()
}

/// Returns what the simulation printed if it failed.
fn simulate(arguments: &[String]) -> Result<(), String> {
    match run_process(arguments).map_err(|error| error.to_string())? {
        (_, Some(status)) if status.success() => Ok(()),
        (output, Some(status)) => Err(format!("{output}{status}")),
        (output, None) => Err(format!("{output}it was killed after {TIMEOUT:?}")),
    }
}

/// Runs this program. Returns what it printed, and its exit status unless it timed out.
fn run_process(arguments: &[String]) -> io::Result<(String, Option<ExitStatus>)> {
    let (mut reader, writer) = io::pipe()?;
    let mut child = Command::new(env::current_exe()?)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;

    // The pipe ends when the process does.
    let (is_reading, has_ended) = mpsc::channel::<()>();
    let output = thread::spawn(move || {
        let _is_reading = is_reading;
        let mut output = Vec::new();
        reader.read_to_end(&mut output).map(|_| output)
    });
    let has_timed_out = has_ended.recv_timeout(TIMEOUT) == Err(RecvTimeoutError::Timeout);
    if has_timed_out {
        child.kill()?;
    }

    let status = child.wait()?;
    let output = output.join().expect("reading does not panic")?;
    Ok((
        String::from_utf8_lossy(&output).into_owned(),
        (!has_timed_out).then_some(status),
    ))
}
