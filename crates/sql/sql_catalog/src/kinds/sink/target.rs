//! The list of the kinds of sinks, and what each of them must say.
use super::{
    Sink, derived::DerivedSettings, files, firebase, firestore, http, iceberg, jdbc, mongodb,
    search, snowflake,
};
use crate::{
    kinds::given::GivenOptions,
    options::{enumeration, invalid, statements::Statement},
};
use connect_api::config_def::Settings;
use query::{Column, Error, Result};
use serde::{Deserialize, Serialize};

/// What a sink reads.
#[derive(Clone, Copy)]
pub(in crate::kinds) struct Input<'a> {
    pub(in crate::kinds) schema: &'a str,
    /// Whether it reads all tables of that schema.
    pub(in crate::kinds) is_whole_schema: bool,
}

/// A kind of sink. Its module also has the list `OPTIONS`.
pub(super) trait TargetKind {
    /// Takes its own options, and refuses those that contradict each other or the input.
    fn read(options: &mut GivenOptions, input: Input<'_>) -> Result<Self>
    where
        Self: Sized;

    /// Adds its connector's class and settings.
    fn configure(&self, sink: &Sink, settings: &mut DerivedSettings);

    /// Returns where its tables go, if two sinks would mix their tables of one name there.
    /// `given` has the connector's settings that the statement names.
    fn place(&self, _given: &Settings) -> Option<Vec<Option<String>>> {
        None
    }

    /// Whether a setting of its connector would have no effect, or fight one of the options.
    fn ignores(&self, _setting: &str) -> bool {
        false
    }

    /// Removes what does not choose the target, such as a password.
    fn forget_tuning(&mut self) {}

    /// It is set if the target gets tables and events only once in an interval.
    fn default_interval_ms(&self) -> Option<u32> {
        None
    }

    /// Refuses an option that does not fit the columns of the sink's input.
    fn check_columns(&self, _columns: &[Column]) -> Result<()> {
        Ok(())
    }

    /// Returns an option of the sink that must wait until the upgrade is confirmed.
    fn new_option(&self, _sink: &Sink) -> Option<&'static str> {
        None
    }

    /// Returns the names under which the target has the key of an event.
    fn event_key(&self) -> &'static [&'static str] {
        &[]
    }

    /// Whether a column of decimals has one scale in the target.
    fn is_columnar(&self) -> bool {
        false
    }

    /// Whether the target keeps no more than the milliseconds of a time.
    fn has_only_milliseconds(&self) -> bool {
        false
    }
}

/// Declares each kind as `"word after INTO" => Variant(module::Struct)`.
macro_rules! targets {
    ($($system:literal => $variant:ident($module:ident::$kind:ident),)*) => {
        /// The system into which a sink writes, with the options that only this kind has.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        pub enum Target {
            $(#[serde(rename = $system)] $variant($module::$kind),)*
        }

        const SYSTEMS: &[&str] = &[$($system),*];

        /// The options of each kind, by the name of its module.
        #[cfg(test)]
        pub(crate) const STATEMENTS: &[(&str, Statement)] =
            &[$((stringify!($module), $module::OPTIONS)),*];

        impl Target {
            /// Returns the word after `INTO`.
            pub fn system(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => $system,)*
                }
            }

            pub(super) fn read(
                system: &str,
                options: &mut GivenOptions,
                input: Input<'_>,
            ) -> Result<(Self, Statement)> {
                match system {
                    $($system => {
                        let kind = $module::$kind::read(options, input)?;
                        Ok((Self::$variant(kind), $module::OPTIONS))
                    })*
                    _ => Err(unknown_system(system)),
                }
            }

            pub(super) fn kind(&self) -> &dyn TargetKind {
                match self {
                    $(Self::$variant(kind) => kind,)*
                }
            }

            pub(super) fn kind_mut(&mut self) -> &mut dyn TargetKind {
                match self {
                    $(Self::$variant(kind) => kind,)*
                }
            }
        }
    };
}

targets! {
    "jdbc" => Jdbc(jdbc::Jdbc),
    "iceberg" => Iceberg(iceberg::Iceberg),
    "files" => Files(files::Files),
    "http" => Http(http::Http),
    "elasticsearch" => Elasticsearch(search::SearchIndex),
    "opensearch" => Opensearch(search::SearchIndex),
    "mongodb" => Mongodb(mongodb::Mongodb),
    "firestore" => Firestore(firestore::Firestore),
    "firebase" => Firebase(firebase::Firebase),
    "snowflake" => Snowflake(snowflake::Snowflake),
}

fn unknown_system(system: &str) -> Error {
    let systems = Vec::from_iter(SYSTEMS.iter().map(|it| it.to_uppercase()));
    invalid(format!("there is no sink INTO {system}"))
        .with_hint(format!("Use KAFKA, {}.", enumeration(&systems, "or")))
}
