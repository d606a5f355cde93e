//! Passes the rows of a query on. With single sign-on, the SQL server gets each new token, so that
//! the query outlives the first.
use crate::login::Session;
use futures_util::{Stream, stream};
use serde_json::json;
use std::{sync::Arc, time::Duration};
use web::{Method, STREAM_ID_HEADER, StreamingResponse, Url};

/// The token is sent also if it is the same, because a load balancer may have chosen another
/// server.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(3);

pub(super) struct TokenRenewal {
    pub(super) session: Arc<Session>,
    pub(super) client: web::Client,
    pub(super) url: Url,
    pub(super) stream_id: String,
}

impl TokenRenewal {
    /// Never returns. After a failure the server keeps the old token, and ends the query when that
    /// expires.
    pub(super) async fn run(renewal: Option<Self>) {
        let Some(Self {
            session,
            client,
            url,
            stream_id,
        }) = renewal
        else {
            return std::future::pending().await;
        };

        loop {
            tokio::time::sleep(RENEWAL_INTERVAL).await;
            let Ok(credentials) = web::Session::credentials(&*session).await else {
                continue;
            };
            let request = client
                .request(Method::GET, &url, "/info")
                .header(STREAM_ID_HEADER, &stream_id);
            if let Err(error) = request
                .header("Authorization", &credentials.to_header())
                .send()
                .await
            {
                tracing::debug!("the token of a query was not renewed: {error}");
            }
        }
    }
}

/// Returns the lines of a response. If it is cut off, the last line says so in the form of the
/// server's errors.
pub(super) fn lines(
    response: StreamingResponse,
    console_stopped: impl Future<Output = ()>,
) -> impl Stream<Item = Result<String, !>> {
    let open = Some((response, Box::pin(console_stopped)));
    stream::unfold(open, |open| async move {
        let (mut response, mut console_stopped) = open?;
        let read = tokio::select! {
            biased;
            () = &mut console_stopped => None,
            read = response.line() => Some(read),
        };

        let message = match read {
            Some(Ok(line)) => return Some((Ok(line? + "\n"), Some((response, console_stopped)))),
            Some(Err(error)) => {
                format!("the SQL server has stopped, or your login or a right has ended: {error}")
            }
            None => "the console is stopping, so the result is incomplete".to_owned(),
        };
        let line = json!({ "@type": "generic_error", "error_code": 50000, "message": message });
        Some((Ok(format!("{line}\n")), None))
    })
}
