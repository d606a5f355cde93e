//! Sinks for the two databases of Google's Firebase: Firestore and the Realtime Database.
//!
//! Both store a record under a name that comes from its key, or else from its place in the topic.
//! So a record that comes again after a crash overwrites itself.

mod credentials;
mod document;
mod firestore;
mod names;
mod realtime;
mod tree;

use connect_api::{
    config_def::{
        ConfigDef,
        Importance::{High, Low},
        Policy,
        keys::{choice, optional, required, secret, text},
    },
    plugin::ConnectorPlugin,
};

/// Returns `FirestoreSinkConnector`, which writes each record as a document of Firestore.
pub fn firestore_sink() -> ConnectorPlugin {
    let definition = with_credentials()
        .define(
            text(
                "collection",
                "${topic}",
                "Collection for the documents, or the path of a subcollection. `${topic}` stands \
                 for the record's topic.",
            )
            .non_empty()
            .importance(High),
        )
        .define(
            text(
                "insert.mode",
                "set",
                "`set` replaces the document. `update` replaces the fields that the record has, \
                 and keeps the others.",
            )
            .one_of(&["set", "update"]),
        )
        .define(optional(
            "gcp.firebase.project.id",
            "The project. Default: that of the service account, then `$GOOGLE_CLOUD_PROJECT`.",
        ))
        .define(
            text(
                "firestore.database",
                "(default)",
                "The database in the project.",
            )
            .non_empty(),
        )
        .define(
            text(
                "firestore.url",
                "https://firestore.googleapis.com",
                "Address of Firestore. An emulator has one with `http://`, and needs no \
                 credentials.",
            )
            .importance(Low),
        )
        .define(
            text(
                "firestore.positions.collection",
                "_connect_positions",
                "Collection with one document for each partition, which keeps a replaced task \
                 from writing.",
            )
            .non_empty()
            .importance(Low),
        )
        .define(choice(
            "firestore.precise.timestamps",
            &["integer", "timestamp"],
            "How Debezium's timestamps are stored, which Parquet and ORC also give. A timestamp \
             of Firestore ends at microseconds.",
        ))
        .with_policy(Policy::new());
    ConnectorPlugin::sink(
        "io.mainstem.connect.firebase.FirestoreSinkConnector",
        definition,
        firestore::Task::new,
    )
    .with_connector(firestore::Task::new)
}

/// Returns `FirebaseSinkConnector`, which writes records to the Realtime Database. It has the
/// settings of Confluent's.
pub fn realtime_sink() -> ConnectorPlugin {
    let definition = with_credentials()
        .define(required(
            "gcp.firebase.database.reference",
            "Address of the database with the path below which each topic gets a node. That of \
             an emulator begins with `http://` and ends with `?ns=NAME`.",
        ))
        .define(
            text(
                "insert.mode",
                "update",
                "`set` replaces the node of the record's key. `update` replaces the fields that \
                 the record has, and keeps the others. `push` adds a child for each record.",
            )
            .one_of(&["set", "update", "push"]),
        )
        .with_policy(Policy::new().without_effect(
            ["confluent.license", "confluent.topic", "confluent.topic.*"],
            "no licence is needed",
        ));
    ConnectorPlugin::sink(
        "io.confluent.connect.firebase.FirebaseSinkConnector",
        definition,
        realtime::Task::new,
    )
    .with_connector(realtime::Task::new)
}

fn with_credentials() -> ConfigDef {
    ConfigDef::of(credentials::PROXY.keys())
        .define(
            optional(
                "gcp.firebase.credentials.path",
                "File on each worker with Google's credentials, in JSON. Default: the \
                 application default credentials.",
            )
            .importance(High),
        )
        .define(secret(
            "gcp.firebase.credentials.json",
            "The content of that file, in place of its path.",
        ))
}
