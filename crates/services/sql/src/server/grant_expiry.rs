//! Revokes the grants of deleted users, so that the next user of that name has none.
use super::follower::CommandFollower;
use query::Result;
use sql_catalog::{catalog::objects::Objects, engine::object_changes::Edit};
use sql_runtime::{commands::objects, runtime::applications::ApplicationHost};
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};
use web::{Judgement, Owner, Owners};

/// Every server does this. The first command counts.
pub(crate) async fn watch_grantees(follower: Weak<CommandFollower>) {
    loop {
        tokio::time::sleep(Owners::INTERVAL).await;
        let Some(follower) = follower.upgrade() else {
            return;
        };

        if follower.commands.is_ready()
            && let Err(error) = Box::pin(expire_grants(&follower)).await
        {
            tracing::warn!("cannot revoke the grants of a deleted user yet: {error}");
        }
    }
}

pub(crate) async fn expire_grants(follower: &CommandFollower) -> Result<()> {
    let Some(applications) = follower.queries.applications() else {
        return Ok(());
    };

    let accounts = accounts_of(follower.engine.current().objects());
    for (stored, user) in accounts {
        let Judgement::Denied(_) = applications.owners().check(&user, &[]).await else {
            continue;
        };

        let engine = follower.engine.current();
        let changed = without_account(engine.objects(), user.principal(), &stored);
        let edit = Edit::new("", engine.objects(), &changed);
        objects::commit(&follower.engine, &follower.commands, &[edit]).await?;
        tracing::warn!("revoked the grants of {user}, who no longer has an account");
    }
    Ok(())
}

/// Returns the grantees with an account, by their stored forms.
fn accounts_of(objects: &Objects) -> BTreeMap<String, Owner> {
    objects
        .privileges()
        .flat_map(|(_, it)| it.accounts.values())
        .filter_map(|stored| Some((stored.clone(), Owner::parse(stored)?)))
        .collect()
}

fn without_account(objects: &Objects, principal: &str, stored: &String) -> Objects {
    let mut changed = objects.clone();
    for schema in changed
        .schemas
        .values_mut()
        .chain(changed.built_in_schemas.values_mut())
    {
        if schema.accounts.get(principal) == Some(stored) {
            Arc::make_mut(schema).revoke(principal);
        }
        if let Some(defaults) = &mut Arc::make_mut(schema).defaults
            && defaults.accounts.get(principal) == Some(stored)
        {
            defaults.revoke(principal);
        }
    }
    for view in changed.relations.values_mut() {
        if view.privileges.accounts.get(principal) == Some(stored) {
            Arc::make_mut(view).privileges.revoke(principal);
        }
    }
    changed
}
