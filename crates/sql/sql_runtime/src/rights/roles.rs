//! Who owns schemas and views. A role is a user or a group of the cluster.
use super::reads::{Decision, Lenders, Reads};
use postgres_wire::PUBLIC;
use sql_catalog::{
    catalog::{
        objects::{EVERYBODY, Objects, Privileges},
        relation::Relation,
    },
    engine::Engine,
};
use std::sync::Arc;
use web::{AccessRules, Caller, Denial, Judgement, LoginError, Operation, Owner, Owners};

/// The caller, and the groups of all users.
#[derive(Default)]
pub struct Roles {
    /// `None` if no ACLs limit the caller.
    pub caller: Option<Owner>,
    is_administrator: bool,
    pub rules: Option<Arc<AccessRules>>,
    lenders: Lenders,
}

impl Roles {
    pub async fn of(
        login: &Caller,
        owners: Option<&Owners>,
        engine: &Engine,
    ) -> Result<Self, Denial> {
        let Some(caller) = login.owner().await? else {
            return Ok(Self::default());
        };
        let is_administrator = login.has(&[Operation::Alter.on_cluster()]).await? == [true];
        let Some(owners) = owners else {
            return Ok(Self {
                caller: Some(caller),
                is_administrator,
                ..Self::default()
            });
        };

        Ok(Self {
            is_administrator,
            ..Self::of_owner(&caller, owners, engine).await?
        })
    }

    /// Returns the roles with which the work of an owner runs.
    pub async fn of_owner(
        caller: &Owner,
        owners: &Owners,
        engine: &Engine,
    ) -> Result<Self, LoginError> {
        // The user can be newer than the rules.
        let mut rules = owners.rules().await?;
        if matches!(rules.check(caller, &[]), Judgement::Denied(_)) {
            rules = owners.fresh_rules().await?;
        }

        let mut lenders = Lenders::new();
        for view in engine.objects().relations.values() {
            if let Some(stored) = &view.privileges.owner
                && !view.privileges.grantees.is_empty()
                && !lenders.contains_key(stored)
                && let Some(owner) = Owner::parse(stored)
            {
                lenders.insert(
                    stored.clone(),
                    owners.present_in_grant(&rules, &owner).await,
                );
            }
        }

        Ok(Self {
            caller: Some(owners.present_in_grant(&rules, caller).await),
            is_administrator: false,
            rules: Some(rules),
            lenders,
        })
    }

    pub fn is_administrator(&self) -> bool {
        self.is_administrator || self.caller.is_none()
    }

    /// Returns the privileges of an object that the caller creates.
    pub fn new_privileges(&self) -> Privileges {
        Privileges {
            owner: self.caller.as_ref().map(Owner::to_text),
            ..Privileges::default()
        }
    }

    /// Gives a new object to the caller's team, if that owns `topic` and may read the `inputs`.
    pub fn give_to_team(
        &self,
        engine: &Engine,
        object: &mut Privileges,
        topic: &str,
        inputs: &Reads,
    ) {
        if self.is_administrator || !engine.gives_work_to_teams() {
            return;
        }

        let mut rights = inputs.rights(Operation::Read);
        rights.extend([Operation::Alter, Operation::Write].map(|it| it.on_topic(topic)));
        if let (Some(caller), Some(rules)) = (&self.caller, &self.rules)
            && let Some(team) = rules.team_of(caller, &rights)
        {
            object.owner = Some(team.to_text());
        }
    }

    /// Returns what the team that owns `topic` needs for the inputs of a new relation.
    pub fn inputs_for_team(&self, engine: &Engine, view: &Relation, topic: &str) -> Reads {
        let rights = [Operation::Alter, Operation::Write].map(|it| it.on_topic(topic));
        if let (Some(caller), Some(rules)) = (&self.caller, &self.rules)
            && !view.is_plain()
            && let Some(team) = rules.team_of(caller, &rights)
        {
            return Decision::new(engine, rules, &self.lenders).materializes(view, &team);
        }
        Reads::without_grants(engine, view)
    }

