//! The settings with which Confluent's connectors name their store.

use connect_api::{
    Result,
    config_def::{
        Config, Key, Policy,
        keys::{optional, required, text},
    },
};
use file_io::{
    settings::refusal,
    store::{Access, Location, azure, gcs, hdfs, s3},
};

/// A family of Confluent's connectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    S3,
    Gcs,
    Azure,
    /// They reach a folder too.
    Hdfs,
}

impl Target {
    pub(crate) fn keys(self) -> Vec<Key> {
        match self {
            Self::S3 => [
                vec![required("s3.bucket.name", "The bucket.")],
                s3::Settings::keys(&s3::CONFLUENT),
            ]
            .concat(),
            Self::Gcs => {
                let own = vec![
                    required("gcs.bucket.name", "The bucket."),
                    optional("store.url", "Another name of `gcs.endpoint`."),
                ];
                [own, gcs::Settings::keys()].concat()
            }
            Self::Azure => {
                let own = vec![
                    text("azblob.container.name", "default", "The container."),
                    optional("store.url", "Another name of `azblob.endpoint`."),
                ];
                [own, azure::Settings::keys()].concat()
            }
            Self::Hdfs => {
                let urls = vec![
                    optional(
                        "store.url",
                        "`hdfs://HOST:PORT`, or `file:///PATH` for a folder of the worker. One \
                         of both URLs is required.",
                    ),
                    optional("hdfs.url", "The earlier name of `store.url`."),
                ];
                [urls, hdfs::Settings::keys()].concat()
            }
        }
    }

    pub(crate) fn policy() -> Policy {
        Policy::new()
            .without_effect(["confluent.*"], "no licence is needed")
            .without_effect(
                [
                    "storage.class",
                    "schemas.cache.config",
                    "schema.cache.size",
                    "shutdown.timeout.ms",
                    "s3.http.send.expect.continue",
                    "s3.wan.mode",
                    "s3.proxy.expect.continue",
                ],
                "it belongs to the Java connector's own machinery",
            )
            .without_effect(
                [
                    "retry.backoff.ms",
                    "s3.retry.backoff.ms",
                    "s3.part.retries",
                    "gcs.retry.backoff.ms",
                    "gcs.part.retries",
                    "azblob.retry.*",
                    "azblob.connection.timeout.ms",
                ],
                "the worker retries until the store is back",
            )
            .without_effect(
                ["hdfs.namenode.principal", "kerberos.ticket.renew.period.ms"],
                "the name node names its principal, and each connection logs in",
            )
            .refuse_unless("directory.delim", &["/"], "folders are separated by /")
            .refuse(
                ["s3.sse.customer.key"],
                "keys of the customer are not supported; use s3.sse.kms.key.id",
            )
    }

    /// Returns the setting to blame if the store cannot be used.
    pub(crate) fn root_key(self) -> &'static str {
        match self {
            Self::S3 => "s3.bucket.name",
            Self::Gcs => "gcs.bucket.name",
            Self::Azure => "azblob.container.name",
            Self::Hdfs => "store.url",
        }
    }

    pub(crate) fn locate(self, config: &Config) -> Result<(Location, Access)> {
        let (scheme, access) = match self {
            Self::S3 => (
                "s3",
                Access {
                    s3: s3::Settings::new(config, &s3::CONFLUENT)?,
                    ..Access::default()
                },
            ),
            Self::Gcs => (
                "gs",
                Access {
                    gcs: gcs::Settings::new(config)?,
                    ..Access::default()
                },
            ),
            Self::Azure => (
                "az",
                Access {
                    azure: azure::Settings::new(config)?,
                    ..Access::default()
                },
            ),
            Self::Hdfs => return Self::locate_url(config),
        };
        Ok((
            Location::bucket(scheme, config.string(self.root_key())),
            access,
        ))
    }

    fn locate_url(config: &Config) -> Result<(Location, Access)> {
        let url = config
            .non_empty_string("store.url")
            .or(config.non_empty_string("hdfs.url"));
        let url = url.ok_or_else(|| {
            refusal(
                "store.url",
                "is needed, such as hdfs://HOST:8020 or file:///data",
            )
        })?;
        let root = Location::parse(url).map_err(|reason| refusal("store.url", reason))?;

        if root.is_bucket() || !url.starts_with(['/', '.']) && !url.contains(":/") {
            return Err(refusal(
                "store.url",
                format!(
                    "is {url}; begin it with hdfs:// or file://, or use the connector for that \
                     store"
                ),
            ));
        }

        Ok((
            root,
            Access {
                hdfs: hdfs::Settings::new(config)?,
                ..Access::default()
            },
        ))
    }
}
