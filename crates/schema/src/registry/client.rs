//! The client for a registry's REST API.

use super::{Config, Definition, Format, Reference, Registry, Version};
use crate::{Error, Guid, SchemaId, cache::Cache};
use serde_json::{Value as Json, json};
use std::{fmt, sync::Arc, thread, time::Instant};
use transport::{
    http::{ErrorKind, Method, Response, Url, url::percent_encode},
    oauth::TokenSource,
};

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const ACCEPT: &str = "application/vnd.schemaregistry.v1+json, application/json";

/// A client for the REST API of Confluent's Schema Registry, and of compatible registries.
///
/// Its calls block until the registry has responded. In a multi-threaded runtime of tokio, the
/// other tasks go on meanwhile. Responses are cached, except for the latest version of a subject.
///
/// It executes none of the rules in a schema's `ruleSet`. [`Registry::check_writable`] refuses a
/// schema that has rules for writing, and rules for reading are logged as a warning.
pub struct Client {
    config: Config,
    schemas: Cache<SchemaId, CachedSchema>,
    /// When the registry said that an id does not exist.
    missing_ids: Cache<SchemaId, Instant>,
    versions: Cache<(String, i32), Version>,
    ids: Cache<(String, Definition), i32>,
}

#[derive(Clone)]
struct CachedSchema {
    definition: Arc<Definition>,
    guid: Option<Guid>,
    /// Describes a rule that a writer must execute.
    write_rule: Option<Arc<str>>,
    has_migration: bool,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

impl Client {
    /// Returns a client. It contacts the registry only when it needs a schema.
    pub fn new(config: Config) -> Self {
        let (schemas, missing_ids, versions, ids) = Default::default();
        Self {
            config,
            schemas,
            missing_ids,
            versions,
            ids,
        }
    }

    /// Sends any request of the REST API, and returns the JSON of the response. Nothing is cached.
    pub fn call(&self, method: &Method, path: &str, body: Option<&Json>) -> Result<Json, Error> {
        self.request_with(method, path, body, &|| format!("resource {path}"))
    }

    fn cached_schema(&self, id: SchemaId) -> Result<CachedSchema, Error> {
        if let Some(schema) = self.schemas.get(&id) {
            return Ok(schema);
        }
        let what = || format!("schema with the id {id}");
        if self
            .missing_ids
            .get(&id)
            .is_some_and(|since| since.elapsed() < self.config.missing_id_ttl)
        {
            return Err(Error::NotFound(what()));
        }

        let response = match id {
            SchemaId::Id(id) => self.request(&format!("/schemas/ids/{id}"), None, &what),
            SchemaId::Guid(guid) => {
                match self.request(&format!("/schemas/guids/{guid}"), None, &what) {
                    // A registry from before GUIDs lacks the path. So does a wrong URL, which
                    // another path shows.
                    Err(Error::Refused { code: 404, .. }) => self
                        .request("/schemas/types", None, &what)
                        .and_then(|_| Err(Error::NotFound(what()))),
                    response => response,
                }
            }
        };

        if let Err(Error::NotFound(_)) = response {
            self.missing_ids.put(id, Instant::now());
        }
        let json = response?;
        Ok(self.cache_schema(id, Arc::new(definition(&json)?), &json))
    }

    fn cache_schema(&self, id: SchemaId, definition: Arc<Definition>, json: &Json) -> CachedSchema {
        if let Some(rule) = rule(json, &["READ", "WRITEREAD"])
            && self.schemas.get(&id).is_none()
        {
            tracing::warn!(
                "the schema with the id {id} has {rule}, which is not executed when records are \
                 read"
            );
        }

        let schema = CachedSchema {
            definition,
            guid: json["guid"].as_str().and_then(|guid| guid.parse().ok()),
            write_rule: rule(json, &["WRITE", "WRITEREAD"]).map(Arc::from),
            has_migration: json["ruleSet"]["migrationRules"]
                .as_array()
                .is_some_and(|rules| rules.iter().any(|rule| rule["disabled"] != true)),
        };
        self.schemas.put(id, schema.clone());
        schema
    }

