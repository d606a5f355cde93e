//! Applies the records of the command topic.
use super::{Catalog, Command, CommandId, Engine, Progress, Status, settings, stored_settings};

/// Commands whose result is remembered.
const MAX_STATUSES: usize = 10_000;

impl Engine {
    /// Takes a record of the command topic.
    pub fn apply(&mut self, offset: i64, key: Option<&[u8]>, value: Option<&[u8]>) {
        self.catalog.pass(offset);
        self.guest.count_command();

        // ksqlDB's servers once deleted commands by their key.
        let Some(value) = value else { return };
        let status = self
            .apply_own(offset, value)
            .unwrap_or_else(|| self.guest.apply(&mut self.catalog, offset, value));

        let statuses = &mut self.catalog.statuses;
        if statuses.len() >= MAX_STATUSES {
            statuses.pop_front();
        }
        statuses.push_back((CommandId::read(key, offset), status));
    }

    /// Returns `None` for a command that is the guest's. It also reports those that nobody can read.
    fn apply_own(&mut self, offset: i64, value: &[u8]) -> Option<Status> {
        let command: Command = serde_json::from_slice(value).ok()?;

        let (status, message) = match self.apply_object_command(&command)? {
            Ok(()) => (Progress::Success, "Schemas and views changed.".to_owned()),
            Err(error) => {
                self.guest
                    .note_failure(offset, &command.statement, &error.message);
                (Progress::Error, error.message)
            }
        };
        Some(Status {
            status,
            message,
            query_id: None,
        })
    }
}

impl Catalog {
    /// Notes that the record at this offset of the command topic is no command.
    pub fn pass(&mut self, offset: i64) {
        self.next_offset = self.next_offset.max(offset.saturating_add(1));
    }

    /// Expects the next command at offset 0, as in another topic.
    pub fn rewind(&mut self) {
        self.next_offset = 0;
    }

    /// Applies the command that ends this service for good.
    pub fn terminate(&mut self) {
        self.is_terminated = true;
    }

    /// Applies the ALTER SYSTEM of a command.
    pub fn alter_system(&mut self, command: &Command, name: &str, value: &str) {
        let setting = stored_settings::system_setting(name, value, &self.settings);
        if stored_settings::alters_system(command, &setting) {
            settings::override_with(&mut self.settings, &setting);
        }
    }
}
