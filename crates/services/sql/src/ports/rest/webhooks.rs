//! `POST /sources/NAME`, which writes the rows of a source `FROM WEBHOOK`.
use super::{check_type, refusal};
use crate::server::Server;
use axum::{
    Json,
    body::Bytes,
    extract::Path,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use postgres_wire::PUBLIC;
use serde_json::json;
use sql_catalog::catalog::{
    relation::Relation,
    source::{Proof, ProofMethod, TopicSource, Webhook},
};
use sql_relations::relations::sources::{
    secrets,
    webhook::{
        body::{GzipError, decompressed, form_as_json, is_form, is_gzip, max_content_length},
        headers::{checkable, harmless},
        proof::SignedRequest,
        records_of,
    },
};
use sql_runtime::{
    context::blocking::blocking, request::failure::Failure, runtime::applications::ApplicationHost,
};
use std::{sync::OnceLock, time::Duration};
use tokio::time::timeout;
use web::{Judgement, Operation};

pub(super) const PATH_PREFIX: &str = "/sources/";
/// The rows and records of a body take up to so much for each of its bytes.
const MEMORY_PER_BYTE: usize = 16;
/// Most senders give up after about this time, and try again.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("{}", .0.message)]
    Request(Failure),
    #[error("there is no source {0} FROM WEBHOOK")]
    Unknown(String),
    #[error("the header {0} is missing or wrong")]
    Unproven(String),
    #[error("the request does not pass the CHECK of this source")]
    FailedCheck,
    #[error(transparent)]
    Gzip(GzipError),
    #[error("this browser does not say which site the form comes from; send JSON")]
    UnknownSite,
    #[error("the owner of this source may not write its topic")]
    OwnerDenied,
    #[error("the topic of this source now belongs to a table or a view")]
    TopicTaken,
    #[error("the body has {bytes} bytes, and this source's max_body_bytes is {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error("{0}; nothing was written")]
    Misfit(query::Error),
    #[error("the server cannot check the request; its log says why")]
    Unchecked,
    #[error("{0}; some rows may have been written")]
    Unwritten(query::Error),
    #[error("Kafka has not acknowledged the rows in time; they may still be written")]
    Timeout,
}

impl Error {
    /// Says what went wrong, without any part of the request.
    fn reason(&self) -> &'static str {
        match self {
            Self::Request(_) | Self::UnknownSite => {
                "the login, a right or the content type is wrong, or inserts are off"
            }
            Self::Unknown(_) => "there is no such source",
            Self::Unproven(_) => "the token or the signature is missing or wrong",
            Self::FailedCheck => "the request does not pass the CHECK",
            Self::OwnerDenied => "the source's owner may not write its topic",
            Self::TopicTaken => "the topic belongs to a table or a view",
            Self::TooLarge { .. } | Self::Gzip(GzipError::TooLarge(_)) => {
                "the body is larger than max_body_bytes"
            }
            Self::Gzip(GzipError::Damaged) => "the body's gzip is damaged",
            Self::Misfit(_) => "the body does not fit the columns",
            Self::Unchecked => "the server cannot read the secret or the owner's rights",
            Self::Unwritten(_) | Self::Timeout => "Kafka has not acknowledged the rows",
        }
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Request(failure) => return failure.into_response(),
            Self::Unknown(_) => StatusCode::NOT_FOUND,
            Self::Unproven(_) | Self::FailedCheck => StatusCode::UNAUTHORIZED,
            Self::OwnerDenied => StatusCode::FORBIDDEN,
            Self::TopicTaken => StatusCode::CONFLICT,
            Self::TooLarge { .. } | Self::Gzip(GzipError::TooLarge(_)) => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            Self::Misfit(_) | Self::Gzip(GzipError::Damaged) | Self::UnknownSite => {
                StatusCode::BAD_REQUEST
            }
            Self::Unchecked | Self::Unwritten(_) | Self::Timeout => StatusCode::SERVICE_UNAVAILABLE,
        };
        refusal(status, &self.to_string())
    }
}

/// The port has checked no login, because a secret can take its place.
pub(super) async fn receive(
    server: Server,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    let Server { components, access } = &server;
    components.commands.ready().await.map_err(Error::Request)?;

    let engine = components.engine.current();
    let (schema, own_name) = name.split_once('.').unwrap_or((PUBLIC, &name));
    let found = engine
        .objects()
        .relation(schema, own_name)
        .and_then(|view| {
            let source = view.source()?;
            Some((view, &source.rows, source.webhook()?))
        });
    let Some((view, source, webhook)) = found else {
        access.require(Vec::new()).await.map_err(Error::Request)?;
        return Err(Error::Unknown(name));
    };

    let delivery = Delivery {
        server: &server,
        source,
        webhook,
        headers,
        body,
        content: OnceLock::new(),
    };
    let delivered = async {
        // A stranger gets no memory, unless it takes memory to tell who is one.
        let proof_needs_memory = delivery.proof_needs_memory();
        if !proof_needs_memory {
            delivery.authorize(view).await?;
        }

        let max_length = max_content_length(&delivery.body, webhook.max_body_bytes);
        let reserved = super::memory::reserve(max_length * MEMORY_PER_BYTE).await;
        let mut lease = reserved.map_err(Error::Request)?;

        if proof_needs_memory {
            delivery.authorize(view).await?;
        }
        if let Some(lease) = &mut lease {
            lease.shrink_to(blocking(|| delivery.content())?.len() * MEMORY_PER_BYTE);
        }
        delivery.write().await
    };
    let error = match Box::pin(delivered).await {
        Ok(rows) => return Ok(Json(json!({ "rows": rows })).into_response()),
        Err(error) => error,
    };

    let reason = error.reason();
    let response = error.into_response();
    let refusals = &components.sources.refusals;
    refusals.forget_dropped(components.engine.current().objects());
    refusals.add(
        view,
        response.status().as_u16(),
        reason,
        components.environment.now(),
    );
    Ok(response)
}

