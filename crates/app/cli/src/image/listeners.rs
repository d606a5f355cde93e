//! Fills in the listeners that the images, or releases of Kafka with ZooKeeper, let people leave
//! out.
use super::variables::set_default;
use config::{Properties, ProtocolMap, SecurityProtocol, Value, Voters};

const ADVERTISED: &str = "advertised.listeners";
const PROTOCOLS: &str = "listener.security.protocol.map";
const CONTROLLER_NAMES: &str = "controller.listener.names";
const INTER_BROKER_NAME: &str = "inter.broker.listener.name";
const CONTROLLER: &str = "CONTROLLER";

/// Completes the settings about listeners. Bad values stay as they are, for the broker to refuse.
pub(super) fn complete(settings: &mut Properties, is_bitnami: bool) {
    settings.retain(|key, value| {
        !["listeners", ADVERTISED].contains(&key.as_str()) || !value.trim().is_empty()
    });
    replace_host_and_port(settings);
    derive_from_advertised(settings, is_bitnami);

    let names = names(settings);
    let has = |name: &str| names.iter().any(|own| own == name);
    if has(CONTROLLER) && !settings.contains_key("zookeeper.connect") {
        set_default(settings, CONTROLLER_NAMES, CONTROLLER);
    }

    // The default of Confluent's image for development.
    if has("PLAINTEXT_HOST") {
        set_default(
            settings,
            PROTOCOLS,
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
        );
    }

    // Bitnami's name for it.
    if has("INTERNAL")
        && !has("PLAINTEXT")
        && !settings.contains_key("security.inter.broker.protocol")
    {
        set_default(settings, INTER_BROKER_NAME, "INTERNAL");
    }

    add_controller_listener(settings);
    restore_names_in_keys(settings, &names);
}

/// Returns the name and the protocol of each listener that this node serves, or at which it reaches
/// the controllers.
pub(super) fn protocols(settings: &Properties) -> Vec<(String, SecurityProtocol)> {
    let map = protocol_map(settings);
    let names = names(settings)
        .into_iter()
        .chain(controller_names(settings));
    names
        .filter_map(|name| map.get(&name).map(|protocol| (name, protocol)))
        .collect()
}

pub(super) fn controller_names(settings: &Properties) -> Vec<String> {
    list(settings, CONTROLLER_NAMES)
        .map(str::to_ascii_uppercase)
        .collect()
}

pub(super) fn inter_broker_name(settings: &Properties) -> String {
    let name = settings
        .get(INTER_BROKER_NAME)
        .or_else(|| settings.get("security.inter.broker.protocol"));
    name.map_or("PLAINTEXT", |name| name.trim())
        .to_ascii_uppercase()
}

/// Returns the entries of a setting that is a list.
pub(super) fn list<'a>(
    settings: &'a Properties,
    key: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let text = settings.get(key).map_or("", String::as_str);
    text.split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
}

fn names(settings: &Properties) -> Vec<String> {
    let parts = list(settings, "listeners").filter_map(|listener| listener.split_once("://"));
    parts.map(|(name, _)| name.to_ascii_uppercase()).collect()
}

fn node_id(settings: &Properties) -> &str {
    settings
        .get("node.id")
        .or_else(|| settings.get("broker.id"))
        .map_or("1", |id| id.trim())
}

fn protocol_map(settings: &Properties) -> ProtocolMap {
    settings
        .get(PROTOCOLS)
        .and_then(|text| ProtocolMap::parse(text))
        .unwrap_or_default()
}

/// Turns the settings that Kafka 3 removed into listeners. Beside `advertised.listeners` they never
/// had an effect.
fn replace_host_and_port(settings: &mut Properties) {
    if settings.contains_key(ADVERTISED) {
        return;
    }
    let Some(host) = settings.remove("advertised.host.name") else {
        return;
    };
    let port = settings.remove("port").unwrap_or_else(|| "9092".to_owned());
    set_default(settings, "listeners", &format!("PLAINTEXT://:{port}"));
    let port = settings.remove("advertised.port").unwrap_or(port);
    set_default(settings, ADVERTISED, &format!("PLAINTEXT://{host}:{port}"));
}

