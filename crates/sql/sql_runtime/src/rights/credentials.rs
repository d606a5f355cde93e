//! The credentials with which a server calls other servers and Connect.
use crate::request::failure::Failure;
use sql_catalog::engine::{Engine, Session, find_setting};
use std::collections::BTreeMap;

/// The caller's credentials. Requests to other servers of the service are made in that name.
#[derive(Clone, Debug, Default)]
pub struct PeerCredentials {
    /// The value of the header `Authorization`.
    pub authorization: Option<String>,
}

impl PeerCredentials {
    pub fn of(caller: &web::Caller) -> Self {
        Self {
            authorization: caller.credentials().map(web::Credentials::to_header),
        }
    }
}

/// Returns the credentials for requests to Connect: those of the server's file, or else the
/// caller's.
pub(crate) fn credentials_for_connect(
    settings: &BTreeMap<String, String>,
    caller: Option<&web::Caller>,
) -> Result<Option<web::Credentials>, Failure> {
    let setting = |name| find_setting(settings, name);
    if !setting("ksql.connect.basic.auth.credentials.source")
        .is_some_and(|it| it.eq_ignore_ascii_case("FILE"))
    {
        return Ok(caller.and_then(web::Caller::credentials).cloned());
    }

    let key = "ksql.connect.basic.auth.credentials.file";
    let failed =
        |reason: String| Failure::internal(format!("The file in {key} cannot be used: {reason}"));
    let bytes = std::fs::read(setting(key).unwrap_or_default())
        .map_err(|error| failed(error.to_string()))?;
    let mut file = config::read_properties(&bytes).map_err(|error| failed(error.to_string()))?;
    let (user, password) = file
        .remove("username")
        .zip(file.remove("password"))
        .ok_or_else(|| failed("it needs the keys `username` and `password`".to_owned()))?;
    Ok(Some(web::Credentials::Password { user, password }))
}

/// Whether Connect gets the caller's credentials, and judges them by the cluster's ACLs.
pub fn are_checked_by_connect(engine: &Engine) -> bool {
    let session = Session::default();
    let source = engine.setting(&session, "ksql.connect.basic.auth.credentials.source");
    engine.is_enabled(&session, "mainstem.sql.connect.checks.rights")
        && !source.is_some_and(|it| it.eq_ignore_ascii_case("FILE"))
}