/// One request to a webhook that exists.
struct Delivery<'a> {
    server: &'a Server,
    source: &'a TopicSource,
    webhook: &'a Webhook,
    headers: HeaderMap,
    body: Bytes,
    /// The body without gzip. A stranger's is decompressed only if its signature needs that.
    content: OnceLock<Result<Bytes, GzipError>>,
}

impl Delivery<'_> {
    /// Whether checking the proof may decompress the body, or compute with it.
    fn proof_needs_memory(&self) -> bool {
        self.webhook.proof.as_ref().is_some_and(|proof| {
            proof.check.is_some() || (proof.method == ProofMethod::Hmac && is_gzip(&self.body))
        })
    }

    async fn authorize(&self, relation: &Relation) -> Result<(), Error> {
        let rights = vec![Operation::Write.on_topic(&self.source.topic)];
        if let Some(proof) = &self.webhook.proof {
            blocking(|| self.check_proof(proof))?;
            return check_owner(self.server, relation, &rights).await;
        }

        self.server
            .access
            .require(rights)
            .await
            .map_err(Error::Request)?;
        if self.may_be_from_other_site() {
            check_type(&self.headers).map_err(Error::Request)?;
        }
        Ok(())
    }

    fn check_proof(&self, proof: &Proof) -> Result<(), Error> {
        let environment = &self.server.components.environment;
        let unproven = || Error::Unproven(proof.header.clone());
        let signature = self
            .headers
            .get(&proof.header)
            .and_then(|it| it.to_str().ok());
        let request = SignedRequest {
            signature: signature.ok_or_else(unproven)?,
            headers: &checkable(&self.headers),
            raw_body: &self.body,
            content: &|| self.content().ok(),
            now_ms: environment.now(),
        };

        // Otherwise a body that cannot be read would look like a wrong signature.
        if proof.check.is_some() {
            self.content()?;
        }

        let secret = secrets::key_of(environment, proof).map_err(unchecked)?;
        match proof.check {
            _ if request.is_proven(proof, &secret) => Ok(()),
            Some(_) => Err(Error::FailedCheck),
            None => Err(unproven()),
        }
    }

    /// Returns the number of rows.
    async fn write(&self) -> Result<usize, Error> {
        let components = &self.server.components;
        components.inserts.check_inserts().map_err(Error::Request)?;
        if components
            .engine
            .current()
            .objects()
            .by_topic(&self.source.topic)
            .is_some()
        {
            return Err(Error::TopicTaken);
        }

        let sources = &components.sources;
        let records = blocking(|| {
            let json = self.json()?;
            let headers = harmless(&self.headers, self.webhook.proof.as_ref());
            let decoder = sources.decoder(self.source).map_err(Error::Misfit)?;
            records_of(&decoder, &json, &headers, components.environment.now())
                .map_err(Error::Misfit)
        })?;

        let written = timeout(
            WRITE_TIMEOUT,
            Box::pin(sources.write(self.source, &records)),
        )
        .await;
        written
            .map_err(|_| Error::Timeout)?
            .map_err(Error::Unwritten)?;
        Ok(records.len())
    }

    fn content(&self) -> Result<Bytes, Error> {
        let bytes = self.body.len();
        let limit = self.webhook.max_body_bytes;
        if bytes > limit {
            return Err(Error::TooLarge { bytes, limit });
        }

        let content = self.content.get_or_init(|| decompressed(&self.body, limit));
        content.clone().map_err(Error::Gzip)
    }

    fn json(&self) -> Result<Bytes, Error> {
        let content = self.content()?;
        if !is_form(&self.headers, &content) {
            return Ok(content);
        }

        if self.may_be_from_other_site() {
            return Err(Error::UnknownSite);
        }
        form_as_json(&content).map_err(Error::Misfit)
    }

    /// Any page can post a form with the user's login, also as plain text. The port refuses those
    /// of other sites, but browsers from before 2020 do not name the site.
    fn may_be_from_other_site(&self) -> bool {
        let agent = self.headers.get(header::USER_AGENT);
        let is_browser = agent.is_some_and(|it| it.as_bytes().starts_with(b"Mozilla/"));
        is_browser && self.webhook.proof.is_none() && !self.headers.contains_key(header::ORIGIN)
    }
}

/// A secret lends the rights of the source's owner, for as long as the owner has them.
async fn check_owner(
    server: &Server,
    source: &Relation,
    rights: &[web::Right],
) -> Result<(), Error> {
    let (Some(owner), Some(applications)) = (
        source.privileges.owner(),
        server.components.queries.applications(),
    ) else {
        return Ok(());
    };

    let rules = applications.owners().rules().await.map_err(unchecked)?;
    let owner = Box::pin(applications.owners().present(&owner)).await;
    match rules.check(&owner, rights) {
        Judgement::Allowed => Ok(()),
        Judgement::Denied(_) => Err(Error::OwnerDenied),
        Judgement::Unavailable(reason) | Judgement::Unknown(reason) => Err(unchecked(reason)),
    }
}

fn unchecked(reason: impl std::fmt::Display) -> Error {
    tracing::warn!("cannot check a request to a webhook: {reason}");
    Error::Unchecked
}
