//! Tiered storage (KIP-405).

use crate::{Scope, known};

known! {
    pub(super) fn known: Scope::Broker {
        /// How long a fetch waits for remote storage.
        "remote.fetch.max.wait.ms": INT = "500", at_least(1), CLUSTER_WIDE, ACTED_ON;
        /// How long ListOffsets waits for remote storage.
        "remote.list.offsets.request.timeout.ms": LONG = "30000", at_least(1), CLUSTER_WIDE, ACTED_ON;
        /// Disk space for local copies of the indexes of remote segments.
        "remote.log.index.file.cache.total.size.bytes": LONG = "1073741824", at_least(1), LOW, CLUSTER_WIDE, MEANINGLESS;
        /// Local copies of indexes are deleted when nobody has used them for this long.
        "remote.log.index.file.cache.ttl.ms": LONG = "900000", at_least(-1), LOW, INTERNAL, MEANINGLESS;
        /// Number of segments that are copied to remote storage at the same time.
        "remote.log.manager.copier.thread.pool.size": INT = "10", at_least(1), CLUSTER_WIDE, MEANINGLESS;
        /// Largest number of bytes that are copied to remote storage each second.
        "remote.log.manager.copy.max.bytes.per.second": LONG = "9223372036854775807", at_least(1),
            CLUSTER_WIDE, ACTED_ON;
        /// Number of time windows over which copying to remote storage is measured.
        "remote.log.manager.copy.quota.window.num": INT = "11", at_least(1), MEANINGLESS;
        /// Length of each window in `remote.log.manager.copy.quota.window.num`.
        "remote.log.manager.copy.quota.window.size.seconds": INT = "1", at_least(1), MEANINGLESS;
        /// Number of partitions whose old remote segments are deleted at the same time.
        "remote.log.manager.expiration.thread.pool.size": INT = "10", at_least(1), CLUSTER_WIDE, MEANINGLESS;
        /// Largest number of bytes that are read from remote storage each second.
        "remote.log.manager.fetch.max.bytes.per.second": LONG = "9223372036854775807", at_least(1),
            CLUSTER_WIDE, ACTED_ON;
        /// Number of time windows over which reading from remote storage is measured.
        "remote.log.manager.fetch.quota.window.num": INT = "11", at_least(1), MEANINGLESS;
        /// Length of each window in `remote.log.manager.fetch.quota.window.num`.
        "remote.log.manager.fetch.quota.window.size.seconds": INT = "1", at_least(1), MEANINGLESS;
        /// Number of threads that read the state of remote storage for followers.
        "remote.log.manager.follower.thread.pool.size": INT = "2", at_least(1), CLUSTER_WIDE, MEANINGLESS;
        /// How often the broker looks for segments to copy to remote storage or to delete there.
        "remote.log.manager.task.interval.ms": LONG = "30000", at_least(1), LOW, ACTED_ON;
        /// Longest pause after repeated failures of remote storage.
        "remote.log.manager.task.retry.backoff.max.ms": LONG = "30000", at_least(1), LOW, INTERNAL, ACTED_ON;
        /// First pause after a failure of remote storage. It grows with each failure.
        "remote.log.manager.task.retry.backoff.ms": LONG = "500", at_least(1), LOW, INTERNAL, ACTED_ON;
        /// Random part of the pause after a failure of remote storage, from 0 to 0.5 of it.
        "remote.log.manager.task.retry.jitter": DOUBLE = "0.2", between(0.0, 0.5), LOW, INTERNAL, MEANINGLESS;
        /// Number of threads that plan the work for remote storage.
        "remote.log.manager.thread.pool.size": INT = "2", at_least(1), MEANINGLESS;
        /// Largest number of bytes that a storage plug-in can store with the metadata of a segment.
        "remote.log.metadata.custom.metadata.max.bytes": INT = "128", at_least(0), LOW, MEANINGLESS;
        /// Java class that stores the metadata of remote segments. Mainstem loads no Java classes.
        "remote.log.metadata.manager.class.name": STRING =
            "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager", non_empty(), MEANINGLESS;
        /// Class path of `remote.log.metadata.manager.class.name`. Mainstem loads no Java classes.
        "remote.log.metadata.manager.class.path": STRING, MEANINGLESS;
        /// Beginning of the settings that are for `remote.log.metadata.manager.class.name`. Mainstem loads no Java
        /// classes.
        "remote.log.metadata.manager.impl.prefix": STRING = "rlmm.config.", non_empty(), MEANINGLESS;
        /// Listener over which the metadata of remote segments is read and written.
        "remote.log.metadata.manager.listener.name": STRING, non_empty(), MEANINGLESS;
        /// Number of reads from remote storage that can wait. More are refused.
        "remote.log.reader.max.pending.tasks": INT = "100", at_least(1), MEANINGLESS;
        /// Number of reads from remote storage at the same time.
        "remote.log.reader.threads": INT = "10", at_least(1), CLUSTER_WIDE, MEANINGLESS;
        /// Java class that copies segments to remote storage. Mainstem loads no Java classes.
        "remote.log.storage.manager.class.name": STRING, non_empty(), MEANINGLESS;
        /// Class path of `remote.log.storage.manager.class.name`. Mainstem loads no Java classes.
        "remote.log.storage.manager.class.path": STRING, MEANINGLESS;
        /// Beginning of the settings that are for `remote.log.storage.manager.class.name`. Mainstem loads no Java
        /// classes.
        "remote.log.storage.manager.impl.prefix": STRING = "rsm.config.", non_empty(), MEANINGLESS;
        /// Whether topics can use remote storage. `mainstem.remote.url` turns that on without this setting.
        "remote.log.storage.system.enable": BOOLEAN = "false", ACTED_ON;
        /// Where tiered topics keep their closed segments: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX` or
        /// `file:///FOLDER`. All brokers need the same store.
        "mainstem.remote.url": STRING, non_empty(), HIGH, ACTED_ON;
        /// Memory for records and indexes that were read from remote storage. If it is not set, it is at most 1/32 of
        /// the memory of the process.
        "mainstem.remote.cache.bytes": LONG = "268435456", at_least(16_777_216), ACTED_ON;
        /// Longest time for which a leader collects records of topics with `mainstem.replication=bucket` for one object.
        "mainstem.replication.interval.ms": LONG = "250", between(10, 1000), ACTED_ON;
        /// Fewer bytes than this go directly to the followers, because requests to the bucket would cost more.
        "mainstem.replication.min.bytes": LONG = "150000", between(0, 4_194_304), ACTED_ON;
        /// Age at which objects of replication are deleted that a crash or an outage has left in the bucket.
        "mainstem.replication.sweep.ms": LONG = "3600000", between(1000, 604_800_000), ACTED_ON;
        /// The store for topics with `mainstem.replication=bucket`, if it is not that of `mainstem.remote.url`. It has the
        /// same form, and uses the same `rsm.config.storage.*`. All brokers need the same store.
        "mainstem.replication.url": STRING, non_empty(), ACTED_ON;
        /// Folder in the bucket that `rsm.config.storage.*` names.
        "rsm.config.key.prefix": STRING, ACTED_ON;
        /// Access key id for S3. Default: AWS's default chain.
        "rsm.config.storage.aws.access.key.id": PASSWORD, ACTED_ON;
        /// Secret key for S3.
        "rsm.config.storage.aws.secret.access.key": PASSWORD, ACTED_ON;
        /// Key of the storage account. Default: the login in the environment, then the managed identity.
        "rsm.config.storage.azure.account.key": PASSWORD, ACTED_ON;
        /// Storage account at Azure. Default: `$AZURE_STORAGE_ACCOUNT`.
        "rsm.config.storage.azure.account.name": STRING, ACTED_ON;
        /// Account, key and endpoint at Azure, in one text.
        "rsm.config.storage.azure.connection.string": PASSWORD, ACTED_ON;
        /// Container at Azure, in place of `mainstem.remote.url`.
        "rsm.config.storage.azure.container.name": STRING, ACTED_ON;
        /// URL of the storage account. Default: Azure's.
        "rsm.config.storage.azure.endpoint.url": STRING, ACTED_ON;
        /// Shared access signature, in place of the key.
        "rsm.config.storage.azure.sas.token": PASSWORD, ACTED_ON;
        /// Bucket at Google, in place of `mainstem.remote.url`.
        "rsm.config.storage.gcs.bucket.name": STRING, ACTED_ON;
        /// Google's credentials. Default: the application default credentials.
        "rsm.config.storage.gcs.credentials.json": PASSWORD, ACTED_ON;
        /// File with Google's credentials.
        "rsm.config.storage.gcs.credentials.path": STRING, ACTED_ON;
        /// URL of the server. Default: Google's.
        "rsm.config.storage.gcs.endpoint.url": STRING, ACTED_ON;
        /// Folder, in place of `mainstem.remote.url`.
        "rsm.config.storage.root": STRING, ACTED_ON;
        /// Bucket of S3, in place of `mainstem.remote.url`.
        "rsm.config.storage.s3.bucket.name": STRING, ACTED_ON;
        /// URL of a server with the API of S3. Default: `$AWS_ENDPOINT_URL_S3`, `$AWS_ENDPOINT_URL`, then AWS.
        "rsm.config.storage.s3.endpoint.url": STRING, ACTED_ON;
        /// Whether the bucket is part of the path, and not of the host name.
        "rsm.config.storage.s3.path.style.access.enabled": BOOLEAN = "true", ACTED_ON;
        /// Region of the bucket. Default: `$AWS_REGION`, then `us-east-1`.
        "rsm.config.storage.s3.region": STRING, ACTED_ON;
        /// Key of AWS KMS with which S3 encrypts new objects. Default: the bucket's own encryption.
        "rsm.config.storage.s3.sse.kms.key.id": STRING, ACTED_ON;
        /// Java class of Aiven's plug-in. The setting that names the bucket decides here.
        "rsm.config.storage.backend.class": STRING, MEANINGLESS;
        /// Whether the application default credentials are used. They are, if no others are set.
        "rsm.config.storage.gcs.credentials.default": BOOLEAN, MEANINGLESS;
        /// Size of a range in Aiven's plug-in. It is 4 MiB here.
        "rsm.config.chunk.size": INT, MEANINGLESS;
        /// As `rsm.config.storage.aws.access.key.id`, for the bucket of restore points.
        "mainstem.backup.storage.aws.access.key.id": PASSWORD, ACTED_ON;
        /// As `rsm.config.storage.aws.secret.access.key`, for the bucket of restore points.
        "mainstem.backup.storage.aws.secret.access.key": PASSWORD, ACTED_ON;
        /// As `rsm.config.storage.azure.account.key`, for the bucket of restore points.
        "mainstem.backup.storage.azure.account.key": PASSWORD, ACTED_ON;
        /// As `rsm.config.storage.azure.account.name`, for the bucket of restore points.
        "mainstem.backup.storage.azure.account.name": STRING, ACTED_ON;
        /// As `rsm.config.storage.azure.connection.string`, for the bucket of restore points.
        "mainstem.backup.storage.azure.connection.string": PASSWORD, ACTED_ON;
        /// As `rsm.config.storage.azure.endpoint.url`, for the bucket of restore points.
        "mainstem.backup.storage.azure.endpoint.url": STRING, ACTED_ON;
        /// As `rsm.config.storage.azure.sas.token`, for the bucket of restore points.
        "mainstem.backup.storage.azure.sas.token": PASSWORD, ACTED_ON;
        /// As `rsm.config.storage.gcs.credentials.json`, for the bucket of restore points.
        "mainstem.backup.storage.gcs.credentials.json": PASSWORD, ACTED_ON;
        /// As `rsm.config.storage.gcs.credentials.path`, for the bucket of restore points.
        "mainstem.backup.storage.gcs.credentials.path": STRING, ACTED_ON;
        /// As `rsm.config.storage.gcs.endpoint.url`, for the bucket of restore points.
        "mainstem.backup.storage.gcs.endpoint.url": STRING, ACTED_ON;
        /// As `rsm.config.storage.s3.endpoint.url`, for the bucket of restore points.
        "mainstem.backup.storage.s3.endpoint.url": STRING, ACTED_ON;
        /// As `rsm.config.storage.s3.path.style.access.enabled`, for the bucket of restore points.
        "mainstem.backup.storage.s3.path.style.access.enabled": BOOLEAN, ACTED_ON;
        /// As `rsm.config.storage.s3.region`, for the bucket of restore points.
        "mainstem.backup.storage.s3.region": STRING, ACTED_ON;
        /// As `rsm.config.storage.s3.sse.kms.key.id`, for the bucket of restore points.
        "mainstem.backup.storage.s3.sse.kms.key.id": STRING, ACTED_ON;
    }
}
