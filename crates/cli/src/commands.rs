pub(crate) mod acl;
pub(crate) mod cluster;
pub(crate) mod completion;
pub(crate) mod config;
pub(crate) mod connect;
pub(crate) mod console;
pub(crate) mod consume;
pub(crate) mod container;
pub(crate) mod dev;
pub(crate) mod doctor;
pub(crate) mod dump;
pub(crate) mod group;
pub(crate) mod link;
pub(crate) mod log_dirs;
pub(crate) mod mirror;
pub(crate) mod perf;
pub(crate) mod produce;
pub(crate) mod profile;
pub(crate) mod quota;
pub(crate) mod registry;
mod rest;
mod retried;
mod roles;
pub(crate) mod schema;
pub(crate) mod security;
pub(crate) mod server;
pub(crate) mod sql;
pub(crate) mod storage;
pub(crate) mod streams;
pub(crate) mod token;
pub(crate) mod top;
pub(crate) mod topic;
pub(crate) mod txn;
pub(crate) mod user;

use crate::{
    args::Command,
    failure::{Exit, Failure},
    output,
};
use client::{Error, admin::Each};
use std::pin::Pin;
use tokio::runtime::{Builder, Runtime};

pub(crate) fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Dev(arguments) => dev::run(&arguments),
        Command::Server(arguments) => server::run(arguments),
        Command::Container(arguments) => container::run(&arguments),
        Command::Topic(command) => block_on(topic::run(command)),
        Command::Produce(arguments) => block_on(produce::run(arguments)),
        Command::Consume(arguments) => block_on(consume::run(arguments)),
        Command::Group(command) => block_on(group::run(command)),
        Command::Config(command) => block_on(config::run(command)),
        Command::Cluster(command) => block_on(cluster::run(command)),
        Command::Quorum(command) => block_on(cluster::run_quorum(command)),
        Command::LogDirs(command) => block_on(log_dirs::run(command)),
        Command::Registry(command) => registry::run(command),
        Command::Schema(command) => schema::run(command),
        Command::Console(arguments) => console::run(&arguments),
        Command::Connect(command) => connect::run(command),
        Command::Mirror(arguments) => mirror::run(arguments),
        Command::Sql(arguments) => sql::run(arguments),
        Command::Streams(command) => block_on(streams::run(command)),
        Command::Txn(command) => block_on(txn::run(command)),
        Command::Security(command) => security::run(command),
        Command::User(command) => block_on(user::run(command)),
        Command::Acl(command) => block_on(acl::run(command)),
        Command::Quota(command) => block_on(quota::run(command)),
        Command::Token(command) => block_on(token::run(command)),
        Command::Storage(command) => storage::run(command),
        Command::Dump(arguments) => dump::run(&arguments),
        Command::Perf(command) => block_on(perf::run(command)),
        Command::Top(arguments) => block_on(top::run(arguments)),
        Command::Doctor(arguments) => block_on(doctor::run(arguments)),
        Command::Profile(command) => profile::run(command),
        Command::Completion(arguments) => completion::run(&arguments),
        Command::LinkKafkaTools(arguments) => link::run(&arguments),
        Command::Version => output::say(concat!("mainstem ", env!("CARGO_PKG_VERSION"))),
    }
}

/// Descriptions of several resources, such as the topics of `topic describe`. Those that exist are printed even if others do
/// not.
struct Descriptions<T> {
    documents: Vec<T>,
    failures: Vec<Failure>,
}

impl<T> Default for Descriptions<T> {
    fn default() -> Self {
        Self { documents: Vec::new(), failures: Vec::new() }
    }
}

impl<T: output::Document> Descriptions<T> {
    fn add(&mut self, result: Result<T, Failure>) {
        match result {
            Ok(document) => self.documents.push(document),
            Err(failure) => self.failures.push(failure),
        }
    }

    /// Prints the documents and all failures. The exit code is that of the first failure.
    fn show(self, format: output::Format) -> Result<(), Failure> {
        if !self.documents.is_empty() {
            output::describe_all(format, &self.documents)?;
        }
        let mut failures = self.failures.into_iter();
        let Some(first) = failures.next() else { return Ok(()) };
        failures.for_each(|failure| note!("{}", failure.line()));
        Err(first)
    }
}

/// Prints the result for each key, in the words of `describe`. The exit code is that of the first failure.
fn print_each<K, V>(
    results: Each<K, V>,
    describe: impl Fn(&K, Result<V, Error>) -> Result<String, Failure>,
) -> Result<(), Failure> {
    let mut first = None;
    for (key, result) in results {
        match describe(&key, result) {
            Ok(line) => output::say(&line)?,
            Err(failure) if first.is_none() => first = Some(failure),
            Err(failure) => note!("{}", failure.line()),
        }
    }
    first.map_or(Ok(()), Err)
}

/// Runs a command on one thread, which is enough for its few connections.
pub(crate) fn block_on(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    block_on_boxed(Box::pin(command))
}

/// Not generic, so that the runtime's code is compiled once for all commands.
fn block_on_boxed(command: Pin<Box<dyn Future<Output = Result<(), Failure>> + '_>>) -> Result<(), Failure> {
    let runtime = runtime()?;
    let result = runtime.block_on(async {
        match command.await {
            Err(failure) => Err(failure.with_suggestion().await),
            done => done,
        }
    });
    // Does not wait for a thread that is still reading standard input.
    runtime.shutdown_background();
    result
}

/// Returns a runtime on the current thread.
pub(crate) fn runtime() -> Result<Runtime, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::new(Exit::Other, format!("cannot start the runtime: {error}")))
}
