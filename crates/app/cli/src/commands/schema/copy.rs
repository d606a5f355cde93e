//! `schema copy`: imports the schemas of one registry into another, with their ids.
use super::{
    Compare,
    compare::{self, VERSION_FIELDS},
};
use crate::{
    failure::{Exit, Failure},
    schema_registry::{Api, subject_path},
};
use serde_json::{Value, json};
use terminal::{counted, with_causes};
use web::{Method, percent_encode};

pub(super) fn run(arguments: &Compare) -> Result<(), Failure> {
    let mut settings = arguments.access.settings(Some(&arguments.first))?;
    settings.set_default("max.retries", "2");
    let copier = Copier {
        source: settings.open(&arguments.first)?,
        target: settings.open(&arguments.second)?,
    };

    let subjects = copier.source.subjects(true)?;
    let missing = copier.missing_versions(&subjects)?;
    let count = missing.len() as u64;
    copier.import_all(missing)?;

    for subject in &subjects {
        copier.copy_deletions(subject)?;
        copier.copy_settings(&format!("/{}", percent_encode(subject)))?;
    }
    copier.copy_config("")?;

    note!("copied {}", counted(count, "version"));
    compare::run(arguments)
}

struct Copier {
    source: Api,
    target: Api,
}

struct Version<'a> {
    subject: &'a str,
    number: i64,
    stored: Value,
}

impl Copier {
    fn missing_versions<'a>(&self, subjects: &'a [String]) -> Result<Vec<Version<'a>>, Failure> {
        let mut missing = Vec::new();
        for subject in subjects {
            let present = self.target.versions(subject, true)?;
            for number in self.source.versions(subject, true)? {
                let read = |api: &Api| api.version(subject, &number.to_string(), true);
                let stored = read(&self.source)?;
                if !present.contains(&number) {
                    missing.push(Version {
                        subject,
                        number,
                        stored,
                    });
                } else if read(&self.target)?["id"] != stored["id"] {
                    return Err(conflict(subject, number, "it has another id there"));
                }
            }
        }

        missing.sort_by_key(|version| version.stored["id"].as_i64());
        Ok(missing)
    }

    /// A schema needs its references first. They mostly have lower ids; the rest takes more rounds.
    fn import_all(&self, mut missing: Vec<Version<'_>>) -> Result<(), Failure> {
        loop {
            let count = missing.len();
            let mut first_refusal = None;
            for version in std::mem::take(&mut missing) {
                if let Err(error) = self.import(&version)? {
                    first_refusal.get_or_insert_with(|| {
                        conflict(version.subject, version.number, &with_causes(&error))
                    });
                    missing.push(version);
                }
            }

            if missing.len() == count {
                return first_refusal.map_or(Ok(()), Err);
            }
        }
    }

    /// The inner error is the registry's refusal of this version. The subject keeps its mode.
    fn import(&self, version: &Version<'_>) -> Result<Result<(), schema::Error>, Failure> {
        let mut request = json!({ "version": version.number });
        for field in VERSION_FIELDS
            .into_iter()
            .filter(|it| !version.stored[it].is_null())
        {
            request[field] = version.stored[field].clone();
        }

        let scope = format!("/{}", percent_encode(version.subject));
        let mode = self.target.get(&format!("/mode{scope}"))?;
        self.set_mode(&scope, Some(&json!({ "mode": "IMPORT" })))?;
        let path = format!("{}/versions", subject_path(version.subject));
        let imported = self.target.send(&Method::POST, &path, Some(&request));
        self.set_mode(&scope, mode.as_ref())?;
        Ok(imported.map(drop))
    }

    fn copy_deletions(&self, subject: &str) -> Result<(), Failure> {
        let all = self.source.versions(subject, true)?;
        let active = self.source.versions(subject, false)?;
        for number in self.target.versions(subject, false)? {
            if all.contains(&number) && !active.contains(&number) {
                let path = format!("{}/versions/{number}", subject_path(subject));
                self.target.send(&Method::DELETE, &path, None)?;
            }
        }
        Ok(())
    }

    /// This also ends the mode `IMPORT` that an interrupted run has left.
    fn copy_settings(&self, scope: &str) -> Result<(), Failure> {
        self.copy_config(scope)?;
        let path = format!("/mode{scope}");
        let mode = self.source.get(&path)?;
        if mode != self.target.get(&path)? {
            self.set_mode(scope, mode.as_ref())?;
        }
        Ok(())
    }

    fn copy_config(&self, scope: &str) -> Result<(), Failure> {
        let path = format!("/config{scope}");
        let present = self.target.get(&path)?;
        let wanted = self
            .source
            .get(&path)?
            .filter(|it| Some(it) != present.as_ref());
        if let Some(Value::Object(mut config)) = wanted {
            // Responses and requests name this field differently.
            let level = config.remove("compatibilityLevel");
            config.extend(level.map(|level| ("compatibility".to_owned(), level)));
            self.target
                .send(&Method::PUT, &path, Some(&config.into()))?;
        }
        Ok(())
    }

    fn set_mode(&self, scope: &str, mode: Option<&Value>) -> Result<(), Failure> {
        let method = if mode.is_some() {
            Method::PUT
        } else {
            Method::DELETE
        };
        self.target
            .send(&method, &format!("/mode{scope}?force=true"), mode)?;
        Ok(())
    }
}

fn conflict(subject: &str, number: i64, reason: &str) -> Failure {
    let what = format!(
        "version {number} of `{subject}` cannot be copied to the second registry: {reason}"
    );
    Failure::new(Exit::Other, what).next_step("copy into a registry that has no schemas of its own")
}