/// Listens on the advertised ports, as Apache's and Confluent's images do.
///
/// Those need `process.roles` or `zookeeper.connect`. Elsewhere a single plaintext listener stays
/// on port 9092, because its advertised port is one that the container's engine maps to that.
fn derive_from_advertised(settings: &mut Properties, is_bitnami: bool) {
    let on_all_addresses =
        |listener: &str| match (listener.split_once("://"), listener.rsplit_once(':')) {
            (Some((name, _)), Some((_, port))) => format!("{name}://0.0.0.0:{port}"),
            _ => listener.to_owned(),
        };
    let listeners: Vec<String> = list(settings, ADVERTISED).map(on_all_addresses).collect();
    let has_mode =
        settings.contains_key("process.roles") || settings.contains_key("zookeeper.connect");
    match &listeners[..] {
        [] => {}
        [only] if only.starts_with("PLAINTEXT://") && (is_bitnami || !has_mode) => {}
        _ => set_default(settings, "listeners", &listeners.join(",")),
    }
}

/// Gives a voter a listener on its port in `controller.quorum.voters`, so that this one setting can
/// replace ZooKeeper. Brokers that protect their own traffic get no plaintext port in this way.
fn add_controller_listener(settings: &mut Properties) {
    let voters = settings
        .get("controller.quorum.voters")
        .and_then(|text| Voters::parse(text))
        .unwrap_or_default();
    let id = node_id(settings);
    let Some(own) = voters.0.iter().find(|voter| voter.id.0.to_string() == id) else {
        return;
    };

    let map = protocol_map(settings);
    let is_plaintext = map.get(&inter_broker_name(settings)) == Some(SecurityProtocol::Plaintext);
    if voters.0.len() == 1 || settings.contains_key(CONTROLLER_NAMES) || !is_plaintext {
        return;
    }

    let others = settings
        .get("listeners")
        .map_or("PLAINTEXT://:9092", String::as_str);
    settings.insert(
        "listeners".to_owned(),
        format!("{others},{CONTROLLER}://:{}", own.port),
    );
    set_default(settings, CONTROLLER_NAMES, CONTROLLER);

    if map.get(CONTROLLER).is_none() {
        let others = map.to_text().unwrap_or_default();
        settings.insert(
            PROTOCOLS.to_owned(),
            format!("{others},{CONTROLLER}:PLAINTEXT"),
        );
    }
}

/// Advertises the address that this node has among the initial controllers, each of which is
/// `ID@HOST:PORT:DIRECTORY`. Otherwise it would announce the container's host name, which changes
/// with each new container.
pub(super) fn advertise_controller(settings: &mut Properties, controllers: &str) {
    let id = format!("{}@", node_id(settings));
    let own = controllers
        .split(',')
        .find_map(|entry| entry.trim().strip_prefix(&id)?.rsplit_once(':'));
    if let Some((address, _)) = own
        && let Some(name) = controller_names(settings).first()
        && let Some(advertised) = settings.get_mut(ADVERTISED)
        && !advertised
            .to_ascii_uppercase()
            .contains(&format!("{name}://"))
    {
        *advertised += &format!(",{name}://{address}");
    }
}

/// Each `_` of a variable has become a dot, also those in the names of listeners and mechanisms.
fn restore_names_in_keys(settings: &mut Properties, names: &[String]) {
    for key in Vec::from_iter(
        settings
            .keys()
            .filter(|key| key.starts_with("listener.name."))
            .cloned(),
    ) {
        let mut restored = key.replace(".scram.sha.", ".scram-sha-");
        for name in names {
            let prefix = format!("listener.name.{name}.").to_ascii_lowercase();
            restored = restored.replace(&prefix.replace(['_', '-'], "."), &prefix);
        }
        if !settings.contains_key(&restored)
            && config::lookup(config::Scope::Broker, &restored).is_ok()
        {
            let value = settings.remove(&key);
            settings.extend(value.map(|value| (restored, value)));
        }
    }
}