    fn fetch_version(
        &self,
        subject: &str,
        version: &str,
        what: &dyn Fn() -> String,
    ) -> Result<Version, Error> {
        let json = self.request(
            &format!("/subjects/{}/versions/{version}", percent_encode(subject)),
            None,
            what,
        )?;
        let id = number(&json, "id")?;
        let definition = Arc::new(definition(&json)?);

        // Not every registry repeats the rules when it is asked for the id.
        if json["ruleSet"].is_object() {
            self.cache_schema(SchemaId::Id(id), definition.clone(), &json);
        }

        Ok(Version {
            id,
            version: number(&json, "version")?,
            definition,
        })
    }

    fn id(&self, subject: &str, definition: &Definition, path: &str) -> Result<i32, Error> {
        let key = (subject.to_owned(), definition.clone());
        if let Some(id) = self.ids.get(&key) {
            return Ok(id);
        }

        let what = || format!("such schema in the subject `{subject}`");
        let path = format!(
            "{path}{}",
            if self.config.normalizes {
                "?normalize=true"
            } else {
                ""
            }
        );

        let id = number(
            &self.request(&path, Some(&request_body(definition)), &what)?,
            "id",
        )?;
        self.ids.put(key, id);
        Ok(id)
    }

    /// Sends a GET, or a POST if there is a body, with failover and retries. `what` names what a
    /// 404 means is missing.
    fn request(
        &self,
        path: &str,
        body: Option<&Json>,
        what: &dyn Fn() -> String,
    ) -> Result<Json, Error> {
        self.request_with(
            &if body.is_some() {
                Method::POST
            } else {
                Method::GET
            },
            path,
            body,
            what,
        )
    }

    fn request_with(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Json>,
        what: &dyn Fn() -> String,
    ) -> Result<Json, Error> {
        super::cache_only::check_may_request(path)?;
        blocking(|| {
            let mut retries = 0;
            let mut backoff = self.config.retry_backoff;
            loop {
                let mut results = self
                    .config
                    .urls
                    .iter()
                    .map(|url| self.send(method.clone(), url, path, body, what));
                let mut result = results
                    .next()
                    .expect("a configuration has at least one URL");
                while result.as_ref().is_err_and(Error::is_retriable)
                    && let Some(next) = results.next()
                {
                    result = next;
                }

                if retries == self.config.max_retries
                    || !result.as_ref().is_err_and(Error::is_retriable)
                {
                    return result;
                }

                thread::sleep(backoff.min(self.config.max_retry_backoff));
                (retries, backoff) = (retries + 1, backoff.saturating_mul(2));
            }
        })
    }

    fn send(
        &self,
        method: Method,
        url: &Url,
        path: &str,
        body: Option<&Json>,
        what: &dyn Fn() -> String,
    ) -> Result<Json, Error> {
        let Some((user, file)) = &self.config.password_file else {
            return parse_response(url, &self.exchange(method, url, path, body, &[])?, what);
        };

        let mut attempts = file.attempts();
        loop {
            let password = attempts.remove(0);
            let login = super::config::basic(&format!("{user}:{password}"));
            let response = self.exchange(method.clone(), url, path, body, &login)?;
            if response.status.is_success() {
                file.note_accepted(password);
            }

            // After several wrong passwords, a registry responds with 429.
            if attempts.is_empty() || !matches!(response.status.as_u16(), 401 | 429) {
                return parse_response(url, &response, what);
            }
        }
    }

    /// The headers of `login` replace those of the settings.
    fn exchange(
        &self,
        method: Method,
        url: &Url,
        path: &str,
        body: Option<&Json>,
        login: &[(String, String)],
    ) -> Result<Response, Error> {
        let mut request = self
            .config
            .http
            .request(method, url, path)
            .header("Accept", ACCEPT);
        if let Some(body) = body {
            request = request
                .header("Content-Type", CONTENT_TYPE)
                .body(body.to_string());
        }

        if let Some(tokens) = &self.config.tokens {
            request = request.header("Authorization", &format!("Bearer {}", token(tokens, url)?));
        }
        for (name, value) in self.config.headers.iter().chain(login) {
            request = request.header(name, value);
        }

        request.send_blocking().map_err(|error| match error.kind() {
            ErrorKind::InvalidRequest | ErrorKind::Redirect => {
                Error::Setting(format!("the schema registry at {error}"))
            }
            _ => Error::Unreachable {
                url: url.to_string(),
                reason: error.reason().to_owned(),
            },
        })
    }
}

impl Registry for Client {
    fn schema(&self, id: i32) -> Result<Arc<Definition>, Error> {
        self.cached_schema(SchemaId::Id(id))
            .map(|schema| schema.definition)
    }

