//! Runs a cluster in one thread, harms it, and checks that it keeps its promises.
//!
//! ```text
//! cargo run -p mainstem-simulation -- --seeds 0..200     many simulations, each in a process of its own
//! cargo run -p mainstem-simulation -- --seed 17          one of them, with all that happened
//! ```
//!
//! Everything is real but the machines: their number and roles, clocks, disks, network and
//! randomness follow from the seed. So a seed that fails does so again, and can be looked at.

mod bucket;
mod clients;
mod extents;
mod faults;
mod large;
mod layout;
mod machine;
mod power;
mod replicas;
mod run;
mod scenario;
mod script;
mod seeds;
mod tiers;
mod witnesses;
mod world;
mod zones;

use planted::{StorageBug, TransactionBug};
use scenario::Scenario;
use std::{process::ExitCode, thread};
use tracing_subscriber::{filter::Targets, layer::SubscriberExt, util::SubscriberInitExt};

const USAGE: &str = "\
mainstem-simulation [--seeds FIRST..END] [--jobs N]   run many simulations (default: 0..200, on all cores)
mainstem-simulation --seed N [--log LEVEL]            run one, and print what happened

  --scenario NAME   what fails: machines (default), files, the tail of a log, all disks, the power of all brokers, nodes in silence, machines during an undo, a leader with extents, one of the clocks, or origins after two new disks
  --brokers N       instead of a scenario, time failovers and restarts among 6 to 250 brokers
  --tiered          topics keep only their newest records on the disks, and the bucket fails too
  --zones           brokers have racks, and replicate through a slow and failing bucket
  --no-power-cuts   no machine loses what was not synced
  --plant BUG       turn a fault on, such as AbortsNotListed; a simulation must find it
";

const NO_POWER_CUTS: &str = "--no-power-cuts";
const TIERED: &str = "--tiered";
const ZONES: &str = "--zones";
const PLANT: &str = "--plant";
const SCENARIO: &str = "--scenario";
const BROKERS: &str = "--brokers";
const OPTIONS: [&str; 10] = [
    "--seeds",
    "--jobs",
    "--seed",
    "--log",
    SCENARIO,
    BROKERS,
    TIERED,
    ZONES,
    NO_POWER_CUTS,
    PLANT,
];

#[derive(Clone, Copy, Debug)]
enum Bug {
    Transaction(TransactionBug),
    Storage(StorageBug),
}

impl Bug {
    fn all() -> impl Iterator<Item = Self> {
        TransactionBug::ALL
            .iter()
            .copied()
            .map(Self::Transaction)
            .chain(StorageBug::ALL.iter().copied().map(Self::Storage))
    }

    fn name(self) -> String {
        match self {
            Self::Transaction(bug) => format!("{bug:?}"),
            Self::Storage(bug) => format!("{bug:?}"),
        }
    }

    fn plant(self) {
        match self {
            Self::Transaction(bug) => bug.plant(),
            Self::Storage(bug) => bug.plant(),
        }
    }
}

/// What all simulations of one call have in common.
#[derive(Clone, Copy, Debug)]
struct Variant {
    has_power_cuts: bool,
    is_tiered: bool,
    has_zones: bool,
    scenario: Scenario,
    /// The size of a large cluster, which runs instead of the scenario.
    brokers: Option<i32>,
    bug: Option<Bug>,
}

impl Variant {
    /// Returns the options that choose this variant.
    fn arguments(self) -> Vec<String> {
        let power_cuts = (!self.has_power_cuts).then(|| NO_POWER_CUTS.to_owned());
        let bug = self
            .bug
            .into_iter()
            .flat_map(|bug| [PLANT.to_owned(), bug.name()]);
        let brokers = self
            .brokers
            .into_iter()
            .flat_map(|count| [BROKERS.to_owned(), count.to_string()]);
        [SCENARIO.to_owned(), self.scenario.name()]
            .into_iter()
            .chain(power_cuts)
            .chain(self.is_tiered.then(|| TIERED.to_owned()))
            .chain(self.has_zones.then(|| ZONES.to_owned()))
            .chain(brokers)
            .chain(bug)
            .collect()
    }
}

