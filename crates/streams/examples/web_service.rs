//! A web service that keeps the balance of each account. Each instance takes writes and answers for all accounts.
//!
//! ```text
//! mainstem topic create payments --partitions 12
//! cargo run -p mainstem-streams --example web_service -- --listen 127.0.0.1:7001 --state state-1 &
//! cargo run -p mainstem-streams --example web_service -- --listen 127.0.0.1:7002 --state state-2 &
//!
//! curl localhost:7001/accounts/ann/payments --json 250
//! curl localhost:7002/accounts/ann
//! curl 'localhost:7002/accounts/ann?max_lag=100'
//! curl 'localhost:7002/accounts?prefix=a&limit=10'
//! curl localhost:7001/health
//! curl localhost:7001/metrics
//! ```
//!
//! Each instance has a standby of the other's tasks. When one is killed, reads with `max_lag` go on at once, and all others
//! after the session timeout.

use axum::{
    Json, Router,
    extract::{Path, Query, State as Service},
    http::StatusCode,
    routing::{get, post},
};
use clap::Parser;
use client::{Cluster, Producer, producer};
use mainstem_streams::{
    Application, Config, Error, Guarantee, Handle, Health, Host, QueryError, QueryStore, Settings,
    State, StoreEntry, Topology,
    prelude::*,
    serde::{I64, Str},
    shutdown_signal,
};
use serde::{Deserialize, Serialize};
use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};
use tokio::net::TcpListener;

const PAYMENTS: &str = "payments";
/// How many accounts a response lists at most.
const MAX_LIMIT: usize = 1000;

#[derive(Debug, Parser)]
pub struct Options {
    /// Comma-separated addresses of brokers.
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:9092")]
    bootstrap_server: String,
    /// Where this instance listens.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7001")]
    listen: SocketAddr,
    /// Where the other instances reach this one, if not at `--listen`.
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<Host>,
    /// A folder for the balances, one for each instance.
    #[arg(long, value_name = "FOLDER")]
    state: PathBuf,
    /// After so many milliseconds of silence, others take over the work of an instance.
    #[arg(long, value_name = "MS", default_value_t = 10_000)]
    session_timeout: u64,
    /// Counts no payment twice after a crash.
    #[arg(long)]
    exactly_once: bool,
}

/// What the request handlers use.
#[derive(Clone)]
struct Bank {
    instance: Handle,
    balances: QueryStore<String, i64>,
    producer: Arc<Producer>,
}

#[derive(Serialize)]
struct Balance {
    account: String,
    cents: i64,
    /// Set if a standby has answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag: Option<u64>,
}

impl From<StoreEntry<String, i64>> for Balance {
    fn from(entry: StoreEntry<String, i64>) -> Self {
        Self {
            account: entry.key,
            cents: entry.value,
            lag: entry.lag,
        }
    }
}

#[derive(Deserialize)]
struct Read {
    /// Accepts the answer of a standby that lacks at most this many changes.
    max_lag: Option<u64>,
    #[serde(default)]
    prefix: String,
    limit: Option<usize>,
}

type Response<T> = Result<T, (StatusCode, String)>;

fn topology() -> Result<Topology, Error> {
    let builder = StreamsBuilder::new();
    builder
        .stream(PAYMENTS, Consumed::with(Str, I64))
        .group_by_key(Grouped::with(Str, I64))
        .aggregate(
            || 0,
            |_, cents, balance: i64| balance.saturating_add(*cents),
            Materialized::named("balances").values(I64),
        );
    builder.build()
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    run(Options::parse()).await
}

