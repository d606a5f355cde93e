//! Settings from the time of ZooKeeper. One broker needs none, but several find each other only
//! through it.
use super::variables::Variables;
use crate::failure::{Exit, Failure};
use config::Properties;

const OLD_AUTHORIZERS: [&str; 2] = [
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const OFFSETS_REPLICAS: &str = "offsets.topic.replication.factor";
const ADD_VOTERS: &str = "add the same line to each broker, with the id and the host name of all, and start them with \
     empty volumes: `KAFKA_CONTROLLER_QUORUM_VOTERS=1@HOST1:9099,2@HOST2:9099,...`";
/// Until the ACLs are loaded, only super users are served, and the controllers need each other to
/// load them.
const ADD_SUPER_USER: &str = "; with an authorizer, also add the brokers' principal to `KAFKA_SUPER_USERS`: without TLS \
     or SASL that is `User:ANONYMOUS`, which lets every client without a login pass the ACLs";

/// Replaces the values that only work with ZooKeeper.
pub(super) fn replace_values(variables: &mut Variables, settings: &mut Properties) {
    if let Some(class) = settings.get_mut("authorizer.class.name")
        && OLD_AUTHORIZERS.contains(&class.trim())
    {
        variables.warn(format!(
            "StandardAuthorizer replaces {class}; ACLs that are in ZooKeeper are not read"
        ));
        AUTHORIZER.clone_into(class);
    }
    // This value asks ZooKeeper for any id.
    settings.retain(|key, value| key != "broker.id" || value.trim() != "-1");
}

/// Refuses to found a cluster of one broker if there seem to be others. Clients would spread their
/// records over several clusters, and not notice. Call it before the listeners are completed.
pub(super) fn check_alone(
    variables: &mut Variables,
    settings: &Properties,
    is_bitnami: bool,
) -> Result<(), Failure> {
    let has = |key: &str| settings.contains_key(key);
    if !has("zookeeper.connect") || has("process.roles") || has("controller.quorum.voters") {
        return Ok(());
    }

    let Some(sign) = sign_of_others(settings, is_bitnami) else {
        variables.warn(format!(
            "without ZooKeeper, this broker is a cluster by itself; if there are others, \
             {ADD_VOTERS}"
        ));
        return Ok(());
    };

    let what = format!(
        "this seems to be one of several brokers that find each other through ZooKeeper, because \
         {sign}"
    );
    let super_user = if has("authorizer.class.name") {
        ADD_SUPER_USER
    } else {
        ""
    };
    let next_step = format!(
        "{ADD_VOTERS}{super_user}; if it is the only broker, add \
         `KAFKA_PROCESS_ROLES=broker,controller`"
    );
    Err(Failure::new(Exit::Usage, what).next_step(next_step))
}

fn sign_of_others(settings: &Properties, is_bitnami: bool) -> Option<String> {
    for key in [
        OFFSETS_REPLICAS,
        "default.replication.factor",
        "min.insync.replicas",
        "broker.id",
    ] {
        if let Some(Ok(number @ 2..)) = settings.get(key).map(|value| value.trim().parse::<i32>()) {
            return Some(format!("`{key}` is {number}"));
        }
    }
    // Confluent's image leaves Kafka's default, so the files for one broker must change it.
    let is_confluent = !is_bitnami && settings.contains_key("advertised.listeners");
    (is_confluent && settings.contains_key("broker.id") && !settings.contains_key(OFFSETS_REPLICAS))
        .then(|| format!("`{OFFSETS_REPLICAS}` has its default of 3"))
}
