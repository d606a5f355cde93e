//! Nodes, disks and networks that really fail while clients write: `cargo xtask chaos`.
//!
//! Three brokers and one to five controllers run on hosts of their own, which are network
//! namespaces, with disks of their own, which are files with ext4. The seed chooses the layout, and
//! probes, metrics and `doctor` are checked in each episode. A row is one kind of fault. It is made
//! again and again while three producers write, one of them in transactions, and two consumers
//! read; after each episode the cluster must become whole again. At the end `load judge`
//! (`dev/history/examples/load`) compares what the clients were told with what each node has on its
//! disk.
//!
//! Each round of at most ten episodes begins with a new cluster, in a process that the kernel
//! cleans up after (`isolation.rs`). Its seed repeats the choices, though not the time that the
//! nodes need for anything.

mod cluster;
mod damage;
mod disk;
mod health;
mod isolation;
mod layout;
mod load;
mod network;
mod progress;
mod random;
mod results;
mod rows;
mod silence;
mod stalls;

use crate::{
    interop::{
        broker, process,
        provision::{self, Need, Tools},
    },
    steps, workspace,
};
use anyhow::{Context, Result, bail, ensure};
pub(crate) use cluster::Programs;
use cluster::{Cluster, SHORT_TIMEOUTS, Setup};
pub(crate) use isolation::obstacle;
use layout::Layout;
use load::Load;
use random::Random;
use results::Run;
use rows::{ROWS, Row};
use std::{
    fs::{self, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

pub(crate) const NEEDS: &[Need] = &[Need::TestPrograms, Need::Hosts, Need::Librdkafka];
const ROUND: u64 = 10;
/// The file in the target directory that gets a line for each round.
const RESULTS: &str = "chaos-results.txt";
/// What a round found is on the line of its output that begins so.
const FOUND: &str = "found ";
const ROUND_TIMEOUT: Duration = Duration::from_secs(3600);
const DISKS: &str = "size=6G";
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);
/// After a longer time without an answer, the logs of a round are kept: the session timeout of a
/// broker and 3 seconds.
const LONG_PAUSE_MS: u64 = 6000;

#[derive(Clone, Debug)]
struct Options {
    rows: Vec<&'static str>,
    episodes: u64,
    minutes: Option<u64>,
    seed: Option<u64>,
    binary: Option<PathBuf>,
    from: Option<PathBuf>,
    table: bool,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            rows: Vec::new(),
            episodes: ROUND,
            minutes: None,
            seed: None,
            binary: None,
            from: None,
            table: false,
        };

        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            let mut value = || {
                words
                    .next()
                    .with_context(|| format!("`{word}` needs a value"))
            };
            match word.as_str() {
                "--episodes" => options.episodes = value()?.parse()?,
                "--minutes" => options.minutes = Some(value()?.parse()?),
                "--seed" => options.seed = Some(value()?.parse()?),
                "--binary" => options.binary = Some(fs::canonicalize(value()?)?),
                "--from" => options.from = Some(fs::canonicalize(value()?)?),
                "--table" => options.table = true,
                "all" => options.rows = ROWS.iter().map(|row| row.name).collect(),
                name => {
                    let row =
                        rows::find(name).with_context(|| format!("no row or option `{name}`"))?;
                    options.rows.push(row.name);
                }
            }
        }
        Ok(options)
    }
}

