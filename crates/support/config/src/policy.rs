//! Pure: decides what happens to each setting that a part is given. It is obeyed, named as having
//! no effect, or refused.
//!
//! Every part that takes settings as text (Connect, converters, connectors, JDBC URLs, SQL,
//! Streams) describes them in one [`Policy`], and calls [`Policy::review`] at its start and at
//! every change. No setting is then dropped without a trace:
//!
//! - An *obeyed* setting is read by the part. `testkit::check_settings_are_read` compares these
//!   with the code.
//! - A setting *without effect* is reported in a [`Notice`], with the reason.
//! - A setting that protects data or changes results, and that the part cannot obey, is a
//!   [`Refusal`]. Values that ask for what happens anyway are allowed.
//! - An *unknown* setting is reported with the most similar known one. It is refused if the policy
//!   is [strict](Policy::strict), or if its name says that it protects something (see
//!   [`asks_for_protection`]).
//!
//! ```
//! use mainstem_config::policy::Policy;
//!
//! let policy = Policy::new()
//!     .obey(["listeners", "producer.*"])
//!     .without_effect(["plugin.path"], "plugins are compiled in")
//!     .refuse_unless("authentication.method", &["NONE"], "there is no authentication yet; remove it");
//!
//! let notices = policy.review([("plugin.path", "plugins"), ("authentication.method", "none")])?;
//! assert_eq!(notices[0].to_string(), "`plugin.path` has no effect: plugins are compiled in");
//! assert!(policy.review([("authentication.method", "BASIC")]).is_err());
//! # Ok::<(), mainstem_config::policy::Refusals>(())
//! ```
//!
//! Not here: types, defaults and bounds of values. Those are declared beside the code that reads
//! them.

#[cfg(test)]
mod tests;

use std::{borrow::Cow, fmt};

/// Words in the name of a setting that protects data.
const PROTECTIVE_WORDS: &[&str] = &[
    "acl",
    "acls",
    "allowlist",
    "auth",
    "authentication",
    "authorization",
    "authorizer",
    "blacklist",
    "blocklist",
    "denylist",
    "encrypt",
    "encryption",
    "kerberos",
    "keystore",
    "sasl",
    "security",
    "ssl",
    "tls",
    "truststore",
    "whitelist",
];

/// Words in the name of a setting that decides what is allowed or guaranteed.
const DECISIVE_WORDS: &[&str] = &[
    "enable",
    "enabled",
    "guarantee",
    "isolation",
    "limit",
    "policy",
];

/// Values with which a setting asks for no protection.
const OFF_VALUES: &[&str] = &[
    "",
    "disable",
    "disabled",
    "false",
    "no",
    "none",
    "off",
    "plaintext",
];

/// How many characters of a key can be wrong in what is surely a typo.
const MAX_TYPO_EDITS: usize = 2;

/// Parts of the name of a setting whose value no message may show.
const SECRET_WORDS: &[&str] = &[
    "credential",
    "jaas",
    "key",
    "passphrase",
    "passwd",
    "password",
    "pwd",
    "secret",
    "token",
    "url",
    "user.info",
];

/// Longest key or value that a message repeats, in characters.
const MAX_SHOWN_LENGTH: usize = 200;

/// What a part does with each of its settings.
///
/// A pattern is a key, or a prefix that ends in `*`. An exact key wins over a prefix, and a longer
/// prefix over a shorter one. Of two equal patterns, the later one wins.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    rules: Vec<Rule>,
    strict: bool,
}

#[derive(Clone, Debug)]
struct Rule {
    pattern: Cow<'static, str>,
    treatment: Treatment,
}

#[derive(Clone, Copy, Debug)]
enum Treatment {
    Obey,
    NoEffect {
        reason: &'static str,
    },
    Refuse {
        allowed: &'static [&'static str],
        reason: &'static str,
    },
    NoEffectIf {
        is_harmless: fn(&str) -> bool,
        reason: &'static str,
    },
}

/// A setting that is accepted and does nothing. The caller must show it to the user.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    /// The key as it was given.
    pub key: String,
    /// Why the setting has no effect.
    pub reason: String,
}

/// A setting with which the part must not run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refusal {
    /// The key as it was given.
    pub key: String,
    /// The value, or `[hidden]` if it can be a secret.
    pub value: String,
    /// Why the setting cannot be obeyed, and what to do.
    pub reason: String,
}

/// All refused settings of one review, so that one attempt shows everything to correct. Never
/// empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusals(pub Vec<Refusal>);

/// What a policy decides for one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The part does what the setting says.
    Obeyed,
    /// The part runs, and names the setting.
    NoEffect(Notice),
    /// The part does not run.
    Refused(Refusal),
}

impl Policy {
    /// Returns a policy that knows no setting.
    pub fn new() -> Self {
        Self::default()
    }

    /// Refuses every unknown setting. This is for places where a person types one setting and reads
    /// the response.
    #[must_use]
    pub fn strict(mut self) -> Self {
        self.strict = true;
        self
    }

