//! `mainstem schema`: the schemas in a registry.
mod change;
mod compare;
mod copy;
mod diff;
pub(crate) mod files;
mod show;

use super::rest::LoginArguments;
use crate::{
    cluster::ClusterArguments,
    completion,
    failure::Failure,
    output::OutputArguments,
    schema_registry::{Api, Settings},
};
use clap::{Args, Subcommand};
use clap_complete::engine::ArgValueCompleter;
use files::FileArguments;
use std::path::PathBuf;

/// List, register, check and compare the schemas in a schema registry.
///
/// The schemas of a topic's values are usually under the subject TOPIC-value.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem schema register orders-value order.avsc
  mainstem schema check orders-value order.avsc
  mainstem schema list
  mainstem schema get orders-value > order.avsc")]
pub(crate) enum Command {
    /// List the subjects, or the versions of some.
    #[command(before_help = "Examples:
  mainstem schema list
  mainstem schema list orders-value           # its versions
  mainstem schema list --deleted -o json")]
    List(List),
    /// Print a schema.
    #[command(
        aliases = ["describe", "show"],
        before_help = "Examples:
  mainstem schema get orders-value > order.avsc
  mainstem schema get orders-value --version 2
  mainstem schema get --id 17 -o json         # with its references"
    )]
    Get(Get),
    /// Register a schema as the next version of a subject.
    ///
    /// Files that it imports are registered first, each under its name in the import. A schema that
    /// the subject has already gets no new version.
    #[command(
        aliases = ["create", "add"],
        before_help = "Examples:
  mainstem schema register orders-value order.avsc
  mainstem schema register orders-value shop/order.proto -I .
  mainstem schema register a-value a.avsc --reference shop.Address=address:1"
    )]
    Register(Register),
    /// Check whether a subject would accept a schema.
    ///
    /// Nothing is registered. The exit code is 1 if the schema is not compatible.
    #[command(before_help = "Examples:
  mainstem schema check orders-value order.avsc")]
    Check(Register),
    /// Show how two versions of a subject differ, and which can read the other's records.
    #[command(before_help = "Examples:
  mainstem schema diff orders-value              # the last two versions
  mainstem schema diff orders-value 1 3
  mainstem schema diff orders-value order.avsc   # the latest and a file")]
    Diff(Diff),
    /// Show or set the compatibility level of a subject or of the registry.
    #[command(before_help = "Examples:
  mainstem schema compatibility
  mainstem schema compatibility orders-value --set FULL_TRANSITIVE")]
    Compatibility(Compatibility),
    /// Delete subjects, or one version of them.
    ///
    /// Records with a deleted schema can still be read, unless it is deleted with --permanent.
    #[command(before_help = "Examples:
  mainstem schema delete orders-value --version 3
  mainstem schema delete orders-value --permanent --yes")]
    Delete(Delete),
    /// Compare all subjects, versions, ids and settings of two registries.
    ///
    /// The exit code is 1 if they differ.
    #[command(before_help = "Examples:
  mainstem schema compare http://old:8081 http://new:8081")]
    Compare(Compare),
    /// Copy all subjects of the first registry to the second, with their ids and versions.
    ///
    /// Use it for a hosted registry, whose topic no mirror can read. A second run copies what is
    /// new. It stops at an id or a version that has another schema in the second registry.
    #[command(before_help = "Examples:
  mainstem schema copy https://KEY:SECRET@old.example.com http://new:8081")]
    Copy(Compare),
}

#[derive(Debug, Args)]
struct RegistryArguments {
    /// URL of the schema registry. Default: `$MAINSTEM_REGISTRY_URL`, then `schema.registry.url` of
    /// the profile, then the registry of the cluster.
    #[arg(long, alias = "url", value_name = "URL")]
    registry: Option<String>,
    #[command(flatten)]
    access: AccessArguments,
}