/// Runs `cargo xtask chaos` with these arguments.
pub fn run(arguments: &[String]) -> Result<()> {
    let options = Options::parse(arguments)?;
    let results = workspace::target().join(RESULTS);
    if options.table {
        ensure!(
            results.exists(),
            "no run is recorded yet; name a row to run it"
        );
        let names: Vec<&str> = ROWS.iter().map(|row| row.name).collect();
        print!("{}", results::table(&fs::read_to_string(results)?, &names)?);
        return Ok(());
    }

    if options.rows.is_empty() {
        ROWS.iter()
            .for_each(|row| println!("{:<4} {}", row.name, row.about));
        return Ok(());
    }

    let tools = provision::provision(NEEDS)?;
    if let Some(obstacle) = obstacle() {
        println!("skipped: this machine cannot make hosts and disks: {obstacle}");
        return Ok(());
    }

    let (mainstem, commit) = match &options.binary {
        // Nobody knows of which commit it is, unless its name says so.
        Some(named) => (
            named.clone(),
            named
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
        ),
        None => {
            broker::build()?;
            let commit =
                steps::quiet(Command::new("git").args(["rev-parse", "--short=10", "HEAD"]))?;
            (broker::binary(), commit.trim().to_owned())
        }
    };

    let programs = prepare(&tools, mainstem)?;
    let started = Instant::now();
    let mut faults = 0;
    for row in &options.rows {
        let released = options.from.clone().filter(|_| *row == rows::UPGRADE);
        if *row == rows::UPGRADE && released.is_none() {
            println!("skipped: {row} needs --from with the binary of an earlier release");
            continue;
        }

        let programs = Programs {
            released,
            ..programs.clone()
        };
        let mut seed = options.seed.map_or_else(crate::seed::get, Ok)?;
        let mut left = options.episodes;

        while left > 0
            && options
                .minutes
                .is_none_or(|minutes| started.elapsed().as_secs() < minutes * 60)
        {
            let mut found = round(&programs, row, left.min(ROUND), seed)?;
            found.commit.clone_from(&commit);
            record(&results, &found)?;
            faults += found.faults;
            left -= left.min(ROUND);
            seed += 1;
        }
    }

    ensure!(faults == 0, "{faults} faults; see above");
    Ok(())
}

fn record(results: &Path, found: &Run) -> Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).open(results)?;
    if file.metadata()?.len() == 0 {
        write!(file, "{}", results::HEADING)?;
    }
    // At once, because another run may add its line at the same time.
    Ok(file.write_all(format!("{found}\n").as_bytes())?)
}

/// What a row does to the cluster.
pub(crate) fn about(row: &str) -> &'static str {
    rows::find(row).map_or("", |row| row.about)
}

/// Runs one round, and fails if it finds anything.
pub(crate) fn check(programs: &Programs, row: &str, episodes: u64) -> Result<()> {
    let found = round(programs, row, episodes, crate::seed::get()?)?;
    ensure!(
        found.faults == 0,
        "{} faults of {row} with seed {}; see above",
        found.faults,
        found.seed
    );
    Ok(())
}

/// Runs the suite `silence`.
pub(crate) fn check_silence(tools: &Tools) -> Result<()> {
    check_suite(&prepare(tools, broker::binary())?, "silence")
}

/// Runs the suite `stalls`. Its clients are commands of the binary.
pub(crate) fn check_stalls(_: &Tools) -> Result<()> {
    let tools = tools_folder()?;
    compile(
        &tools,
        "stalled_disk.so",
        "stalled_disk.c",
        &["-shared", "-fPIC", "-ldl"],
    )?;
    check_suite(
        &Programs {
            mainstem: broker::binary(),
            released: None,
            load: PathBuf::new(),
            tools,
        },
        "stalls",
    )
}

/// Runs a suite as a round that prints its progress.
fn check_suite(programs: &Programs, name: &str) -> Result<()> {
    let run = std::process::id().into();
    let status = round_command(programs, name, 1, run)?.status()?;
    let folder = folder_of(name, run);
    ensure!(
        status.success(),
        "see above; logs are in {}",
        folder.display()
    );
    Ok(fs::remove_dir_all(folder)?)
}