    fn schema_by_guid(&self, guid: Guid) -> Result<Arc<Definition>, Error> {
        self.cached_schema(SchemaId::Guid(guid))
            .map(|schema| schema.definition)
    }

    fn guid(&self, id: i32) -> Result<Guid, Error> {
        self.cached_schema(SchemaId::Id(id))?
            .guid
            .ok_or_else(|| super::no_guid(id))
    }

    fn check_writable(&self, id: i32) -> Result<(), Error> {
        let Some(rule) = self.cached_schema(SchemaId::Id(id))?.write_rule else {
            return Ok(());
        };
        Err(Error::schema(format!(
            "the schema with the id {id} has {rule}, and rules cannot be executed; write with a \
             schema that has none"
        )))
    }

    fn latest(&self, subject: &str) -> Result<Version, Error> {
        self.fetch_version(subject, "latest", &|| format!("subject `{subject}`"))
    }

    fn version(&self, subject: &str, number: i32) -> Result<Version, Error> {
        let key = (subject.to_owned(), number);
        if let Some(version) = self.versions.get(&key) {
            return Ok(version);
        }
        let what = || format!("version {number} of the subject `{subject}`");
        // A version of -1 is the latest one that is not deleted.
        let version =
            self.fetch_version(subject, &format!("{number}?deleted={}", number > 0), &what)?;
        self.versions.put(key, version.clone());
        Ok(version)
    }

    fn versions(&self, subject: &str) -> Result<Vec<i32>, Error> {
        let path = format!("/subjects/{}/versions", percent_encode(subject));
        let json = self.request(&path, None, &|| format!("subject `{subject}`"))?;
        Ok(json
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|number| number.as_i64()?.try_into().ok())
            .collect())
    }

    fn subjects_of(&self, id: i32) -> Result<Vec<String>, Error> {
        let path = format!("/schemas/ids/{id}/subjects?deleted=true");
        let json = self.request(&path, None, &|| format!("schema with the id {id}"))?;
        Ok(json
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Json::as_str)
            .map(str::to_owned)
            .collect())
    }

    fn version_of(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        let path = format!("/subjects/{}?deleted=true", percent_encode(subject));
        let what = || format!("such schema in the subject `{subject}`");
        number(
            &self.request(&path, Some(&request_body(definition)), &what)?,
            "version",
        )
    }

    fn check_reads_other_versions(&self, id: i32) -> Result<(), Error> {
        if !self.cached_schema(SchemaId::Id(id))?.has_migration {
            return Ok(());
        }
        Err(Error::Setting(format!(
            "the schema with the id {id} has migration rules, which cannot be executed; remove \
             `use.latest.version`"
        )))
    }

    fn register(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        self.id(
            subject,
            definition,
            &format!("/subjects/{}/versions", percent_encode(subject)),
        )
    }

    fn lookup(&self, subject: &str, definition: &Definition) -> Result<i32, Error> {
        self.id(
            subject,
            definition,
            &format!("/subjects/{}", percent_encode(subject)),
        )
    }

    fn delete_subject(&self, subject: &str) -> Result<(), Error> {
        let path = format!("/subjects/{}", percent_encode(subject));
        let result = self.request_with(&Method::DELETE, &path, None, &|| {
            format!("subject `{subject}`")
        });
        self.ids.retain(|(known, _)| known != subject);
        self.versions.retain(|(known, _)| known != subject);
        result.map(drop)
    }
}

/// An outage of the identity provider counts as one of the registry, so that no record is skipped
/// for it.
fn token(tokens: &TokenSource, url: &Url) -> Result<String, Error> {
    let outage = |cause: &dyn fmt::Display| Error::Unreachable {
        url: url.to_string(),
        reason: format!("needs a token, and there is none: {cause}"),
    };
    tokens
        .token_blocking()
        .map_err(|error| outage(&error))?
        .map_err(|error| match error.is_outage() {
            true => outage(&error),
            false => Error::Refused {
                code: 401,
                message: format!("there is no token: {error}; check `bearer.auth.*`"),
            },
        })
}

