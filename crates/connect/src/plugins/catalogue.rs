//! Pure: the plug-ins that a worker has, found by the names that people write.
//!
//! Java finds plug-ins by class, so configurations have names such as
//! `org.apache.kafka.connect.file.FileStreamSourceConnector`. As in Kafka Connect, the last part is
//! enough, with or without `Connector` at its end. A misspelled name is an error that suggests the
//! nearest one.
#[cfg(test)]
mod tests;

use super::{convert, predicate, transform};
use crate::{
    Error, Result,
    config_def::{ConfigDef, nearest},
    connector::{Converter, HeaderConverter, Predicate, Transformation},
};
use base::ColdSort;
pub use connect_api::plugin::{ConnectorPlugin, Kind, Plugin, TaskPlugin};
use serde::Serialize;

/// What people can do about a class that the worker does not have.
const NO_JAVA: &str = " To add a class in Java, run `mainstem connect install` with its zip, folder or \
     jar. If you run Apache Kafka's worker yourself, with a `group.id` of its own, name it in \
     `mainstem.java.worker.url`.";

/// All plug-ins of a worker.
#[derive(Clone, Debug, Default)]
pub struct Catalogue {
    /// Source and sink connectors.
    pub connectors: Vec<ConnectorPlugin>,
    /// Converters for keys and values.
    pub converters: Vec<Plugin<dyn Converter>>,
    /// Converters for headers.
    pub header_converters: Vec<Plugin<dyn HeaderConverter>>,
    /// Single message transforms.
    pub transformations: Vec<Plugin<dyn Transformation>>,
    /// Predicates for transformations.
    pub predicates: Vec<Plugin<dyn Predicate>>,
}

/// A line of `GET /connector-plugins`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct PluginInfo {
    /// The full class name.
    pub class: String,
    /// The type of the plug-in.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The version of the plug-in.
    pub version: String,
}

impl Catalogue {
    /// Returns a catalogue with these connectors, and with all converters, transformations and
    /// predicates of Kafka.
    pub fn new(connectors: Vec<ConnectorPlugin>) -> Self {
        Self {
            connectors,
            converters: convert::all(),
            header_converters: convert::for_headers(),
            transformations: transform::all(),
            predicates: predicate::all(),
        }
    }

    /// Finds a connector by its class name or a short form. The error suggests a similar name.
    pub fn connector(&self, name: &str) -> Result<&ConnectorPlugin> {
        find(&self.connectors, name, Kind::Source, |plugin| {
            &plugin.connector.class
        })
    }

    /// Finds a converter for keys and values by its class name or a short form.
    pub fn converter(&self, name: &str) -> Result<&Plugin<dyn Converter>> {
        find(&self.converters, name, Kind::Converter, |plugin| {
            &plugin.class
        })
    }

    /// Finds a converter for headers by its class name or a short form.
    pub fn header_converter(&self, name: &str) -> Result<&Plugin<dyn HeaderConverter>> {
        find(
            &self.header_converters,
            name,
            Kind::HeaderConverter,
            |plugin| &plugin.class,
        )
    }

    /// Finds a transformation by its class name or a short form.
    pub fn transformation(&self, name: &str) -> Result<&Plugin<dyn Transformation>> {
        find(
            &self.transformations,
            name,
            Kind::Transformation,
            |plugin| &plugin.class,
        )
    }

    /// Finds a predicate by its class name or a short form.
    pub fn predicate(&self, name: &str) -> Result<&Plugin<dyn Predicate>> {
        find(&self.predicates, name, Kind::Predicate, |plugin| {
            &plugin.class
        })
    }