    /// Whether the caller is this role, a member of it, or an administrator.
    pub fn may_act_as(&self, principal: &str) -> bool {
        self.is_administrator
            || self
                .caller
                .as_ref()
                .is_none_or(|caller| self.is_member(caller, principal))
    }

    pub fn owns(&self, object: &Privileges) -> bool {
        self.is_administrator()
            || object
                .owner()
                .is_some_and(|owner| self.may_act_as(owner.principal()))
    }

    /// Unlike [`Roles::owns`], it makes no exception for administrators.
    pub fn is_or_belongs_to_owner(&self, object: &Privileges) -> bool {
        let both = self.caller.as_ref().zip(object.owner());
        both.is_none_or(|(caller, owner)| self.is_member(caller, owner.principal()))
    }

    /// Whether the caller may rename, replace or drop a view.
    pub fn manages(&self, objects: &Objects, view: &Relation) -> bool {
        self.owns(&view.privileges)
            || objects
                .schemas
                .get(&view.schema)
                .is_some_and(|schema| self.owns(schema))
    }

    pub fn may_create_in(&self, objects: &Objects, schema: &str) -> bool {
        match objects.schemas.get(schema) {
            Some(schema) => {
                self.owns(schema) || schema.grantees.iter().any(|it| self.may_act_as(it))
            }
            None if schema == PUBLIC => {
                self.is_administrator()
                    || objects
                        .public_schema()
                        .grantees
                        .iter()
                        .any(|it| self.may_act_as(it))
            }
            None => objects.has_schema(schema),
        }
    }

    /// Returns the prefix for a new schema whose owner has the topics `NAME.` or `NAME_`, and not
    /// `NAME-`.
    pub fn unusual_prefix(&self, schema: &str, owner: Option<Owner>) -> Option<String> {
        let rules = self.rules.as_ref()?;
        let owner = owner?;
        let caller = self
            .caller
            .as_ref()
            .filter(|it| it.principal() == owner.principal());
        let may_create = |prefix: &String| {
            rules.check(
                caller.unwrap_or(&owner),
                &[Operation::Create.on_topic(prefix)],
            ) == Judgement::Allowed
        };

        let prefixes = ['-', '.', '_'].map(|separator| format!("{schema}{separator}"));
        prefixes
            .into_iter()
            .find(may_create)
            .filter(|it| !it.ends_with('-'))
    }

    /// Returns what the caller needs to read a view.
    pub fn reads(&self, engine: &Engine, view: &Relation) -> Reads {
        match (&self.rules, &self.caller) {
            (Some(rules), Some(caller)) => {
                Decision::new(engine, rules, &self.lenders).reads(view, caller)
            }
            _ => Reads::without_grants(engine, view),
        }
    }

    /// Returns how somebody who has not logged in can read a view, if they can.
    pub fn allowed_reads(&self, engine: &Engine, view: &Relation, reader: &Owner) -> Option<Reads> {
        let rules = self.rules.as_ref()?;
        let reads = Decision::new(engine, rules, &self.lenders).reads(view, reader);
        (rules.check(reader, &reads.rights(Operation::Read)) == Judgement::Allowed).then_some(reads)
    }

    fn is_member(&self, user: &Owner, principal: &str) -> bool {
        match &self.rules {
            Some(rules) => rules.is_member(user, principal),
            None => [EVERYBODY, user.principal()].contains(&principal),
        }
    }
}

/// Returns the principal of a role: `ada` is `User:ada`, and `"Group:shop"` stays as it is.
pub fn principal_of(role: &str) -> String {
    match role.split_once(':') {
        Some(("User" | "Group", _)) => role.to_owned(),
        _ if role == "public" => EVERYBODY.to_owned(),
        _ => format!("User:{role}"),
    }
}

/// Returns how the catalog shows a principal.
pub fn role_of(principal: &str) -> String {
    if principal == EVERYBODY {
        return "PUBLIC".to_owned();
    }
    principal
        .strip_prefix("User:")
        .unwrap_or(principal)
        .to_owned()
}

/// Returns a principal as a statement must spell it.
pub fn spelled_role(principal: &str) -> String {
    let role = role_of(principal);
    if principal == EVERYBODY {
        role
    } else {
        query::quote_identifier(&role)
    }
}
