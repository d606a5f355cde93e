//! Tells the internal topics of a Streams application by their names.

use serde::Serialize;

/// What an application uses a topic for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It reads the topic.
    Input,
    /// It moves records between partitions through the topic.
    Repartition,
    /// It logs the changes of a state store there.
    Changelog,
}

impl Role {
    /// Returns the name of the role in lower case.
    pub fn word(self) -> &'static str {
        match self {
            Self::Input => "input",
            Self::Repartition => "repartition",
            Self::Changelog => "changelog",
        }
    }
}

/// Returns what an application uses a topic for. It never reads a changelog of its own through its
/// group.
pub(crate) fn role_of(application: &str, topic: &str, is_read: bool) -> Option<Role> {
    let input = is_read.then_some(Role::Input);
    let Some(name) = topic
        .strip_prefix(application)
        .and_then(|rest| rest.strip_prefix('-'))
    else {
        return input;
    };

    let is_of_foreign_key_join = name.strip_suffix("-topic").is_some_and(|name| {
        let name = name
            .trim_end_matches(|c: char| c.is_ascii_digit())
            .trim_end_matches('-')
            .to_ascii_lowercase();
        name.ends_with("-subscription-registration") || name.ends_with("-subscription-response")
    });

    if name.ends_with("-repartition") || is_of_foreign_key_join {
        return Some(Role::Repartition);
    }
    input.or(name.ends_with("-changelog").then_some(Role::Changelog))
}
