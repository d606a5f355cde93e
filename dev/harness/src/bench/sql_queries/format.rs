//! The formats in which the benchmark can keep its bids.

use serde_json::json;

/// The format of the values in all topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Avro,
    Protobuf,
}

impl Format {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Json => "JSON",
            Self::Avro => "Avro",
            Self::Protobuf => "Protobuf",
        }
    }

    pub(super) fn row_name(self, name: &str) -> String {
        if self == Self::Json {
            name.to_owned()
        } else {
            format!("{name}, {}", self.name())
        }
    }

    /// Returns the schema of values with these columns. JSON has none.
    pub(super) fn schema(self, columns: &str) -> Option<String> {
        let columns = columns
            .split(", ")
            .filter_map(|column| column.split_once(' '));
        let types = |kind| match kind {
            "INT" => ("int", "int32"),
            "BIGINT" => ("long", "int64"),
            _ => ("string", "string"),
        };

        match self {
            Self::Json => None,
            Self::Avro => {
                let fields: Vec<_> = columns
                    .map(|(name, kind)| json!({ "name": name, "type": types(kind).0 }))
                    .collect();
                Some(json!({ "type": "record", "name": "Row", "fields": fields }).to_string())
            }
            Self::Protobuf => {
                let field =
                    |((name, kind), number)| format!("{} {name} = {number};", types(kind).1);
                let fields: Vec<_> = columns.zip(1_u32..).map(field).collect();
                Some(format!(
                    "syntax = \"proto3\";\nmessage Row {{ {} }}\n",
                    fields.join(" ")
                ))
            }
        }
    }
}