pub async fn run(options: Options) -> anyhow::Result<()> {
    telemetry::start_logging(&telemetry::LogOptions::default())?;
    let listener = TcpListener::bind(options.listen).await?;
    let mut settings = Settings::new(Config {
        guarantee: if options.exactly_once {
            Guarantee::ExactlyOnce
        } else {
            Guarantee::AtLeastOnce
        },
        commit_interval: Some(Duration::from_millis(100)),
        host: Some(
            options
                .advertise
                .unwrap_or(listener.local_addr()?.to_string().parse()?),
        ),
        state: State::on_disk(options.state, 256 << 20)?,
        session_timeout: Duration::from_millis(options.session_timeout),
        ..Config::new("bank", &options.bootstrap_server)?
    });
    settings.apply([("num.standby.replicas", "1")])?;
    let cluster = Cluster::connect(&options.bootstrap_server).await?;
    let application = Application::start_with(&topology()?, settings).await?;

    let mut queries = application.queries().with_timeout(Duration::from_secs(5));
    if let Ok(secret) = std::env::var("QUERY_SECRET") {
        queries = queries.with_secret(&secret);
    }
    let bank = Bank {
        instance: application.handle(),
        balances: queries.store("balances", Str, I64)?,
        producer: Arc::new(Producer::new(&cluster, producer::Config::default())),
    };
    let router = Router::new()
        .route("/accounts", get(list))
        .route("/accounts/{account}", get(balance))
        .route("/accounts/{account}/payments", post(pay))
        .route("/health", get(health))
        .route("/metrics", get(metrics))
        .merge(queries.router())
        .with_state(bank);

    // The server ends after the instance, whether a signal has stopped that or it has failed.
    let instance = application.handle();
    let server = axum::serve(listener, router)
        .with_graceful_shutdown(async move { drop(instance.wait().await) });
    let (outcome, served) = tokio::join!(application.run_until(shutdown_signal()), server);
    served?;
    Ok(outcome?)
}

/// Responds when the cluster has the payment. The balance shows it after the next commit.
async fn pay(
    Service(bank): Service<Bank>,
    Path(account): Path<String>,
    Json(cents): Json<i64>,
) -> Response<StatusCode> {
    let (key, value) = (account.as_bytes(), &cents.to_be_bytes());
    let payment = producer::Record {
        topic: PAYMENTS,
        key: Some(key),
        value: Some(value),
        ..Default::default()
    };
    let unavailable = |error: client::Error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string());
    bank.producer
        .send(payment)
        .await
        .map_err(unavailable)?
        .wait()
        .await
        .map_err(unavailable)?;
    Ok(StatusCode::ACCEPTED)
}

async fn balance(
    Service(bank): Service<Bank>,
    Path(account): Path<String>,
    Query(read): Query<Read>,
) -> Response<Json<Balance>> {
    match bank
        .balances(&read)
        .key(&account)
        .next()
        .await
        .map_err(failed)?
    {
        Some(entry) => Ok(Json(entry.into())),
        None => Err((
            StatusCode::NOT_FOUND,
            format!("there is no account `{account}`"),
        )),
    }
}

async fn list(
    Service(bank): Service<Bank>,
    Query(read): Query<Read>,
) -> Response<Json<Vec<Balance>>> {
    let limit = read.limit.unwrap_or(MAX_LIMIT).min(MAX_LIMIT);
    let entries = bank
        .balances(&read)
        .prefix(&read.prefix)
        .take(limit)
        .await
        .map_err(failed)?;
    Ok(Json(entries.into_iter().map(Balance::from).collect()))
}

/// For a readiness probe. An instance that restores or rebalances still answers, with the help of the others.
async fn health(Service(bank): Service<Bank>) -> (StatusCode, String) {
    let health = bank.instance.health();
    let is_ready = matches!(
        health,
        Health::Running | Health::Restoring | Health::Rebalancing
    );
    (
        if is_ready {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        },
        health.to_string(),
    )
}

async fn metrics(Service(bank): Service<Bank>) -> String {
    bank.instance.metrics()
}

impl Bank {
    fn balances(&self, read: &Read) -> QueryStore<String, i64> {
        match read.max_lag {
            Some(max_lag) => self.balances.clone().with_standbys(max_lag),
            None => self.balances.clone(),
        }
    }
}

#[allow(clippy::needless_pass_by_value, reason = "it is given to `map_err`")]
fn failed(error: QueryError) -> (StatusCode, String) {
    let status = if error.is_retriable() {
        StatusCode::SERVICE_UNAVAILABLE
    } else {
        StatusCode::INTERNAL_SERVER_ERROR
    };
    (status, error.to_string())
}
