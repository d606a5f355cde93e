//! What a session shows of itself, to its own functions and in `pg_stat_activity`.
use super::{ROLE_OID, rows::RowBuilder};
use crate::{command::Tokens, settings::Settings};
use parking_lot::Mutex;
use query::Value;
use std::fmt;

/// The default of PostgreSQL's `track_activity_query_size`.
const MAX_QUERY_BYTES: usize = 1024;

/// The part of a session that other threads can see.
pub struct SessionState {
    /// What `current_user` returns.
    pub user: String,
    pub(super) database: String,
    /// The result of `pg_backend_pid()`.
    pub process_id: i32,
    start_micros: i64,
    pub(crate) settings: Mutex<Settings>,
    activity: Mutex<Activity>,
}

#[derive(Clone)]
struct Activity {
    state: &'static str,
    query: String,
    query_start_micros: Option<i64>,
}

impl fmt::Debug for SessionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SessionState({})", self.process_id)
    }
}

impl SessionState {
    /// Returns an idle session with the default settings.
    pub fn new(user: &str, database: &str, process_id: i32, start_micros: i64) -> Self {
        Self {
            user: user.to_owned(),
            database: database.to_owned(),
            process_id,
            start_micros,
            settings: Mutex::new(Settings::new(user)),
            activity: Mutex::new(Activity {
                state: "idle",
                query: String::new(),
                query_start_micros: None,
            }),
        }
    }

    /// Shows the session as active, with this statement.
    pub fn start_query(&self, text: &str, now_micros: i64) {
        let activity = &mut *self.activity.lock();
        text[..text.floor_char_boundary(MAX_QUERY_BYTES)].clone_into(&mut activity.query);
        (activity.state, activity.query_start_micros) = ("active", Some(now_micros));
    }

    /// Returns the setting `TimeZone`.
    pub fn zone_name(&self) -> String {
        self.settings().get("TimeZone").to_owned()
    }

    /// Whether the session has run `SET TIME ZONE`. Drivers send their machine's zone unasked when
    /// they connect, so that is no choice.
    pub fn has_chosen_zone(&self) -> bool {
        self.settings().is_set("TimeZone")
    }

    /// Returns the names in `search_path`. `$user` is left out, because somebody else could create
    /// that schema, and so change what the user's statements read.
    pub fn search_path(&self) -> Vec<String> {
        let settings = self.settings();
        let names = Tokens::new(settings.get("search_path"))
            .filter_map(|token| Tokens::new(token).name().ok());
        names.filter(|name| name != "$user").collect()
    }

    /// Does what `SET TIME ZONE` does.
    pub fn set_zone(&self, name: &str) -> query::Result<()> {
        self.settings.lock().set("timezone", Some(name), false)
    }

    /// Gives the setting `max_connections` the server's limit. It enforces nothing.
    pub fn set_max_connections(&self, count: usize) {
        self.settings.lock().set_max_connections(count);
    }

    pub(crate) fn set_state(&self, state: &'static str) {
        self.activity.lock().state = state;
    }

    pub(crate) fn settings(&self) -> Settings {
        self.settings.lock().clone()
    }

    pub(super) fn query_start(&self) -> Value {
        self.activity
            .lock()
            .query_start_micros
            .map(Value::Timestamp)
            .into()
    }

    /// Adds its row of `pg_stat_activity`. The catalog of the `viewer` has no other role or
    /// database than its own.
    pub(super) fn add_activity(&self, viewer: &Self, rows: &mut RowBuilder<'_>) {
        let Activity {
            state,
            query,
            query_start_micros,
        } = self.activity.lock().clone();
        rows.columns(
            "datid=16384 datname pid usesysid usename application_name backend_start query_start \
             state query backend_type",
        );
        rows.add(&[
            &self.database,
            &self.process_id,
            &(self.user == viewer.user).then_some(ROLE_OID as i32),
            &self.user,
            &self.settings().get("application_name"),
            &Value::Timestamp(self.start_micros),
            &Value::from(query_start_micros.map(Value::Timestamp)),
            &state,
            &query,
            &"client backend",
        ]);
    }
}
