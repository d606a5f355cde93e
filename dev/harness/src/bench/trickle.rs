//! What ksqlDB's tutorial costs in `mainstem dev` at 100 orders a second: a join and a total,
//! both exactly once.
//!
//! The delay of an order ends when a `read_committed` consumer has a total that counts it. Syncs
//! and bytes are those of the whole device, so nothing else should write to it. The run fails
//! unless the totals are exact.

use super::{
    device::DeviceWrites,
    milliseconds, processor_seconds,
    results::{Part, Results, Row, Side},
};
use crate::{
    interop::{
        broker,
        process::{self, Process},
        provision,
    },
    workspace,
};
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{ChildStdin, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
    time::{Duration, Instant},
};

const ORDERS_PER_SECOND: u32 = 100;
const TIMEOUT: Duration = Duration::from_secs(120);
const CITIES: [(&str, &str); 4] = [
    ("Bern", "Switzerland"),
    ("Zurich", "Switzerland"),
    ("Lyon", "France"),
    ("Porto", "Portugal"),
];

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let mut seconds = 60_u32;
    let mut batch = 10_u32;
    for pair in arguments.chunks(2) {
        let option = match pair[0].as_str() {
            "--seconds" => &mut seconds,
            "--batch" => &mut batch,
            other => bail!("no option `{other}`"),
        };
        let value = pair
            .get(1)
            .and_then(|value| value.parse().ok())
            .filter(|value| *value > 0);
        *option = value.with_context(|| format!("`{}` needs a number above 0", pair[0]))?;
    }

    let folder =
        provision::provision(&[])?.run_folder(&format!("bench-trickle-{}", std::process::id()));
    broker::build()?;
    fs::create_dir_all(&folder)?;

    let (dev, kafka) = start_example(&folder)?;
    let client = |arguments: &[&str]| {
        let mut command = process::command(broker::binary());
        command
            .args(arguments)
            .args(["-b", &kafka])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
    };

    let mut producer = client(&["produce", "orders"])?;
    let mut consumer = client(&[
        "consume",
        "REVENUE",
        "-K",
        " ",
        "-X",
        "isolation.level=read_committed",
    ])?;

    let (sender, totals) = mpsc::channel();
    let lines = BufReader::new(consumer.stdout.take().context("no pipe")?).lines();
    thread::spawn(move || {
        lines
            .map_while(Result::ok)
            .try_for_each(|line| sender.send((Instant::now(), line)))
    });

    let input = producer.stdin.take().context("no pipe")?;
    let mut shop = Shop {
        input,
        totals,
        countries: BTreeMap::new(),
        sent: 0,
    };
    let measured = measure(
        &mut shop,
        &|| Usage::read(dev.pid(), &folder),
        seconds,
        batch,
    );
    for client in [&mut producer, &mut consumer] {
        client.kill()?;
        client.wait()?;
    }

    drop(dev);
    measured?.finish()?;
    Ok(fs::remove_dir_all(folder)?)
}

/// Also returns the address of the broker.
fn start_example(folder: &Path) -> Result<(Process, String)> {
    let mut command = process::command(broker::binary());
    command
        .args(["dev", "--json", "--free-ports", "--data-dir"])
        .arg(folder.join("data"));

    let mut dev = Process::start("mainstem dev", &mut command, &folder.join("dev.log"))?;
    dev.until("its addresses", TIMEOUT, |said| said.contains("}\n"))?;
    let addresses: Value = serde_json::from_str(&dev.output())?;
    let (kafka, sql) = addresses["kafka"]
        .as_str()
        .zip(addresses["sql"].as_str())
        .context("no addresses")?;

    for arguments in [
        &[
            "produce",
            "cities",
            "-K",
            ":",
            "--lines",
            "cities.txt",
            "-b",
            kafka,
        ][..],
        &["topic", "create", "orders", "-b", kafka],
        &["sql", "-f", "sales.sql", "--url", sql],
    ] {
        let mut command = process::command(broker::binary());
        command
            .args(arguments)
            .current_dir(workspace::root().join("examples/shop"));
        process::capture(&mut command, b"", TIMEOUT)?.ok()?;
    }
    Ok((dev, kafka.to_owned()))
}

