//! The Iceberg tables that a worker serves as a read-only REST catalog.

/// The class of the sink that writes them.
pub const ICEBERG_SINK: &str = "org.apache.iceberg.connect.IcebergSinkConnector";

/// Returns the name of a table in the catalog, with `_` for each character that it cannot have.
pub fn iceberg_table_name(namespace: &str, table: &str) -> String {
    let name = table.replace(|it: char| !it.is_alphanumeric() && it != '-', "_");
    format!("{namespace}.{name}")
}

/// A table whose catalog is only a folder or a bucket.
#[derive(Debug)]
pub struct ServedTable {
    /// Its namespace and name, with dots between the levels.
    pub name: String,
    /// The topics whose records it has. A caller needs the right to read all of them.
    pub topics: Vec<String>,
    /// The URI of its current metadata.
    pub metadata_location: String,
    /// The content of that file.
    pub metadata: serde_json::Value,
}
