//! What happens to the settings of ksqlDB that are not in the table of obeyed ones.
//!
//! Sources: ksqlDB's `KsqlConfig`, `KsqlRestConfig` and `ProcessingLogConfig`.
use super::{SETTINGS, STREAMS_PREFIX};
use config::policy::Policy;
use std::sync::LazyLock;

pub(super) static POLICY: LazyLock<Policy> = LazyLock::new(|| {
    let queries = streams::Settings::policy()
        .clone()
        .include("", &QUERY_EXCEPTIONS);
    Policy::new()
        .include("", &queries)
        .include(STREAMS_PREFIX, &queries)
        .include("ksql.", &schema::registry::Config::prefixed_policy())
        .include("", &security())
        .include("", &semantics())
        .include("", &without_effect())
        .include("", &removed())
        .include("", &always_on())
        .obey(SETTINGS.iter().map(|setting| setting.name))
});

/// The settings of Kafka Streams that are not handed to it.
pub(super) static QUERY_EXCEPTIONS: LazyLock<Policy> = LazyLock::new(|| {
    const READ_HANDLERS: &[&str] = &[
        "org.apache.kafka.streams.errors.LogAndContinueExceptionHandler",
        "io.confluent.ksql.errors.LogMetricAndContinueExceptionHandler",
        "org.apache.kafka.streams.errors.LogAndFailExceptionHandler",
    ];
    const SKIP_UNWRITABLE: &[&str] = &[
        "io.confluent.ksql.errors.ProductionExceptionHandlerUtil$LogAndContinueProductionExceptionHandler",
    ];
    Policy::new()
        .without_effect(["application.id"], "`ksql.service.id` and the id of each query name its application")
        .without_effect(["application.server"], ADVERTISED)
        // The server opens it once for all queries.
        .obey(["state.dir"])
        .without_effect(
            ["state.cleanup.delay.ms", "rocksdb.config.setter", "default.dsl.store"],
            "all queries share one kind of store, whose memory is `mainstem.sql.state.memory.bytes`",
        )
        .without_effect(
            ["topic.retention.ms"],
            "internal topics have no time limit; the server removes old windows",
        )
        .without_effect(
            ["confluent.monitoring.*", "producer.confluent.monitoring.*", "consumer.confluent.monitoring.*"],
            "no metrics are sent to Confluent Control Center",
        )
        .refuse_unless(
            "windowstore.changelog.additional.retention.ms",
            &["86400000"],
            "RETENTION in the WINDOW clause decides how long windows are kept; remove it",
        )
        .refuse_unless("default.deserialization.exception.handler", READ_HANDLERS, FAILS_READS)
        .refuse_unless("deserialization.exception.handler", READ_HANDLERS, FAILS_READS)
        .refuse_unless("default.production.exception.handler", SKIP_UNWRITABLE, FAILS_WRITES)
        .refuse_unless("production.exception.handler", SKIP_UNWRITABLE, FAILS_WRITES)
        .refuse_unless(
            "processing.exception.handler",
            &["org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler"],
            SKIPS_RECORDS,
        )
        .obey([super::DEAD_LETTER_TOPIC])
        .refuse_unless(
            "default.timestamp.extractor",
            &["org.apache.kafka.streams.processor.FailOnInvalidTimestamp"],
            "Java classes cannot be loaded; name a TIMESTAMP column in the WITH clause instead",
        )
});

const SKIPS_RECORDS: &str = "queries log and skip a record that they cannot process; remove it";
const FAILS_READS: &str =
    "Java classes cannot be loaded; use `ksql.fail.on.deserialization.error` instead";
const FAILS_WRITES: &str =
    "Java classes cannot be loaded; use `ksql.fail.on.production.error` instead";
const ADVERTISED: &str =
    "the other servers reach this one at `ksql.advertised.listener`, or else at `listeners`";

