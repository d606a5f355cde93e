//! Pure: settings of the form `PREFIX.NAME.KEY`, which give the topics in `PREFIX.NAME.topics` a
//! rule.
use config::{Properties, policy::Refusal};
use std::collections::BTreeMap;

/// The settings with one `NAME`.
pub(crate) struct Section {
    pub(super) name: String,
    /// Up to the dot behind the name.
    pub(super) prefix: String,
    pub(super) settings: Properties,
}

/// Rules in the order of their names, each with the patterns of its topics.
#[derive(Debug)]
pub(crate) struct TopicRules<T>(Vec<(Vec<String>, T)>);

impl Section {
    pub(super) fn all(settings: &Properties, prefix: &str) -> Result<Vec<Self>, Refusal> {
        let mut sections = BTreeMap::<&str, Properties>::new();
        for (key, value) in settings {
            let Some(rest) = key.strip_prefix(prefix) else {
                continue;
            };
            let Some((name, inner)) = rest.split_once('.').filter(|(name, _)| is_name(name)) else {
                let reason = format!(
                    "write `{prefix}NAME.KEY`, with a name of letters, digits, `-` and `_`"
                );
                return Err(Refusal::new(key, "[hidden]", reason));
            };
            sections
                .entry(name)
                .or_default()
                .insert(inner.to_owned(), value.clone());
        }

        let section = |(name, settings): (&str, _)| Self {
            name: name.to_owned(),
            prefix: format!("{prefix}{name}."),
            settings,
        };
        Ok(sections.into_iter().map(section).collect())
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.settings
            .get(key)
            .map(|value| value.trim())
            .filter(|value| !value.is_empty())
    }

    pub(crate) fn list(&self, key: &str) -> Vec<String> {
        let items = self.get(key).unwrap_or_default().split(',').map(str::trim);
        items
            .filter(|item| !item.is_empty())
            .map(str::to_owned)
            .collect()
    }

    pub(crate) fn refuse(&self, key: &str, reason: &str) -> Refusal {
        Refusal::new(
            &format!("{}{key}", self.prefix),
            self.get(key).unwrap_or_default(),
            reason,
        )
    }

    fn topics(&self, other_keys: &[&str]) -> Result<Vec<String>, Refusal> {
        if let Some(key) = self
            .settings
            .keys()
            .find(|key| *key != "topics" && !other_keys.contains(&key.as_str()))
        {
            return Err(self.refuse(
                key,
                &format!("a rule has the keys topics, {}", other_keys.join(", ")),
            ));
        }

        let topics = self.list("topics");
        let is_regex = |it: &str| it.starts_with(".*") || it.contains("-.*") || it.contains("_.*");
        let is_pattern = |it: &String| is_name(&it.replace(['.', '*'], "_")) && !is_regex(it);
        if topics.is_empty() || !topics.iter().all(is_pattern) {
            return Err(self.refuse(
                "topics",
                "list topics with commas between them; `*` stands for any text, and regular \
                 expressions do not work",
            ));
        }
        Ok(topics)
    }
}

impl<T> TopicRules<T> {
    pub(crate) fn read(
        settings: &Properties,
        prefix: &str,
        keys: &[&str],
        rule: fn(&Section) -> Result<T, Refusal>,
    ) -> Result<Self, Refusal> {
        let mut rules = Vec::new();
        for section in Section::all(settings, prefix)? {
            rules.push((section.topics(keys)?, rule(&section)?));
        }
        Ok(Self(rules))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, patterns: &[&str], rule: T) {
        self.0
            .push((patterns.iter().map(|it| (*it).to_owned()).collect(), rule));
    }

    pub(crate) fn of_any(&self, topics: &[&str]) -> impl Iterator<Item = &T> {
        let applies =
            move |pattern: &String| topics.iter().any(|it| web::matches_wildcards(pattern, it));
        self.0
            .iter()
            .filter(move |(patterns, _)| patterns.iter().any(applies))
            .map(|(_, rule)| rule)
    }
}

/// Whether the text can be a part of a path and of a cookie's name as it is.
pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}
