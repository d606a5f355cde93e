//! Reads the plans that ksqlDB's releases have recorded, and compares the names of internal topics with theirs.
//!
//! `KSQLDB_PLANS` names the folder `historical_plans` of ksqlDB's source. Its licence keeps it out of this project.
use ksql::state::{Action, KsqlEngine, new_engine};
use ksql_plan::functions::Functions;
use ksql_topology::topology::{Host, topology};
use schema::registry::Memory;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

#[test]
#[ignore = "needs a folder: KSQLDB_PLANS=... cargo test -p mainstem-sql --test all ksqldb_plans -- --ignored"]
fn recorded_plans_run_with_ksqldbs_internal_topics() {
    let root = std::env::var_os("KSQLDB_PLANS").expect("KSQLDB_PLANS is set");
    let folders = |path: &Path| {
        path.read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect::<Vec<_>>()
    };
    let mut counts = BTreeMap::new();
    let mut failures = Vec::new();

    for folder in folders(Path::new(&root))
        .iter()
        .flat_map(|case| folders(case))
    {
        match check(&folder) {
            Ok(result) => *counts.entry(result).or_insert(0) += 1,
            Err(error) => failures.push(format!("{}: {error}", folder.display())),
        }
    }

    println!("{counts:#?}");
    assert!(
        !counts.is_empty() && failures.is_empty(),
        "{} plans fail:\n{}",
        failures.len(),
        failures.join("\n")
    );
}

fn check(folder: &Path) -> Result<&'static str, String> {
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap();
    let recorded: Value = serde_json::from_str(&read("plan.json")).unwrap();
    let mut engine = new_engine(Default::default());
    let mut last = None;
    for (offset, plan) in (0..).zip(recorded["plan"].as_array().unwrap()) {
        let command = json!({ "statement": plan["statementText"], "plan": plan }).to_string();
        let actions = engine.apply_record(offset, None, Some(command.as_bytes()));
        if let Some((_, failed)) = engine.ksql().broken().next() {
            return Err(failed.reason.clone());
        }

        for action in actions {
            let Action::Start(query) = action else {
                continue;
            };
            let host = Host {
                registry: Some(Arc::new(Memory::default())),
                ..Host::of_this_machine()
            };
            last = match topology(&query.physical_plan, Functions::built_in(), Arc::new(host)) {
                Ok(topology) => Some(topology.describe()),
                Err(error) if error.message.starts_with("Can't find any functions") => {
                    return Ok("needs a function in Java");
                }
                Err(error) => return Err(error.message),
            };
        }
    }

    let Some(ours) = last else {
        return Ok("has no query");
    };
    let theirs = read("topology");
    if theirs.contains("KTABLE-FK-JOIN") {
        return Ok("joins by foreign key, and is rebuilt");
    }

    let ours = names(&ours);
    let theirs = names(&theirs);
    let without_numbers = |names: &BTreeSet<String>| -> Vec<String> {
        names
            .iter()
            .map(|name| name.replace(|character: char| character.is_ascii_digit(), ""))
            .collect()
    };

    if ours == theirs {
        Ok("has the same names")
    } else if without_numbers(&ours) == without_numbers(&theirs) {
        Ok("has other numbers, which a server takes from the existing topics")
    } else {
        Err(format!("we have {ours:?}, and ksqlDB has {theirs:?}"))
    }
}

/// Returns the stores and repartition topics in the description of a topology.
fn names(description: &str) -> BTreeSet<String> {
    let words = description.lines().filter_map(|line| {
        let list = line.split_once("(stores: [").or_else(|| {
            line.split_once("(topic: ")
                .filter(|_| line.contains("-repartition)"))
        });
        Some(list?.1.trim_end_matches([']', ')', ' ']).split(", "))
    });
    // These only copy results, for pull queries and EMIT FINAL.
    let is_state =
        |name: &&str| !name.is_empty() && !name.ends_with("-Last") && *name != "Suppress-store";
    words
        .flatten()
        .filter(is_state)
        .map(str::to_owned)
        .collect()
}