/// Settings that protect the server or its data.
fn security() -> Policy {
    let no_classes =
        "Java classes cannot be loaded; remove it, and set `mainstem.http.authentication=cluster`";
    let no_authorization = "it is not supported; remove it, and let ACLs decide with `mainstem.http.authentication=cluster`";
    let one_port = "the server has one port with one certificate; remove it";
    web::Dialect::Ksql
        .policy()
        .refuse(
            [
                "ksql.authentication.plugin.class",
                "rest.servlet.initializor.classes",
                "websocket.servlet.initializor.classes",
            ],
            no_classes,
        )
        .refuse_unless(
            "ksql.websocket.connection.max.timeout.ms",
            &["0"],
            "a web socket ends when its user or a right is gone; remove it",
        )
        .refuse_unless(
            "ksql.internal.ssl.client.authentication",
            &["NONE"],
            one_port,
        )
        .refuse_unless("ksql.server.sni.check.enable", &["false"], one_port)
        .refuse(["ksql.ssl.keystore.alias.*"], one_port)
        .refuse(
            ["listeners.proxy.protocol"],
            "the server does not speak the PROXY protocol; remove it",
        )
        .refuse(
            ["ksql.security.extension.class", "ksql.readonly.topics"],
            no_authorization,
        )
        .refuse_unless(
            "ksql.access.validator.enable",
            &["off", "auto"],
            no_authorization,
        )
        .without_effect(
            ["ksql.authorization.cache.*"],
            "rights are remembered for 10 seconds",
        )
        .refuse_unless(
            "ksql.resource.extension.class",
            &["io.confluent.ksql.security.license.KsqlLicenseValidatorExtension"],
            "Java classes cannot be loaded; remove it",
        )
        .refuse(
            ["ksql.properties.overrides.allowlist"],
            "use `ksql.properties.overrides.denylist` instead",
        )
        .refuse_unless(
            "ksql.properties.overrides.validation.mode",
            &["denylist"],
            "use `ksql.properties.overrides.denylist` instead",
        )
        .refuse_unless(
            "ksql.connect.basic.auth.credentials.source",
            &["NONE", "FILE"],
            "expected NONE or FILE",
        )
        .obey([web::SecretKeys::SETTING])
        // The file is read for each statement.
        .obey([
            "ksql.connect.basic.auth.credentials.file",
            "ksql.connect.basic.auth.credentials.reload",
        ])
        .include("ksql.connect.", client::tls::policy())
        .refuse(
            ["ksql.connect.request.headers.plugin"],
            "Java classes cannot be loaded; remove it",
        )
        .refuse(
            ["ksql.metastore.backup.location"],
            "the server writes no backup of the command topic; remove it",
        )
}

/// Settings that change what statements do.
fn semantics() -> Policy {
    let always_on = [
        "ksql.cast.strings.preserve.nulls",
        "ksql.create.or.replace.enabled",
        "ksql.create.topic.inherit.source.replicas.enabled",
        "ksql.headers.columns.enabled",
        "ksql.lambdas.enabled",
        "ksql.nested.error.set.null",
        "ksql.rowpartition.rowoffset.enabled",
        "ksql.source.table.materialization.enabled",
        "ksql.suppress.enabled",
    ];
    always_on
        .into_iter()
        .fold(Policy::new(), |policy, key| {
            policy.refuse_unless(key, &["true"], "it cannot be turned off; remove it")
        })
        .without_effect(
            ["ksql.functions.*"],
            "no built-in function reads it, and Java functions cannot be loaded",
        )
        .refuse_unless(
            "ksql.functions.substring.legacy.args",
            &["false"],
            "SUBSTRING takes a position from 1 and a length; remove it",
        )
        .refuse_unless(
            "ksql.persistent.prefix",
            &["query_"],
            "the groups and internal topics of queries always have the prefix `query_`; remove it",
        )
        .refuse_unless(
            "ksql.server.command.topic.migration.enabled",
            &["NONE"],
            "the command topic cannot be migrated; remove it",
        )
}

/// Our own settings that no longer exist. A stored command may still have them.
fn removed() -> Policy {
    REMOVED
        .iter()
        .fold(Policy::new(), |policy, (key, successor)| {
            policy.refuse([*key], successor)
        })
}

const REMOVED: &[(&str, &str)] = &[
    (
        "mainstem.sql.catalog.pseudocolumns",
        "it was removed; a view that selects `rowtime` has it among its columns",
    ),
    (
        "mainstem.sql.check.edits",
        "it was removed; an edited query that does not fit its state is always rebuilt",
    ),
    (
        "mainstem.sql.keep.ended.groups",
        "it was removed; the consumer group of a query with its own QUERY_ID always stays",
    ),
    (
        "mainstem.sql.pull.null.groups",
        "it was removed; a query in PostgreSQL's dialect makes a group of NULL",
    ),
    (
        "mainstem.sql.rollback.views",
        "it was removed; ROLLBACK always reverses the changes of views in PostgreSQL's dialect",
    ),
    (
        "mainstem.sql.views.keep.history",
        "it was removed; set `mainstem.sql.views.history` to `keep` instead",
    ),
    (
        "mainstem.sql.views.protect.history",
        "it was removed; a loss of history is refused unless `mainstem.sql.views.history` is `discard`",
    ),
    (
        "mainstem.sql.views.prefer.ksql",
        "it was removed; set `mainstem.sql.dialect` to `ksql` instead",
    ),
];

/// The files of `security init` in 0.5.0 have these, and need them after a rollback.
fn always_on() -> Policy {
    let reason = "this protection is always on; remove it";
    [
        "mainstem.sql.protect.dead.letters",
        "mainstem.sql.protect.grants",
        "mainstem.sql.protect.names",
        "mainstem.sql.protect.queries",
        "mainstem.sql.protect.schemas",
        "mainstem.teams.own.work",
    ]
    .into_iter()
    .fold(Policy::new(), |policy, key| {
        policy.refuse_unless(key, &["true"], reason)
    })
}

fn without_effect() -> Policy {
    WITHOUT_EFFECT
        .iter()
        .fold(Policy::new(), |policy, (keys, reason)| {
            policy.without_effect(keys.iter().copied(), reason)
        })
}

