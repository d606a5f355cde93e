//! Further clusters of a console. Each has settings of its own, and so its own login.
//!
//! A cluster inherits what protects data, and never an address or a credential.
use super::{AUTHENTICATION, NAME, READ_ONLY, Settings, rules::Section};
use crate::records::mask;
use config::{
    Properties,
    policy::{Refusal, Refusals},
};

pub(super) const PREFIX: &str = "mainstem.console.cluster.";
const INHERITED: [&str; 4] = [
    "mainstem.http.",
    "mainstem.audit.reads.",
    READ_ONLY,
    mask::PREFIX,
];
/// All clusters share the port and its audit trail, and the prefix has the name.
const ONLY_AT_TOP: [&str; 5] = [
    "mainstem.audit.",
    "mainstem.http.ssl",
    "mainstem.http.behind.proxy",
    NAME,
    PREFIX,
];

pub(super) fn add_others(first: &mut Settings, properties: &Properties) -> Result<(), Refusals> {
    for section in Section::all(properties, PREFIX).map_err(|refusal| Refusals(vec![refusal]))? {
        let mut other = review(first, properties, &section).map_err(|mut refusals| {
            refusals
                .0
                .iter_mut()
                .for_each(|refusal| refusal.key.insert_str(0, &section.prefix));
            refusals
        })?;
        other
            .notices
            .iter_mut()
            .for_each(|notice| notice.key.insert_str(0, &section.prefix));
        first.notices.append(&mut other.notices);
        first.others.push(other);
    }
    Ok(())
}

fn review(
    first: &Settings,
    properties: &Properties,
    section: &Section,
) -> Result<Settings, Refusals> {
    let refuse = |key: &str, value: &str, reason: &str| {
        Err(Refusals(vec![Refusal::new(key, value, reason)]))
    };
    if let Some(key) = section
        .settings
        .keys()
        .find(|key| ONLY_AT_TOP.iter().any(|it| key.starts_with(it)))
    {
        return refuse(
            key,
            "[hidden]",
            "a further cluster cannot have this setting",
        );
    }

    if let Some(key) = section
        .settings
        .keys()
        .find(|key| key.starts_with(mask::PREFIX) && properties.contains_key(*key))
    {
        return refuse(
            key,
            &section.settings[key],
            "it would replace an inherited mask; give the rule another name",
        );
    }

    if section.name == first.name {
        return refuse(
            "*",
            "[hidden]",
            &format!("the first cluster has this name; change `{NAME}`"),
        );
    }

    let mut own = properties.clone();
    own.retain(|key, _| INHERITED.iter().any(|it| key.starts_with(it)));
    own.extend(section.settings.clone());
    own.insert(NAME.to_owned(), section.name.clone());

    let mut other = Settings::review(&own)?;
    other.is_read_only |= first.is_read_only;
    if first.security.login.is_some()
        && other.security.login.is_none()
        && section.get(AUTHENTICATION).is_none()
    {
        let reason = "the first cluster has a login, but this one would be open to all; give it SASL, or \
             set `none`";
        return refuse(AUTHENTICATION, "", reason);
    }
    Ok(other)
}
