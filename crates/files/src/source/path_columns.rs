//! The columns that a partitioned table has only in its paths, as in
//! `dt=2024-01-01/country=DE/part-0.orc`.
//!
//! They are optional strings, since `007` and `7` name different folders.

use connect_api::config_def::{Config, Key, keys::choice};
use file_io::store::Location;
use percent_encoding::percent_decode_str;
use schema::data::{Data, Schema, Text, Value};
use std::sync::Arc;

const KEY: &str = "file.partition.columns";
const NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// Which folders give columns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    None,
    /// Like `BelowRoot`, but no setting says so.
    Default,
    /// Like `None`, since the readers of the topic may not expect the new fields. The status says
    /// so.
    Withheld,
    BelowRoot,
    WholePath,
}

impl Scope {
    pub(super) fn key(is_on: bool) -> Key {
        choice(
            KEY,
            if is_on {
                &["below", "all", "none"]
            } else {
                &["none", "below", "all"]
            },
            "Which folders of the form `NAME=VALUE` add a field to the records of their files: \
             those `below` the folder that is read, `all` of the path, or `none`. If it is not \
             given, a connector that cleans up, or has read such files without these fields, adds \
             none.",
        )
    }

    pub(super) fn new(config: &Config) -> Self {
        match config.lowercase(KEY).as_str() {
            "below" if !config.settings().contains_key(KEY) => Self::Default,
            "below" => Self::BelowRoot,
            "all" => Self::WholePath,
            _ => Self::None,
        }
    }

    /// Turns the default off, for a connector that may have sent records without the columns.
    pub(super) fn withhold(&mut self) {
        if *self == Self::Default {
            *self = Self::Withheld;
        }
    }

    pub(super) fn is_on(self) -> bool {
        !matches!(self, Self::None | Self::Withheld)
    }
}

pub(super) struct PathColumns {
    columns: Vec<(Text, Value)>,
    last: Option<Extension>,
}

/// A schema of the file, the same with the columns that it lacks, and their values.
struct Extension {
    own: Arc<Schema>,
    extended: Arc<Schema>,
    values: Vec<Value>,
}

impl PathColumns {
    /// Returns `None` if the path has no columns.
    pub(super) fn new(scope: Scope, root: &Location, path: &str) -> Option<Self> {
        let path = match scope {
            Scope::None => return None,
            Scope::Default | Scope::Withheld | Scope::BelowRoot => root.relative(path)?,
            Scope::WholePath => path,
        };
        let unescape = |text| {
            Text::from(
                percent_decode_str(text)
                    .decode_utf8()
                    .unwrap_or(text.into()),
            )
        };

        let mut columns: Vec<(Text, Value)> = Vec::new();
        for (name, value) in path
            .rsplit_once('/')?
            .0
            .split('/')
            .filter_map(|folder| folder.split_once('='))
        {
            let name = unescape(name);
            columns.retain(|(earlier, _)| *earlier != name);
            columns.extend(
                (!name.is_empty()).then(|| (name, (value != NULL).then(|| unescape(value)).into())),
            );
        }

        (!columns.is_empty()).then_some(Self {
            columns,
            last: None,
        })
    }

    /// Adds the columns that a struct or a map without a schema lacks. Returns `false` for other
    /// values.
    pub(super) fn add_to(&mut self, data: &mut Data) -> bool {
        match (&mut data.schema, &mut data.value) {
            (Some(schema), Value::Struct(values)) => {
                self.last.take_if(|last| !Schema::same(&last.own, schema));
                let last = self
                    .last
                    .get_or_insert_with(|| Extension::new(schema, &self.columns));
                *schema = last.extended.clone();
                *values = std::mem::take(values)
                    .into_iter()
                    .chain(last.values.iter().cloned())
                    .collect();
            }
            (None, Value::Map(entries)) => {
                let mut all = std::mem::take(entries).into_vec();
                for (name, value) in &self.columns {
                    if all.iter().all(|(key, _)| key.as_str() != Some(name)) {
                        all.push((name.clone().into(), value.clone()));
                    }
                }
                *entries = all.into();
            }
            _ => return false,
        }
        true
    }
}

impl Extension {
    fn new(own: &Arc<Schema>, columns: &[(Text, Value)]) -> Self {
        let fields = own.fields().expect("a struct has fields");
        let mut builder = Schema::structure().fields(fields);
        let mut values = Vec::new();

        // Hive writes the names of folders in lower case.
        for (name, value) in columns
            .iter()
            .filter(|(name, _)| !fields.iter().any(|it| it.name.eq_ignore_ascii_case(name)))
        {
            builder = builder.field(name.clone(), Schema::string().optional());
            values.push(value.clone());
        }

        Self {
            own: own.clone(),
            extended: builder
                .build_like(own)
                .expect("each name is there once")
                .into(),
            values,
        }
    }
}
