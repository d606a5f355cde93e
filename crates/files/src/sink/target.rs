//! The settings with which Confluent's connectors name their store.

use crate::{
    settings::refusal,
    store::{Access, Location, hdfs, s3},
};
use connect_api::{
    Result,
    config_def::{
        Config, Key, Policy,
        keys::{optional, required},
    },
};

/// A family of Confluent's connectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    S3,
    /// They reach a folder too.
    Hdfs,
}

impl Target {
    pub(crate) fn keys(self) -> Vec<Key> {
        match self {
            Self::S3 => {
                [vec![required("s3.bucket.name", "The bucket.")], s3::Settings::keys(&s3::CONFLUENT)].concat()
            }
            Self::Hdfs => {
                let urls = vec![
                    optional(
                        "store.url",
                        "`hdfs://HOST:PORT`, or `file:///PATH` for a folder of the worker. One of both URLs is required.",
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
                ],
                "it belongs to the Java connector's own machinery",
            )
            .without_effect(
                ["retry.backoff.ms", "s3.retry.backoff.ms", "s3.part.retries"],
                "the worker retries until the store is back",
            )
            .without_effect(
                ["hdfs.namenode.principal", "kerberos.ticket.renew.period.ms"],
                "the name node names its principal, and each connection logs in",
            )
            .refuse_unless("directory.delim", &["/"], "folders are separated by /")
            .refuse(["s3.proxy.*"], "set HTTPS_PROXY in the worker's environment")
            .refuse(
                ["s3.credentials.provider.*"],
                "roles cannot be assumed; give keys, or use the role of the machine",
            )
            .refuse(["s3.sse.customer.key"], "keys of the customer are not supported; use s3.sse.kms.key.id")
    }

    /// Returns the setting to blame if the store cannot be used.
    pub(crate) fn root_key(self) -> &'static str {
        if self == Self::S3 { "s3.bucket.name" } else { "store.url" }
    }

    pub(crate) fn locate(self, config: &Config) -> Result<(Location, Access)> {
        if self == Self::S3 {
            let access = Access { s3: s3::Settings::new(config, &s3::CONFLUENT)?, ..Access::default() };
            return Ok((Location::bucket(config.string("s3.bucket.name")), access));
        }
        let url = config.non_empty_string("store.url").or(config.non_empty_string("hdfs.url"));
        let url =
            url.ok_or_else(|| refusal("store.url", "is needed, such as hdfs://HOST:8020 or file:///data"))?;
        let root = Location::parse(url).map_err(|reason| refusal("store.url", reason))?;
        if root.is_s3() || !url.starts_with(['/', '.']) && !url.contains(":/") {
            return Err(refusal(
                "store.url",
                format!("is {url}; begin it with hdfs:// or file://, or use the connector for S3"),
            ));
        }
        Ok((root, Access { hdfs: hdfs::Settings::new(config)?, ..Access::default() }))
    }
}