fn request_body(definition: &Definition) -> Json {
    let mut body = json!({ "schema": definition.text });
    if definition.format != Format::Avro {
        body["schemaType"] = definition.format.name().into();
    }
    if !definition.references.is_empty() {
        let reference = |it: &Reference| json!({ "name": it.name, "subject": it.subject, "version": it.version });
        body["references"] = definition.references.iter().map(reference).collect();
    }
    body
}

/// Lets other tasks of the runtime go on while this thread waits.
fn blocking<T>(run: impl FnOnce() -> T) -> T {
    use tokio::runtime::{Handle, RuntimeFlavor::MultiThread};
    match Handle::try_current() {
        Ok(handle) if handle.runtime_flavor() == MultiThread => tokio::task::block_in_place(run),
        _ => run(),
    }
}

fn parse_response(
    url: &Url,
    response: &Response,
    what: &dyn Fn() -> String,
) -> Result<Json, Error> {
    let json: Option<Json> = serde_json::from_slice(&response.body).ok();
    let error_code = json.as_ref().and_then(|json| json["error_code"].as_i64());
    match (response.status.as_u16(), json, error_code) {
        // 501 is no outage: a proxy for readers gives it for each POST.
        (status @ (408 | 429 | 500 | 502..), ..) => Err(Error::Unreachable {
            url: url.to_string(),
            reason: format!("responds with the status {status}"),
        }),
        (200..300, Some(json), _) => Ok(json),
        (404, Some(json), Some(404)) if is_unknown_path(&json) => {
            let message =
                format!("{url} does not have the paths of a schema registry; check the URL");
            Err(Error::Refused { code: 404, message })
        }
        (404, _, Some(_)) => Err(Error::NotFound(what())),
        (_, Some(json), Some(code)) => {
            let message = json["message"]
                .as_str()
                .unwrap_or("it gives no reason")
                .to_owned();
            Err(Error::Refused { code, message })
        }
        (status @ (401 | 403), ..) => {
            let message =
                "not authorized; check `basic.auth.user.info` or `bearer.auth.token`".to_owned();
            Err(Error::Refused {
                code: status.into(),
                message,
            })
        }
        (status, ..) => {
            let message = format!("{url} does not respond as a schema registry does");
            Err(Error::Refused {
                code: status.into(),
                message,
            })
        }
    }
}

/// Whether a 404 is only the server's word for a path that it lacks. That says nothing about a
/// schema or a record.
fn is_unknown_path(json: &Json) -> bool {
    matches!(
        json["message"].as_str(),
        Some("HTTP 404 Not Found" | "Not Found")
    )
}

fn number(json: &Json, name: &str) -> Result<i32, Error> {
    let number = json[name]
        .as_i64()
        .and_then(|number| i32::try_from(number).ok());
    number.ok_or_else(|| Error::schema(format!("the registry's response has no `{name}`")))
}

fn definition(json: &Json) -> Result<Definition, Error> {
    let text = json["schema"]
        .as_str()
        .ok_or_else(|| Error::schema("the registry's response has no `schema`"))?;
    let mut definition = Definition::new(Format::named(json["schemaType"].as_str())?, text);
    for reference in json["references"].as_array().into_iter().flatten() {
        definition.references.push(Reference {
            name: reference["name"].as_str().unwrap_or_default().to_owned(),
            subject: reference["subject"].as_str().unwrap_or_default().to_owned(),
            version: number(reference, "version")?,
        });
    }
    Ok(definition)
}

/// Describes the first enabled rule of a schema that has one of these modes, or no mode.
///
/// Migration rules do not count: they apply only when a reader asks for another version than the
/// record's.
fn rule(json: &Json, modes: &[&str]) -> Option<String> {
    let lists = json["ruleSet"]
        .as_object()?
        .iter()
        .filter(|(name, _)| *name != "migrationRules");
    let mut rules = lists.filter_map(|(_, list)| list.as_array()).flatten();
    let has_mode = |rule: &Json| {
        rule["mode"]
            .as_str()
            .is_none_or(|mode| modes.iter().any(|it| it.eq_ignore_ascii_case(mode)))
    };
    let rule = rules.find(|rule| rule["disabled"] != true && has_mode(rule))?;
    let text = |field: &str| rule[field].as_str().unwrap_or("?");
    Some(format!(
        "the rule `{}` of the type {}",
        text("name"),
        text("type")
    ))
}
