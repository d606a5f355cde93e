//! Pure: the state machine that applies commands.
//!
//! All servers of a cluster read the same command topic. [`Engine::apply`] takes each of its
//! records. One that changes PostgreSQL's objects goes into the [`Catalog`], and any other to the
//! [`Guest`], which is the state of ksqlDB's dialect. It never fails: a command that cannot be
//! applied gets an error as its [`Status`], and all others go on.
//!
//! Both dialects share one namespace, so a snapshot and a transaction always have both parts.
mod apply;
mod command;
pub mod flows;
pub mod guest;
pub mod object_changes;
mod object_names;
pub mod old_defaults;
pub mod ownership;
pub mod settings;
pub(crate) mod sql_functions;
pub mod stored_settings;

pub use command::{
    Command, CommandId, CommandRecord, Insertion, NewTopic, Progress, Status, TopicInfo, Topics,
    VERSION,
};
pub use object_names::CREATOR;
pub use ownership::{Ownership, SinkOrigin};
pub(crate) use settings::review_overrides;
pub use settings::{
    DEAD_LETTER_TOPIC, Origin, REOPENS_SESSIONS, SETTINGS, Setting, check_name, check_setting,
    client_config, connect_tls, find as find_setting, is_exactly_once, review_settings,
    starts_at_latest, streams_settings,
};
pub use stored_settings::{
    AWAITS_ALL_SOURCES, CURRENT_TABLES, KEEPS_HISTORIES, RESULT_RETENTION, START_OFFSETS,
    WATERMARK_MODE,
};

use crate::catalog::objects::Objects;
use base::CollectOrdered;
use config::policy::Notice;
use guest::Guest;
use serde_json::{Map, Value};
use sql_values::shared::rejection::Rejection;
use std::{
    any::Any,
    collections::{BTreeMap, VecDeque},
    ops::{Deref, DerefMut},
};

/// What a client has set for its statements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Session {
    /// Settings that override the server's, by ksqlDB's names.
    pub properties: BTreeMap<String, String>,
    /// The values of `${name}` in statements.
    pub variables: BTreeMap<String, String>,
}

/// What ksqlDB writes for a request to `/ksql/terminate`. Nobody can send it as a statement.
pub const TERMINATE_CLUSTER: &str = "TERMINATE CLUSTER;";

/// The result of the commands so far. It dereferences to its catalog.
#[derive(Clone, Debug)]
pub struct Engine {
    catalog: Catalog,
    guest: Box<dyn Guest>,
}

impl Engine {
    pub fn new(catalog: Catalog, guest: Box<dyn Guest>) -> Self {
        Self { catalog, guest }
    }

    /// Returns an engine of the same server that has applied no command.
    pub fn without_commands(&self) -> Self {
        let catalog = Catalog::new(self.catalog.settings.clone());
        Self::new(catalog, self.guest.without_commands())
    }

    /// Returns what PostgreSQL's dialect may know of ksqlDB's.
    pub fn guest(&self) -> &dyn Guest {
        &*self.guest
    }

    /// Returns the guest to the dialect that has made it.
    pub fn guest_as<G: Guest>(&self) -> &G {
        let guest: &dyn Any = &*self.guest;
        guest
            .downcast_ref()
            .expect("a server has one kind of guest")
    }

    /// The same for a change, together with the catalog.
    pub fn parts_mut<G: Guest>(&mut self) -> (&mut Catalog, &mut G) {
        let guest: &mut dyn Any = &mut *self.guest;
        let guest = guest
            .downcast_mut()
            .expect("a server has one kind of guest");
        (&mut self.catalog, guest)
    }
}

impl Deref for Engine {
    type Target = Catalog;

    fn deref(&self) -> &Catalog {
        &self.catalog
    }
}

impl DerefMut for Engine {
    fn deref_mut(&mut self) -> &mut Catalog {
        &mut self.catalog
    }
}

