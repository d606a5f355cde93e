//! What a GiB costs through TLS; ours beside Apache Kafka. librdkafka's benchmark drives both, with TLS 1.3 and AES-GCM.
//!
//! Each broker runs alone. The first run is not counted: Java must compile its cipher first.

use super::{Metric, Options, RECORD, Scoreboard, client_of, delete_topics, measured};
use crate::interop::{
    broker::{self, Broker},
    provision::{self, Need},
    security::{credentials::Credentials, pairs},
};
use anyhow::Result;
use std::fs;

const PRODUCE: Metric = ("produce with TLS, batches of 256 KiB", "MiB per CPU-second");
const CONSUME: Metric = ("consume with TLS, batches of 256 KiB", "MiB per CPU-second");

pub(super) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[Need::Kafka, Need::Librdkafka, Need::Openssl])?;
    broker::build()?;
    let folder = tools.run_folder("bench-tls");
    let credentials = Credentials::new(&folder.join("credentials"))?;
    let issuer = format!("ssl.ca.location={}", credentials.path("ca.pem"));
    let count = (options.gib * (1 << 30) / RECORD).to_string();
    let size = RECORD.to_string();
    let mut board = Scoreboard::default();

    for &kind in &options.kinds {
        let [port] = broker::free_ports()?;
        let address = format!("localhost:{port}");
        let own = format!(
            "{}listeners=SSL://{address}\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
            credentials.stores()
        );
        let settings = [options.durability.settings(kind), &pairs(&own)].concat();
        let broker = Broker::start(&tools, kind, &folder.join(kind.name()), &settings)?;

        for run in 0..=options.runs {
            let topic = format!("tls-{run}");
            let produce = [
                "-P",
                "-s",
                &size,
                "-a",
                "-1",
                "-X",
                "batch.size=262144",
                "-X",
                "linger.ms=5",
            ];

            for (metric, arguments) in [
                (PRODUCE, &produce[..]),
                (CONSUME, &["-C", "-o", "beginning"]),
            ] {
                let mut client = client_of(&tools, &address);
                client.args([
                    "-X",
                    "security.protocol=SSL",
                    "-X",
                    &issuer,
                    "-t",
                    &topic,
                    "-p",
                    "0",
                    "-c",
                    &count,
                ]);

                let (seconds_per_gib, _) = measured(&broker, options.gib, client.args(arguments))?;
                if run > 0 {
                    board.add(metric, kind, 1024.0 / seconds_per_gib);
                }
            }
            delete_topics(&broker, &[topic])?;
        }
    }

    let page = board.page(options);
    println!("\n{page}");
    Ok(fs::write(tools.logs("bench")?.join("tls.md"), page)?)
}
