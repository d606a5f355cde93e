//! Users with SCRAM passwords, ACLs and quotas.
use super::{Reply, body, done};
use crate::{
    access::Access,
    error::{Error, Result},
};
use axum::{Json, body::Bytes, extract::Query};
use base::CollectOrdered;
use client::{
    ErrorCode,
    admin::{
        AclBinding, AclFilter, AclOperation, AclPermission, AclResourceType, PatternType,
        QuotaEntity, QuotaFilter, ResourcePattern, SaltedPassword, ScramChange, ScramMechanism,
    },
};
use inspect::acls::{Action, Rules, directory_user, group_names};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Kafka's default and minimum.
const SCRAM_ITERATIONS: u32 = 4096;

pub(super) async fn users(access: Access) -> Reply {
    let users = access.admin.list_scram_credentials().await?.into_iter().map(|(name, credentials)| {
        json!({ "name": name, "mechanisms": Vec::from_iter(credentials.iter().map(|it| it.mechanism.word())) })
    });
    Ok(Json(json!({ "users": users.collect::<Value>() })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewPassword {
    name: String,
    password: String,
    mechanisms: Vec<String>,
}

pub(super) async fn set_password(access: Access, bytes: Bytes) -> Reply {
    let NewPassword {
        name,
        password,
        mechanisms,
    } = body(&bytes)?;
    if password.is_empty() || mechanisms.is_empty() {
        return Err(Error::bad_request(
            "a user needs a password and at least one mechanism",
        ));
    }

    // Kafka takes one change for a user in a request.
    for mechanism in mechanisms {
        let mechanism: ScramMechanism = mechanism.parse()?;
        let salted = SaltedPassword::of(mechanism, &password, SCRAM_ITERATIONS);
        let salted =
            salted.ok_or_else(|| Error::bad_request(format!("{mechanism} is not supported")))?;
        let change = ScramChange {
            user: name.clone(),
            mechanism,
            password: Some(salted),
        };
        access
            .admin
            .alter_scram_credentials(&[change])
            .await
            .only()?;
    }
    done(&access)
}

#[derive(Deserialize)]
pub(super) struct User {
    name: String,
}

pub(super) async fn delete_user(access: Access, Query(User { name }): Query<User>) -> Reply {
    for credential in access
        .admin
        .describe_scram_credentials(std::slice::from_ref(&name))
        .await
        .only()?
    {
        let change = ScramChange {
            user: name.clone(),
            mechanism: credential.mechanism,
            password: None,
        };
        access
            .admin
            .alter_scram_credentials(&[change])
            .await
            .only()?;
    }

    // If this fails, SQL finds the deletion by itself.
    let _ = Box::pin(super::health::platform(&access).expire_grants(&format!("User:{name}"))).await;
    done(&access)
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Acl {
    permission: String,
    principal: String,
    host: String,
    operation: String,
    resource_type: String,
    pattern_type: String,
    name: String,
}

impl Acl {
    /// Refuses the words of filters, with which one deletion would remove many ACLs.
    fn into_binding(self) -> Result<AclBinding> {
        let resource_type = self.resource_type.parse()?;
        let pattern_type = self.pattern_type.parse()?;
        let operation = self.operation.parse()?;
        let permission = self.permission.parse()?;
        if resource_type == AclResourceType::Any
            || matches!(pattern_type, PatternType::Any | PatternType::Match)
            || operation == AclOperation::Any
            || permission == AclPermission::Any
        {
            return Err(Error::bad_request("an ACL cannot have `ANY` or `MATCH`"));
        }

        let pattern = ResourcePattern {
            resource_type,
            name: self.name,
            pattern_type,
        };
        Ok(AclBinding {
            pattern,
            principal: self.principal,
            host: self.host,
            operation,
            permission,
        })
    }
}

pub(super) async fn acls(access: Access) -> Reply {
    let bindings = match access.admin.describe_acls(&AclFilter::any()).await {
        Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => {
            return Ok(Json(json!({ "hasAuthorizer": false, "acls": [] })));
        }
        bindings => bindings?,
    };
    let acls = bindings.into_iter().map(|binding| Acl {
        permission: binding.permission.to_string(),
        principal: binding.principal,
        host: binding.host,
        operation: binding.operation.to_string(),
        resource_type: binding.pattern.resource_type.to_string(),
        pattern_type: binding.pattern.pattern_type.to_string(),
        name: binding.pattern.name,
    });
    Ok(Json(
        json!({ "hasAuthorizer": true, "acls": acls.collect::<Vec<_>>() }),
    ))
}

pub(super) async fn create_acls(access: Access, bytes: Bytes) -> Reply {
    let bindings: Result<Vec<_>> = body::<Vec<Acl>>(&bytes)?
        .into_iter()
        .map(Acl::into_binding)
        .collect();
    access.admin.create_acls(&bindings?).await.all::<Vec<_>>()?;
    done(&access)
}

pub(super) async fn delete_acl(access: Access, bytes: Bytes) -> Reply {
    let filter = AclFilter::from(&body::<Acl>(&bytes)?.into_binding()?);
    access
        .admin
        .delete_acls(&[filter])
        .await
        .only()?
        .into_iter()
        .try_for_each(|(_, deleted)| deleted)?;
    done(&access)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Question {
    principal: String,
    operation: String,
    resource_type: String,
    name: String,
}

/// Says whether a principal may do something, and which ACL decides it.
pub(super) async fn check(access: Access, Query(question): Query<Question>) -> Reply {
    let action = Action {
        principal: &question.principal,
        address: None,
        operation: question.operation.parse()?,
        resource_type: question.resource_type.parse()?,
        name: &question.name,
    };
    let rules = Box::pin(Rules::fetch(&access.admin)).await?;
    let listed = directory_user(&access.admin, &question.principal).await;
    let groups = match &listed {
        Ok(Some(user)) if user.principal == question.principal => group_names(user),
        _ => Vec::new(),
    };

    let found = rules.explain_in_groups(action, &groups);
    let mut found =
        found.ok_or_else(|| Error::bad_request("name one operation and one type of resource"))?;
    found.caveats.extend(
        listed
            .err()
            .map(|error| format!("the user's groups in the directory are not known: {error}")),
    );
    Ok(Json(
        json!({ "isAllowed": found.is_allowed, "reason": found.reason, "caveats": found.caveats }),
    ))
}

#[derive(Deserialize)]
pub(super) struct Topic {
    topic: String,
}

/// Lists everybody who can read the data of a topic, as `mainstem acl who` does.
pub(super) async fn readers(access: Access, Query(Topic { topic }): Query<Topic>) -> Reply {
    let platform = super::health::platform(&access);
    let mut found = Box::pin(platform.readers_of(&topic, &[])).await?;
    found.shorten();
    Ok(Json(json!(found)))
}

pub(super) async fn quotas(access: Access) -> Reply {
    let quotas = access
        .admin
        .describe_quotas(&QuotaFilter::default())
        .await?
        .into_iter()
        .map(|(entity, values)| {
            let entity: BTreeMap<_, _> = entity
                .0
                .into_iter()
                .map(|(kind, name)| (kind.word(), name))
                .collect_map();
            json!({ "entity": entity, "values": values })
        });
    Ok(Json(json!({ "quotas": quotas.collect::<Value>() })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct QuotaChange {
    /// A name by type. `null` stands for the default of the type.
    entity: BTreeMap<String, Option<String>>,
    /// `null` removes a quota.
    values: BTreeMap<String, Option<f64>>,
}

pub(super) async fn set_quotas(access: Access, bytes: Bytes) -> Reply {
    let QuotaChange { entity, values } = body(&bytes)?;
    let entity: Result<_> = entity
        .into_iter()
        .map(|(kind, name)| Ok((kind.parse()?, name)))
        .try_collect_map();
    access
        .admin
        .alter_quotas(&[(QuotaEntity(entity?), values)].into(), false)
        .await
        .only()?;
    done(&access)
}
