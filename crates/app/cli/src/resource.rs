//! Names a resource that has settings.
use crate::failure::{Exit, Failure};
use clap::ValueEnum;
use client::admin::Resource;
use config::Scope;

/// The kinds of things that have settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ResourceType {
    Topic,
    Broker,
    Group,
    ClientMetrics,
}

impl ResourceType {
    pub(crate) fn named(self, name: Option<&str>) -> Result<Resource, Failure> {
        match (self, name) {
            (Self::Topic, Some(name)) => Ok(Resource::Topic(name.to_owned())),
            (Self::Group, Some(name)) => Ok(Resource::Group(name.to_owned())),
            (Self::Broker, Some(id)) if id.parse::<i32>().is_err() => Err(Failure::new(
                Exit::Usage,
                format!("`{id}` is not the id of a broker"),
            )
            .next_step("use its number, or leave it out for the defaults of all brokers")),
            (Self::Broker, id) => Ok(Resource::Broker(id.unwrap_or_default().to_owned())),
            (Self::ClientMetrics, Some(name)) => Ok(Resource::ClientMetrics(name.to_owned())),
            (Self::Topic | Self::Group | Self::ClientMetrics, None) => {
                let what = match self {
                    Self::Topic => "topic",
                    Self::Group => "group",
                    _ => "subscription",
                };
                Err(Failure::new(
                    Exit::Usage,
                    format!("the name of the {what} is missing"),
                ))
            }
        }
    }

    pub(crate) fn scope(self) -> Scope {
        match self {
            Self::Topic => Scope::Topic,
            Self::Broker => Scope::Broker,
            Self::Group => Scope::Group,
            Self::ClientMetrics => Scope::ClientMetrics,
        }
    }

    /// Rejects a key that is similar to a known one, because it is most likely a typo. Any other
    /// unknown key may belong to another broker's software, so the broker decides about it.
    pub(crate) fn check_keys(self, keys: &[&str]) -> Result<(), Failure> {
        for key in keys {
            if let Err(config::Error::UnknownKey {
                nearest: Some(nearest),
                ..
            }) = config::lookup(self.scope(), key)
            {
                return Err(
                    Failure::new(Exit::Usage, format!("unknown setting `{key}`"))
                        .next_step(format!("did you mean `{nearest}`?")),
                );
            }
        }
        Ok(())
    }
}
