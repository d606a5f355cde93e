//! The settings of the sink.

use super::{
    catalog::{URI, WAREHOUSE},
    data_file::{CODEC, METRICS, TARGET_SIZE},
    plan::{TIME_OFFSETS, UPKEEP},
    storage::{ALIASES, Storage},
    tombstones,
};
use connect_api::config_def::{
    ConfigDef, Importance, Key, Policy,
    keys::{choice, list, optional, secret},
};
use file_io::settings::{flag, number};

const MAX_COMMIT_INTERVAL_MS: i64 = 24 * 3_600_000;

pub(super) fn definition() -> ConfigDef {
    ConfigDef::new()
        .define_group("Tables", table_keys())
        .define_group("Catalog", catalog_keys())
        .define_group("Storage", Storage::keys())
        .with_policy(policy())
}

fn table_keys() -> Vec<Key> {
    vec![
        list(
            "iceberg.tables",
            "",
            "The tables, each as `NAMESPACE.TABLE`.",
        )
        .importance(Importance::High),
        flag(
            "iceberg.tables.dynamic-enabled",
            false,
            "Whether the route field names the table, in place of `iceberg.tables`.",
        ),
        optional(
            "iceberg.tables.route-field",
            "The field that names a record's table, or that each \
             `iceberg.table.NAME.route-regex` is matched with.",
        ),
        flag(
            "iceberg.tables.auto-create-enabled",
            false,
            "Whether a missing table is created from its first record.",
        ),
        flag(
            "iceberg.tables.evolve-schema-enabled",
            false,
            "Whether columns are added, widened and made optional as the records need. `false` \
             leaves out a field without a column. If this is not set, its record is bad.",
        ),
        optional(
            "iceberg.tables.column-types",
            "The types of columns that the sink creates or adds, with semicolons between them, \
             such as `price=decimal(12,2); at=timestamptz`. Others are derived from the records.",
        ),
        flag(
            "iceberg.tables.schema-force-optional",
            false,
            "Whether all new columns but the id columns are optional.",
        ),
        flag(
            "iceberg.tables.schema-case-insensitive",
            false,
            "Whether a field matches a column in another case.",
        ),
        flag(
            "iceberg.tables.replace-null-with-default",
            false,
            "Whether a null in an optional field becomes the default of that field.",
        ),
        choice(
            "iceberg.tables.timestamp-unit",
            &["millis", "seconds", "micros", "nanos"],
            "What an integer counts since 1970 in a timestamp column, unless its schema says.",
        ),
        flag(
            "iceberg.tables.skip-unrouted",
            false,
            "Whether a record that is routed to no table is skipped, as in Apache's sink, and \
             counted. Otherwise it is a bad record.",
        ),
        flag(
            "iceberg.tables.rounding-enabled",
            false,
            "Whether floats, decimals and times lose the digits that their column cannot hold, \
             as in Apache's sink.",
        ),
        choice(
            TIME_OFFSETS,
            &["warn", "utc", "drop"],
            "What a `timestamp` column without a zone stores for `09:00+02:00`: 07:00 with `utc`, \
             or 09:00 with `drop`, as in Apache's sink. `warn` is `utc` with a warning.",
        ),
        flag(
            "iceberg.tables.upsert-mode-enabled",
            false,
            "Whether a record replaces or deletes the row with its id. There is then one task.",
        ),
        choice(
            tombstones::SETTING,
            &["auto", "check", "apply", "drop"],
            "What a tombstone does with upserts. `apply` deletes the row whose id is its key. \
             `auto` spares rows that came with another key, or all if there are many, and warns. \
             With `check`, one such key makes all tombstones bad records.",
        ),
        optional(
            "iceberg.tables.cdc-field",
            "The field with the operation: `I`, `U` or `D`. It turns upserts on.",
        ),
        optional(
            "iceberg.tables.default-id-columns",
            "The columns that identify a row. Default: the table's identifier fields, which \
             upserts take from the first key.",
        ),
        optional(
            "iceberg.tables.default-partition-by",
            "How new tables are partitioned, such as `region, day(at), bucket(id, 16)`.",
        ),
        optional(
            "iceberg.tables.default-commit-branch",
            "The branch that gets the commits. Default: `main`.",
        ),
        number(
            "iceberg.control.commit.interval-ms",
            300_000,
            0,
            "Maximum time between a record and its commit.",
        )
        .at_most(MAX_COMMIT_INTERVAL_MS),
        flag(
            UPKEEP,
            true,
            "Whether the sink compacts files, merges manifests, expires snapshots and deletes \
             its orphans. Unless this is set, it keeps the history of tables without \
             `history.expire.max-snapshot-age-ms`.",
        ),
        number(
            "iceberg.tables.max-count",
            100,
            1,
            "Maximum number of dynamic tables in a task.",
        ),
        number(
            "iceberg.tables.max-open-files",
            500,
            1,
            "The number of open data files above which a task commits early.",
        ),
    ]
}

