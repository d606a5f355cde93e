//! Gives each configuration its owner, and hands connectors over.
//!
//! Nobody works with another's rights. So an edit keeps the owner if that is a group of the editor,
//! if nothing changes, or if the editor is an administrator. In all other cases, and if the owner
//! may not run the new settings, the connector goes to the editor or to the editor's team. But an
//! administrator never gets a team's connector, whose settings would then lose their limits.

use super::api::{ApiResult, Call, ErrorResponse, bad_request};
use crate::{
    config_def::Settings,
    runtime::{
        admission::{admit, admit_to_java, on_connector},
        context::isolated,
        dead_letters::QueueProtection,
        denial::DENIAL,
        guard::owner_of,
        messages::Problem,
    },
    settings::teams::{OWNER, OWNER_KEYS, TEAM_MARK},
};
use axum::{Json, http::StatusCode};
use connect_api::secrets;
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

fn named(name: &str, settings: &Settings) -> Settings {
    let mut named = settings.clone();
    named
        .entry("name".to_owned())
        .or_insert_with(|| name.to_owned());
    named
}

fn belongs_to(settings: &Settings, principal: &str) -> bool {
    owner_of(settings).is_some_and(|owner| owner.principal() == principal)
}

/// Whether two configurations differ in more than what the worker adds.
fn differs(known: &Settings, new: &Settings) -> bool {
    !super::changes::changed_keys(known, new).is_empty()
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
        if is_team || known.contains_key(TEAM_MARK) {
            secrets::restore(&mut settings, &known);
        }

        if is_team {
            let caller = caller.ok_or_else(|| {
                forbidden(format!(
                    "{} needs the right Alter on the cluster",
                    self.caller
                ))
            })?;
            self.check_editor(&caller, known.clone()).await?;
            let owner = Box::pin(self.choose_owner(name, caller, &known, &settings)).await?;
            self.check_room(&owner, &known).await?;
            set_owner(&mut settings, Some(&owner), true);
        } else if known.contains_key(TEAM_MARK) {
            let kept = known.clone().into_iter();
            settings.extend(kept.filter(|(key, _)| OWNER_KEYS.contains(&key.as_str())));
        } else {
            let kept = Box::pin(self.other_administrator(name, &known, &settings)).await;
            set_owner(&mut settings, kept.or(caller).as_ref(), false);
        }

        self.admit(named(name, &settings)).await?;
        Box::pin(self.admit_queue(&settings)).await?;
        self.caller
            .describe_change(super::changes::describe(&known, &settings));
        Ok(settings)
    }

    /// Refuses at once the dead letter queue with which a sink's tasks would fail.
    async fn admit_queue(&self, settings: &Settings) -> ApiResult<()> {
        let protection = QueueProtection::new(&self.api.connect.shared, settings);
        match protection.check_subscription().await {
            Err(error) if !error.is_retriable() => Err(forbidden(error.trace())),
            // After an outage, each task checks it before it starts.
            _ => Ok(()),
        }
    }

    /// Returns the present owner, if that is another administrator who may run the new settings.
    async fn other_administrator(
        &self,
        name: &str,
        known: &Settings,
        settings: &Settings,
    ) -> Option<Owner> {
        let owner = owner_of(known)?;
        if self.caller.principal()? == owner.principal() {
            return None;
        }

        let owners = &self.api.connect.shared.authorizer.owners;
        let judgement = owners.check(&owner, &[Operation::Alter.on_cluster()]).await;
        let mut tried = named(name, settings);
        set_owner(&mut tried, Some(&owner), false);
        (judgement == Judgement::Allowed && self.admit(tried).await.is_ok()).then_some(owner)
    }

    /// Returns the first who may run a member's configuration: the present owner, the member's
    /// team, or else the member.
    async fn choose_owner(
        &self,
        name: &str,
        member: Owner,
        known: &Settings,
        settings: &Settings,
    ) -> ApiResult<Owner> {
        let connect = &self.api.connect;
        let rules = connect.shared.authorizer.owners.fresh_rules().await;
        let rules = rules.map_err(web::Denial::from)?;

        // The member's new login can have other groups than the stored one.
        if belongs_to(known, member.principal()) {
            return Ok(member);
        }

        let present = owner_of(known).filter(|owner| {
            !differs(known, settings) || rules.may_act_for(&member, owner.principal())
        });
        let team = rules.team_of(&member, &[on_connector(Operation::AlterConfigs, name)]);

        for candidate in [present, team] {
            let Some(candidate) = candidate else { continue };
            let mut tried = named(name, settings);
            set_owner(&mut tried, Some(&candidate), true);
            match self.admit(tried).await {
                Err(ErrorResponse(status, _)) if status == StatusCode::FORBIDDEN => {}
                admitted => return admitted.map(|_| candidate),
            }
        }
        Ok(member)
    }

    /// Checks that a member of a team may use the passwords and offsets of the `known` connector.
    async fn check_editor(&self, caller: &Owner, mut known: Settings) -> ApiResult<()> {
        if belongs_to(&known, caller.principal()) {
            return Ok(());
        }
        if known.contains_key(TEAM_MARK) {
            if let Some(owner) = owner_of(&known)
                && self.may_act_for(caller, owner.principal()).await?
            {
                return Ok(());
            }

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
        Ok(())
    }

    async fn may_act_for(&self, member: &Owner, group: &str) -> ApiResult<bool> {
        let owners = &self.api.connect.shared.authorizer.owners;
        let rules = Box::pin(owners.fresh_rules()).await;
        Ok(rules.map_err(web::Denial::from)?.may_act_for(member, group))
    }

    /// Checks that an owner may have one more connector, unless it has the `known` one already.
    async fn check_room(&self, owner: &Owner, known: &Settings) -> ApiResult<()> {
        if belongs_to(known, owner.principal()) {
            return Ok(());
        }

        let connect = &self.api.connect;
        let principal = owner.principal().to_owned();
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
            .filter(|it| belongs_to(&it.config, owner.principal()))
            .count();
        if count.await? + in_java >= limit {
            return Err(forbidden(format!(
                "{owner} may own {limit} connectors, which is the worker's \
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
/// Connect does not have this. Whoever may edit a connector can give it to a group of their own.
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

    let is_member = !call.is_administrator().await? && call.may_act_for(&caller, &owner).await?;
    if !is_member {
        let rights = [
            Operation::Alter.on_cluster(),
            on_connector(Operation::AlterConfigs, &name),
        ];
        call.caller.require(&rights).await?;
    }

    let authorizer = &connect.shared.authorizer;
    let owner = authorizer
        .owners
        .named(&owner)
        .await
        .map_err(|error| match error {
            LoginError::Forbidden(reason) => bad_request(reason),
            other => web::Denial::from(other).into(),
        })?;

    if is_member {
        call.check_editor(&caller, settings.clone()).await?;
        call.check_room(&owner, &settings).await?;
    }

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
        is_member || (!is_caller && !matches!(judgement, Judgement::Allowed)),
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
