//! Lets brokers judge batches and compares their verdicts.
//!
//! ```text
//! verdicts ADDRESS recorded                      compares with those of Apache Kafka that are recorded
//! verdicts ADDRESS FIRST-SEED COUNT REFERENCE    compares with those of another broker on random batches
//! verdicts ADDRESS FIRST-SEED COUNT              prints them, as they are recorded
//! ```
//!
//! An address is `HOST:PORT`, or `here` for our broker in this process. To record Kafka's anew:
//!
//! ```text
//! cargo run -p mainstem-e2e --example verdicts -- HOST:PORT 0 400 > dev/e2e/tests/batches/kafka-4.4.0.txt
//! ```
#![allow(clippy::unwrap_used, reason = "it is a part of a test")]

use mainstem_e2e::batches::{Case, Judged, compare, judge, recorded};
use std::{net::ToSocketAddrs, process::ExitCode};
use testkit::{TestBroker, Wire};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (mut cases, address, reference) = match arguments[..] {
        [address, "recorded"] => (recorded(), address, None),
        [address, first, count] => (random(first, count), address, Some(address)),
        [address, first, count, reference] => (random(first, count), address, Some(reference)),
        _ => panic!("an address is wanted, and `recorded` or a seed and a count"),
    };
    if let Some(reference) = reference {
        let verdicts = ask(reference, &cases);
        for (case, judged) in cases.iter_mut().zip(verdicts) {
            case.kafka = judged.verdict;
        }
    }
    if arguments.len() == 3 {
        cases.iter().for_each(|case| println!("{case}"));
        return ExitCode::SUCCESS;
    }
    let differences = compare(&cases, &ask(address, &cases));
    differences
        .iter()
        .for_each(|difference| println!("{difference}"));
    println!("{} of {} verdicts differ", differences.len(), cases.len());
    if differences.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn random(first: &str, count: &str) -> Vec<Case> {
    let (first, count): (u64, u64) = (first.parse().unwrap(), count.parse().unwrap());
    (first..first + count).map(Case::of_seed).collect()
}

fn ask(address: &str, cases: &[Case]) -> Vec<Judged> {
    if address == "here" {
        return judge(TestBroker::start().connect(), cases);
    }
    judge(
        Wire::to(
            address
                .to_socket_addrs()
                .unwrap()
                .next()
                .expect("an address"),
        ),
        cases,
    )
}