/// Debug builds of deep futures need more than a thread usually has.
const STACK: usize = 64 << 20;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let option = |name: &str| {
        words
            .iter()
            .position(|word| *word == name)
            .and_then(|at| words.get(at + 1))
    };
    let bug = Bug::all().find(|bug| option(PLANT).is_some_and(|name| *name == bug.name()));

    if words.contains(&PLANT) && (bug.is_none() || !cfg!(debug_assertions)) {
        eprintln!(
            "{PLANT} needs a debug build and one of {:?}",
            Bug::all().map(Bug::name).collect::<Vec<_>>()
        );
        return ExitCode::from(2);
    }

    let is_chosen =
        |scenario: &Scenario| option(SCENARIO).is_none_or(|name| *name == scenario.name());
    let is_known = |word: &&str| !word.starts_with('-') || OPTIONS.contains(word);
    let Some(scenario) = Scenario::ALL
        .into_iter()
        .find(is_chosen)
        .filter(|_| words.iter().all(is_known))
    else {
        eprint!("{USAGE}");
        return ExitCode::from(2);
    };

    let brokers = option(BROKERS)
        .and_then(|count| count.parse::<i32>().ok())
        .filter(|count| large::SIZES.contains(count));
    if words.contains(&BROKERS) && brokers.is_none() {
        eprintln!("{BROKERS} needs a number in {:?}", large::SIZES);
        return ExitCode::from(2);
    }

    let variant = Variant {
        has_power_cuts: !words.contains(&NO_POWER_CUTS),
        is_tiered: words.contains(&TIERED),
        has_zones: words.contains(&ZONES),
        scenario,
        brokers,
        bug,
    };
    let result = match option("--seed") {
        Some(seed) => seed
            .parse()
            .ok()
            .map(|seed| one(seed, variant, option("--log").copied())),
        None => seeds::range(option("--seeds").copied().unwrap_or("0..200"))
            .zip(option("--jobs").map_or(Some(0), |jobs| jobs.parse().ok()))
            .map(|(seeds, jobs)| seeds::run(seeds, jobs, variant)),
    };

    match result {
        Some(true) => ExitCode::SUCCESS,
        Some(false) => ExitCode::FAILURE,
        None => {
            eprint!("{USAGE}");
            ExitCode::from(2)
        }
    }
}

/// Runs one simulation in this process. Returns whether all promises were kept.
fn one(seed: u64, variant: Variant, log_level: Option<&str>) -> bool {
    if let Some(level) = log_level.and_then(|level| level.parse::<tracing::Level>().ok()) {
        let own = Targets::new().with_target("mainstem", level);
        let lines = tracing_subscriber::fmt()
            .with_max_level(level)
            .with_writer(std::io::stderr)
            .with_ansi(false);
        lines.finish().with(own).init();
    }

    // The standard library and others keep random numbers for each thread.
    let simulation = thread::Builder::new().stack_size(STACK).spawn(move || {
        if let Some(bug) = variant.bug {
            bug.plant();
        }
        match variant.brokers {
            Some(brokers) => large::run(seed, brokers),
            None if variant.scenario == Scenario::Power => power::run(seed),
            None if variant.scenario == Scenario::Extents => extents::run(seed),
            None if variant.scenario.has_wrong_witness() => witnesses::run(seed, variant.scenario),
            None => run::run(seed, variant),
        }
    });
    let Ok(outcomes) = simulation.expect("the system has room for a thread").join() else {
        return false;
    };
    for (time, what) in &outcomes.log {
        println!("{:>8.3} s  {what}", time.as_secs_f64());
    }
    for violation in &outcomes.violations {
        println!("VIOLATION  {violation}");
    }

    println!(
        "seed {seed}: trace {:016x}, {}",
        outcomes.trace, outcomes.summary
    );
    outcomes.violations.is_empty()
}
