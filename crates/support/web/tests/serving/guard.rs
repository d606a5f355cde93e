//! The checks of `Host` and `Origin`. The unit tests of `server::guard` have the tables of cases.

use crate::support::{Server, options};
use mainstem_web::Method;

#[tokio::test]
async fn foreign_hosts_and_origins_reach_no_handler() {
    let server = Server::start(options()).await;
    for (name, value, status, text) in [
        ("Host", "localhost:1", 200, "healthy"),
        (
            "Host",
            "other.example",
            421,
            "<this server does not know the name `other.example`; add it to the server's \
             environment variable MAINSTEM_ALLOWED_HOSTS>",
        ),
        (
            "Origin",
            &format!("http://{}", server.address),
            200,
            "healthy",
        ),
        (
            "Origin",
            "http://other.example",
            403,
            "<this server takes no requests from pages of other sites>",
        ),
    ] {
        let response = server
            .request(Method::POST, "/health")
            .header(name, value)
            .send()
            .await
            .unwrap();
        assert_eq!(
            (response.status.as_u16(), response.text().as_str()),
            (status, text),
            "{name}: {value}"
        );
        assert_eq!(response.header("access-control-allow-origin"), None);
    }
}

#[tokio::test]
async fn allowed_origins_get_cors_headers_also_with_refusals() {
    let origin = "http://friend.example";
    for (allowed, methods, expected) in [(origin, "", "GET,POST,HEAD"), ("*", "GET,PUT", "GET,PUT")]
    {
        let mut options = options();
        (options.allowed_origins, options.allowed_methods) =
            (vec![allowed.to_owned()], methods.to_owned());
        options.max_body_bytes = 5;

        let server = Server::start(options).await;
        for (method, body, status) in [
            (Method::OPTIONS, "", 200),
            (Method::POST, "a", 200),
            (Method::POST, "too long", 413),
        ] {
            let response = server
                .request(method, "/size")
                .header("Origin", origin)
                .body(body)
                .send()
                .await
                .unwrap();
            assert_eq!(response.status, status);
            assert_eq!(response.header("access-control-allow-origin"), Some(origin));
            assert_eq!(
                response.header("access-control-allow-methods"),
                Some(expected)
            );
        }
    }
}
