//! With state ten times its budget, a process stays within the budget plus 64 MiB: while it
//! processes records, while it restores and scans the state, and while it is a standby.
//!
//! `MAINSTEM_TEST_MEMORY="BUDGET_MIB VALUE_BYTES table|windows"` runs it with other sizes.

use crate::{LIMIT, Place, wait_for};
use mainstem_streams::{
    Application, Config, Settings, State, Topology, Tumbling, prelude::*, serde::Str,
};
use std::{
    env, fs,
    path::Path,
    process::{Command, Stdio},
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

const ROLE: &str = "MAINSTEM_TEST_MEMORY_ROLE";
const PARTITIONS: usize = 4;
const ALLOWANCE: usize = 64 << 20;

static AGGREGATED: AtomicUsize = AtomicUsize::new(0);

#[derive(Clone, Copy, Debug)]
struct Case {
    budget: usize,
    value_bytes: usize,
    has_windows: bool,
}

impl Case {
    fn from_environment() -> Self {
        let given = env::var("MAINSTEM_TEST_MEMORY").unwrap_or_else(|_| "6 250000 table".into());
        let [budget, value_bytes, kind] = given.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{given}")
        };
        let budget = budget.parse::<usize>().unwrap() << 20;
        Self {
            budget,
            value_bytes: value_bytes.parse().unwrap(),
            has_windows: kind == "windows",
        }
    }

    fn keys(self) -> usize {
        (self.budget * 10).div_ceil(self.value_bytes)
    }

    /// Each small record makes a large aggregate.
    fn topology(self) -> Topology {
        let builder = StreamsBuilder::new();
        let grouped = builder
            .stream("in", Consumed::with(Str, Str))
            .group_by_key(Grouped::with(Str, Str));
        let grow = move |_: &String, _: &String, _: String| {
            AGGREGATED.fetch_add(1, Ordering::Relaxed);
            "x".repeat(self.value_bytes)
        };
        let store = Materialized::named("large").values(Str);

        if self.has_windows {
            let hours = grouped.windowed_by(Tumbling::of(Duration::from_secs(3600)));
            hours.aggregate(
                String::new,
                grow,
                store.retention(Duration::from_secs(86_400)),
            );
        } else {
            grouped.aggregate(String::new, grow, store);
        }
        builder.build().unwrap()
    }

    /// The commit interval is the default, so that only the budget causes commits.
    async fn start(self, address: &str, folder: &Path) -> Application {
        let state = State::on_disk(folder, self.budget as u64).unwrap();
        let mut settings = Settings::new(Config {
            state,
            ..Config::new("app", address).unwrap()
        });
        settings
            .apply([
                ("num.standby.replicas", "1"),
                ("heartbeat.interval.ms", "200"),
            ])
            .unwrap();
        settings.stop_timeout(LIMIT);
        Application::start_with(&self.topology(), settings)
            .await
            .unwrap()
    }
}

async fn run_child(place: &Place, role: &str, folder: &Path) {
    let mut child = Command::new(env::current_exe().unwrap());
    child
        .args(["--exact", "memory::an_instance", "--ignored", "--nocapture"])
        .stdout(Stdio::null());
    child.env(
        ROLE,
        format!("{role}\n{}\n{}", place.address, folder.display()),
    );
    let status = tokio::task::spawn_blocking(move || child.status())
        .await
        .unwrap()
        .unwrap();
    assert!(status.success(), "{role}: {status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn state_ten_times_the_budget_stays_within_it() {
    let place = Place::new().await;
    let case = Case::from_environment();
    place.create("in", PARTITIONS as i32).await;
    place
        .send(
            "in",
            (0..case.keys()).map(|key| (key.to_string(), String::new())),
        )
        .await;

    let [first, second, third] = [0; 3].map(|_| tempfile::tempdir().unwrap());
    run_child(&place, "process", first.path()).await;
    run_child(&place, "restore", second.path()).await;
    drop(second);

    let active = case.start(&place.address, first.path()).await;
    active.running().await;
    run_child(&place, "standby", third.path()).await;
    active.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests start it: cargo test -p mainstem-streams --test applications"]
async fn an_instance() {
    let Ok(given) = env::var(ROLE) else { return };
    let [role, address, folder] = given.lines().collect::<Vec<_>>()[..] else {
        panic!("{given}")
    };

    let case = Case::from_environment();
    let application = case.start(address, Path::new(folder)).await;
    if role == "process" {
        for count in 1..=case.keys() {
            wait_for("the next record", || {
                (AGGREGATED.load(Ordering::Relaxed) >= count).then_some(())
            })
            .await;
        }
    } else {
        let store = application
            .queries()
            .with_timeout(LIMIT * 10)
            .raw_store("large")
            .unwrap()
            .with_standbys(0);
        let mut scan = store.all();
        let mut keys = 0;
        while let Some(entry) = scan.next().await.unwrap() {
            assert_eq!(entry.value.len(), case.value_bytes);
            keys += 1;
        }
        assert_eq!(keys, case.keys());
    }

    application.stop().await.unwrap();
    // The program's code is not counted: in a test build it has tens of MiB, and the kernel can
    // drop it at any time.
    let peak = status_bytes("VmHWM:") - status_bytes("RssFile:");
    eprintln!("{role}: at most {} MiB with {case:?}", peak >> 20);
    assert!(peak <= case.budget + ALLOWANCE);
}

fn status_bytes(field: &str) -> usize {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix(field))
        .unwrap();
    value
        .trim_end_matches("kB")
        .trim()
        .parse::<usize>()
        .unwrap()
        << 10
}
