//! What holds for all settings, and the public functions by table.

mod alter;
mod declarations;
mod effects;
mod groups;
mod layers;
mod properties;
mod server;
mod unsupported;
mod values;

use super::*;

const SCOPES: [Scope; 4] = [
    Scope::Broker,
    Scope::Topic,
    Scope::Group,
    Scope::ClientMetrics,
];

fn all() -> impl Iterator<Item = &'static Setting> {
    SCOPES.into_iter().flat_map(|scope| settings(scope))
}

fn properties(pairs: &[(&str, &str)]) -> Properties {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}
