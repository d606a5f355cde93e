//! Broker settings that change while it runs (KIP-226): when they may, and which values count.
//!
//! Those that stand in for a topic's settings are not here: a topic asks for them when it is told
//! its own.
use crate::context::{NodeContext, config_view::to_properties, replica_fetchers};
use ::metadata::{ConfigResource, ConfigValues, MetadataImage};
use config::{Error, Properties, ServerConfig, Target};

/// Sizes of pools of threads, which Kafka lets change by no more than half or double at a time.
const THREADS: [&str; 6] = [
    "background.threads",
    "log.cleaner.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    replica_fetchers::SETTING,
];

/// What may be 0 in the file, but not be set to 0 while the broker runs.
const POSITIVE: [&str; 3] = [
    "log.cleaner.threads",
    "max.connection.creation.rate",
    "max.connections",
];

/// Returns the file's settings under those made at run time.
pub(crate) fn current(node: &NodeContext, image: &MetadataImage) -> Result<ServerConfig, Error> {
    effective(node, image, None)
}

/// Without the values that cannot be used: each was checked when it was set, but maybe by another
/// release. The others are in force all the same.
fn readable(mut properties: Properties) -> Properties {
    properties.retain(|key, value| match config::check_override(key, value) {
        Ok(()) | Err(Error::UnknownKey { .. }) => true,
        Err(error) => {
            tracing::error!(%error, "a setting that was made at run time is not in force");
            false
        }
    });
    properties
}

/// Whether this broker could go by these values of one resource.
pub(crate) fn check(
    node: &NodeContext,
    resource: &ConfigResource,
    values: &ConfigValues,
) -> Result<(), String> {
    let image = node.image();
    let after =
        effective(node, &image, Some((resource, values))).map_err(|error| error.to_string())?;
    if let Ok(before) = effective(node, &image, None) {
        THREADS
            .into_iter()
            .try_for_each(|key| check_threads(node, key, &before, &after))?;
    }

    node.security.check(&after)?;
    let is_zero = |key: &str, value: &str| {
        let key = key
            .strip_prefix("listener.name.")
            .and_then(|rest| rest.split_once('.'))
            .map_or(key, |(_, key)| key);
        POSITIVE.contains(&key) && value.trim() == "0"
    };

    match values.iter().find(|(key, value)| is_zero(key, value)) {
        Some((key, _)) => Err(format!("`{key}` cannot become 0 while the broker runs")),
        None => Ok(()),
    }
}

/// Whether this broker's listeners could use these values in place of its `stored` ones. Only the
/// broker itself has the files that they name. Values that the controller will refuse anyway are
/// not tried.
pub(crate) fn check_security(
    node: &NodeContext,
    own: &Properties,
    stored: &Properties,
) -> Result<(), String> {
    let cluster = node
        .image()
        .config(&ConfigResource::CLUSTER)
        .map(to_properties)
        .unwrap_or_default();
    let after = config::check_changes(Target::Broker, own, stored).and_then(|()| {
        node.config
            .with_dynamic(&readable(cluster), &readable(own.clone()))
    });
    after.map_or(Ok(()), |after| node.security.check(&after))
}

fn check_threads(
    node: &NodeContext,
    key: &str,
    before: &ServerConfig,
    after: &ServerConfig,
) -> Result<(), String> {
    // A step may start from Kafka's default, or from the number that this node has chosen.
    let chosen = (key == replica_fetchers::SETTING)
        .then(|| i64::from(replica_fetchers::loops(before, node.shard_count())));
    let (Ok(before), Ok(after)) = (before.number(key), after.number(key)) else {
        return Ok(());
    };
    if after < before / 2 {
        return Err(format!(
            "`{key}` is {before}, so it may become {} at least, not {after}",
            before / 2
        ));
    }

    let before = chosen.unwrap_or(before);
    if after > before * 2 {
        return Err(format!(
            "`{key}` is {before}, so it may become {} at most, not {after}",
            before * 2
        ));
    }
    Ok(())
}

/// The file's settings under those made at run time; `instead` replaces what is set on one
/// resource.
fn effective(
    node: &NodeContext,
    image: &MetadataImage,
    instead: Option<(&ConfigResource, &ConfigValues)>,
) -> Result<ServerConfig, Error> {
    let set = |resource| {
        let instead = instead
            .filter(|(other, _)| **other == resource)
            .map(|(_, values)| values);
        readable(
            instead
                .or_else(|| image.config(&resource))
                .map(to_properties)
                .unwrap_or_default(),
        )
    };
    node.config.with_dynamic(
        &set(ConfigResource::CLUSTER),
        &set(ConfigResource::broker(node.node_id)),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::TestServer;
    use ::metadata::{Record, controller::Decision};
    use protocol::{
        ErrorCode, IncrementalAlterConfigsRequest,
        incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
        metadata_records::ConfigRecord,
    };
    use wire::Text;

    const BROKER: i8 = 4;

    /// Kafka 3 allowed such short segments.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_value_from_before_its_bound_hinders_no_change() {
        let server = TestServer::start(&[]).await;
        let old = ConfigRecord {
            resource_type: BROKER,
            resource_name: Text::default(),
            name: Text::from("log.segment.bytes"),
            value: Some(Text::from("16384")),
        };
        let planted = server.services().controller.voter().unwrap().decide(|_| {
            Ok(Decision {
                records: vec![Record::from(old)],
                reply: (),
            })
        });
        planted.await.unwrap();

        let mut wire = server.connect();
        for resource_name in ["", "1"].map(Text::from) {
            let change = AlterableConfig {
                name: Text::from("max.connections"),
                config_operation: 0,
                value: Some(Text::from("50")),
            };
            let resource = AlterConfigsResource {
                resource_type: BROKER,
                resource_name,
                configs: vec![change],
            };
            let request = IncrementalAlterConfigsRequest {
                resources: vec![resource],
                validate_only: false,
            };
            let answer = wire.latest(&request).responses.remove(0);
            assert_eq!((answer.error_code, answer.error_message), (0, None));
        }
    }

    /// Earlier releases and Kafka store a throttle of zero.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_stored_setting_that_is_refused_now_can_stay_or_go() {
        const THROTTLE: &str = "leader.replication.throttled.rate";
        let server = TestServer::start(&[]).await;
        let old = ConfigRecord {
            resource_type: BROKER,
            resource_name: Text::from("1"),
            name: Text::from(THROTTLE),
            value: Some(Text::from("0")),
        };
        let voter = server.services().controller.voter().unwrap();
        voter
            .decide(|_| {
                Ok(Decision {
                    records: vec![Record::from(old)],
                    reply: (),
                })
            })
            .await
            .unwrap();

        let mut wire = server.connect();
        for (key, value, expected) in [
            ("max.connections", Some("50"), ErrorCode::NONE),
            (THROTTLE, None, ErrorCode::NONE),
            (THROTTLE, Some("0"), ErrorCode::INVALID_REQUEST),
        ] {
            let config_operation = i8::from(value.is_none());
            let configs = vec![AlterableConfig {
                name: Text::from(key),
                config_operation,
                value: value.map(Text::from),
            }];
            let resource = AlterConfigsResource {
                resource_type: BROKER,
                resource_name: Text::from("1"),
                configs,
            };
            let request = IncrementalAlterConfigsRequest {
                resources: vec![resource],
                validate_only: false,
            };
            assert_eq!(
                ErrorCode(wire.latest(&request).responses[0].error_code),
                expected,
                "{key}={value:?}"
            );
        }
    }
}
