//! Calls the command that the arguments name.
use crate::{
    args::Command,
    commands::{
        acl, cluster, completion, config, connect, console, consume, dev, doctor, dump, group, link,
        log_dirs, mirror, perf, produce, profile, quota, registry, schema, security, server, sql, storage,
        streams, token, top, topic, txn, user,
    },
    failure::Failure,
    output,
    runtime::block_on,
};

pub(crate) fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Dev(arguments) => dev::run(&arguments),
        Command::Server(arguments) => server::run(arguments),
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
