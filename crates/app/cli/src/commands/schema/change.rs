//! `schema register`, `check`, `compatibility` and `delete`.
use super::{
    Compatibility, Delete, Register,
    files::{self, IfNew, LocalSchema},
};
use crate::{
    confirm::{is_confirmed, is_typed},
    failure::{Exit, Failure},
    output::{self, Document, Format, Section},
    schema_registry::{Api, body, number, subject_path},
};
use serde::Serialize;
use serde_json::{Value, json};
use terminal::counted;
use web::{Method, percent_encode};

#[derive(Debug, Serialize)]
struct Registration<'a> {
    subject: &'a str,
    version: i32,
    id: i32,
    /// False if the subject had the schema before.
    created: bool,
}

impl Document for Registration<'_> {
    fn name(&self) -> String {
        self.id.to_string()
    }

    fn sections(&self) -> Vec<Section> {
        Vec::new()
    }
}

pub(super) fn register(arguments: &Register) -> Result<(), Failure> {
    let api = arguments.registry.api()?;
    let subject = &arguments.subject;
    let schema = LocalSchema::read(&arguments.file, &arguments.reading, &api)?
        .definition(&api, IfNew::Register)?;
    let (stored, created) = match files::lookup(&api, subject, &schema, arguments.normalize)? {
        Some(stored) => (stored, false),
        None => (
            files::register(&api, subject, &schema, arguments.normalize)?,
            true,
        ),
    };

    let version = number(&stored["version"]);
    let id = number(&stored["id"]);
    match arguments.output.format {
        Format::Table if created => output::say(&format!(
            "registered version {version} of `{subject}` with the id {id}"
        )),
        Format::Table => output::say(&format!(
            "`{subject}` has this schema already, as version {version} with the id {id}"
        )),
        format => output::describe(
            format,
            &Registration {
                subject,
                version,
                id,
                created,
            },
        ),
    }
}

#[derive(Debug, Serialize)]
struct Verdict<'a> {
    subject: &'a str,
    level: String,
    compatible: bool,
    /// Why the schema is not compatible, in the words of the registry.
    reasons: Vec<String>,
}

impl Document for Verdict<'_> {
    fn name(&self) -> String {
        self.subject.to_owned()
    }

    fn sections(&self) -> Vec<Section> {
        Vec::new()
    }
}

