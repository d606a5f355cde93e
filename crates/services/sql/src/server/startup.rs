//! Starts a server, either on its command topic or on a file of statements.
use super::{command_topic::CommandTopic, components::Components, registration, rollout};
use ksql::{
    headless::transition_topic, persistent::applications::Queries, request::script::needs_catalog,
    state::KsqlEngine,
};
use ksql_topology::topology::Host;
use sql_catalog::engine::{NewTopic, find_setting};
use sql_runtime::{
    cluster::{interface::ClusterError, kafka::await_brokers},
    commands::log::ServiceFile,
    context::environment::Environment,
    request::failure::Failure,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::Instant;

/// How long a start waits for enough brokers. A cluster that starts at the same time answers before
/// all of them have registered.
const BROKERS_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts to follow the command topic. The server is ready once it has applied all old commands.
pub(super) async fn start_interactive(
    environment: Environment,
    host: Arc<Host>,
    queries: Arc<dyn Queries>,
) -> Result<Components, ClusterError> {
    let topic = command_topic(&environment);
    follow_topic(environment, host, queries, topic, None).await
}

async fn follow_topic(
    environment: Environment,
    host: Arc<Host>,
    queries: Arc<dyn Queries>,
    topic: NewTopic,
    file: Option<ServiceFile>,
) -> Result<Components, ClusterError> {
    let cluster = Arc::clone(&environment.cluster);
    if let Some(admin) = cluster.client().map(client::Admin::new) {
        let own_topics = format!("_confluent-ksql-{}*", environment.service_id());
        admin.warn_of_missing_acl(&topic.name, &own_topics).await;
    }
    await_brokers(&*cluster, &topic, Instant::now() + BROKERS_TIMEOUT).await;
    cluster.create_topic(&topic).await?;

    let mut components =
        Components::new(environment, host, queries, Some(topic.name.clone())).await;
    let has_file = file.is_some();
    if let Some(file) = file {
        components.commands.file.get_or_init(|| file);
    }
    // A headless server applies its file only at its start, so it cannot start over.
    if let Some(client) = cluster.client().filter(|_| !has_file) {
        let commands = CommandTopic {
            follower: Arc::clone(&components.follower),
            environment: Arc::clone(&components.environment),
            cluster: client.clone(),
            topic,
        };
        tokio::spawn(Box::pin(commands.follow()));
    } else {
        let reader = cluster.read_new_topic(topic.name);
        tokio::spawn(Arc::clone(&components.follower).supervise_commands(reader));
    }

    if let Some(client) = cluster.client() {
        components.registration = Some(registration::start(&components, client.clone()));
        tokio::spawn(Box::pin(
            sql_statements::statements::database_sources::follow_sources(Arc::downgrade(
                &components.adhoc,
            )),
        ));
        sql_relations::upkeep::start(components.adhoc.relations(), &components.upkeep);
        let follower = Arc::downgrade(&components.follower);
        tokio::spawn(Box::pin(crate::server::grant_expiry::watch_grantees(
            follower.clone(),
        )));
        tokio::spawn(super::restores::stop_after_restore(
            client.clone(),
            follower,
        ));
    }
    tokio::spawn(Arc::clone(&components.follower).follow_queries());

    if components.services.log.is_created_at_start() {
        Box::pin(components.log_stream.set_up_processing_log()).await;
    }
    Ok(components)
}

/// Applies a script, and starts its queries.
pub(super) async fn start_headless(
    environment: Environment,
    host: Arc<Host>,
    queries: Arc<dyn Queries>,
    script: &str,
) -> Result<Components, Failure> {
    let cluster = Arc::clone(&environment.cluster);
    let catalog = NewTopic {
        name: format!(
            "_confluent-ksql-{}_headless_command_topic",
            environment.service_id()
        ),
        ..command_topic(&environment)
    };
    if queries.applications().is_some()
        && (needs_catalog(script) || has_commands(&environment, &catalog.name).await?)
    {
        let file = ServiceFile {
            script: script.to_owned(),
            has_failed: false.into(),
        };
        let mut components = Box::pin(follow_topic(
            environment,
            host,
            queries,
            catalog,
            Some(file),
        ))
        .await?;
        let deadline = Instant::now() + BROKERS_TIMEOUT;
        components.rollout = Some(Box::pin(rollout::start(&components, script, deadline)).await?);
        return Ok(components);
    }

    let transitions = NewTopic {
        name: transition_topic(&environment),
        ..command_topic(&environment)
    };
    let components = Components::new(environment, host, queries, None).await;
    components
        .engine
        .change(|engine| engine.ksql_mut().is_headless = true);

    let deadline = Instant::now() + BROKERS_TIMEOUT;
    Box::pin(components.log_stream.set_up_processing_log()).await;
    components.headless.apply(script, deadline).await?;

    let has_rebuilds = components
        .engine
        .current()
        .ksql()
        .rebuilds()
        .next()
        .is_some();
    if has_rebuilds {
        // The follower starts the queries once it knows how far the rebuilds are.
        await_brokers(&*cluster, &transitions, deadline).await;
        cluster.create_topic(&transitions).await?;
        components.commands.keep_transitions_in(&transitions.name);
        let reader = cluster.read_new_topic(transitions.name);
        tokio::spawn(Arc::clone(&components.follower).supervise_commands(reader));
    } else {
        components.follower.start_all();
        let next_offset = components.engine.current().next_offset();
        components.commands.mark_applied(next_offset);
    }
    tokio::spawn(Arc::clone(&components.follower).follow_queries());
    Ok(components)
}

/// A start that has failed can leave an empty catalog behind, which binds nobody.
async fn has_commands(environment: &Environment, topic: &str) -> Result<bool, Failure> {
    let exists = environment.cluster.topics().await?.contains_key(topic);
    let Some(client) = environment.cluster.client().filter(|_| exists) else {
        return Ok(false);
    };
    let found = sql_runtime::cluster::brokers::extent(client, topic)
        .await
        .map_err(Failure::internal)?;
    Ok(found.ends != [0])
}

fn command_topic(environment: &Environment) -> NewTopic {
    let setting = |name| find_setting(&environment.settings, name);

    // Every command is needed for ever.
    let mut configs = BTreeMap::from([
        ("cleanup.policy".to_owned(), "delete".to_owned()),
        ("retention.ms".to_owned(), "-1".to_owned()),
    ]);
    if let Some(count) = setting("ksql.internal.topic.min.insync.replicas") {
        configs.insert("min.insync.replicas".to_owned(), count.to_owned());
    }

    NewTopic {
        name: format!("_confluent-ksql-{}_command_topic", environment.service_id()),
        partitions: 1,
        replicas: setting("ksql.internal.topic.replicas").and_then(|count| count.parse().ok()),
        configs,
    }
}
