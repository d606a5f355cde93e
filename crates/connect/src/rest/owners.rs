//! Gives each configuration its owner, and hands connectors over.
//!
//! Whoever configures a connector becomes its owner, so nobody works with another's rights. Only an
//! administrator who changes a team's connector leaves it with the team, because the settings that
//! the team has written would otherwise lose their limits.

use super::api::{ApiResult, Call, ErrorResponse, bad_request};
use crate::{
    config_def::Settings,
    runtime::{
        admission::{admit, admit_to_java},
        context::isolated,
        guard::{DENIAL, owner_of},
        messages::Problem,
    },
    settings::{
        secrets,
        teams::{OWNER, OWNER_KEYS, TEAM_MARK},
    },
};
use axum::{Json, http::StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use web::{Judgement, LoginError, Operation, Owner};

fn forbidden(text: String) -> ErrorResponse {
    ErrorResponse(StatusCode::FORBIDDEN, text)
}

fn set_owner(settings: &mut Settings, owner: Option<&Owner>, is_team: bool) {
    settings.retain(|key, _| !OWNER_KEYS.contains(&key.as_str()));
    settings.extend(owner.map(|owner| (OWNER.to_owned(), owner.to_text())));
    settings.extend(is_team.then(|| (TEAM_MARK.to_owned(), "true".to_owned())));
}

fn belongs_to(settings: &Settings, principal: &str) -> bool {
    owner_of(settings).is_some_and(|owner| owner.principal() == principal)
}

impl Call {
    pub(super) async fn is_administrator(&self) -> ApiResult<bool> {
        Ok(self.caller.has(&[Operation::Alter.on_cluster()]).await? == [true])
    }

    /// Returns a configuration for the connector `name` with its owner, if that may run it.
    pub(super) async fn with_owner(
        &self,
        name: &str,
        mut settings: Settings,
    ) -> ApiResult<Settings> {
        let known = match self.stored_config(name).await {
            Ok(known) => known,
            Err(Problem::Unknown(_)) => Settings::new(),
            Err(problem) => return Err(problem.into()),
        };
        if let Some(key) = OWNER_KEYS
            .into_iter()
            .find(|key| settings.contains_key(*key) && settings.get(*key) != known.get(*key))
        {
            return Err(bad_request(format!(
                "Only the worker sets `{key}`; remove it, and use `PUT /connectors/NAME/owner`"
            )));
        }

        let caller = self.caller.owner().await?;
        let is_team = !self.is_administrator().await?;
        if !is_team && known.contains_key(TEAM_MARK) {
            settings.extend(
                known
                    .clone()
                    .into_iter()
                    .filter(|(key, _)| OWNER_KEYS.contains(&key.as_str())),
            );
        } else {
            set_owner(&mut settings, caller.as_ref(), is_team);
        }

        if is_team {
            let nameless = || {
                forbidden(format!(
                    "{} needs the right Alter on the cluster",
                    self.caller
                ))
            };
            self.check_new_owner(&caller.ok_or_else(nameless)?, known.clone())
                .await?;
        }

        if settings.contains_key(TEAM_MARK) {
            secrets::restore(&mut settings, &known);
        }
        let mut named = settings.clone();
        named
            .entry("name".to_owned())
            .or_insert_with(|| name.to_owned());
        self.admit(named).await?;
        Ok(settings)
    }

    /// Checks that a member of a team may have one more connector, and may take over the `known`
    /// one with its passwords and offsets.
    async fn check_new_owner(&self, caller: &Owner, mut known: Settings) -> ApiResult<()> {
        if belongs_to(&known, caller.principal()) {
            return Ok(());
        }
        if known.contains_key(TEAM_MARK) {
            set_owner(&mut known, Some(caller), true);
            if !self.admit(known).await? {
                return Err(forbidden(
                    "The present configuration is invalid, so only its owner or an administrator \
                     can change it"
                        .to_owned(),
                ));
            }
        } else if !known.is_empty() {
            return Err(forbidden(format!(
                "{} needs the right Alter on the cluster, because this connector belongs to no \
                 team; an administrator can hand it over",
                self.caller
            )));
        }

        let connect = &self.api.connect;
        let principal = caller.principal().to_owned();
        let count = connect.look(move |herder| {
            herder
                .connectors()
                .filter(|(_, connector)| belongs_to(&connector.config, &principal))
                .count()
        });
        let limit = connect.config().count("mainstem.teams.max.connectors");
        let in_java = self
            .java_connectors
            .values()
            .filter(|it| belongs_to(&it.config, caller.principal()))
            .count();
        if count.await? + in_java >= limit {
            return Err(forbidden(format!(
                "{caller} may own {limit} connectors, which is the worker's \
                 `mainstem.teams.max.connectors`"
            )));
        }
        Ok(())
    }

    /// Responds with 403 for what the owner may not do. Returns `false` for any other error.
    /// Validation explains that, and admits the configuration again before it tries it.
    async fn admit(&self, settings: Settings) -> ApiResult<bool> {
        let shared = self.api.connect.shared.clone();
        if self.is_forwarded {
            // A right that was just given must count. The next step reports an outage.
            if settings.contains_key(OWNER) {
                let _ = Box::pin(shared.authorizer.owners.fresh_rules()).await;
            }
            admit_to_java(&shared, &settings).await?;
            return Ok(true);
        }

        let admitted = isolated(Box::pin(async move {
            admit(&shared, &settings).await.map(drop)
        }))
        .await;
        match admitted {
            Err(error) if error.is_retriable() => Err(ErrorResponse(
                StatusCode::SERVICE_UNAVAILABLE,
                error.to_string(),
            )),
            // Constructors pass a denial on as text.
            Err(error) if error.trace().contains(DENIAL) => Err(forbidden(error.trace())),
            other => Ok(other.is_ok()),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HandOver {
    owner: String,
}

/// Gives a connector to a user or a group. Its tasks start again, and keep their offsets. Kafka
/// Connect does not have this.
pub(super) async fn hand_over(mut call: Call) -> ApiResult<Json<Value>> {
    let name = call.name.clone();
    call.locate(&name).await?;
    let HandOver { owner } = call.body()?;
    let connect = &call.api.connect;
    let mut settings = call.stored_config(&name).await?;
    let Some(caller) = call.caller.owner().await? else {
        return Err(bad_request(
            "Connectors have owners only with `mainstem.http.authentication=cluster`",
        ));
    };

    let authorizer = &connect.shared.authorizer;
    let owner = authorizer
        .owners
        .named(&owner)
        .await
        .map_err(|error| match error {
            LoginError::Forbidden(reason) => bad_request(reason),
            other => web::Denial::from(other).into(),
        })?;

    // Only a login shows that somebody is a super user of Apache Kafka.
    let is_caller = owner.principal() == caller.principal();
    let owner = if is_caller { caller } else { owner };
    let judgement = authorizer
        .owners
        .rules()
        .await
        .map_err(web::Denial::from)?
        .check(&owner, &[Operation::Alter.on_cluster()]);
    set_owner(
        &mut settings,
        Some(&owner),
        !is_caller && !matches!(judgement, Judgement::Allowed),
    );
    call.admit(settings.clone()).await?;
    if call.is_forwarded {
        call.put_in_java(settings).await?;
    } else {
        connect.put(&name, settings).await?;
    }

    call.caller
        .audit_step(true, || format!("the new owner is {owner}"));
    Ok(Json(
        json!({ "name": call.name, "owner": owner.principal() }),
    ))
}
