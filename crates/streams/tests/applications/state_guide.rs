//! The lines of Rust in `docs/streams/state.md` and `docs/streams/queries.md`.

#![allow(dead_code, reason = "these need a cluster, so they are only compiled")]

use axum::{Router, routing::get};
use mainstem_streams::{
    Application, Config, Error, Queries, QueryStore, Settings, State, Topology,
    serde::{I64, Str},
};
use std::time::Duration;
use tokio::net::TcpListener;

type Outcome = Result<(), Box<dyn std::error::Error>>;

async fn state_on_disk_with_a_standby(topology: Topology) -> Outcome {
    let state = State::on_disk("state", 512 << 20)?;
    let config = Config {
        state,
        ..Config::new("words", "localhost:9092")?
    };
    let mut settings = Settings::new(config);
    settings.apply([("num.standby.replicas", "1")])?;
    let application = Application::start_with(&topology, settings).await?;
    for (task, lag) in application.standby_tasks() {
        println!("the standby of {task} lacks {lag:?} records");
    }
    Ok(())
}

async fn first_query(topology: Topology) -> Outcome {
    let config = Config {
        host: Some("localhost:7001".parse()?),
        ..Config::new("words", "localhost:9092")?
    };
    let application = Application::start(&topology, config).await?;
    let queries = application.queries();
    let _server = queries.serve().await?;

    let counts = queries.store("counts", Str, I64)?;
    println!("{:?}", counts.get(&"kafka".to_owned()).await?);
    Ok(())
}

async fn ranges(counts: QueryStore<String, i64>) -> Outcome {
    let mut words = counts.prefix("ka");
    while let Some(entry) = words.next().await? {
        println!("{}: {}", entry.key, entry.value);
    }
    let last_ten = counts
        .range("a".to_owned().."n".to_owned())
        .descending()
        .take(10)
        .await?;
    drop(last_ten);
    Ok(())
}

async fn times(queries: Queries, now: i64) -> Outcome {
    let clicks = queries.store("clicks-per-minute", Str, I64)?;
    for window in clicks
        .key(&"ann".to_owned())
        .times(now - 3_600_000..)
        .take(60)
        .await?
    {
        println!("{} clicks from {:?}", window.value, window.start);
    }
    let prices = queries.store("prices", Str, I64)?;
    let yesterday = prices.get_at(&"tea".to_owned(), now - 86_400_000).await?;
    println!("{yesterday:?}");
    Ok(())
}

async fn standbys(counts: QueryStore<String, i64>) -> Outcome {
    let counts = counts.with_standbys(1000);
    if let Some(entry) = counts.key(&"kafka".to_owned()).next().await? {
        println!(
            "{}, from a replica that lacks {} records",
            entry.value,
            entry.lag.unwrap_or(0)
        );
    }
    Ok(())
}

async fn own_router(application: Application, secret: String) -> Outcome {
    let queries = application
        .queries()
        .with_secret(&secret)
        .with_timeout(Duration::from_secs(5));
    let router = Router::new()
        .route("/", get(async || "hello"))
        .merge(queries.router());
    axum::serve(TcpListener::bind("127.0.0.1:7001").await?, router).await?;
    Ok(())
}

fn without_routing(application: &Application) -> Outcome {
    let counts = application.store("counts", Str, I64)?;
    match counts.get(&"kafka".to_owned()) {
        Err(Error::Elsewhere {
            host: Some(host), ..
        }) => println!("ask {host}"),
        count => println!("{:?}", count?),
    }
    Ok(())
}

#[test]
fn the_lines_of_the_pages_are_compiled() {
    let lines =
        |text: &str| -> String { text.lines().flat_map(|line| [line.trim(), "\n"]).collect() };
    let compiled = lines(include_str!("state_guide.rs"));
    for page in [
        include_str!("../../../../docs/streams/state.md"),
        include_str!("../../../../docs/streams/queries.md"),
    ] {
        let blocks: Vec<&str> = page
            .split("```rust\n")
            .skip(1)
            .filter_map(|rest| rest.split("```").next())
            .collect();
        assert!(!blocks.is_empty());
        for block in blocks {
            assert!(compiled.contains(&lines(block)), "not compiled:\n{block}");
        }
    }
}
