//! What a command stores about a function of PostgreSQL's dialect.
use query::definition::SqlFunction;
use serde::{Deserialize, Serialize};

/// One overload, as a command stores it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredFunction {
    pub function: SqlFunction,
    /// The definition that the same statement has made in ksqlDB's dialect. It ends with that.
    pub in_ksql: Option<String>,
}

/// Returns the name of a function with the types of its parameters, which identifies it.
pub fn signature(function: &SqlFunction) -> String {
    let types = Vec::from_iter(function.parameters.iter().map(|(_, kind)| kind.to_string()));
    format!("{}({})", function.name, types.join(", "))
}
