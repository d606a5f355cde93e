use super::{cache::RefreshSchedule, *};
use crate::settings::ENDPOINT_URL;
use crate::{Sasl, sasl::TokenProvider, settings};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use serde_json::json;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::{Arc, mpsc},
    time::Duration,
};

const MODULE: &str = "sasl.jaas.config=OAuthBearerLoginModule required";
const LOGIN: &str = "sasl.oauthbearer.client.id=a\nsasl.oauthbearer.client.secret=hush";

/// Starts a token endpoint that responds with these statuses. Returns its URL and its requests.
fn endpoint(statuses: &'static [u16]) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/token/?v=1", listener.local_addr().unwrap());
    let (requests, received) = mpsc::channel();
    std::thread::spawn(move || {
        for status in statuses {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            let mut request = String::new();
            while stream.read_line(&mut request).unwrap() > 2 {}
            let length = request
                .lines()
                .find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
            (&mut stream)
                .take(length.unwrap())
                .read_to_string(&mut request)
                .unwrap();
            requests.send(request).unwrap();

            let body = if *status == 200 {
                r#"{"access_token":"t"}"#
            } else {
                r#"{"error":"bad_client"}"#
            };
            write!(stream.get_mut(), "HTTP/1.0 {status} -\r\n\r\n{body}").unwrap();
        }
    });
    (url, received)
}

fn provider(url: &str, more: &str) -> Result<Arc<dyn TokenProvider>, settings::Error> {
    let text = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n{ENDPOINT_URL}={url}\n{more}"
    );
    let values = ::config::parse_properties(&text).unwrap();
    let mut sasl = None;
    assert_eq!(
        settings::review(settings::policy(), &values, &mut settings::known_keys())?,
        []
    );
    assert_eq!(settings::apply(&values, &mut None, &mut sasl)?, []);
    let Some(Sasl::OauthBearer(provider)) = sasl else {
        panic!("{sasl:?}")
    };
    Ok(provider)
}

#[tokio::test]
async fn the_settings_of_java_and_librdkafka_make_one_request() {
    let java =
        format!("{MODULE} clientId=' a ' clientSecret='hush+/' scope='x y' extension_pool=p;");
    let librdkafka =
        format!("{LOGIN}\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.extensions=pool=p");
    for (more, credentials, scope) in [
        (java.clone(), "a:hush+/", "&scope=x%20y"),
        (
            format!("{java}\nsasl.oauthbearer.header.urlencode=true"),
            "a:hush%2B%2F",
            "&scope=x%20y",
        ),
        (
            format!("{java}\n{CLIENT_ID}=b\n{CLIENT_SECRET}=c\nsasl.oauthbearer.scope=z"),
            "b:c",
            "&scope=z",
        ),
        (librdkafka, "a:hush", ""),
    ] {
        let (url, requests) = endpoint(&[200]);
        let provider = provider(&url, &more).unwrap();
        let (first, second) = tokio::join!(provider.token(), provider.token());
        assert_eq!(
            (
                first.unwrap().value.reveal(),
                &*second.unwrap().extensions["pool"]
            ),
            ("t", "p")
        );

        let request = requests.recv().unwrap();
        assert!(request.starts_with("POST /token/?v=1 "), "{request}");
        assert!(
            request.contains(&format!("Basic {}\r", STANDARD.encode(credentials))),
            "{request}"
        );
        assert!(
            request.ends_with(&format!("\ngrant_type=client_credentials{scope}")),
            "{request}"
        );
        assert!(!format!("{provider:?}").contains("hush"));
    }
}

#[tokio::test]
async fn an_outage_is_retried_and_a_refusal_is_not() {
    let fetch = async |statuses, more: &str| {
        let (url, _requests) = endpoint(statuses);
        let provider = provider(
            &url,
            &format!("{LOGIN}\nsasl.login.retry.backoff.ms=1\n{more}"),
        )
        .unwrap();
        Sasl::OauthBearer(provider)
            .prefetch_token(&"broker:1".into())
            .await
    };
    fetch(&[503, 429, 200], "").await.unwrap();

    let outage = fetch(&[503, 200], "sasl.login.retry.backoff.max.ms=0")
        .await
        .unwrap_err();
    assert!(
        outage.is_retriable() && !outage.is_authentication(),
        "{outage}"
    );

    let refusal = fetch(&[401, 200], "").await.unwrap_err();
    assert!(
        !refusal.is_retriable()
            && refusal
                .to_string()
                .contains("401 Unauthorized (bad_client)"),
        "{refusal}"
    );
}