/// Keys that change neither results nor who can see data, with the reason why they do nothing.
const WITHOUT_EFFECT: &[(&[&str], &str)] = &[
    (
        &["ksql.hidden.topics"],
        "SHOW TOPICS leaves out the topics that begin with `_`, and no others",
    ),
    (
        &["ksql.sink.partitions", "ksql.sink.replicas"],
        "ksqlDB has removed it; write PARTITIONS and REPLICAS in the WITH clause instead",
    ),
    (
        &[
            "ksql.endpoint.logging.*",
            "ksql.logging.server.*",
            "ksql.properties.overrides.log",
            "ksql.properties.overrides.range.validation.log.enabled",
            "ksql.queryanonymizer.*",
        ],
        "the server does not log requests",
    ),
    (
        &[
            "confluent.support.*",
            "confluent.telemetry.*",
            "ksql.deployment.type",
            "ksql.internal.metric.collectors",
            "ksql.internal.metrics",
            "ksql.metrics.*",
            "ksql.query.pull.metrics.enabled",
            "ksql.query.status.running.threshold.seconds",
        ],
        "the server has its metrics at `/metrics`, and sends them nowhere",
    ),
    (
        &[
            "ksql.extension.dir",
            "ksql.internal.streams.error.collector",
            "ksql.server.error.messages",
            "ksql.server.exception.uncaught.handler.enable",
            "ksql.server.install.dir",
            "ksql.server.preconditions",
            "ksql.udf.*",
            "ksql.udfs.enabled",
        ],
        "Java classes cannot be loaded",
    ),
    (
        &["ksql.connect.worker.config"],
        "the server starts no Connect worker; run one with `mainstem connect run`, and set `ksql.connect.url`",
    ),
    (&["ksql.internal.listener"], ADVERTISED),
    (
        &[
            "ksql.fetch.remote.hosts.max.timeout.seconds",
            "ksql.heartbeat.*",
            "ksql.internal.http2.max.pool.size",
            "ksql.lag.reporting.*",
        ],
        "servers ask each other for their state and their lag when they need it",
    ),
    (
        &[
            "ksql.query.pull.coordinator.queue.capacity",
            "ksql.query.pull.router.*",
            "ksql.query.pull.thread.pool.size",
            "ksql.server.websockets.num.threads",
            "ksql.verticle.instances",
            "ksql.worker.pool.size",
        ],
        "all requests share one pool of threads",
    ),
    (
        &[
            "ksql.query.pull.max.hourly.bandwidth.megabytes",
            "ksql.query.pull.max.qps",
            "ksql.server.command.topic.rate.limit",
        ],
        "there are no rate limits; `ksql.query.pull.max.concurrent.requests` limits concurrent pull queries",
    ),
    (
        &[
            "ksql.query.persistent.max.bytes.buffering.total",
            "ksql.query.transient.max.bytes.buffering.total",
            "ksql.suppress.buffer.size.bytes",
        ],
        "`mainstem.sql.state.memory.bytes` is the budget of all queries together",
    ),
    (
        &["ksql.query.push.v2.*"],
        "push queries share a reader of their topic whenever they can",
    ),
    (
        &[
            "ksql.endpoint.migrate.query",
            "ksql.json_sr.converter.deserializer.enabled",
            "ksql.new.query.planner.enabled",
            "ksql.query.pull.interpreter.enabled",
            "ksql.runtime.feature.shared.enabled",
            "ksql.shared.runtimes.count",
        ],
        "it chooses between implementations inside ksqlDB",
    ),
    (
        &[
            "ksql.local.commands.location",
            "ksql.transient.prefix",
            "ksql.transient.query.cleanup.service.*",
        ],
        "push queries have no groups or topics to clean up",
    ),
    (
        &[
            "ksql.query.pull.cancel.on.disconnect.enabled",
            "query.stream.disconnect.check",
        ],
        "a query ends when its client disconnects",
    ),
    (
        &[
            "ksql.error.classifier.regex*",
            "ksql.query.error.max.queue.size",
            "ksql.query.retry.backoff.*",
        ],
        "a failed query shows its last error, and restarts after 10 seconds to 5 minutes",
    ),
    (
        &["ksql.sink.window.change.log.additional.retention"],
        "RETENTION in the WINDOW clause decides how long windows are kept",
    ),
    (
        &[
            "ksql.admin.request.retry.timeout.ms",
            "ksql.connect.request.timeout.ms",
            "ksql.healthcheck.interval.ms",
            "ksql.idle.connection.timeout.seconds",
            "ksql.query.cleanup.shutdown.timeout.ms",
            "ksql.server.command.blocked.threshold.error.ms",
            "ksql.server.command.response.timeout.ms",
            "ksql.server.precondition.max.backoff.ms",
            "ksql.streams.shutdown.timeout.ms",
        ],
        "this timeout is not configurable",
    ),
    (
        &["access.control.allow.headers"],
        "pages of the allowed origins may send only the header Content-Type",
    ),
];
