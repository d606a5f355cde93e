//! Logins to Google, with a stand-in on loopback as the issuer.

use super::support::{Answer, Call, KEYS, form, serve, verified_claims};
use axum::http::StatusCode;
use bucket::google::{Config, Credentials};
use serde_json::{Value as Json, json};
use std::{
    collections::BTreeMap,
    fs,
    sync::{Arc, Mutex},
};

#[derive(Default)]
struct Issuer {
    expires_in: Json,
    /// The form of the last request for a token.
    request: BTreeMap<String, String>,
}

fn answer(issuer: &mut Issuer, call: &Call) -> Answer {
    if call.path == "/subject" {
        let header = call.headers["x-key"].to_str().unwrap();
        return (StatusCode::OK, format!("{}/{header}\n", call.query["for"]));
    }

    issuer.request = form(&call.body);
    let token = json!({"access_token": "issued", "expires_in": issuer.expires_in});
    (StatusCode::OK, token.to_string())
}

/// Logs in with the credentials for the issuer's address, and returns the form that it has got.
async fn log_in(credentials: fn(&str) -> Json, expires_in: Json) -> BTreeMap<String, String> {
    let issuer = Arc::new(Mutex::new(Issuer {
        expires_in,
        ..Issuer::default()
    }));
    let address = serve(&issuer, answer).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, credentials(&address).to_string()).unwrap();

    let config = Config {
        credentials: Some(Credentials::read(file.path().to_str().unwrap()).unwrap()),
        ..Config::default()
    };
    let login = config.login("scope", &|_| None).unwrap().unwrap();
    assert_eq!(login.token().await.unwrap(), "issued");
    issuer.lock().unwrap().request.clone()
}

fn service_account(address: &str) -> Json {
    json!({
        "client_email": "writer@example.test",
        "private_key": KEYS.private,
        "token_uri": format!("http://{address}/token"),
    })
}

fn federation(address: &str) -> Json {
    json!({
        "type": "external_account",
        "audience": "pool",
        "subject_token_type": "jwt",
        "token_url": format!("http://{address}/token"),
        "credential_source": {
            "url": format!("http://{address}/subject?for=${{a}}"),
            "headers": {"X-Key": "se${cret"},
        },
    })
}

#[tokio::test]
async fn tokens_of_any_lifetime_are_accepted() {
    for expires_in in [json!(5), json!("60"), json!(1e18), Json::Null] {
        log_in(service_account, expires_in.clone()).await;
        log_in(federation, expires_in).await;
    }
}

#[tokio::test]
async fn the_url_and_the_headers_of_a_federation_are_no_templates() {
    let request = log_in(federation, json!(3600)).await;
    assert_eq!(request["subject_token"], "${a}/se${cret");
}

#[tokio::test]
async fn an_assertion_leaves_room_for_a_clock_that_is_ahead() {
    let request = log_in(service_account, json!(3600)).await;
    let claims = verified_claims(&request["assertion"]).unwrap();
    let seconds = claims["exp"].as_i64().unwrap() - claims["iat"].as_i64().unwrap();
    assert_eq!(seconds, 55 * 60);
}