#[derive(Debug, Args)]
struct AccessArguments {
    #[command(flatten)]
    login: LoginArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

impl AccessArguments {
    fn settings(&self, url: Option<&str>) -> Result<Settings, Failure> {
        let mut settings = Settings::new(url, &self.cluster)?;
        settings.extend(self.login.registry_properties()?);
        Ok(settings)
    }
}

impl RegistryArguments {
    fn api(&self) -> Result<Api, Failure> {
        self.access
            .settings(self.registry.as_deref())?
            .find(&self.access.cluster)
    }
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Subjects whose versions to list. Default: the latest version of every subject.
    #[arg(value_name = "SUBJECT", add = ArgValueCompleter::new(completion::subjects))]
    subjects: Vec<String>,
    /// Include what has been deleted, but not permanently.
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Get {
    /// Subject of the schema.
    #[arg(required_unless_present = "id", add = ArgValueCompleter::new(completion::subjects))]
    subject: Option<String>,
    /// Version of the subject: a number, or `latest`.
    #[arg(long, value_name = "N", default_value = "latest", value_parser = version)]
    version: String,
    /// Id or GUID of the schema, as records have it.
    #[arg(long, value_name = "ID", conflicts_with_all = ["subject", "version"])]
    id: Option<String>,
    /// Also look among the versions that have been deleted, but not permanently.
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Register {
    /// Subject of the schema.
    #[arg(add = ArgValueCompleter::new(completion::subjects))]
    subject: String,
    /// File with the schema, or `-` for standard input.
    file: PathBuf,
    #[command(flatten)]
    reading: FileArguments,
    /// Use the normalised form of the schema, in which spelling and order do not count.
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Diff {
    /// Subject of the schemas.
    #[arg(add = ArgValueCompleter::new(completion::subjects))]
    subject: String,
    /// The old and the new schema, each a version or a file. One version is compared with the
    /// latest, and one file is the new schema.
    #[arg(value_name = "VERSION|FILE", num_args = 0..=2)]
    sides: Vec<String>,
    #[command(flatten)]
    reading: FileArguments,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    registry: RegistryArguments,
}

const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

#[derive(Debug, Args)]
pub(crate) struct Compatibility {
    /// Subject. Default: the level of all subjects that have none of their own.
    #[arg(add = ArgValueCompleter::new(completion::subjects))]
    subject: Option<String>,
    /// New level.
    #[arg(long, value_name = "LEVEL", value_parser = LEVELS, ignore_case = true)]
    set: Option<String>,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Subjects to delete.
    #[arg(required = true, value_name = "SUBJECT", add = ArgValueCompleter::new(completion::subjects))]
    subjects: Vec<String>,
    /// Delete only this version: a number, or `latest`.
    #[arg(long, value_name = "N", value_parser = version)]
    version: Option<String>,
    /// Delete for good. Records with these schemas can no longer be read, unless another subject
    /// has them.
    #[arg(long)]
    permanent: bool,
    /// Delete without asking.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Compare {
    /// URL of a registry. It may have a login of its own, as in `https://NAME:PASSWORD@HOST`.
    #[arg(value_name = "URL")]
    first: String,
    /// URL of the other registry.
    #[arg(value_name = "URL")]
    second: String,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    access: AccessArguments,
}

pub(crate) fn version(text: &str) -> Result<String, String> {
    match text.parse::<i32>() {
        Ok(number @ 1..) => Ok(number.to_string()),
        _ if text == "latest" => Ok(text.to_owned()),
        _ => Err("a version is a number from 1, or `latest`".to_owned()),
    }
}

pub(crate) fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::List(arguments) => show::list(&arguments),
        Command::Get(arguments) => show::get(&arguments),
        Command::Register(arguments) => change::register(&arguments),
        Command::Check(arguments) => change::check(&arguments),
        Command::Diff(arguments) => diff::run(&arguments),
        Command::Compatibility(arguments) => change::compatibility(&arguments),
        Command::Delete(arguments) => change::delete(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::Copy(arguments) => copy::run(&arguments),
    }
}
