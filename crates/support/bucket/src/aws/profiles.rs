//! Reads the profiles in `~/.aws/config` and `~/.aws/credentials`.

use crate::{Environment, login::read_file};

/// Each setting with its profile and its value. A later one replaces an earlier one.
pub(super) struct Profiles(Vec<[String; 3]>);

impl Profiles {
    pub(super) fn read(variable: Environment<'_>) -> Self {
        let mut settings = Vec::new();
        for (name, file) in [
            ("AWS_CONFIG_FILE", "config"),
            ("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        ] {
            let path = variable(name).or_else(|| {
                Some(format!(
                    "{}/.aws/{file}",
                    variable(host::machine::HOME_VARIABLE)?
                ))
            });
            let text = path
                .and_then(|path| read_file(&path).ok())
                .unwrap_or_default();
            let mut profile = "";

            for line in text.lines().map(without_comment) {
                if let Some((heading, _)) =
                    line.strip_prefix('[').and_then(|rest| rest.split_once(']'))
                {
                    profile = heading.trim().trim_start_matches("profile ").trim();
                } else if let Some((key, value)) = line.split_once('=') {
                    settings.push([
                        profile.to_owned(),
                        key.trim().to_lowercase(),
                        value.trim().to_owned(),
                    ]);
                }
            }
        }
        Self(settings)
    }

    pub(super) fn has(&self, profile: &str) -> bool {
        self.0.iter().any(|[name, ..]| name == profile)
    }

    pub(super) fn get(&self, profile: &str, key: &str) -> Option<String> {
        let [.., value] = self
            .0
            .iter()
            .rfind(|setting| setting[0] == profile && setting[1] == key)?;
        (!value.is_empty()).then(|| value.clone())
    }
}

fn without_comment(line: &str) -> &str {
    [" #", " ;"]
        .iter()
        .fold(line, |line, mark| {
            line.split_once(mark).map_or(line, |(text, _)| text)
        })
        .trim()
}