#[tokio::test]
async fn a_file_is_read_again_and_may_be_empty_while_it_is_written() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let provider = provider(
        &format!("file:{}", file.path().display()).replace('\\', "/"),
        "",
    )
    .unwrap();
    assert!(
        provider
            .token()
            .await
            .unwrap_err()
            .to_string()
            .ends_with("it is empty")
    );
    std::fs::write(file.path(), "a".repeat(2 << 20)).unwrap();
    assert!(
        provider
            .token()
            .await
            .unwrap_err()
            .to_string()
            .ends_with("larger than 1 MiB")
    );

    for (content, expected) in [("\u{feff}a\n", "a"), ("b", "b"), ("", "b")] {
        std::fs::write(file.path(), content).unwrap();
        assert_eq!(provider.token().await.unwrap().value.reveal(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_old_token_serves_while_the_provider_is_silent_but_not_after_its_expiry() {
    let token = |lifetime_ms| -> Fetch<'_> {
        Box::pin(async move { Ok(AccessToken::new("old", Some(lifetime_ms), now_ms())) })
    };
    let at_once = RefreshSchedule {
        window_factor: 0.0,
        window_jitter: 0.0,
        ..<_>::default()
    };
    let mut cache = TokenCache::new(at_once);
    cache.get(token(300_000)).await.unwrap();
    assert_eq!(
        cache.get(Box::pin(std::future::pending())).await.unwrap(),
        "old"
    );

    cache.clear();
    cache.get(token(0)).await.unwrap();
    let failure = Box::pin(async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        Err(Error::NoToken(String::new()))
    });
    let (first, waiter) = tokio::join!(cache.get(failure), cache.get(token(1000)));
    assert!(first.is_err() && waiter.is_err());
    assert!(cache.get(token(1000)).await.is_ok());
}

#[test]
fn a_token_is_refreshed_when_kafka_would() {
    for (lifetime, random, expected) in [
        (3600, 0.0, 2880),
        (3600, 1.0, 3060),
        (600, 0.0, 300),
        (300, 0.0, 240),
        (0, 0.5, 0),
    ] {
        assert_eq!(
            RefreshSchedule::default().delay_ms(lifetime * 1000, random),
            expected * 1000
        );
    }
}

#[test]
fn the_earlier_of_two_expiries_counts() {
    for (exp, expires_in, expected) in [
        (110, json!(60), 110),
        (900, json!("60"), 160),
        (50, json!(60), 160),
        (50, json!(null), 100),
    ] {
        let token = format!(
            "e30.{}.x",
            URL_SAFE_NO_PAD.encode(json!({ "exp": exp }).to_string())
        );
        let read = AccessToken::read(
            &json!({ "t": token, "expires_in": expires_in }),
            "t",
            100_000,
        );
        assert_eq!(read.unwrap().expires_ms, expected * 1000);
    }
}

#[test]
fn wrong_settings_are_named_without_secrets() {
    for (url, more, expected) in [
        (
            "https://a",
            "sasl.oauthbearer.client.id=a",
            "or `clientSecret` in `sasl.jaas.config`",
        ),
        ("ldap://me:hush@a", LOGIN, "cannot be `ldap://a`"),
        (
            "https://a",
            "sasl.login.refresh.window.factor=NaN",
            "a number from 0.5 to 1",
        ),
        (
            "https://a",
            "sasl.oauthbearer.grant.type=password",
            "client_credentials",
        ),
        (
            "https://a",
            "sasl.oauthbearer.jwt.retriever.class=a.JwtBearerJwtRetriever",
            "with a client id",
        ),
    ] {
        let error = provider(url, more).unwrap_err().to_string();
        assert!(
            error.contains(expected) && !error.contains("hush"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn an_error_of_tls_says_which_settings_count_for_the_endpoint() {
    let more = format!("{LOGIN}\n{MODULE} ssl.truststore.location='missing.pem';");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let provider = provider(
        &format!("https://{}/", listener.local_addr().unwrap()),
        &more,
    )
    .unwrap();
    let error = provider.token().await.unwrap_err().to_string();
    assert!(
        error.contains("as an option in `sasl.jaas.config`"),
        "{error}"
    );
}