/// The objects of PostgreSQL's dialect, and what holds for the whole service.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    objects: Objects,
    /// Who has taken each name of the guest, if they had logged in.
    creators: BTreeMap<String, object_names::Creator>,
    /// Of the server. ALTER SYSTEM changes them.
    settings: BTreeMap<String, String>,
    /// The latest ones, oldest first.
    statuses: VecDeque<(CommandId, Status)>,
    /// The offset after the last command.
    next_offset: i64,
    /// Whether somebody has ended this service for good.
    is_terminated: bool,
    /// Whether the server no longer reads its command topic, and so can have missed a REVOKE.
    pub is_outdated: bool,
}

impl Catalog {
    /// Returns a catalog without objects. The caller has reviewed the settings.
    pub fn new(settings: BTreeMap<String, String>) -> Self {
        Self {
            settings,
            ..Self::default()
        }
    }

    pub fn objects(&self) -> &Objects {
        &self.objects
    }

    /// Returns the settings without those of any session or query.
    pub fn server_settings(&self) -> &BTreeMap<String, String> {
        &self.settings
    }

    /// The command that ends all servers of this service, and their queries.
    pub fn termination(&self) -> CommandRecord {
        let command = self.new_command(TERMINATE_CLUSTER, &Session::default());
        CommandRecord::new(CommandId::new("terminate", "CLUSTER", "execute"), &command)
    }

    pub fn is_terminated(&self) -> bool {
        self.is_terminated
    }

    /// Returns the status of the latest command with this id.
    pub fn status(&self, id: &CommandId) -> Option<&Status> {
        self.statuses
            .iter()
            .rev()
            .find(|(known, _)| known == id)
            .map(|(_, status)| status)
    }

    /// Returns the statuses of the latest commands, oldest first.
    pub fn statuses(&self) -> impl Iterator<Item = (&CommandId, &Status)> {
        self.statuses.iter().map(|(id, status)| (id, status))
    }

    /// The offset that the next command should get.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// A setting of the server as a session sees it.
    pub fn setting<'a>(&'a self, session: &'a Session, name: &str) -> Option<&'a str> {
        let own = session
            .properties
            .get(name)
            .or_else(|| self.settings.get(name));
        own.map(|value| value.trim())
            .or_else(|| settings::default_of(name))
    }

    /// Reviews the settings of a request, and returns those that have no effect.
    pub fn review_session(&self, session: &Session) -> Result<Vec<Notice>, Rejection> {
        self.review(Origin::Session, &session.properties)
    }

    pub fn review(
        &self,
        origin: Origin,
        overrides: &BTreeMap<String, String>,
    ) -> Result<Vec<Notice>, Rejection> {
        let denylist = find_setting(&self.settings, "ksql.properties.overrides.denylist");
        review_overrides(origin, overrides, denylist.unwrap_or_default())
    }

    pub fn number<T: std::str::FromStr>(&self, session: &Session, name: &str) -> Option<T> {
        self.setting(session, name)?.parse().ok()
    }

    pub fn is_enabled(&self, session: &Session, name: &str) -> bool {
        self.setting(session, name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns the command for a statement, with the settings that it is replayed with.
    pub fn new_command(&self, statement: &str, session: &Session) -> Command {
        // Everybody who reads the topic sees this, so the server's passwords are no part of it.
        let mut original_properties = to_json_map(&self.settings);
        original_properties.retain(|name, _| settings::is_public(name));
        let marks = [
            stored_settings::REVIEWED,
            stored_settings::AWAITS_ALL_SOURCES,
            stored_settings::KEEPS_HISTORIES,
        ];
        let marks = marks.into_iter().chain(old_defaults::marks());
        original_properties.extend(marks.map(|mark| (mark.to_owned(), "true".into())));
        Command {
            statement: statement.to_owned(),
            streams_properties: to_json_map(&session.properties),
            original_properties,
            version: Some(VERSION),
        }
    }
}

/// Returns settings that came as JSON, with each number or boolean as its text.
pub fn to_text(settings: &Map<String, Value>) -> BTreeMap<String, String> {
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    settings
        .iter()
        .map(|(name, value)| (name.clone(), text(value)))
        .collect_map()
}

pub fn to_json_map(settings: &BTreeMap<String, String>) -> Map<String, Value> {
    settings
        .iter()
        .map(|(name, value)| (name.clone(), Value::from(value.as_str())))
        .collect()
}
