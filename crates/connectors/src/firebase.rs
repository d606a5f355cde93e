//! Sinks for the two databases of Google's Firebase: Firestore and the Realtime Database.
//!
//! Both store a record under a name that comes from its key, or else from its place in the topic. So a record that comes again after
//! a crash overwrites itself.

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
        Key, Policy, Type,
    },
    plugin::ConnectorPlugin,
};

/// Returns `FirestoreSinkConnector`, which writes each record as a document of Firestore.
pub fn firestore_sink() -> ConnectorPlugin {
    let definition = with_credentials()
        .define(
            Key::new("collection", Type::String)
                .default("${topic}")
                .non_empty()
                .importance(High)
                .doc("Collection for the documents, or the path of a subcollection. `${topic}` stands for the record's topic."),
        )
        .define(Key::new("insert.mode", Type::String).default("set").one_of(&["set", "update"]).doc(
            "`set` replaces the document. `update` replaces the fields that the record has, and keeps the others.",
        ))
        .define(
            Key::new("gcp.firebase.project.id", Type::String)
                .optional()
                .doc("The project. Default: that of the service account."),
        )
        .define(
            Key::new("firestore.database", Type::String)
                .default("(default)")
                .non_empty()
                .doc("The database in the project."),
        )
        .define(
            Key::new("firestore.url", Type::String)
                .default("https://firestore.googleapis.com")
                .importance(Low)
                .doc("Address of Firestore. An emulator has one with `http://`, and needs no credentials."),
        )
        .define(
            Key::new("firestore.positions.collection", Type::String)
                .default("_connect_positions")
                .non_empty()
                .importance(Low)
                .doc("Collection with one document for each partition, which keeps a replaced task from writing."),
        )
        .with_policy(Policy::new());
    ConnectorPlugin::sink(
        "io.mainstem.connect.firebase.FirestoreSinkConnector",
        definition,
        firestore::Task::new,
    )
    .with_connector(firestore::Task::new)
}

/// Returns `FirebaseSinkConnector`, which writes records to the Realtime Database. It has the settings of Confluent's.
pub fn realtime_sink() -> ConnectorPlugin {
    let definition = with_credentials()
        .define(Key::new("gcp.firebase.database.reference", Type::String).non_empty().importance(High).doc(
            "Address of the database with the path below which each topic gets a node. That of an emulator begins with `http://` and ends with `?ns=NAME`.",
        ))
        .define(Key::new("insert.mode", Type::String).default("update").one_of(&["set", "update", "push"]).doc(
            "`set` replaces the node of the record's key. `update` replaces the fields that the record has, and keeps the others. `push` adds a child for each record.",
        ))
        .with_policy(Policy::new().without_effect(["confluent.license", "confluent.topic", "confluent.topic.*"], "no licence is needed"));
    ConnectorPlugin::sink(
        "io.confluent.connect.firebase.FirebaseSinkConnector",
        definition,
        realtime::Task::new,
    )
    .with_connector(realtime::Task::new)
}

fn with_credentials() -> ConfigDef {
    ConfigDef::new()
        .define(
            Key::new("gcp.firebase.credentials.path", Type::String)
                .optional()
                .importance(High)
                .doc("File on each worker with the key of a service account, in JSON."),
        )
        .define(
            Key::new("gcp.firebase.credentials.json", Type::Password)
                .optional()
                .doc("The content of that file, in place of its path."),
        )
}
