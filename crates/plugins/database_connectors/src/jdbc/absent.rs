//! Explains names in `table.whitelist` that have no table.

use super::settings::Source;
use crate::database::names::TableName;
use connect_api::{config_def::nearest, connector::Finding};

/// A name in `table.whitelist` that brings no rows.
pub(crate) struct MissingTable {
    wanted: TableName,
    /// What has this name, if that is not selected by `table.types`.
    kind: Option<String>,
    /// The name that was probably meant.
    meant: Option<String>,
}

impl MissingTable {
    /// Searches the tables that were found, and all others with their kinds, for the names in
    /// `table.whitelist`.
    pub(crate) fn find(
        settings: &Source,
        tables: &[TableName],
        others: &[(TableName, String)],
    ) -> Vec<Self> {
        let dialect = settings.access.address.dialect;
        let wanted = settings
            .selection
            .whitelist
            .iter()
            .map(|name| TableName::parse(dialect, name));
        let absent = wanted.filter(|wanted| !tables.iter().any(|table| table.name == wanted.name));
        let explained = absent.map(|wanted| {
            let is_selected = |kind: &str| {
                settings
                    .table_types
                    .iter()
                    .any(|known| known.eq_ignore_ascii_case(kind))
            };
            let kind = others
                .iter()
                .find(|(table, _)| table.name == wanted.name)
                .map(|(_, kind)| kind.clone());
            let kind = kind.filter(|kind| !is_selected(kind));
            let names = || others.iter().map(|(table, _)| table.name.as_str());
            let meant = names().find(|name| name.eq_ignore_ascii_case(&wanted.name));
            let meant = meant.or_else(|| nearest(&wanted.name, names()));
            let meant = meant
                .filter(|name| *name != wanted.name && kind.is_none())
                .map(str::to_owned);
            Self {
                wanted,
                kind,
                meant,
            }
        });
        explained.collect()
    }

    pub(crate) fn finding(&self) -> Finding {
        let Self {
            wanted,
            kind,
            meant,
        } = self;
        let (key, message) = match kind {
            Some(kind) => (
                "table.types",
                format!("`{wanted}` is a {kind}; add {kind} to table.types"),
            ),
            None => {
                let advice = meant
                    .as_ref()
                    .map(|name| format!(", did you mean {name}?"))
                    .unwrap_or_default();
                (
                    "table.whitelist",
                    format!("there is no table `{wanted}`{advice}"),
                )
            }
        };
        Finding::new(key, message)
    }

    /// Says what the connector waits for.
    pub(crate) fn awaited(&self) -> String {
        match &self.kind {
            Some(kind) => format!("{kind} in table.types, as `{}` is one", self.wanted),
            None => format!("the table `{}`, which does not exist", self.wanted),
        }
    }
}
