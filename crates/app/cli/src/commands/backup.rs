//! `mainstem backup`: makes, lists and checks restore points, and restores a topic from one.
mod history;
mod now;
mod restore_topic;

pub(super) use restore_topic::copy::Copier;

use super::{roles, server::server_config};
use crate::{
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row},
    text::key_value,
    times,
};
use backup::{Error, Point, Repository};
use clap::{Args, Subcommand};
use config::ServerConfig;
use host::Host;
use serde::Serialize;
use std::path::PathBuf;
use terminal::{byte_size, counted, with_causes};

/// Make, list or check restore points, or restore one topic.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem backup list --from s3://backups/kafka
  mainstem backup verify -c server.properties")]
pub(crate) enum Command {
    /// List restore points, the oldest first.
    #[command(before_help = "Examples:
  mainstem backup list --from s3://backups/kafka
  mainstem backup list -c server.properties -o json
  mainstem backup list -c server.properties --topic orders")]
    List {
        /// Show what each point has of this topic, and when it was deleted or created again.
        #[arg(long)]
        topic: Option<String>,
        #[command(flatten)]
        bucket: BucketArguments,
        #[command(flatten)]
        output: OutputArguments,
    },
    /// Download a restore point, and check every byte.
    ///
    /// Damaged objects are marked in the bucket, so that a running cluster uploads their records
    /// again.
    #[command(before_help = "Examples:
  mainstem backup verify --from s3://backups/kafka
  mainstem backup verify -c server.properties --at 24h")]
    Verify(PointArguments),
    Now(now::Arguments),
    RestoreTopic(restore_topic::Arguments),
}

#[derive(Debug, Args)]
pub(crate) struct BucketArguments {
    /// URL of the bucket. Default: `mainstem.backup.url` of the settings.
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Timeline of the restore points: `main`, or the name of a restored cluster.
    #[arg(long, value_name = "NAME", value_parser = backup::check_name)]
    timeline: Option<String>,
    #[command(flatten)]
    server: SettingsArguments,
}

#[derive(Debug, Args)]
pub(crate) struct SettingsArguments {
    /// Settings file of a server. Environment variables count as for `mainstem server`.
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Setting that wins over the file. Repeatable.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = key_value)]
    overrides: Vec<(String, String)>,
}

#[derive(Debug, Args)]
pub(crate) struct PointArguments {
    #[command(flatten)]
    pub(super) bucket: BucketArguments,
    /// Use the last point up to this time, such as 2026-11-22T10:00:00Z, or 2h for two hours ago.
    /// Default: the newest.
    #[arg(long, value_name = "TIME", value_parser = times::time, allow_hyphen_values = true)]
    at: Option<i64>,
    /// Use the point with this number.
    #[arg(long, value_name = "N", conflicts_with = "at")]
    point: Option<u64>,
}

#[derive(Serialize)]
struct PointRow {
    timeline: String,
    point: u64,
    time: String,
    time_ms: i64,
    cluster_id: String,
    topics: u64,
    partitions: u64,
    bytes: u64,
}

impl Row for PointRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TIMELINE", |row| row.timeline.clone()),
        Column::number("POINT", |row| row.point.to_string()),
        Column::text("TIME", |row| row.time.clone()),
        Column::number("TOPICS", |row| row.topics.to_string()),
        Column::number("PARTITIONS", |row| row.partitions.to_string()),
        Column::number("SIZE", |row| byte_size(row.bytes)),
        Column::text("CLUSTER", |row| row.cluster_id.clone()),
    ];

    fn name(&self) -> String {
        self.point.to_string()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let failure = |exit| Self::new(exit, with_causes(&error));
        match error {
            Error::NotFound(_) => failure(Exit::NotFound)
                .next_step("`mainstem backup list` shows the restore points of a URL"),
            Error::Refused(_) => failure(Exit::Usage),
            Error::Bucket(_) if error.is_refusal() => {
                failure(Exit::Authorisation).next_step("check the URL and the credentials")
            }
            Error::Bucket(_) => {
                failure(Exit::Connection).next_step("check the URL, and run the command again")
            }
            Error::Damaged(..) => failure(Exit::Other).next_step(
                "choose another point with --point; if the object has only records, \
                     `mainstem restore --skip-damaged` goes on without them",
            ),
            _ => failure(Exit::Other),
        }
    }
}

impl SettingsArguments {
    pub(super) fn settings(&self) -> Result<ServerConfig, Failure> {
        let file = self
            .config
            .as_deref()
            .map(roles::read_settings)
            .transpose()?;
        server_config(
            file.unwrap_or_default(),
            roles::environment(),
            self.overrides.clone(),
        )
    }
}

