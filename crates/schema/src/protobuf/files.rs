//! The files that others import without registering them.
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use std::collections::HashMap;

/// The name of the file that is read. No import can have it.
pub(super) const MAIN: &str = "<schema>.proto";

const KNOWN: [(&str, &str); 4] = [
    (
        "confluent/meta.proto",
        r#"syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
        message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
        message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
        extend google.protobuf.FileOptions { Meta file_meta = 1088; }
        extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
        extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
        extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
        extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }"#,
    ),
    (
        "confluent/type/decimal.proto",
        r#"syntax = "proto3"; package confluent.type;
        message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }"#,
    ),
    (
        "google/type/date.proto",
        r#"syntax = "proto3"; package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"#,
    ),
    (
        "google/type/timeofday.proto",
        r#"syntax = "proto3"; package google.type;
        message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }"#,
    ),
];

/// Finds files by the names with which they are imported.
pub(super) fn resolver<'a>(
    text: &'a str,
    used: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> ChainFileResolver {
    let owned = |(name, text): (&str, &str)| (name.to_owned(), text.to_owned());
    let complete = |(name, text): (&str, &str)| (name.to_owned(), with_meta_import(text));
    let mut resolver = ChainFileResolver::new();
    resolver.add(Texts(used.into_iter().chain([(MAIN, text)]).map(complete).collect()));
    resolver.add(Texts(KNOWN.into_iter().map(owned).collect()));
    resolver.add(GoogleFileResolver::new());
    resolver
}

/// Confluent's serializers register files that use its options without importing them.
fn with_meta_import(text: &str) -> String {
    let uses_options = text.contains("(confluent.") || text.contains("(.confluent.");
    if uses_options && !text.contains("confluent/meta.proto") {
        format!("{text}\nimport \"confluent/meta.proto\";")
    } else {
        text.to_owned()
    }
}

struct Texts(HashMap<String, String>);

impl FileResolver for Texts {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match self.0.get(name) {
            Some(text) => File::from_source(name, text),
            None => Err(protox::Error::file_not_found(name)),
        }
    }
}
