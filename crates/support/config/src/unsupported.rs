//! Decides what happens to a setting of a broker, topic or group that Mainstem does not act on.
//!
//! If ignoring it would leave data unprotected or change results, it is refused, unless its value
//! asks for what happens anyway. Every other one is named. This holds at the start and for changes
//! at run time.
//!
//! Values that are stored already are never refused. So old data opens, and such a value can always
//! be deleted.

use crate::{
    Effect, Error, Properties, Scope, SecurityProtocol, ServerConfig, Setting, Target, Value,
    broker::{is_for_listeners, names_java_code},
    group::bounds::ASSIGNORS,
    lookup,
    policy::{Notice, Refusal, Refusals, Verdict, asks_for_protection},
    removed::why_removed,
};

/// Settings that are refused unless they have their default, and why.
const REFUSED: [(&[&str], &str); 2] = [
    (
        &["client.quota.callback.class"],
        "Mainstem loads no Java classes, so other quotas would apply; remove the setting, and \
         set quotas for users and clients",
    ),
    (
        &[
            "alter.config.policy.class.name",
            "create.topic.policy.class.name",
        ],
        "Mainstem loads no Java classes, so the policy would refuse nothing; remove the setting, \
         and write its limits in `mainstem.topic.rules`",
    ),
];

const NO_FIPS: &str = "Mainstem's cryptography is not validated for FIPS; remove the setting";

/// Throttles. Kafka takes a rate of 0, with which a move never ends.
const THROTTLED_RATES: [&str; 3] = [
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

/// Settings that Kafka can change at run time, and that are read only at the start here.
pub(crate) const READ_AT_START: [&str; 2] = ["listener.security.protocol.map", "listeners"];

/// Settings beside those of TLS and SASL that can be set for one listener, as
/// `listener.name.NAME.KEY`.
const PER_LISTENER: [&str; 2] = ["max.connection.creation.rate", "max.connections"];

/// Why a setting is refused, if it is.
pub(crate) fn why_refused(setting: &Setting) -> Option<&'static str> {
    REFUSED
        .iter()
        .find(|(keys, _)| keys.contains(&setting.key))
        .map(|(_, reason)| *reason)
}

/// The effect of a setting under this key, which may name a listener.
pub(crate) fn effect(setting: &Setting, key: &str) -> Effect {
    let is_per_listener = || PER_LISTENER.contains(&setting.key) || is_for_listeners(setting.key);
    match setting.effect {
        Effect::ActedOn if setting.key != key && !is_per_listener() => Effect::NotYet,
        effect => effect,
    }
}

impl ServerConfig {
    /// Judges the settings that a resource will have after a change at run time, except those that
    /// are `stored` already. Call [`check_changes`](crate::check_changes) first: unknown keys and
    /// bad values are not judged here.
    ///
    /// Returns the settings without effect, which the caller must show, or all that are refused.
    pub fn review_changes(
        &self,
        target: Target,
        properties: &Properties,
        stored: &Properties,
    ) -> Result<Vec<Notice>, Refusals> {
        let mut notices = Vec::new();
        let mut refusals = Vec::new();
        for (key, value) in properties
            .iter()
            .filter(|(key, value)| stored.get(*key) != Some(*value))
        {
            let Ok(setting) = lookup(target.scope(), key) else {
                continue;
            };
            match self.judge_change(setting, key, value) {
                Verdict::Obeyed => {}
                Verdict::NoEffect(notice) => notices.push(notice),
                Verdict::Refused(refusal) => refusals.push(refusal),
            }
        }

        if refusals.is_empty() {
            Ok(notices)
        } else {
            Err(Refusals(refusals))
        }
    }

    fn judge_change(&self, setting: &Setting, key: &str, value: &str) -> Verdict {
        if READ_AT_START.contains(&key) {
            let in_file = self.properties.get(key);
            if in_file.map_or_else(
                || setting.is_default(value),
                |in_file| in_file.trim() == value.trim(),
            ) {
                return Verdict::Obeyed;
            }
            let reason = "listeners cannot change while the broker runs; change the broker's file and \
                 restart it";
            return Verdict::Refused(Refusal::new(key, value, reason));
        }

        if names_java_code(key, value) {
            return Verdict::Refused(Refusal::new(key, value, "Mainstem loads no Java classes"));
        }
        if let Some(refusal) = self.refusal(setting, key, value) {
            return Verdict::Refused(refusal);
        }

        match effect(setting, key) {
            _ if setting.is_default(value) => Verdict::Obeyed,
            Effect::ActedOn => Verdict::Obeyed,
            Effect::NotYet => {
                Verdict::NoEffect(Notice::new(key, "this release does not act on it yet"))
            }
            Effect::Meaningless => Verdict::NoEffect(Notice::new(
                key,
                "Mainstem has nothing that it could change",
            )),
        }
    }

