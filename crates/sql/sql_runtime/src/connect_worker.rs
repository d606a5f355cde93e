//! Sends requests to the Connect worker at `ksql.connect.url`.
use crate::{
    context::{environment::Environment, shared_engine::SharedEngine},
    request::failure::{Failure, FailureKind},
    rights::credentials::credentials_for_connect,
};
use connect_api::status::replace_free_texts;
use serde_json::{Map, Value};
use sql_catalog::engine::connect_tls;
use std::{collections::BTreeMap, net::IpAddr, time::Duration};
use web::{Client, Credentials, Method, Url, percent_encode};

/// A worker gives up its own requests after 90 seconds, and its error says more than ours.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(100);

/// The REST API of a Connect worker.
pub struct Worker {
    url: Url,
    client: Client,
    credentials: Option<Credentials>,
    /// Where the statement came from, for the worker's audit log.
    pub(crate) caller_address: Option<IpAddr>,
}

impl Worker {
    /// Returns the worker of the server's settings, for the requests of a caller.
    pub fn configured(
        environment: &Environment,
        engine: &SharedEngine,
        caller: Option<&web::Caller>,
    ) -> Result<Self, Failure> {
        let mut worker = Self::new(&engine.setting("ksql.connect.url").unwrap_or_default())?;
        worker.caller_address = caller.and_then(web::Caller::address);
        worker.secure(
            &environment.settings,
            environment.security().client_tls(),
            credentials_for_connect(&environment.settings, caller)?,
        )?;
        Ok(worker)
    }

    pub fn new(url: &str) -> Result<Self, Failure> {
        let url = Url::parse_with_default_port(url, 8083).map_err(|reason| {
            Failure::internal(format!(
                "The setting ksql.connect.url cannot be used: {reason}"
            ))
        })?;
        let mut client = Client::new();
        client.timeout = Some(REQUEST_TIMEOUT);
        Ok(Self {
            url,
            client,
            credentials: None,
            caller_address: None,
        })
    }

    /// Sends these credentials, and uses the certificates of the settings `ksql.connect.ssl.*`.
    ///
    /// Without these, it uses those of the server's own port, if that has a trust store for HTTP
    /// alone. `ssl.truststore.location` does not count: it is also that of the brokers, and ksqlDB
    /// does not use it for Connect.
    pub(crate) fn secure(
        &mut self,
        settings: &BTreeMap<String, String>,
        of_port: client::Tls,
        credentials: Option<Credentials>,
    ) -> Result<(), Failure> {
        let (tls, _) = connect_tls(settings).map_err(Failure::internal)?;
        let uses_port = settings.contains_key("mainstem.http.ssl.truststore.location")
            && !settings
                .keys()
                .any(|key| key.starts_with("ksql.connect.ssl."));
        self.client.tls = if uses_port { of_port } else { tls };
        self.credentials = credentials;
        Ok(())
    }

    /// Returns the status and the body of the response. A body that is not JSON is null.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(u16, Value), Failure> {
        // Nothing can listen on port 0. It stands for a platform that was started without Connect.
        if self.url.authority().ends_with(":0") {
            return Err(Failure::internal(
                "this needs Kafka Connect, which does not run; add `connect` to the parts",
            ));
        }

        let mut request = self.client.request(method, &self.url, path);
        if let Some(credentials) = &self.credentials {
            request = request.header("Authorization", &credentials.to_header());
        }
        if let Some(address) = self.caller_address {
            request = request.header(web::FORWARDED_FOR, &address.to_string());
        }
        if let Some(body) = body {
            request = request.json(body.to_string());
        }