    /// Declares settings that the part reads. Whoever gets the settings under a prefix must review
    /// them in turn.
    #[must_use]
    pub fn obey(self, patterns: impl IntoIterator<Item = impl Into<Cow<'static, str>>>) -> Self {
        self.with(patterns, Treatment::Obey)
    }

    /// Declares settings that change neither results nor who may see data, and that do nothing
    /// here.
    #[must_use]
    pub fn without_effect(
        self,
        patterns: impl IntoIterator<Item = impl Into<Cow<'static, str>>>,
        reason: &'static str,
    ) -> Self {
        self.with(patterns, Treatment::NoEffect { reason })
    }

    /// Declares settings that the part cannot obey, and that protect data or change results. An
    /// empty value is allowed. `reason` ends with the next step.
    #[must_use]
    pub fn refuse(
        self,
        patterns: impl IntoIterator<Item = impl Into<Cow<'static, str>>>,
        reason: &'static str,
    ) -> Self {
        self.with(
            patterns,
            Treatment::Refuse {
                allowed: &[],
                reason,
            },
        )
    }

    /// Like [`Policy::refuse`], but allows the values that ask for what the part does anyway, in
    /// upper or lower case.
    #[must_use]
    pub fn refuse_unless(
        self,
        pattern: impl Into<Cow<'static, str>>,
        allowed: &'static [&'static str],
        reason: &'static str,
    ) -> Self {
        self.with([pattern], Treatment::Refuse { allowed, reason })
    }

    /// Declares values of a setting that are harmless and do nothing. Other values follow the other
    /// rules.
    #[must_use]
    pub fn without_effect_if(
        self,
        key: &'static str,
        is_harmless: fn(&str) -> bool,
        reason: &'static str,
    ) -> Self {
        self.with(
            [key],
            Treatment::NoEffectIf {
                is_harmless,
                reason,
            },
        )
    }

    /// Adds the rules of another policy, for its settings behind `prefix`.
    #[must_use]
    pub fn include(mut self, prefix: &str, other: &Policy) -> Self {
        let prefixed = |rule: &Rule| Rule {
            pattern: format!("{prefix}{}", rule.pattern).into(),
            treatment: rule.treatment,
        };
        self.rules.extend(other.rules.iter().map(prefixed));
        self
    }

    fn with(
        mut self,
        patterns: impl IntoIterator<Item = impl Into<Cow<'static, str>>>,
        treatment: Treatment,
    ) -> Self {
        self.rules.extend(patterns.into_iter().map(|pattern| Rule {
            pattern: pattern.into(),
            treatment,
        }));
        self
    }

    /// Returns the patterns of all obeyed settings.
    pub fn obeyed(&self) -> impl Iterator<Item = &str> {
        self.rules
            .iter()
            .filter(|rule| matches!(rule.treatment, Treatment::Obey))
            .map(|rule| &*rule.pattern)
    }

    /// Whether a rule covers this key.
    pub fn knows(&self, key: &str) -> bool {
        self.rule_for(key, "").is_some()
    }

    /// Judges all settings. Returns those without effect, which the caller must show, or all that
    /// are refused.
    pub fn review(
        &self,
        settings: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<Vec<Notice>, Refusals> {
        let mut notices = Vec::new();
        let mut refusals = Vec::new();
        for (key, value) in settings {
            match self.judge(key.as_ref(), value.as_ref()) {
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

    /// Judges one setting.
    pub fn judge(&self, key: &str, value: &str) -> Verdict {
        let is_one_of = |values: &[&str]| {
            values
                .iter()
                .any(|it| it.eq_ignore_ascii_case(value.trim()))
        };
        match self.rule_for(key, value).map(|rule| rule.treatment) {
            Some(Treatment::Obey) => Verdict::Obeyed,
            Some(Treatment::NoEffect { reason } | Treatment::NoEffectIf { reason, .. }) => {
                Verdict::NoEffect(Notice::new(key, reason))
            }
            Some(Treatment::Refuse { allowed, .. }) if is_one_of(&[""]) || is_one_of(allowed) => {
                Verdict::Obeyed
            }
            Some(Treatment::Refuse { reason, .. }) => {
                Verdict::Refused(Refusal::new(key, value, reason))
            }
            None => {
                let meant = nearest(key, self.exact_keys());
                let unknown = match meant {
                    Some(meant) => format!("unknown setting, did you mean `{meant}`?"),
                    None => "unknown setting".to_owned(),
                };

                // Nobody knows whether the value of an unknown setting is a secret.
                let refused = |reason| {
                    Verdict::Refused(Refusal {
                        key: key.to_owned(),
                        value: HIDDEN.to_owned(),
                        reason,
                    })
                };

                if self.strict
                    || meant.is_some_and(|meant| self.is_dangerous_typo(key, value, meant))
                {
                    refused(unknown)
                } else if asks_for_protection(key, value, meant) {
                    refused(format!(
                        "its name says that it protects data, so correct or remove it: {unknown}"
                    ))
                } else {
                    Verdict::NoEffect(Notice::new(key, unknown))
                }
            }
        }
    }

    /// Whether a key is surely a typo of one that would be refused, or that decides what is allowed
    /// or guaranteed.
    fn is_dangerous_typo(&self, key: &str, value: &str, meant: &str) -> bool {
        is_typo(key, meant)
            && match self.judge(meant, value) {
                Verdict::Refused(_) => true,
                Verdict::Obeyed => meant.split('.').any(|word| DECISIVE_WORDS.contains(&word)),
                Verdict::NoEffect(_) => false,
            }
    }

    fn rule_for(&self, key: &str, value: &str) -> Option<&Rule> {
        let specificity = |rule: &Rule| match rule.pattern.strip_suffix('*') {
            Some(prefix) => key.starts_with(prefix).then_some(prefix.len()),
            None => (rule.pattern == key).then_some(usize::MAX),
        };
        let applies = |rule: &&Rule| match rule.treatment {
            Treatment::NoEffectIf { is_harmless, .. } => is_harmless(value),
            _ => true,
        };
        let matching = self
            .rules
            .iter()
            .filter(applies)
            .filter_map(|rule| Some((specificity(rule)?, rule)));
        matching
            .max_by_key(|(specificity, _)| *specificity)
            .map(|(_, rule)| rule)
    }

    fn exact_keys(&self) -> impl Iterator<Item = &str> {
        self.rules
            .iter()
            .map(|rule| &*rule.pattern)
            .filter(|pattern| !pattern.ends_with('*'))
    }
}

/// What a message shows in place of a secret.
const HIDDEN: &str = "[hidden]";

impl Notice {
    /// For a setting that has no effect only beside certain others, which a [`Policy`] cannot know.
    pub fn new(key: &str, reason: impl Into<String>) -> Self {
        Self {
            key: key.to_owned(),
            reason: reason.into(),
        }
    }
}

impl Refusal {
    /// For a setting that is refused only beside certain others, which a [`Policy`] cannot know.
    pub fn new(key: &str, value: &str, reason: impl Into<String>) -> Self {
        let lower = key.to_ascii_lowercase();
        let is_secret = SECRET_WORDS.iter().any(|word| lower.contains(word));
        let value = if is_secret {
            HIDDEN.to_owned()
        } else {
            shown(value)
        };
        Self {
            key: key.to_owned(),
            value,
            reason: reason.into(),
        }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` has no effect: {}", shown(&self.key), self.reason)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.value.as_str() {
            HIDDEN => write!(f, "cannot use `{}`: {}", shown(&self.key), self.reason),
            value => write!(
                f,
                "cannot use `{}={value}`: {}",
                shown(&self.key),
                self.reason
            ),
        }
    }
}

impl fmt::Display for Refusals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            &self
                .0
                .iter()
                .map(Refusal::to_string)
                .collect::<Vec<_>>()
                .join("; "),
        )
    }
}

impl std::error::Error for Refusal {}
impl std::error::Error for Refusals {}

/// Returns the text as one line of bounded length.
fn shown(text: &str) -> String {
    let mut line = String::new();
    for (index, character) in text.chars().enumerate() {
        match character {
            _ if index == MAX_SHOWN_LENGTH => return line + "...",
            control if control.is_control() => line.extend(control.escape_default()),
            other => line.push(other),
        }
    }
    line
}

/// Whether the name of a setting says that it protects data: `ssl.keystore.location`, `requireSSL`,
/// `topics_denylist`.
pub fn is_protective(key: &str) -> bool {
    let mut words = String::new();
    let mut previous = ' ';
    for character in key.chars() {
        if character.is_ascii_uppercase() && previous.is_ascii_lowercase() {
            words.push('.');
        }
        words.push(character.to_ascii_lowercase());
        previous = character;
    }
    words
        .split(['.', '_', '-'])
        .any(|word| PROTECTIVE_WORDS.contains(&word))
}

/// Whether an unknown setting would protect data if it were obeyed: its name says so, or it is a
/// typo of one whose name does, and its value does not turn it off. `nearest` is the most similar
/// known key.
pub fn asks_for_protection(key: &str, value: &str, nearest: Option<&str>) -> bool {
    let is_typo_of = |meant: &str| is_protective(meant) && is_typo(key, meant);
    let is_off = OFF_VALUES
        .iter()
        .any(|off| off.eq_ignore_ascii_case(value.trim()));
    !is_off && (is_protective(key) || nearest.is_some_and(is_typo_of))
}

fn is_typo(key: &str, meant: &str) -> bool {
    strsim::damerau_levenshtein(key, meant) <= MAX_TYPO_EDITS
}

/// Returns the known name that is most similar to a mistyped one, if any is similar enough.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if name.len() > MAX_SHOWN_LENGTH {
        return None;
    }
    let scored = known
        .into_iter()
        .map(|known| (strsim::normalized_damerau_levenshtein(known, name), known));
    let (similarity, nearest) = scored.max_by(|a, b| a.0.total_cmp(&b.0))?;
    (similarity >= 0.6).then_some(nearest)
}
