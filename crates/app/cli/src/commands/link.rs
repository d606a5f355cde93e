use crate::{
    failure::{Exit, Failure},
    scripts,
};
use clap::Args;
use std::{
    env,
    io::{self, Write},
    path::PathBuf,
};

/// Create links to this program under the names of Kafka's tools.
///
/// Each tool gets two links, such as kafka-topics and kafka-topics.sh.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem link-kafka-tools ~/.local/bin
  mainstem kafka-topics --bootstrap-server localhost:9092 --list")]
pub(crate) struct Arguments {
    /// Directory for the links. It is created if it does not exist.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let program = env::current_exe().map_err(|error| {
        Failure::new(
            Exit::Other,
            format!("cannot find the path of this program: {error}"),
        )
    })?;
    let links =
        kafka_tools::link(&program, &arguments.folder, &scripts::NAMES).map_err(|error| {
            Failure::new(
                Exit::Other,
                format!(
                    "cannot create links in {}: {error}",
                    arguments.folder.display()
                ),
            )
            .next_step("choose another directory")
        })?;

    let mut out = io::stdout().lock();
    for link in links {
        writeln!(out, "{}", link.display())?;
    }
    Ok(())
}
