//! `POST /sources/NAME`, which writes the rows of a source `FROM WEBHOOK`.
use super::{check_type, refusal};
use crate::{
    catalog::{relation::Relation, source::Proof},
    context::blocking::blocking,
    relations::sources::{
        secrets,
        webhook::{is_proven, records_of},
    },
    request::failure::Failure,
    runtime::applications::ApplicationHost,
    server::Server,
};
use axum::{
    Json,
    body::Bytes,
    extract::Path,
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
};
use postgres_wire::PUBLIC;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;
use web::{Judgement, Operation};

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

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Request(failure) => return failure.into_response(),
            Self::Unknown(_) => StatusCode::NOT_FOUND,
            Self::Unproven(_) => StatusCode::UNAUTHORIZED,
            Self::OwnerDenied => StatusCode::FORBIDDEN,
            Self::TopicTaken => StatusCode::CONFLICT,
            Self::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Misfit(_) => StatusCode::BAD_REQUEST,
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
) -> Result<Json<Value>, Error> {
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

    let rights = vec![Operation::Write.on_topic(&source.topic)];
    if let Some(proof) = &webhook.proof {
        check_proof(&server, proof, &headers, &body)?;
        check_owner(&server, view, &rights).await?;
    } else {
        access.require(rights).await.map_err(Error::Request)?;
        check_type(&headers).map_err(Error::Request)?;
    }

    components.inserts.check_inserts().map_err(Error::Request)?;
    if engine.objects().by_topic(&source.topic).is_some() {
        return Err(Error::TopicTaken);
    }
    if body.len() > webhook.max_body_bytes {
        return Err(Error::TooLarge {
            bytes: body.len(),
            limit: webhook.max_body_bytes,
        });
    }

    let sources = &components.adhoc.sources;
    let records =
        blocking(|| records_of(&sources.decoder(source)?, &body)).map_err(Error::Misfit)?;
    let written = timeout(WRITE_TIMEOUT, Box::pin(sources.write(source, &records))).await;
    written
        .map_err(|_| Error::Timeout)?
        .map_err(Error::Unwritten)?;
    Ok(Json(json!({ "rows": records.len() })))
}

fn check_proof(
    server: &Server,
    proof: &Proof,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<(), Error> {
    let unproven = || Error::Unproven(proof.header.clone());
    let header = headers
        .get(&proof.header)
        .and_then(|it| it.to_str().ok())
        .ok_or_else(unproven)?;
    let secret =
        secrets::resolve(&server.components.environment, &proof.secret).map_err(unchecked)?;

    is_proven(proof.method, &secret, header, body)
        .then_some(())
        .ok_or_else(unproven)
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
