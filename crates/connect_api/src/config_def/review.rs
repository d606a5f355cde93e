//! Decides whether each setting of a plug-in is obeyed, named as having no effect, or refused.

use super::{ConfigDef, Notice, Policy, Refusals, Settings, Verdict, with_prefix};
use std::{fmt, sync::Arc};

/// Judges what a [`Policy`] cannot: combinations of settings, and parts of values.
#[derive(Clone)]
pub(super) struct Review {
    /// The prefix of the plug-in's settings, if its definition is embedded in another.
    prefix: String,
    judge: Judge,
}

type Judge = Arc<dyn Fn(&Settings) -> Vec<Verdict> + Send + Sync>;

impl fmt::Debug for Review {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Review").field(&self.prefix).finish()
    }
}

impl ConfigDef {
    /// Adds rules for settings that the plug-in does not define, or does not obey. They win over
    /// defined keys.
    ///
    /// With a policy, even an empty one, the plug-in states that it reads no other settings. An
    /// unknown setting whose name says that it protects data is then refused. Without a policy,
    /// unknown settings are only named in the log.
    #[must_use]
    pub fn with_policy(mut self, policy: Policy) -> Self {
        self.policy = Some(match self.policy {
            Some(earlier) => earlier.include("", &policy),
            None => policy,
        });
        self
    }

    /// Adds a check of what depends on several settings, or on a part of a value. It gets values
    /// that are not validated yet.
    #[must_use]
    pub fn with_review(
        mut self,
        judge: impl Fn(&Settings) -> Vec<Verdict> + Send + Sync + 'static,
    ) -> Self {
        self.reviews.push(Review {
            prefix: String::new(),
            judge: Arc::new(judge),
        });
        self
    }

    pub(super) fn with_rules_of(mut self, prefix: &str, other: &Self) -> Self {
        let prefixed = |review: &Review| Review {
            prefix: format!("{prefix}{}", review.prefix),
            ..review.clone()
        };
        self.reviews.extend(other.reviews.iter().map(prefixed));
        match &other.policy {
            Some(policy) => self.with_policy(Policy::new().include(prefix, policy)),
            None => self,
        }
    }

    /// Returns the whole policy: the defined keys as obeyed settings, and the rules of
    /// [`ConfigDef::with_policy`].
    pub fn policy(&self) -> Policy {
        let defined = Policy::new().obey(self.keys.iter().map(|key| key.name.clone()));
        match &self.policy {
            Some(policy) => defined.include("", policy),
            None => defined.without_effect(["*"], "the plug-in does not declare this setting"),
        }
    }

    /// Judges all settings. Returns those without effect, or all that are refused. The worker calls
    /// it, and shows the result.
    pub fn review(&self, settings: &Settings) -> Result<Vec<Notice>, Refusals> {
        summarize(self.verdicts("", settings))
    }

    /// Judges the settings whose keys begin with `prefix`. The verdicts have the whole keys.
    pub fn verdicts(&self, prefix: &str, settings: &Settings) -> Vec<Verdict> {
        let own = with_prefix(settings, prefix);
        let policy = self.policy();
        let mut verdicts: Vec<_> = own
            .iter()
            .map(|(key, value)| policy.judge(key, value))
            .collect();

        for Review { prefix, judge } in &self.reviews {
            verdicts.extend(
                judge(&with_prefix(&own, prefix))
                    .into_iter()
                    .map(|it| prefixed(prefix, it)),
            );
        }

        verdicts
            .into_iter()
            .map(|verdict| prefixed(prefix, verdict))
            .collect()
    }
}

/// Returns the settings without effect, or all that are refused if there are any.
pub fn summarize(verdicts: Vec<Verdict>) -> Result<Vec<Notice>, Refusals> {
    let mut notices = Vec::new();
    let mut refusals = Vec::new();
    for verdict in verdicts {
        match verdict {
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

fn prefixed(prefix: &str, mut verdict: Verdict) -> Verdict {
    match &mut verdict {
        Verdict::Obeyed => {}
        Verdict::NoEffect(notice) => notice.key.insert_str(0, prefix),
        Verdict::Refused(refusal) => refusal.key.insert_str(0, prefix),
    }
    verdict
}
