//! Who owns a persistent query, and whether the query has created its sink.
//!
//! A command has both among the settings of its server, which no client can write. They reach a query with its other settings.
use super::{Catalog, Command, DEAD_LETTER_TOPIC, find_setting};
use serde_json::Value;
use sql_values::shared::service::has_cluster_users;
use std::collections::BTreeMap;
use web::Owner;

type Settings = BTreeMap<String, String>;

pub const OWNER: &str = "mainstem.owner";
pub const CREATED_SINK: &str = "mainstem.created.sink";
const OWN_DEAD_LETTER_TOPIC: &str = "mainstem.owner.dead.letter.topic";

/// Where the topic that a query writes comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SinkOrigin {
    Created,
    Existing,
    /// The query is from ksqlDB, from an earlier release, or from the file of a headless server.
    Unknown,
}

/// What the settings of a query say about these.
#[derive(Debug)]
pub struct Ownership<'a> {
    /// In its stored form.
    pub owner: Option<&'a str>,
    pub sink: SinkOrigin,
    /// Set if the query's session has chosen it, and not the operator.
    pub dead_letter_topic: Option<&'a str>,
}

impl<'a> Ownership<'a> {
    /// Reads only the exact keys, because a session can set other spellings.
    pub fn of(settings: &'a Settings) -> Self {
        let get = |key: &str| settings.get(key).map(String::as_str);
        let sink = match get(CREATED_SINK) {
            Some("true") => SinkOrigin::Created,
            Some(_) => SinkOrigin::Existing,
            None => SinkOrigin::Unknown,
        };
        Self {
            owner: get(OWNER),
            sink,
            dead_letter_topic: get(OWN_DEAD_LETTER_TOPIC),
        }
    }
}

impl Command {
    pub fn set_owner(&mut self, owner: &Owner) {
        self.original_properties
            .insert(OWNER.to_owned(), owner.to_text().into());
    }

    pub fn set_created_sink(&mut self, is_created: bool) {
        self.original_properties
            .insert(CREATED_SINK.to_owned(), is_created.to_string().into());
    }

    /// Adds an entry to the settings of the server, which no client can write.
    pub fn store(&mut self, key: &str, value: String) {
        self.original_properties
            .insert(key.to_owned(), value.into());
    }

    pub fn stored(&self, key: &str) -> Option<String> {
        self.original_properties
            .get(key)
            .and_then(Value::as_str)
            .map(str::to_owned)
    }
}

impl Catalog {
    /// Whether new work belongs to the group of its creator.
    pub fn gives_work_to_teams(&self) -> bool {
        has_cluster_users(&self.settings)
    }
}

/// Adds what a command says to the settings of its query. `replaced` has those of the query that it continues.
pub(super) fn add_to(overrides: &mut Settings, command: &Command, replaced: Option<&Settings>) {
    let created = replaced.map_or_else(
        || command.stored(CREATED_SINK),
        |it| it.get(CREATED_SINK).cloned(),
    );
    let dead_letters = find_setting(overrides, DEAD_LETTER_TOPIC).map(str::to_owned);
    for (key, value) in [
        (OWNER, command.stored(OWNER)),
        (CREATED_SINK, created),
        (OWN_DEAD_LETTER_TOPIC, dead_letters),
    ] {
        overrides.remove(key);
        overrides.extend(value.map(|value| (key.to_owned(), value)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_session_nor_a_replacement_can_claim_a_sink() {
        let mut command = Command::default();
        command.set_created_sink(false);
        let mut first: Settings = [OWNER, CREATED_SINK]
            .map(|key| (key.to_owned(), "true".to_owned()))
            .into();
        add_to(&mut first, &command, None);
        assert_eq!(
            (Ownership::of(&first).owner, Ownership::of(&first).sink),
            (None, SinkOrigin::Existing)
        );
        command.set_created_sink(true);

        let earlier_release = Settings::new();
        for (replaced, expected) in [
            (None, SinkOrigin::Created),
            (Some(&first), SinkOrigin::Existing),
            (Some(&earlier_release), SinkOrigin::Unknown),
        ] {
            let mut settings = Settings::new();
            add_to(&mut settings, &command, replaced);
            assert_eq!(Ownership::of(&settings).sink, expected);
        }
    }
}