fn measure(
    shop: &mut Shop,
    usage: &dyn Fn() -> Result<Usage>,
    seconds: u32,
    batch: u32,
) -> Result<Results> {
    // The queries start meanwhile.
    shop.send(batch)?;
    shop.await_totals()?;
    let before = usage()?;
    let began = Instant::now();
    let mut minutes = 0;
    for sent in (0..seconds * ORDERS_PER_SECOND).step_by(batch as usize) {
        shop.send(batch)?;
        let next = Duration::from_secs(1) * (sent + batch) / ORDERS_PER_SECOND;
        thread::sleep(next.saturating_sub(began.elapsed()));
        if next.as_secs() / 60 > minutes {
            minutes += 1;
            println!(
                "    minute {minutes}: {:.1} MiB of anonymous memory",
                usage()?.anonymous_mib
            );
        }
    }
    let after = usage()?;
    let elapsed = began.elapsed().as_secs_f64();
    let delays = shop.await_totals()?;

    let mut results = Results::new(Part {
        name: "trickle",
        peer: "",
        limit: "",
    });
    let mut add = |what: &str, unit: &str, value: f64| {
        let name = format!(
            "ksqlDB's tutorial, {ORDERS_PER_SECOND} orders/s in batches of {batch}, {what}"
        );
        results.add(&Row::cost(name, unit), Side::Mainstem, value);
    };
    add(
        "CPU",
        "% of a core",
        (after.processor_seconds - before.processor_seconds) * 100.0 / elapsed,
    );
    if let Some((before, after)) = before.device.zip(after.device) {
        add("syncs", "1/s", (after.flushes - before.flushes) / elapsed);
        add(
            "written to the device",
            "kB/s",
            (after.bytes - before.bytes) / 1e3 / elapsed,
        );
    }
    for share in [50, 99] {
        add(
            &format!("delay p{share}"),
            "ms",
            milliseconds(delays[delays.len() * share / 100]),
        );
    }
    add(
        &format!("anonymous memory after {seconds} s"),
        "MiB",
        after.anonymous_mib,
    );
    Ok(results)
}

/// Sends orders, and checks the totals that come back.
struct Shop {
    input: ChildStdin,
    /// The consumer's lines, each with the time of its arrival.
    totals: Receiver<(Instant, String)>,
    countries: BTreeMap<&'static str, Country>,
    sent: usize,
}

#[derive(Default)]
struct Country {
    /// When each order was sent, and the total up to it.
    orders: Vec<(Instant, usize)>,
    /// How many of them the latest total counts.
    counted: usize,
}

impl Shop {
    fn send(&mut self, count: u32) -> Result<()> {
        let mut lines = Vec::new();
        for _ in 0..count {
            self.sent += 1;
            let id = self.sent;
            let price = self.sent % 47;
            let (city, country) = CITIES[self.sent % CITIES.len()];
            writeln!(
                lines,
                r#"{{"id":{id},"item":"tea","city":"{city}","price":{price}}}"#
            )?;
            let orders = &mut self.countries.entry(country).or_default().orders;
            orders.push((
                Instant::now(),
                price + orders.last().map_or(0, |(_, total)| *total),
            ));
        }
        Ok(self.input.write_all(&lines)?)
    }

    /// Waits until all orders are counted. Returns the sorted delays of those since the last call.
    fn await_totals(&mut self) -> Result<Vec<Duration>> {
        let mut delays = Vec::new();
        while self
            .countries
            .values()
            .any(|country| country.counted < country.orders.len())
        {
            let (arrived, line) = self
                .totals
                .recv_timeout(TIMEOUT)
                .context("the totals lack orders")?;
            let wrong = || format!("a wrong total: {line}");
            let (key, value) = line.split_once(' ').with_context(wrong)?;
            let country = self.countries.get_mut(key).with_context(wrong)?;
            let row = value.parse::<Value>()?;
            let counted = row["ORDERS"].as_u64().with_context(wrong)? as usize;
            let orders = country
                .orders
                .get(country.counted..counted)
                .with_context(wrong)?;
            ensure!(
                orders
                    .last()
                    .is_some_and(|(_, total)| row["TOTAL"] == *total),
                wrong()
            );
            delays.extend(orders.iter().map(|(sent, _)| arrived - *sent));
            country.counted = counted;
        }

        delays.sort();
        Ok(delays)
    }
}

/// What the server has used so far.
struct Usage {
    processor_seconds: f64,
    anonymous_mib: f64,
    /// `None` if the folder is not on a block device.
    device: Option<DeviceWrites>,
}

impl Usage {
    fn read(pid: u32, folder: &Path) -> Result<Self> {
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("RssAnon:"))
            .context("no RssAnon")?;
        let anonymous_mib = line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0;
        Ok(Self {
            processor_seconds: processor_seconds(pid)?,
            anonymous_mib,
            device: DeviceWrites::read(folder),
        })
    }
}