fn catalog_keys() -> Vec<Key> {
    vec![
        optional(
            "iceberg.catalog.type",
            "`hadoop` for a folder or a bucket, `rest`, `glue` or `jdbc`. Default: `rest` if \
             there is a URI, otherwise `hadoop`.",
        ),
        optional(
            "iceberg.catalog.catalog-impl",
            "The Java class of one of these catalogs, in place of the type.",
        ),
        optional(
            WAREHOUSE,
            "The folder or bucket with the tables, or the name of a REST catalog's warehouse.",
        )
        .importance(Importance::High),
        optional(
            URI,
            "URL of a REST catalog, or the JDBC URL of a catalog's database.",
        ),
        optional(
            "iceberg.catalog",
            "The name of a JDBC catalog, which other engines must use too. Default: `iceberg`.",
        ),
        optional(
            "iceberg.catalog.jdbc.user",
            "The user of its database. Other settings with this prefix go to the driver.",
        ),
        secret("iceberg.catalog.jdbc.password", "That user's password."),
        optional(
            "iceberg.catalog.s3.remote-signing-enabled",
            "`true` lets a REST catalog sign the requests to S3. Default: it does so if it offers \
             to, and the sink has no login of its own.",
        ),
        optional(
            "iceberg.catalog.prefix",
            "The part of its paths after `/v1`. Default: what the catalog names.",
        ),
        secret("iceberg.catalog.token", "A bearer token."),
        secret(
            "iceberg.catalog.credential",
            "`CLIENT_ID:SECRET` for OAuth2.",
        ),
        optional(
            "iceberg.catalog.oauth2-server-uri",
            "URL of the token endpoint. Default: the catalog's own.",
        ),
        optional(
            "iceberg.catalog.scope",
            "The scope of tokens. Default: `catalog`.",
        ),
        optional("iceberg.catalog.audience", "The audience of tokens."),
        optional("iceberg.catalog.resource", "The resource of tokens."),
        choice(
            "iceberg.catalog.rest.auth.type",
            &["oauth2", "sigv4", "none"],
            "`sigv4` signs requests for AWS. A token or a credential is always used.",
        ),
        flag(
            "iceberg.catalog.rest.sigv4-enabled",
            false,
            "The older form of `sigv4`.",
        ),
        optional(
            "iceberg.catalog.rest.signing-name",
            "The service in signatures, such as `glue` or `s3tables`. Default: `execute-api`.",
        ),
        optional(
            "iceberg.catalog.rest.signing-region",
            "The region in signatures. Default: that of the bucket.",
        ),
        secret(
            "iceberg.catalog.rest.access-key-id",
            "The access key id for signatures. Default: the login of S3.",
        ),
        secret("iceberg.catalog.rest.secret-access-key", "Its secret key."),
        secret("iceberg.catalog.rest.session-token", "Its session token."),
        optional(
            "iceberg.catalog.glue.id",
            "The id of a catalog in Glue. Default: that of the account.",
        ),
        optional(
            "iceberg.catalog.glue.endpoint",
            "URL of Glue. Default: that of the region.",
        ),
    ]
}

fn policy() -> Policy {
    let pattern = |name: &str| {
        if name.ends_with('.') {
            format!("{name}*")
        } else {
            name.to_owned()
        }
    };

    let only_parquet = "the sink writes Parquet; remove it";
    Policy::new()
        .obey([
            "iceberg.table.*",
            "iceberg.tables.auto-create-props.*",
            "iceberg.catalog.header.*",
            "iceberg.catalog.jdbc.*",
            "iceberg.catalog.s3.signer.uri",
            "iceberg.catalog.s3.signer.endpoint",
        ])
        .obey(ALIASES.map(|(alias, _)| pattern(alias)))
        .obey(
            [CODEC, TARGET_SIZE, METRICS]
                .map(|name| pattern(&format!("iceberg.tables.write-props.{name}"))),
        )
        .without_effect(
            ["iceberg.tables.write-props.*"],
            "only the codec, the target size and the metrics can be chosen",
        )
        .without_effect(
            [
                "iceberg.control.*",
                "iceberg.coordinator*",
                "iceberg.kafka.*",
                "iceberg.connect.group-id",
            ],
            "each task commits by itself, without a control topic",
        )
        .without_effect(
            ["iceberg.catalog.name"],
            "`iceberg.catalog` names the catalog",
        )
        .without_effect(
            [
                "iceberg.catalog.io-impl",
                "iceberg.catalog.client.factory",
                "iceberg.hadoop.fs.s3a.impl",
            ],
            "the scheme of a location chooses its client",
        )
        .without_effect(
            [
                "iceberg.catalog.token-refresh-enabled",
                "iceberg.catalog.token-exchange-enabled",
            ],
            "tokens are renewed with the credential",
        )
        .refuse_unless(
            "iceberg.tables.write-props.write.format.default",
            &["parquet"],
            only_parquet,
        )
        .refuse_unless(
            "iceberg.tables.auto-create-props.write.format.default",
            &["parquet"],
            only_parquet,
        )
        .refuse_unless(
            "iceberg.tables.auto-create-props.format-version",
            &["2", "3"],
            "the sink writes the versions 2 and 3",
        )
        .without_effect(
            ["iceberg.hadoop.fs.s3a.connection.ssl.enabled"],
            "the scheme of the endpoint decides",
        )
        .without_effect(
            ["iceberg.catalog.ref"],
            "`iceberg.catalog.prefix` names the branch of Nessie",
        )
        .refuse(
            ["iceberg.catalog.s3.acl"],
            "give the bucket a policy instead",
        )
}
