//! Who owns schemas and views, and with whose rights a view is read.
//!
//! A role is a user or a group of the cluster. Whoever may read the topics behind a view may read
//! the view. For a role that it is granted to, the rights of its owner count instead.
use crate::engine::{
    Engine,
    objects::{Objects, Privileges, View},
};
use std::{collections::BTreeSet, sync::Arc};
use web::{AccessRules, Caller, Denial, Judgement, Operation, Owner, Owners, Right};

/// The principal of the role `PUBLIC`.
const EVERYBODY: &str = "User:*";

/// The caller, and the groups of all users.
#[derive(Default)]
pub(crate) struct Roles {
    /// `None` if no ACLs limit the caller.
    pub caller: Option<Owner>,
    is_administrator: bool,
    rules: Option<Arc<AccessRules>>,
}

/// The topics that reading a view reads.
#[derive(Default)]
pub(crate) struct Reads {
    /// Those on which the caller needs a right.
    own: BTreeSet<String>,
    /// Those behind granted views, each with the owner who needs the right.
    granted: Vec<(Owner, String)>,
    pub uses_grant: bool,
}

impl Reads {
    pub(crate) fn rights(&self, operation: Operation) -> Vec<Right> {
        self.own
            .iter()
            .map(|topic| operation.on_topic(topic))
            .collect()
    }
}

impl Roles {
    pub(crate) async fn of(login: &Caller, owners: Option<&Owners>) -> Result<Self, Denial> {
        let Some(caller) = login.owner().await? else {
            return Ok(Self::default());
        };
        let rules = match owners {
            Some(owners) => Some(owners.rules().await?),
            None => None,
        };
        Ok(Self {
            caller: Some(caller),
            is_administrator: login.has(&[Operation::Alter.on_cluster()]).await? == [true],
            rules,
        })
    }

    pub(crate) fn is_administrator(&self) -> bool {
        self.is_administrator || self.caller.is_none()
    }

    /// Returns the privileges of an object that the caller creates.
    pub(crate) fn new_privileges(&self) -> Privileges {
        Privileges {
            owner: self.caller.as_ref().map(Owner::to_text),
            grantees: BTreeSet::new(),
        }
    }

    /// Gives a new object to the caller's team, if that owns `topic` and may read the `inputs`.
    pub(crate) fn give_to_team(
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

    /// Whether the caller is this role, a member of it, or an administrator.
    pub(crate) fn may_act_as(&self, principal: &str) -> bool {
        self.is_administrator
            || self
                .caller
                .as_ref()
                .is_none_or(|caller| self.is_member(caller, principal))
    }

    pub(crate) fn owns(&self, object: &Privileges) -> bool {
        self.is_administrator()
            || object
                .owner()
                .is_some_and(|owner| self.may_act_as(owner.principal()))
    }

    /// Unlike [`Roles::owns`], it makes no exception for administrators.
    pub(crate) fn is_or_belongs_to_owner(&self, object: &Privileges) -> bool {
        let both = self.caller.as_ref().zip(object.owner());
        both.is_none_or(|(caller, owner)| self.is_member(caller, owner.principal()))
    }

    /// Whether the caller may rename, replace or drop a view.
    pub(crate) fn manages(&self, objects: &Objects, view: &View) -> bool {
        self.owns(&view.privileges)
            || objects
                .schemas
                .get(&view.schema)
                .is_some_and(|schema| self.owns(schema))
    }

    pub(crate) fn may_create_in(&self, objects: &Objects, schema: &str) -> bool {
        match objects.schemas.get(schema) {
            Some(schema) => {
                self.owns(schema) || schema.grantees.iter().any(|it| self.may_act_as(it))
            }
            None => objects.has_schema(schema),
        }
    }

    pub(crate) fn reads(&self, engine: &Engine, view: &View) -> Reads {
        let mut reads = Reads::default();
        let mut seen = BTreeSet::new();
        // Each view comes with the owner of the granted view that has led to it.
        let mut views: Vec<(&View, Option<Owner>)> = vec![(view, None)];

        while let Some((view, mut grantor)) = views.pop() {
            if self.is_granted(view, grantor.as_ref().or(self.caller.as_ref())) {
                reads.uses_grant = true;
                grantor = view.privileges.owner();
            }
            if !seen.insert((view.id, grantor.as_ref().map(Owner::to_text))) {
                continue;
            }

            let mut topics = Vec::from_iter(view.read_topic().map(str::to_owned));
            for input in view
                .query
                .inputs
                .iter()
                .filter(|_| view.definition.is_none())
            {
                match engine.objects().by_target(&input.target) {
                    Some(inner) => views.push((&**inner, grantor.clone())),
                    None => topics.extend(engine.topics_of(&input.target)),
                }
            }
            match grantor {
                Some(owner) => reads
                    .granted
                    .extend(topics.into_iter().map(|topic| (owner.clone(), topic))),
                None => reads.own.extend(topics),
            }
        }
        reads
    }

    /// Checks that the owners of granted views may still read what is behind them.
    pub(crate) fn check_grantors(&self, reads: &Reads) -> Result<(), String> {
        for (owner, topic) in &reads.granted {
            let rules = self
                .rules
                .as_ref()
                .ok_or("this server cannot read the ACLs")?;
            match rules.check(owner, &[Operation::Read.on_topic(topic)]) {
                Judgement::Allowed => {}
                Judgement::Denied(reason)
                | Judgement::Unavailable(reason)
                | Judgement::Unknown(reason) => return Err(reason),
            }
        }
        Ok(())
    }

    fn is_granted(&self, view: &View, reader: Option<&Owner>) -> bool {
        reader.is_some_and(|reader| {
            view.privileges
                .grantees
                .iter()
                .any(|it| self.is_member(reader, it))
        })
    }

    fn is_member(&self, user: &Owner, principal: &str) -> bool {
        principal == EVERYBODY
            || principal == user.principal()
            || self
                .rules
                .as_ref()
                .is_some_and(|rules| rules.groups_of(user).iter().any(|group| group == principal))
    }
}

/// Returns the principal of a role: `ada` is `User:ada`, and `"Group:shop"` stays as it is.
pub(crate) fn principal_of(role: &str) -> String {
    match role.split_once(':') {
        Some(("User" | "Group", _)) => role.to_owned(),
        _ if role == "public" => EVERYBODY.to_owned(),
        _ => format!("User:{role}"),
    }
}

/// Returns how the catalog shows a principal.
pub(crate) fn role_of(principal: &str) -> String {
    if principal == EVERYBODY {
        return "PUBLIC".to_owned();
    }
    principal
        .strip_prefix("User:")
        .unwrap_or(principal)
        .to_owned()
}