    /// Returns the settings in the server's own properties with which it must not start.
    pub(crate) fn refusals(&self) -> Vec<Refusal> {
        let judge = |(key, value): (&String, &String)| match lookup(Scope::Broker, key) {
            Ok(setting) => self.refusal(setting, key, value),
            Err(_) if self.asks_for_fips(key, value) => Some(Refusal::new(key, value, NO_FIPS)),
            Err(_) if self.is_setting_of_clients(key, value) => None,
            Err(error) => self
                .unknown
                .contains(&error)
                .then(|| refusal_of_unknown(key, value, &error))?,
        };
        self.properties.iter().filter_map(judge).collect()
    }

    /// Only strict mode refuses Confluent's setting, so that servers that have it keep starting.
    fn asks_for_fips(&self, key: &str, value: &str) -> bool {
        let is_strict = |it: &crate::Listener| self.ssl(&it.name).mainstem_certificate_strict;
        key == "enable.fips"
            && value.trim().eq_ignore_ascii_case("true")
            && self.listeners.iter().any(is_strict)
    }

    /// Whether an unknown key is the `security.protocol` of a client, such as a metrics reporter,
    /// and a listener has that protocol. Kafka ignores it. Without such a listener, its author may
    /// believe that it protects the broker.
    fn is_setting_of_clients(&self, key: &str, value: &str) -> bool {
        let protocol = SecurityProtocol::parse(&value.trim().to_ascii_uppercase());
        key.ends_with("security.protocol")
            && self
                .listeners
                .iter()
                .any(|listener| Some(listener.protocol) == protocol)
    }

    fn refusal(&self, setting: &Setting, key: &str, value: &str) -> Option<Refusal> {
        if setting.is_default(value) {
            return None;
        }
        let providers = self
            .properties
            .get("config.providers")
            .into_iter()
            .flat_map(|names| names.split(','));
        let mut placeholders = providers.map(|name| format!("${{{}:", name.trim()));
        let reason = match why_refused(setting) {
            Some(reason) => reason,
            None if THROTTLED_RATES.contains(&setting.key) && value.trim().parse() == Ok(0_i64) => {
                "no replica would ever be copied; give the bytes per second, or delete the \
                 setting for no limit"
            }
            None if names_unknown_assignor(setting, value) => {
                "Mainstem loads no Java classes, so partitions would be assigned in another way; \
                 name only assignors of the default"
            }
            None if setting.is_acted_on()
                && !takes_placeholders(setting)
                && placeholders.any(|placeholder| value.contains(&placeholder)) =>
            {
                "config providers fill in only the settings `ssl.*` and `sasl.*`, and those of \
                 LDAP, so this text would be taken as it is; write the value itself"
            }
            None => return None,
        };
        Some(Refusal::new(key, value, reason))
    }
}

/// Whether `${provider:path:key}` in a value is filled in, each time that a listener reads it.
fn takes_placeholders(setting: &Setting) -> bool {
    ["ssl.", "sasl.", "ldap."]
        .iter()
        .any(|prefix| setting.key.starts_with(prefix))
}

fn names_unknown_assignor(setting: &Setting, value: &str) -> bool {
    let Some((_, known)) = ASSIGNORS.iter().find(|(key, _)| *key == setting.key) else {
        return false;
    };
    Vec::<String>::parse(value)
        .unwrap_or_default()
        .iter()
        .any(|name| !known.contains(&name.as_str()))
}

/// A mistyped `authorizer.class.name` must not leave a server open.
fn refusal_of_unknown(key: &str, value: &str, error: &Error) -> Option<Refusal> {
    let nearest = match error {
        Error::UnknownKey { nearest, .. } => *nearest,
        _ => None,
    };
    let needs_secure_listener = key.starts_with("ssl.") || key.starts_with("sasl.");
    if needs_secure_listener
        || !asks_for_protection(key, value, nearest)
        || why_removed(key).is_some()
    {
        return None;
    }

    let meant = match nearest {
        _ if key == "security.protocol" => {
            "; it is a setting of clients, and a broker has its protocols in `listeners`".to_owned()
        }
        Some(nearest) => format!("; did you mean `{nearest}`?"),
        None => String::new(),
    };

    // Nobody knows whether the value of an unknown setting is a secret.
    Some(Refusal::new(
        key,
        "[hidden]",
        format!("it is unknown, and its name says that it protects data{meant}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_protocol_of_clients_is_refused_only_if_no_listener_has_it() {
        let refusals = |listeners: &str| {
            let settings = [
                ("listeners", listeners),
                ("security.protocol", "SSL"),
                ("confluent.metrics.reporter.security.protocol", "ssl"),
            ];
            ServerConfig::from_properties(settings)
                .unwrap()
                .refusals()
                .len()
        };
        assert_eq!(refusals("PLAINTEXT://:9092,SSL://:9094"), 0);
        assert_eq!(refusals("PLAINTEXT://:9092"), 2);
    }
}
