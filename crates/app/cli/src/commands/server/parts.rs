//! The registry, Connect, SQL and the console in the process of a broker.
//!
//! `mainstem.parts` names them. Each has the settings of its own file, with its name and a dot in
//! front. They reach the cluster as any client does, so a part can move to a process of its own.
use crate::{
    commands::roles,
    failure::{Exit, Failure},
};
use config::Properties;
use node::{Node, connect, console, registry};
use std::net::{Ipv4Addr, SocketAddr};

/// The setting that lists the parts.
pub(crate) const PARTS: &str = "mainstem.parts";

/// A server beside the brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Registry,
    Connect,
    Sql,
    Console,
}

impl Part {
    /// In the order of their start.
    const ALL: [Self; 4] = [Self::Registry, Self::Connect, Self::Sql, Self::Console];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Registry => "registry",
            Self::Connect => "connect",
            Self::Sql => "sql",
            Self::Console => "console",
        }
    }

    /// Returns the key without this part's prefix, if it has that.
    fn own_key(self, key: &str) -> Option<&str> {
        key.strip_prefix(self.name())?.strip_prefix('.')
    }
}

/// Whether a key of a file with `mainstem.parts` is none of the broker's.
pub(super) fn is_setting(key: &str) -> bool {
    key == PARTS || Part::ALL.iter().any(|part| part.own_key(key).is_some())
}

/// Removes the settings of all parts from those of the broker, and returns the parts that run.
pub(super) fn take(settings: &mut Properties) -> Result<Vec<PartSettings>, Failure> {
    let Some(list) = settings.remove(PARTS) else {
        return Ok(Vec::new());
    };
    let names: Vec<_> = list.split(',').map(str::trim).collect();
    let is_known = |name: &str| name.is_empty() || Part::ALL.iter().any(|it| it.name() == name);
    if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
        return Err(Failure::new(
            Exit::Usage,
            format!("`{PARTS}` has the unknown part `{unknown}`"),
        )
        .next_step("choose among registry, connect, sql and console"));
    }

    let mut parts = Vec::new();
    for part in Part::ALL {
        let properties: Properties = settings
            .iter()
            .filter_map(|(key, value)| Some((part.own_key(key)?.to_owned(), value.clone())))
            .collect();

        let name = part.name();
        if names.contains(&name) {
            parts.push(PartSettings { part, properties });
        } else if !properties.is_empty() {
            note!(
                "warning: the settings `{name}.*` have no effect, because `{PARTS}` lacks `{name}`"
            );
        }
    }

    settings.retain(|key, _| !is_setting(key));
    Ok(parts)
}

/// One part, and its settings without their prefix.
pub(super) struct PartSettings {
    pub(super) part: Part,
    properties: Properties,
}

/// Starts a part whose settings are checked, and returns the lines that say where it listens.
pub(super) type Start = Box<dyn FnOnce(&mut Node) -> Result<String, node::Error> + Send>;

impl PartSettings {
    /// Checks the settings, and the files that they name. It opens no port.
    pub(super) fn review(&self) -> Result<Start, Failure> {
        let place = format!("the settings with the prefix `{}.`", self.part.name());
        review(self.part, self.properties.clone()).map_err(|failure| failure.at(&place))
    }
}

fn review(part: Part, mut properties: Properties) -> Result<Start, Failure> {
    Ok(match part {
        Part::Registry => {
            let settings = registry::Settings::review(&properties)?;
            Box::new(move |node| roles::add_registry(node, settings))
        }
        Part::Connect => {
            let settings = connect::Settings::review(properties)?;
            Box::new(move |node| roles::add_connect(node, &settings))
        }
        Part::Sql => {
            let (settings, mode) = roles::review_sql(properties, None)?;
            Box::new(move |node| roles::add_sql(node, settings, mode))
        }
        Part::Console => {
            let address = console_address(properties.remove("listener").as_deref())?;
            let settings = console::Settings::review(&properties, address)?;
            Box::new(move |node| roles::add_console(node, settings))
        }
    })
}

/// `mainstem console` takes its address from options, so its file has no setting for that.
fn console_address(listener: Option<&str>) -> Result<SocketAddr, Failure> {
    let Some(listener) = listener else {
        return Ok((Ipv4Addr::LOCALHOST, console::DEFAULT_PORT).into());
    };
    listener.trim().parse().map_err(|_| {
        Failure::new(Exit::Usage, format!("`listener` is `{listener}`"))
            .next_step("write an IP address and a port, such as 0.0.0.0:8080")
    })
}
