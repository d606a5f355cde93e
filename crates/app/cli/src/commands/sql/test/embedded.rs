//! Gives a test a broker, a schema registry and a SQL server of its own.
use crate::{
    commands::{
        dev::{DataDir, server_config},
        server::embedded::Neighbours,
    },
    failure::{Exit, Failure},
};
use ksql::tester::ScriptTest;
use node::{Listener, Node, broker, registry};
use std::{
    net::{Ipv4Addr, SocketAddr},
    path::Path,
};

/// The inner error says what is not as expected.
pub(super) fn run(test: &ScriptTest, folder: &Path) -> Result<Result<(), String>, Failure> {
    let directory = DataDir::temporary()?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_stack_size(8 << 20)
        .enable_all()
        .build()
        .map_err(|error| Failure::new(Exit::Other, format!("cannot start threads: {error}")))?;

    runtime.block_on(Box::pin(async {
        let mut node = Node::default();
        let server = Box::pin(start(&mut node, directory.path())).await?;
        let result = server.run_test(test, folder).await;

        server.stop_queries().await;
        node.stop().await?;
        Ok(result)
    }))
}

async fn start(node: &mut Node, directory: &Path) -> Result<sql::server::Server, Failure> {
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let settings = [
        ("listeners", format!("PLAINTEXT://{any_port}")),
        ("mainstem.admin.listener", any_port.to_string()),
        ("offsets.topic.num.partitions", "1".to_owned()),
        ("transaction.state.log.num.partitions", "1".to_owned()),
    ];
    let config = server_config(
        directory,
        true,
        settings.map(|(key, value)| (key.to_owned(), value)).into(),
    )?;
    let kafka = node.add(broker::start(broker::Settings::review(config)?).await?);

    let listener = Listener::bind(registry::NAME, any_port)?;
    let registry = node.add(registry::start(
        registry::Settings::embedded(kafka.to_string())?,
        listener,
    )?);
    node.ready().await?;

    let neighbours = Neighbours {
        kafka: kafka.to_string(),
        registry: Some(registry),
        connect: None,
        sql: None,
    };
    let settings = node::sql::Settings::review(neighbours.settings_of_sql(directory))?;
    Ok(node::sql::open(settings, node::sql::Mode::Interactive).await?)
}