pub(super) fn check(arguments: &Register) -> Result<(), Failure> {
    let api = arguments.registry.api()?;
    let subject = &arguments.subject;
    let schema = LocalSchema::read(&arguments.file, &arguments.reading, &api)?
        .definition(&api, IfNew::Fail)?;
    let level = level(&api, Some(subject))?;
    let mut verdict = Verdict {
        subject,
        level,
        compatible: true,
        reasons: Vec::new(),
    };

    // A subject accepts what it has, even if later versions are not compatible with it.
    let summary = if let Some(stored) = files::lookup(&api, subject, &schema, arguments.normalize)?
    {
        format!(
            "`{subject}` has this schema already, as version {}",
            stored["version"]
        )
    } else {
        let normalize = if arguments.normalize {
            "&normalize=true"
        } else {
            ""
        };
        let path = format!(
            "/compatibility{}/versions?verbose=true{normalize}",
            subject_path(subject)
        );

        if let Some(response) = api.send(&Method::POST, &path, Some(&body(&schema)))? {
            verdict.compatible = response["is_compatible"] == true;
            let messages = response["messages"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            verdict.reasons = messages.filter_map(reason).collect();
        }

        match verdict.compatible {
            true if api.versions(subject, false)?.is_empty() => {
                format!("the schema is valid, and `{subject}` has no versions yet")
            }
            true => format!(
                "the schema is compatible with `{subject}` at the level {}",
                verdict.level
            ),
            false => format!(
                "the schema is not compatible with `{subject}` at the level {}",
                verdict.level
            ),
        }
    };

    match arguments.output.format {
        Format::Table if verdict.compatible => output::say(&summary)?,
        Format::Table => verdict
            .reasons
            .iter()
            .try_for_each(|reason| output::say(reason))?,
        format => output::describe(format, &verdict)?,
    }

    if verdict.compatible {
        Ok(())
    } else {
        Err(Failure::new(Exit::Other, summary))
    }
}

/// Returns one of the registry's messages without the braces around it, unless it only repeats the
/// request.
fn reason(message: &str) -> Option<String> {
    let text = message
        .strip_prefix('{')
        .and_then(|it| it.strip_suffix('}'))
        .unwrap_or(message);
    let is_context = ["oldSchema:", "validateFields:", "compatibility:"]
        .iter()
        .any(|it| text.starts_with(it));
    let parts = || {
        let (kind, rest) = text
            .strip_prefix("errorType:'")?
            .split_once("', description:'")?;
        let (description, advice) = rest
            .strip_suffix('\'')?
            .rsplit_once("', additionalInfo:'")?;
        Some(format!("{kind}: {description}; {advice}"))
    };
    (!is_context).then(|| parts().unwrap_or_else(|| text.to_owned()))
}

fn config_path(subject: Option<&str>) -> String {
    subject.map_or_else(
        || "/config".to_owned(),
        |subject| format!("/config/{}", percent_encode(subject)),
    )
}

fn level(api: &Api, subject: Option<&str>) -> Result<String, Failure> {
    let config = api
        .get(&format!("{}?defaultToGlobal=true", config_path(subject)))?
        .unwrap_or_default();
    match (config["compatibilityLevel"].as_str(), subject) {
        (Some(level), _) => Ok(level.to_owned()),
        (None, Some(_)) => level(api, None),
        (None, None) => Err(Failure::new(
            Exit::Other,
            format!("{} names no compatibility level", api.url),
        )),
    }
}

pub(super) fn compatibility(arguments: &Compatibility) -> Result<(), Failure> {
    let api = arguments.registry.api()?;
    let subject = arguments.subject.as_deref();

    // A level may be set before the first version, but the name may also be a typo.
    if let Some(subject) = subject
        && api.versions(subject, false)?.is_empty()
    {
        note!(
            "warning: subject `{}` has no versions",
            terminal::visible(subject)
        );
    }

    let Some(new) = arguments.set.as_deref().map(str::to_ascii_uppercase) else {
        return output::say(&level(&api, subject)?);
    };
    let response = api.send(
        &Method::PUT,
        &config_path(subject),
        Some(&json!({ "compatibility": new })),
    )?;
    response.ok_or_else(|| api.missing(subject.unwrap_or_default(), "latest"))?;

    let owner = subject.map_or_else(
        || "the registry".to_owned(),
        |subject| format!("`{subject}`"),
    );
    output::say(&format!("set the compatibility level of {owner} to {new}"))
}

pub(super) fn delete(arguments: &Delete) -> Result<(), Failure> {
    let api = arguments.registry.api()?;
    // All are looked up first, so that a typo deletes nothing.
    let targets = arguments
        .subjects
        .iter()
        .map(|subject| Target::find(&api, subject, arguments));
    let targets = targets.collect::<Result<Vec<_>, _>>()?;

    if !arguments.yes && is_typed() {
        let names = targets
            .iter()
            .map(|target| target.name.as_str())
            .collect::<Vec<_>>()
            .join(", ");
        let effect = if arguments.permanent {
            " for good, so that records with these schemas cannot be read"
        } else {
            ""
        };
        if !is_confirmed(&format!("Delete {names}{effect}?")) {
            note!("nothing was deleted");
            return Ok(());
        }
    }

    for target in targets {
        // A registry deletes permanently only what is deleted already.
        if target.is_active {
            api.send(&Method::DELETE, &target.path, None)?;
        }

        if arguments.permanent {
            let path = format!("{}?permanent=true", target.path);
            let changed = || {
                Failure::new(Exit::Other, format!("{} changed meanwhile", target.name))
                    .next_step("try again")
            };
            api.send(&Method::DELETE, &path, None)?
                .ok_or_else(changed)?;
        }

        output::say(&format!(
            "deleted {}{}",
            target.name,
            if arguments.permanent {
                " permanently"
            } else {
                ""
            }
        ))?;
    }
    Ok(())
}

/// A subject or a version that is to be deleted.
struct Target {
    name: String,
    path: String,
    is_active: bool,
}

impl Target {
    fn find(api: &Api, subject: &str, arguments: &Delete) -> Result<Self, Failure> {
        let active = api.versions(subject, false)?;
        let all = api.versions(subject, arguments.permanent)?;
        let Some(version) = &arguments.version else {
            let name = format!(
                "subject `{subject}` with {}",
                counted(all.len() as u64, "version")
            );
            let target = Self {
                name,
                path: subject_path(subject),
                is_active: !active.is_empty(),
            };
            return if all.is_empty() {
                Err(api.missing(subject, "latest"))
            } else {
                Ok(target)
            };
        };

        // `latest` becomes a number here, since it would mean another version in the second
        // request.
        let number = version
            .parse()
            .ok()
            .or(active.last().copied())
            .filter(|number| all.contains(number));
        let number = number.ok_or_else(|| api.missing(subject, version))?;
        let path = format!("{}/versions/{number}", subject_path(subject));
        Ok(Self {
            name: format!("version {number} of `{subject}`"),
            path,
            is_active: active.contains(&number),
        })
    }
}
