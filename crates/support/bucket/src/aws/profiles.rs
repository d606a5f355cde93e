//! Reads the profiles in `~/.aws/config` and `~/.aws/credentials`.

use crate::{Environment, login::read_file};

pub(super) struct Profiles {
    pub(super) files: Vec<String>,
    /// Each setting with its profile and its value. A later one replaces an earlier one.
    settings: Vec<[String; 3]>,
}

pub(super) fn selected_profile(variable: Environment<'_>) -> String {
    variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned())
}

impl Profiles {
    pub(super) fn read(variable: Environment<'_>) -> Self {
        let path = |name: &str, file: &str| {
            let home = variable(host::machine::HOME_VARIABLE);
            variable(name).or_else(|| Some(format!("{}/.aws/{file}", home?)))
        };
        let files = [
            path("AWS_CONFIG_FILE", "config"),
            path("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        ];
        Self::of_files(files.into_iter().flatten().collect())
    }

    pub(super) fn of_files(files: Vec<String>) -> Self {
        let settings = files
            .iter()
            .flat_map(|path| parse(&read_file(path).unwrap_or_default()))
            .collect();
        Self { files, settings }
    }

    pub(super) fn has(&self, profile: &str) -> bool {
        self.settings.iter().any(|[name, ..]| name == profile)
    }

    pub(super) fn get(&self, profile: &str, key: &str) -> Option<String> {
        let [.., value] = self
            .settings
            .iter()
            .rfind(|setting| setting[0] == profile && setting[1] == key)?;
        (!value.is_empty()).then(|| value.clone())
    }
}

/// A setting that is indented below one without a value gets the name `PARENT.KEY`.
fn parse(text: &str) -> Vec<[String; 3]> {
    let mut settings = Vec::new();
    let mut profile = "";
    let mut parent: Option<(String, usize)> = None;

    for line in text.lines() {
        let indent = line.len() - line.trim_start().len();
        let line = without_comment(line);
        if line.starts_with(['#', ';']) {
            continue;
        }

        if let Some((heading, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            profile = heading.trim().trim_start_matches("profile ").trim();
            parent = None;
        } else if let Some((key, value)) = line.split_once('=') {
            let mut key = key.trim().to_lowercase();
            match &parent {
                Some((name, depth)) if indent > *depth => key = format!("{name}.{key}"),
                _ => parent = value.is_empty().then(|| (key.clone(), indent)),
            }
            settings.push([profile.to_owned(), key, value.trim().to_owned()]);
        }
    }
    settings
}

fn without_comment(line: &str) -> &str {
    [" #", " ;"]
        .iter()
        .fold(line, |line, mark| {
            line.split_once(mark).map_or(line, |(text, _)| text)
        })
        .trim()
}
