//! Pure: describes a plug-in to a worker: its class name, its settings and its constructor.

use crate::{
    Result,
    clients::ClientSettings,
    config_def::{Config, ConfigDef, Settings},
    connector::{Connector, SinkTask, SourceTask, Step},
};
use serde::Serialize;
use std::{fmt, sync::Arc};

/// What a plug-in is, in the words of `GET /connector-plugins`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A connector that writes records to another system.
    Sink,
    /// A connector that reads records from another system.
    Source,
    /// A converter for keys and values.
    Converter,
    /// A converter for headers.
    HeaderConverter,
    /// A single message transform.
    Transformation,
    /// A predicate for transformations.
    Predicate,
}

/// A plug-in's name, settings and constructor.
pub struct Plugin<T: ?Sized> {
    /// Its name in Java, with the package.
    pub class: String,
    /// The version that the REST API shows.
    pub version: String,
    /// Its settings.
    pub definition: ConfigDef,
    create: Create<T>,
    declares_resources: bool,
    needs_java: fn(&Settings) -> bool,
}

type Create<T> = Arc<dyn Fn(&Config) -> Result<Box<T>> + Send + Sync>;

impl<T: ?Sized> Clone for Plugin<T> {
    fn clone(&self) -> Self {
        Self {
            class: self.class.clone(),
            version: self.version.clone(),
            definition: self.definition.clone(),
            create: self.create.clone(),
            declares_resources: self.declares_resources,
            needs_java: self.needs_java,
        }
    }
}

impl<T: ?Sized> fmt::Debug for Plugin<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Plugin").field(&self.class).finish()
    }
}

impl<T: ?Sized> Plugin<T> {
    /// Describes a plug-in. `create` gets settings that fit the definition.
    #[inline(never)]
    pub fn new(
        class: impl Into<String>,
        definition: ConfigDef,
        create: impl Fn(&Config) -> Result<Box<T>> + Send + Sync + 'static,
    ) -> Self {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        Self {
            class: class.into(),
            version,
            definition,
            create: Arc::new(create),
            declares_resources: false,
            needs_java: |_| false,
        }
    }

    /// Creates one with these settings.
    pub fn create(&self, settings: &Settings) -> Result<Box<T>> {
        (self.create)(&self.definition.parse(settings)?)
    }
}

/// A source or sink connector.
#[derive(Clone, Debug)]
pub struct ConnectorPlugin {
    /// Creates the part that divides the work among tasks.
    pub connector: Plugin<dyn Connector>,
    /// Creates its tasks.
    pub task: TaskPlugin,
}

/// Creates the tasks of a connector from the settings that [`Connector::tasks`] returned.
#[derive(Clone)]
pub enum TaskPlugin {
    /// The constructor of source tasks.
    Source(Create<dyn SourceTask>),
    /// The constructor of sink tasks.
    Sink(Create<dyn SinkTask>),
}

impl fmt::Debug for TaskPlugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Source(_) => "Source",
            Self::Sink(_) => "Sink",
        })
    }
}

impl TaskPlugin {
    /// Creates a task. `definition` is that of its connector.
    pub fn create(&self, definition: &ConfigDef, settings: &Settings) -> Result<Task> {
        self.create_from(&definition.parse(settings)?)
    }

    fn create_from(&self, config: &Config) -> Result<Task> {
        Ok(match self {
            Self::Source(create) => Task::Source(create(config)?),
            Self::Sink(create) => Task::Sink(create(config)?),
        })
    }
}

/// A task that was not started yet.
pub enum Task {
    /// A task of a source connector.
    Source(Box<dyn SourceTask>),
    /// A task of a sink connector.
    Sink(Box<dyn SinkTask>),
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Source(_) => "Source",
            Self::Sink(_) => "Sink",
        })
    }
}