    /// Lists the plug-ins by kind and name.
    pub fn list(&self) -> Vec<PluginInfo> {
        fn info<T: ?Sized>(plugin: &Plugin<T>, kind: Kind) -> PluginInfo {
            PluginInfo {
                class: plugin.class.clone(),
                kind,
                version: plugin.version.clone(),
            }
        }

        let mut all: Vec<_> = self
            .connectors
            .iter()
            .map(|plugin| info(&plugin.connector, plugin.kind()))
            .collect();
        all.extend(
            self.converters
                .iter()
                .map(|plugin| info(plugin, Kind::Converter)),
        );
        all.extend(
            self.header_converters
                .iter()
                .map(|plugin| info(plugin, Kind::HeaderConverter)),
        );
        all.extend(
            self.transformations
                .iter()
                .map(|plugin| info(plugin, Kind::Transformation)),
        );
        all.extend(
            self.predicates
                .iter()
                .map(|plugin| info(plugin, Kind::Predicate)),
        );
        all.cold_sort_by(|a, b| (a.kind, &a.class).cmp(&(b.kind, &b.class)));
        all
    }

    /// Returns the settings of any plug-in.
    pub fn definition(&self, name: &str) -> Option<&ConfigDef> {
        let connector = || {
            self.connector(name)
                .map(|plugin| &plugin.connector.definition)
        };
        let converter = || self.converter(name).map(|plugin| &plugin.definition);
        let header_converter = || self.header_converter(name).map(|plugin| &plugin.definition);
        let transformation = || self.transformation(name).map(|plugin| &plugin.definition);
        let predicate = || self.predicate(name).map(|plugin| &plugin.definition);
        connector()
            .or_else(|_| converter())
            .or_else(|_| header_converter())
            .or_else(|_| transformation())
            .or_else(|_| predicate())
            .ok()
    }
}

/// Returns the end of class names that people may leave out. It is also Java's name for this type
/// of plug-in.
fn suffix(kind: Kind) -> &'static str {
    match kind {
        Kind::Sink | Kind::Source => "Connector",
        Kind::Converter => "Converter",
        Kind::HeaderConverter => "HeaderConverter",
        Kind::Transformation => "Transformation",
        Kind::Predicate => "Predicate",
    }
}

/// Returns the names by which people can ask for a class, the longest first.
pub(crate) fn names(class: &str, kind: Kind) -> [&str; 3] {
    let simple = class.rsplit('.').next().unwrap_or(class);
    let short = simple
        .strip_suffix(suffix(kind))
        .filter(|short| !short.is_empty());
    [class, simple, short.unwrap_or(simple)]
}

/// Classes that their makers have renamed, each with its name here.
const OTHER_NAMES: [(&str, &str); 1] = [(
    "io.aiven.kafka.connect.opensearch.OpenSearchSinkConnector",
    "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector",
)];

fn find<'a, P>(
    plugins: &'a [P],
    name: &str,
    kind: Kind,
    class: fn(&P) -> &String,
) -> Result<&'a P> {
    // Iceberg's sink and its transformations had this package before they moved to Apache.
    let name = &*name.replace("io.tabular.iceberg.", "org.apache.iceberg.");
    let name = OTHER_NAMES
        .iter()
        .find(|(other, _)| *other == name)
        .map_or(name, |(_, known)| known);
    let found = plugins
        .iter()
        .find(|plugin| names(class(plugin), kind).contains(&name));
    found.ok_or_else(|| {
        let known = || plugins.iter().map(|plugin| names(class(plugin), kind));
        let word = suffix(kind);
        let advice = match nearest(name, known().flatten()) {
            Some(meant) => match meant.strip_suffix("$Key") {
                Some(stem) if !name.contains('$') => {
                    format!("did you mean {stem}$Value or {stem}$Key?")
                }
                _ => format!("did you mean {meant}?"),
            },
            None => {
                let known: Vec<_> = known().map(|[class, ..]| class).collect();
                format!("available are: {}.", known.join(", "))
            }
        };
        let message = format!(
            "Failed to find any class that implements {word} and which name matches {name}, \
             {advice}{NO_JAVA}"
        );
        Error::new(message)
    })
}
