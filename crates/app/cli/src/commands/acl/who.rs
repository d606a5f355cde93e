//! `mainstem acl who`: lists the readers of a topic's data.
use crate::{
    cluster::ClusterArguments,
    commands::platform::PlatformArguments,
    completion,
    failure::Failure,
    output::{self, Column, OutputArguments, Row},
};
use clap::Args;
use clap_complete::engine::ArgValueCompleter;
use inspect::health::{Part, Reader};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The topic, which need not exist.
    #[arg(value_parser = topic, add = ArgValueCompleter::new(completion::topics))]
    topic: String,
    /// Also judge this user of the directory, whom no ACL or grant names. Repeatable.
    #[arg(long, value_name = "USER", value_parser = super::principal)]
    include: Vec<String>,
    /// Also list the copies of those who can read the topic itself.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
    #[command(flatten)]
    platform: PlatformArguments,
}

fn topic(text: &str) -> Result<String, String> {
    let is_name = !text.is_empty()
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
    is_name
        .then(|| text.to_owned())
        .ok_or_else(|| "expected the name of one topic".to_owned())
}

impl Row for Reader {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("PRINCIPAL", |row| row.principal.clone()),
        Column::text("WAY", |row| row.way.to_owned()),
        Column::text("OBJECT", |row| row.object.clone()),
        Column::text("REASON", |row| row.reason.clone()),
    ];

    fn name(&self) -> String {
        self.principal.clone()
    }
}

pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    let parts = [Part::Connectors, Part::Queries];
    let platform = arguments
        .platform
        .find(&cluster, &arguments.cluster, &parts)
        .await?;

    let mut found = Box::pin(platform.readers_of(&arguments.topic, &arguments.include)).await?;
    if !arguments.all {
        found.shorten();
    }

    output::list(arguments.output.format, &Vec::from_iter(found.readers))?;
    for text in found.notes {
        note!("note: {text}");
    }
    Ok(())
}
