//! `mainstem backup now`: asks the cluster for a restore point, and waits for it.
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure},
    output,
};
use backup::on_demand::{Request, Response};
use clap::Args;
use client::{
    Admin,
    admin::{DescribeConfigsOptions, Resource},
};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A failure that is reported sooner may be that of an earlier attempt.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(20);

/// Make a restore point at once, and wait until it is written.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem backup now
  mainstem backup now -b kafka-1:9092")]
pub(crate) struct Arguments {
    #[command(flatten)]
    cluster: ClusterArguments,
}

pub(super) async fn run(arguments: &Arguments) -> Result<(), Failure> {
    let admin = Admin::new(&arguments.cluster.connect().await?);
    let mut begun = Instant::now();
    let mut coordinator = current_coordinator(&admin);
    let mut request = Request::Start;

    loop {
        let response = ask(&admin, &coordinator, request).await;
        let present = current_coordinator(&admin);
        if present != coordinator && !matches!(response, Ok(Response::Written { .. })) {
            // The successor knows nothing of the request.
            (coordinator, request, begun) = (present, Request::Start, Instant::now());
            continue;
        }

        let problem = match response? {
            Response::Written { number, lacks } if lacks.is_empty() => {
                return output::say(&format!("restore point {number} is written"));
            }
            Response::Written { lacks, .. } => lacks,
            Response::Waiting { since_ms, failure }
                if failure.is_empty() || begun.elapsed() < FAILURE_TIMEOUT =>
            {
                request = Request::Poll { since_ms };
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            Response::Waiting { failure, .. } => format!("no restore point can be made: {failure}"),
        };
        return Err(Failure::new(Exit::Other, problem).next_step("run `mainstem doctor`"));
    }
}

/// The coordinator is the broker with the lowest id.
fn current_coordinator(admin: &Admin) -> String {
    let metadata = admin.cluster().metadata();
    let lowest = metadata.brokers.keys().next();
    lowest.map(ToString::to_string).unwrap_or_default()
}

async fn ask(admin: &Admin, coordinator: &str, request: Request) -> Result<Response, Failure> {
    let options = DescribeConfigsOptions {
        names: Some(vec![request.to_string()]),
        ..Default::default()
    };
    let entries = admin
        .describe_configs(&[Resource::Broker(coordinator.to_owned())], &options)
        .await
        .only()?;

    let response = entries
        .iter()
        .find_map(|entry| Response::parse(entry.value.as_deref()?));
    response.ok_or_else(|| {
        Failure::new(Exit::Other, format!("broker {coordinator} makes no restore point on request"))
            .next_step("give the brokers this release and mainstem.backup.url; with ACLs, you need ClusterAction on the cluster")
    })
}