impl BucketArguments {
    pub(super) fn settings(&self) -> Result<ServerConfig, Failure> {
        self.server.settings()
    }

    /// Returns the chosen timeline, or else all.
    async fn timelines(&self, config: &ServerConfig) -> Result<Vec<Repository>, Failure> {
        let url = self.from.clone().or(config.backup().mainstem_backup_url);
        let url = url.ok_or_else(|| {
            Failure::new(Exit::Usage, "no bucket is named")
                .next_step("use --from URL, or -c with the settings of a broker")
        })?;
        Ok(Repository::find(&Host::default(), config, &url, self.timeline.as_deref()).await?)
    }
}

impl PointArguments {
    pub(super) async fn choose(
        &self,
        config: &ServerConfig,
    ) -> Result<(Repository, Point), Failure> {
        let [repository] = <[Repository; 1]>::try_from(self.bucket.timelines(config).await?)
            .map_err(|all| {
                let what = format!(
                    "the bucket has several timelines: {}",
                    output::joined(all.iter().map(Repository::timeline))
                );
                Failure::new(Exit::Usage, what).next_step(
                    "choose one with --timeline; `mainstem backup list` shows their points",
                )
            })?;

        let point = match self.point {
            Some(number) if repository.numbers().await?.contains(&number) => {
                repository.point(number).await?
            }
            Some(number) => {
                return Err(Error::NotFound(format!("there is no restore point {number}")).into());
            }
            None => repository.point_at(self.at).await?,
        };
        Ok((repository, point))
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::List {
            topic: Some(topic),
            bucket,
            output,
        } => output::list(
            output.format,
            &Box::pin(history::list(&bucket, &topic)).await?,
        ),
        Command::List { bucket, output, .. } => output::list(output.format, &list(&bucket).await?),
        Command::Verify(arguments) => verify(&arguments).await,
        Command::Now(arguments) => now::run(&arguments).await,
        Command::RestoreTopic(arguments) => Box::pin(restore_topic::run(&arguments)).await,
    }
}

async fn list(arguments: &BucketArguments) -> Result<Vec<PointRow>, Failure> {
    let mut rows = Vec::new();
    for repository in arguments.timelines(&arguments.settings()?).await? {
        for point in repository.points().await? {
            if let Some(lacks) = point.as_ref().ok().and_then(Point::describe_lacks) {
                note!("warning: {lacks}");
            }
            match point {
                Ok(Point {
                    number,
                    time_ms,
                    cluster_id,
                    topics,
                    partitions,
                    bytes,
                    ..
                }) => {
                    let timeline = repository.timeline().to_owned();
                    rows.push(PointRow {
                        timeline,
                        point: number,
                        time: time(time_ms),
                        time_ms,
                        cluster_id,
                        topics,
                        partitions,
                        bytes,
                    });
                }
                Err(error) => note!("warning: {error}"),
            }
        }
    }
    Ok(rows)
}

async fn verify(arguments: &PointArguments) -> Result<(), Failure> {
    let config = arguments.bucket.settings()?;
    let (repository, point) = arguments.choose(&config).await?;
    let found = repository.verify(&Host::default(), &config, &point).await?;
    if let Some(lacks) = Box::pin(repository.describe_lacks(&point)).await {
        note!("warning: {lacks}");
    }
    if found.is_empty() {
        let partitions = counted(point.partitions, "partition");
        let size = byte_size(point.bytes);
        return output::say(&format!(
            "{} is intact: {partitions}, {size} outside tiered storage",
            describe(&point)
        ));
    }

    for damage in &found {
        output::say(&damage.to_string())?;
        if let Some(object) = damage.object
            && let Err(error) = repository.mark_damaged(object).await
        {
            note!(
                "warning: the object was not marked, so later points will have the same damage: \
                 {error}"
            );
        }
    }

    let what = format!(
        "{} has {}",
        describe(&point),
        counted(found.len() as u64, "damaged place")
    );
    Err(Failure::new(Exit::Other, what).next_step(
        "if the cluster runs, verify its next point; else choose another, or restore with \
         --skip-damaged",
    ))
}

pub(super) fn describe(point: &Point) -> String {
    format!("point {} of {}", point.number, time(point.time_ms))
}

pub(super) fn time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms)
        .map_or_else(|_| ms.to_string(), |time| format!("{time:.3}"))
}
