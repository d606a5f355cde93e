//! How another database compares the values of a column that is text here. This is a stored format.
use serde::{Deserialize, Serialize};

/// How the comparisons of a column differ from those of its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Collation {
    /// An enum of PostgreSQL. All comparisons follow the order of these labels.
    Enum(Vec<String>),
    /// An enum of MySQL. It sorts in the order of these labels, and compares as text.
    MysqlEnum(Vec<String>),
    /// The type or the collation of this name has another order.
    OtherOrder(String),
    /// The type or the collation of this name also takes different texts for equal.
    OtherEquality(String),
}

impl Collation {
    /// Returns the labels of an enum, in their order.
    pub fn labels(&self) -> Option<&Vec<String>> {
        match self {
            Self::Enum(labels) | Self::MysqlEnum(labels) => Some(labels),
            Self::OtherOrder(_) | Self::OtherEquality(_) => None,
        }
    }
}
