//! Pure: reads from a table's origin what its source's database calls it, and has called it.

use serde::{Deserialize, Serialize};

/// The name of a table in the database of its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OriginalName {
    /// Its schema in PostgreSQL, or its database in MySQL.
    #[serde(rename = "namespace")]
    pub schema: String,
    /// Its name there.
    pub name: String,
}

impl OriginalName {
    /// Returns `None` for a table of the database's main schema. Only such a table has its own name
    /// in SQL, perhaps with `_` at the end.
    pub fn outside_main_schema(self, name_in_sql: &str) -> Option<Self> {
        let has_own_name = name_in_sql.trim_end_matches('_') == self.name.trim_end_matches('_');
        (!has_own_name).then_some(self)
    }
}

/// What a table was called before its database renamed it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerName {
    /// Its name in SQL.
    pub name: String,
    /// Its name in the database.
    pub original: OriginalName,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Origin {
    shape: OriginalName,
    #[serde(default)]
    former_names: Vec<FormerName>,
}

pub(crate) fn original_name(origin: &[u8]) -> Option<OriginalName> {
    Some(serde_json::from_slice::<Origin>(origin).ok()?.shape)
}

pub(crate) fn former_names(origin: &[u8]) -> Option<Vec<FormerName>> {
    // Each moment asks this of all tables, and few were ever renamed.
    let text = str::from_utf8(origin)
        .ok()
        .filter(|it| it.contains("formerNames"))?;
    Some(serde_json::from_str::<Origin>(text).ok()?.former_names)
}