impl ConnectorPlugin {
    /// Describes a source connector that has one task with its own settings.
    #[inline(never)]
    pub fn source<T: SourceTask + 'static>(
        class: impl Into<String>,
        definition: ConfigDef,
        task: impl Fn(&Config) -> Result<T> + Send + Sync + 'static,
    ) -> Self {
        let create: Create<dyn SourceTask> = Arc::new(move |config| Ok(Box::new(task(config)?)));
        Self {
            connector: equal_tasks(class.into(), definition, 1),
            task: TaskPlugin::Source(create),
        }
    }

    /// Describes a sink connector whose tasks all have its own settings. They share the partitions
    /// of the topics.
    #[inline(never)]
    pub fn sink<T: SinkTask + 'static>(
        class: impl Into<String>,
        definition: ConfigDef,
        task: impl Fn(&Config) -> Result<T> + Send + Sync + 'static,
    ) -> Self {
        let create: Create<dyn SinkTask> = Arc::new(move |config| Ok(Box::new(task(config)?)));
        Self {
            connector: equal_tasks(class.into(), definition, usize::MAX),
            task: TaskPlugin::Sink(create),
        }
    }

    /// Replaces the [`Connector`], which generates the settings of the tasks.
    pub fn with_connector<C: Connector + 'static>(
        mut self,
        connector: impl Fn(&Config) -> Result<C> + Send + Sync + 'static,
    ) -> Self {
        self.connector.create = Arc::new(move |config| Ok(Box::new(connector(config)?)));
        self
    }

    /// Promises that the constructor of the [`Connector`] names all [resources](crate::resources)
    /// that it and its tasks use. Without this, a team can use the class only if the operator
    /// trusts it with all that the worker has.
    pub fn declaring_resources(mut self) -> Self {
        self.connector.declares_resources = true;
        self
    }

    /// Returns whether [`ConnectorPlugin::declaring_resources`] was called.
    pub fn declares_resources(&self) -> bool {
        self.connector.declares_resources
    }

    /// Names the configurations that only the Java class of this name can run. The worker forwards a
    /// new connector with such a configuration, if it has a Java worker with that class.
    pub fn leaving_to_java(mut self, is_needed: fn(&Settings) -> bool) -> Self {
        self.connector.needs_java = is_needed;
        self
    }

    /// Returns what the function of [`ConnectorPlugin::leaving_to_java`] says.
    pub fn needs_java(&self, settings: &Settings) -> bool {
        (self.connector.needs_java)(settings)
    }

    /// Creates the [`Connector`] as a worker does. It finds `clients` in [`Config::clients`].
    pub fn create_connector(
        &self,
        settings: &Settings,
        clients: ClientSettings,
    ) -> Result<Box<dyn Connector>> {
        (self.connector.create)(
            &self
                .connector
                .definition
                .parse(settings)?
                .with_clients(clients),
        )
    }

    /// Creates a task as a worker does. It finds `clients` in [`Config::clients`].
    pub fn create_task(&self, settings: &Settings, clients: ClientSettings) -> Result<Task> {
        self.task.create_from(
            &self
                .connector
                .definition
                .parse(settings)?
                .with_clients(clients),
        )
    }

    /// Returns whether it is a source or a sink.
    pub fn kind(&self) -> Kind {
        match self.task {
            TaskPlugin::Source(_) => Kind::Source,
            TaskPlugin::Sink(_) => Kind::Sink,
        }
    }
}

fn equal_tasks(class: String, definition: ConfigDef, limit: usize) -> Plugin<dyn Connector> {
    Plugin::<dyn Connector>::new(class, definition, move |config| {
        Ok(Box::new(EqualTasks {
            settings: config.settings().clone(),
            limit,
        }))
    })
}

/// A connector whose tasks all have its own settings.
struct EqualTasks {
    settings: Settings,
    limit: usize,
}

impl Connector for EqualTasks {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.settings.clone(); max_tasks.min(self.limit)]) })
    }
}