        let response = request.send().await.map_err(|error| {
            // Errors of TLS name the settings of a Kafka client.
            let reason = error.to_string().replace("`ssl.", "`ksql.connect.ssl.");
            Failure::internal(format!("Kafka Connect at {reason}"))
        })?;
        Ok((
            response.status.as_u16(),
            serde_json::from_slice(&response.body).unwrap_or_default(),
        ))
    }

    /// Returns the body of a response that must be successful.
    pub async fn get(&self, path: &str) -> Result<Value, Failure> {
        match self.send(Method::GET, path, None).await? {
            (200..300, json) => Ok(json),
            (status, json) => Err(refused(status, &json)),
        }
    }

    /// Returns the settings of a connector, if it exists.
    pub async fn settings(&self, name: &str) -> Result<Option<Value>, Failure> {
        match self
            .get(&format!("/connectors/{}/config", percent_encode(name)))
            .await
        {
            Err(failure) if failure.kind == FailureKind::NotFound => Ok(None),
            found => found.map(Some),
        }
    }

    /// Replaces the settings of a connector, which keeps its offsets.
    pub async fn update(&self, name: &str, settings: &Value) -> Result<(), Failure> {
        let path = format!("/connectors/{}/config", percent_encode(name));
        match self.send(Method::PUT, &path, Some(settings)).await? {
            (200..300, _) => Ok(()),
            (status, json) => Err(refused(status, &json)),
        }
    }
}

/// Whether a worker is older than the previous release, by its response to `GET /`. Such a worker
/// would accept settings that it does not know, and ignore them.
///
/// A low level of its group does not count, because Apache Kafka's workers cause that too.
pub fn is_outdated_worker(about: &Value) -> bool {
    // Our workers name their version in this field, because `version` is that of Kafka.
    let is_mainstem = about["commit"]
        .as_str()
        .is_some_and(|it| it.starts_with("0."));
    is_mainstem && about.get("release_level").is_none()
}

/// Compares the settings that Connect reports. A hidden secret counts as equal.
pub fn has_settings(found: &Value, wanted: &Map<String, Value>) -> bool {
    let is_same = |(key, value): (&String, &Value)| {
        found[key] == *value
            || found[key]
                .as_str()
                .is_some_and(|it| it.contains("[hidden]"))
    };
    found.as_object().map(Map::len) == Some(wanted.len()) && wanted.iter().all(is_same)
}

/// Hides the errors and warnings in the status of a connector, which can quote records.
pub fn hide_traces(status: &mut Value) {
    replace_free_texts(status, |_| {
        "[hidden]; ask Connect for the reason".to_owned()
    });
}

/// Returns the failure for a response that is not successful.
pub fn refused(status: u16, response: &Value) -> Failure {
    let message = response["message"]
        .as_str()
        .unwrap_or("no reason was given");
    let kind = if status == 404 {
        FailureKind::NotFound
    } else {
        FailureKind::BadRequest
    };
    Failure::new(
        kind,
        format!("Kafka Connect refused this with status {status}: {message}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn connect_is_trusted_by_the_trust_store_of_the_port_unless_it_has_its_own_settings() {
        let uses_port = |keys: &[&str]| {
            let settings: BTreeMap<_, _> = keys
                .iter()
                .map(|key| ((*key).to_owned(), "ca.pem".to_owned()))
                .collect();
            let of_port = client::Tls {
                check_host_name: false,
                ..client::Tls::default()
            };
            let mut worker = Worker::new("https://localhost").unwrap();
            worker.secure(&settings, of_port, None).unwrap();
            !worker.client.tls.check_host_name
        };

        let of_http = "mainstem.http.ssl.truststore.location";
        assert!(uses_port(&[of_http]));
        assert!(!uses_port(&[
            of_http,
            "ksql.connect.ssl.truststore.location"
        ]));
        assert!(!uses_port(&["ssl.truststore.location"]));
    }

    #[test]
    fn only_a_worker_of_mainstem_without_a_level_is_outdated() {
        let of_level = |level: Value| json!({ "commit": "0.5.0", "release_level": level });

        assert!(is_outdated_worker(&json!({ "commit": "0.4.0" })));
        assert!(!is_outdated_worker(&json!({ "commit": "0a1b2c3d" })));
        assert!(!is_outdated_worker(&of_level(6.into())));
        assert!(!is_outdated_worker(&of_level(Value::Null)));
    }

    #[test]
    fn a_status_loses_all_that_can_quote_a_record() {
        let mut status = json!({ "tasks": [{ "state": "FAILED", "trace": "pay", "waits_for": "pay", "warnings": ["pay"], "urgent": ["pay"], "tables": [{ "error": "pay" }] }] });
        hide_traces(&mut status);
        assert!(
            status["tasks"][0]["state"] == "FAILED" && !status.to_string().contains("pay"),
            "{status}"
        );
    }
}
