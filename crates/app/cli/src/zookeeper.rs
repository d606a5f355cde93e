//! Makes one cluster from the files and commands of the years when Kafka needed ZooKeeper.
//!
//! [`controller`] turns `zookeeper.properties` into the settings of a controller, and [`broker`]
//! lets a broker with `zookeeper.connect` join it. The result is an ordinary cluster with separate
//! controllers. Not here: ZooKeeper's protocol, and its data.
pub(crate) mod broker;
pub(crate) mod controller;
pub(crate) mod plan;
mod shipped;

use crate::failure::Failure;
use config::Properties;
use inspect::zookeeper::Ensemble;
use std::time::Duration;

/// The name of the controllers' listener. Files of that time can use `CONTROLLER` for another one.
const LISTENER: &str = "ZOOKEEPER";
const CONNECT: &str = "zookeeper.connect";
const COMPATIBILITY: &str = "mainstem.zookeeper.compatibility";
/// A controller's node id is this plus its `myid`, because ZooKeeper and brokers counted apart.
const FIRST_CONTROLLER_ID: i32 = 1_000_000;

/// What the folders of a broker hold.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Content {
    Empty,
    /// The mark of a broker that has joined with this id.
    Joined {
        id: String,
    },
    /// Data without that mark.
    OwnCluster,
}

fn set(settings: &mut Properties, key: &str, value: impl Into<String>) {
    settings.insert(key.to_owned(), value.into());
}

/// Asks the controllers for the brokers, if a registry has only the address of ZooKeeper.
pub(crate) fn find_brokers_of_registry(settings: &mut Properties) -> Result<(), Failure> {
    const BROKERS: &str = "kafkastore.bootstrap.servers";
    const ZOOKEEPER: &str = "kafkastore.connection.url";
    const TIMEOUT: Duration = Duration::from_secs(40);

    if !settings.contains_key(BROKERS)
        && let Some(ensemble) = settings.get(ZOOKEEPER).and_then(|url| Ensemble::parse(url))
        && let Some(found) = search(ensemble.find_brokers(TIMEOUT))?
    {
        settings.insert(BROKERS.to_owned(), found.bootstrap_servers());
        // Otherwise the registry would warn that the setting has had no effect.
        settings.remove(ZOOKEEPER);
    }
    Ok(())
}

/// Runs a search for controllers before the runtime of the server exists.
pub(crate) fn search<T>(search: impl Future<Output = T>) -> Result<T, Failure> {
    let runtime = crate::runtime::current_thread()?;
    let found = runtime.block_on(Box::pin(search));
    // The lookup of a name may still be running.
    runtime.shutdown_background();
    Ok(found)
}