fn tools_folder() -> Result<PathBuf> {
    let folder = workspace::target().join("chaos/tools");
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// Compiles what a round needs beside the program under test.
pub(crate) fn prepare(tools: &Tools, mainstem: PathBuf) -> Result<Programs> {
    let load = match std::env::var_os("MAINSTEM_LOAD") {
        Some(named) => PathBuf::from(named),
        None => crate::interop::built::program("load")?,
    };
    let folder = tools_folder()?;
    let librdkafka = tools.librdkafka().join("src").display().to_string();
    let include = format!("-I{librdkafka}");
    let library = format!("-L{librdkafka}");
    let path = format!("-Wl,-rpath,{librdkafka}");
    compile(
        &folder,
        "send",
        "send.c",
        &[&include, &library, &path, "-lrdkafka"],
    )?;
    compile(&folder, "cut_power", "cut_power.c", &[])?;
    compile(
        &folder,
        "slow_disk.so",
        "slow_disk.c",
        &["-shared", "-fPIC", "-ldl"],
    )?;
    Ok(Programs {
        mainstem,
        released: None,
        load,
        tools: folder,
    })
}

fn compile(folder: &Path, name: &str, source: &str, options: &[&str]) -> Result<()> {
    let source = workspace::root().join("interop/chaos").join(source);
    // Another run may use the one that is there.
    let new = folder.join(format!("{name}.{}", std::process::id()));
    steps::quiet(
        Command::new("cc")
            .arg("-O1")
            .arg("-o")
            .arg(&new)
            .arg(source)
            .args(options),
    )?;
    Ok(fs::rename(new, folder.join(name))?)
}

/// Runs a round in a place of its own, and returns what it found. A round that cannot end is a
/// fault, too.
fn round(programs: &Programs, row: &str, episodes: u64, seed: u64) -> Result<Run> {
    println!("--- {row}: {episodes} episodes, seed {seed}");
    let ended = process::capture(
        &mut round_command(programs, row, episodes, seed)?,
        b"",
        ROUND_TIMEOUT,
    );
    let (said, problem) = match &ended {
        Ok(outcome) if outcome.status.success() => (outcome.stdout.as_str(), None),
        Ok(outcome) => (outcome.stdout.as_str(), Some(outcome.stderr.clone())),
        Err(error) => ("", Some(format!("{error:#}"))),
    };
    let shown = said.lines().filter(|line| !line.starts_with(FOUND));
    shown.for_each(|line| println!("    {line}"));

    if let Some(problem) = problem {
        println!("    FAILED: {}", problem.trim_end().replace('\n', "\n    "));
        return Ok(Run {
            row: row.to_owned(),
            episodes,
            faults: 1,
            seed,
            ..Run::default()
        });
    }

    let found = said
        .lines()
        .find_map(|line| line.strip_prefix(FOUND))
        .context("the round has no result")?;
    let found = Run::parse(found)?;
    if found.faults == 0 && found.longest_ms <= LONG_PAUSE_MS {
        fs::remove_dir_all(folder_of(row, seed))?;
    }
    Ok(found)
}

fn round_command(programs: &Programs, row: &str, episodes: u64, seed: u64) -> Result<Command> {
    let mut words = vec![
        "chaos-round".to_owned(),
        row.to_owned(),
        episodes.to_string(),
        seed.to_string(),
    ];
    let paths = [&programs.mainstem, &programs.load, &programs.tools]
        .into_iter()
        .chain(&programs.released);
    words.extend(paths.map(|path| path.display().to_string()));
    isolation::command(&words)
}

/// Settings, logs and histories of a round.
fn folder_of(row: &str, seed: u64) -> PathBuf {
    workspace::target()
        .join("chaos")
        .join(format!("{row}-{seed}"))
}

/// The process of a round, which [`run`] starts.
pub fn run_round(words: &[String]) -> Result<()> {
    isolation::check_inside()?;
    let [row, episodes, seed, mainstem, load, tools, released @ ..] = words else {
        bail!("`cargo xtask chaos` runs this itself")
    };

    let programs = Programs {
        mainstem: mainstem.into(),
        released: released.first().map(PathBuf::from),
        load: load.into(),
        tools: tools.into(),
    };
    let folder = folder_of(row, seed.parse()?);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    let disks = folder.join("disks");
    fs::create_dir_all(&disks)?;

    // In memory, so that syncs of the tests do not slow the machine's disk down, and nothing stays.
    isolation::run(
        "mount",
        &[
            "-t",
            "tmpfs",
            "-o",
            DISKS,
            "tmpfs",
            &disks.to_string_lossy(),
        ],
    )?;

    let row = match row.as_str() {
        "silence" => return silence::run(&programs, &folder),
        "stalls" => return stalls::run(&programs, &folder),
        name => rows::find(name).context("no such row")?,
    };
    let found = episodes_of(row, &programs, (episodes.parse()?, seed.parse()?), &folder)?;
    println!("{FOUND}{found}");
    Ok(())
}

/// Makes one fault and ends it. Returns how long the cluster took to become whole again.
fn run_episode(row: &Row, cluster: &mut Cluster, random: &mut Random) -> Result<Duration> {
    let started = Instant::now();
    (row.fault)(cluster, random)?;
    // A shorter fault must end before the others notice it, and a node whose disk fails may end at
    // any time.
    if started.elapsed() > SESSION_TIMEOUT && !row.may_end {
        health::check_fault(cluster)?;
    }
    let healed = cluster.heal(row.may_end)?;
    if row.scrub {
        cluster.scrub()?;
    }
    health::check_whole(cluster)?;
    Ok(healed)
}

fn episodes_of(
    row: &Row,
    programs: &Programs,
    (episodes, seed): (u64, u64),
    folder: &Path,
) -> Result<Run> {
    let mut random = Random::new(seed);
    let chosen = Layout::choose(&mut random, row.min_controllers);

    // Earlier releases were tested in this layout only.
    let layout = if programs.released.is_some() {
        Layout::COMBINED
    } else {
        chosen
    };
    println!("{layout}");

    let setup = Setup {
        layout,
        preload: row.preload,
        disk_size: "400M",
        settings: SHORT_TIMEOUTS,
    };
    let mut cluster = Cluster::start(programs, setup, folder)?;
    let load = Load::start(&cluster, row.topics)?;
    let mut slowest = Duration::ZERO;

    for episode in 1..=episodes {
        sleep(random.millis(500..1500));
        let healed = match run_episode(row, &mut cluster, &mut random) {
            Ok(healed) => healed,
            Err(error) => {
                cluster.keep_data()?;
                return Err(error.context(format!("episode {episode}")));
            }
        };
        cluster.note(format_args!(
            "episode {episode} is over; it took {} to heal",
            steps::seconds(healed)
        ))?;
        slowest = slowest.max(healed);
    }

    sleep(Duration::from_secs(1));
    let verdict = load.judge(&cluster)?;
    println!(
        "{}: {} records acknowledged, {} transactions committed, {} faults, longest pause {:.1} \
         s, whole again after at most {}",
        row.name,
        verdict.acknowledged,
        verdict.committed,
        verdict.violations,
        verdict.longest_ms as f64 / 1000.0,
        steps::seconds(slowest)
    );

    if verdict.longest_ms > LONG_PAUSE_MS {
        let (partition, since) = verdict.longest;
        let since = cluster::time_of_day(Duration::from_millis(since));
        println!(
            "partition {partition} paused from {since} on; logs are in {}",
            folder.display()
        );
    }

    if verdict.violations > 0 {
        println!(
            "{}\nlogs and data are in {}",
            verdict.summary,
            folder.display()
        );
        cluster.keep_data()?;
    }

    Ok(Run {
        row: row.name.to_owned(),
        episodes,
        acknowledged: verdict.acknowledged,
        lost: verdict.lost,
        repeated: verdict.repeated,
        faults: verdict.violations,
        longest_ms: verdict.longest_ms,
        seed,
        commit: "-".to_owned(),
    })
}
