//! Java's producers and consumer groups with their default settings, at a steady rate.

use super::{Site, java::Command};
use crate::bench::{peers::Bench, results::Row};
use anyhow::Result;

const PARTITIONS: u32 = 48;
/// A round is so many times as long as one of requests, because the kernel counts processor time in
/// hundredths of a second.
const ROUND_FACTOR: f64 = 4.0;
const LOGINS: u32 = 50;

struct Application {
    name: &'static str,
    /// Whether Mainstem flushes, as it does by default. Kafka never does here.
    is_flushed: bool,
    /// With TLS, SCRAM, ACLs and lz4.
    is_secure: bool,
    groups: u32,
    members: u32,
    /// Records a second.
    rate: u32,
}

const PLAIN: Application = Application {
    name: "Java's clients",
    is_flushed: false,
    is_secure: false,
    groups: 1,
    members: 4,
    rate: 10_000,
};

const APPLICATIONS: [Application; 4] = [
    PLAIN,
    Application {
        name: "Java's clients, flushed here and not on Kafka",
        is_flushed: true,
        ..PLAIN
    },
    Application {
        name: "Java's clients with TLS and lz4, one group",
        is_secure: true,
        ..PLAIN
    },
    Application {
        name: "Java's clients with TLS and lz4, ten groups",
        is_secure: true,
        groups: 10,
        members: 2,
        rate: 5000,
        ..PLAIN
    },
];

pub(super) fn run(bench: &mut Bench<'_>, site: &Site) -> Result<()> {
    for (index, application) in APPLICATIONS.iter().enumerate() {
        if bench.options.wants_row(application.name) {
            measure(bench, site, application, &format!("application.{index}"))?;
        }
    }
    logins(bench, site)
}

fn measure(
    bench: &mut Bench<'_>,
    site: &Site,
    application: &Application,
    topic: &str,
) -> Result<()> {
    let listener = |server: &_| site.listener(server, application.is_secure);
    let open = Command::Open {
        codec: if application.is_secure { "lz4" } else { "none" },
        groups: application.groups,
        members: application.members,
    };
    for server in &site.servers {
        if application.is_flushed {
            server.create_with(topic, PARTITIONS, None)?;
        } else {
            server.create(topic, PARTITIONS)?;
        }
        site.java.run(&listener(server), topic, open)?;
    }

    let rows = [
        Row::cost(application.name, "% of a core"),
        Row::cost(format!("{}, p99", application.name), "ms"),
    ];
    let run = Command::Run {
        rate: application.rate,
        seconds: ROUND_FACTOR * bench.options.time.as_secs_f64(),
    };
    bench.rounds((&site.servers, bench.options.runs), &rows, |server, _| {
        let (p99, cost) = server.measure(|| site.java.run(&listener(server), topic, run))?;
        Ok(vec![100.0 * cost.processor_seconds / cost.seconds, p99])
    })?;

    for server in &site.servers {
        site.java.run(&listener(server), topic, Command::Close)?;
        server.delete(topic)?;
    }
    Ok(())
}

fn logins(bench: &mut Bench<'_>, site: &Site) -> Result<()> {
    let topic = "logins";
    for server in &site.servers {
        server.create(topic, 1)?;
    }

    let rows = [Row::cost("a login with TLS and SCRAM", "CPU-ms")];
    let log_in = Command::LogIn { times: LOGINS };
    bench.rounds((&site.servers, bench.options.runs), &rows, |server, _| {
        let listener = site.listener(server, true);
        let (_, cost) = server.measure(|| site.java.run(&listener, topic, log_in))?;
        Ok(vec![1e3 * cost.processor_seconds / f64::from(LOGINS)])
    })
}
