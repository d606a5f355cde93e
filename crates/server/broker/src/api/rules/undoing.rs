//! The rule for the requests of `undo`. Kept data needs the rights of its topic.
use super::{Rule, Ruling, amend};
use crate::api::{
    access::Access,
    authorization::{Permission, permission},
};
use undo::{
    Error, UndoRequest, UndoResponse,
    messages::{Call, Command, Reply},
};

impl Rule for UndoRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<UndoResponse> {
        let checked = match &self.call {
            Some(Call::Client(command)) => check_command(command, access),
            _ => require_on_cluster(access, permission!(ClusterAction on Cluster)),
        };
        checked.map_err(|error| UndoResponse(Err(error)))?;

        amend(|access, response: &mut UndoResponse| {
            if let Ok(Reply::Listing(listing)) = &mut response.0 {
                listing
                    .items
                    .retain(|item| access.has(permission!(Describe on Topic), &item.topic));
            }
        })
    }
}

fn check_command(command: &Command, access: &Access<'_>) -> Result<(), Error> {
    let require = |permission: Permission, topic: &str| {
        access.require(permission, topic).map_err(|code| {
            Error::refused(
                code,
                format!(
                    "this needs the right {:?} on the topic `{topic}`",
                    permission.operation
                ),
            )
        })
    };
    let may_delete = |topic: &str| require(permission!(Delete on Topic), topic);
    let may_create = |topic: &str| match access.has_on_cluster(permission!(Create on Cluster)) {
        true => Ok(()),
        false => require(permission!(Create on Topic), topic),
    };

    match command {
        Command::List => Ok(()),
        Command::Purge { topic, .. } | Command::ReturnRecords { topic, .. } => may_delete(topic),
        Command::ReturnTopic {
            topic,
            new_name,
            replace,
            ..
        } => {
            may_delete(topic)?;
            may_create(new_name)?;
            if new_name != topic {
                // Other people may read the new name, so this is like a copy.
                require(permission!(Read on Topic), topic)?;
                require(permission!(Write on Topic), new_name)?;
            }
            if *replace {
                may_delete(new_name)
            } else {
                Ok(())
            }
        }
        Command::BeginRestore { attempt, .. }
        | Command::Fill { attempt, .. }
        | Command::FinishRestore { attempt, .. }
        | Command::CancelRestore { attempt } => {
            // The client chooses the topic id, the offsets and the leader epochs.
            require_on_cluster(access, permission!(Alter on Cluster))?;
            if matches!(command, Command::BeginRestore { replace: true, .. }) {
                may_delete(&attempt.name)?;
            }
            may_create(&attempt.name)?;
            require(permission!(Write on Topic), &attempt.name)
        }
    }
}

fn require_on_cluster(access: &Access<'_>, permission: Permission) -> Result<(), Error> {
    access.require_on_cluster(permission).map_err(|code| {
        Error::refused(
            code,
            format!(
                "this needs the right {:?} on the cluster",
                permission.operation
            ),
        )
    })
}
