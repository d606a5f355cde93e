//! The three views of a share group: its offsets, its members, its state.
use super::offsets::start_offsets;
use crate::{
    Outcome, Stop,
    consumer_groups::describe::assignment,
    errors,
    group_tools::{
        print_error,
        table::{
            Column::{Fixed, Growing, Verbose},
            Table,
        },
    },
    options::Arguments,
    render::or_dash,
};
use ::client::{
    Admin,
    admin::{DescribeGroupsOptions, GroupDescription, GroupMember, GroupState},
};
use base::ColdSort;
use std::{
    collections::BTreeMap,
    io::{self, Write},
};
use terminal::ForPeople;

pub(super) async fn describe(args: &Arguments, admin: &Admin, groups: &[String]) -> Outcome {
    let described = admin
        .describe_share_groups(groups, DescribeGroupsOptions::default())
        .await;
    let groups: BTreeMap<_, _> = described
        .all()
        .map_err(|error| Stop::Failed(errors::exception(&error)))?;

    for group in groups.values() {
        let table = if args.has("members") {
            members(group)?
        } else if args.has("state") {
            Some(state(admin, group)?)
        } else {
            offsets(admin, group).await?
        };
        if let Some(table) = table {
            table.print(&mut ForPeople::stdout(), args.has("verbose"))?;
        }
    }
    Ok(())
}

async fn offsets(admin: &Admin, group: &GroupDescription) -> Result<Option<Table>, Stop> {
    let offsets = start_offsets(admin, &group.group_id).await?;
    if offsets.is_empty() {
        writeln!(
            ForPeople::stdout(),
            "\nShare group '{}' has no offset information.",
            group.group_id
        )?;
        return Ok(None);
    }

    let rows = offsets.iter().map(|(at, offset)| {
        vec![
            group.group_id.clone(),
            at.topic.to_string(),
            at.partition.to_string(),
            or_dash(Some(offset.leader_epoch).filter(|epoch| *epoch >= 0)),
            offset.start_offset.to_string(),
            or_dash(offset.lag),
        ]
    });

    let columns = &[
        Growing("GROUP", 15),
        Growing("TOPIC", 15),
        Fixed("PARTITION", 10),
        Verbose("LEADER-EPOCH", 13),
        Fixed("START-OFFSET", 13),
        Fixed("LAG", 0),
    ];
    Ok(Some(Table {
        columns,
        rows: rows.collect(),
    }))
}

fn warn_about_state(group: &GroupDescription) -> io::Result<()> {
    match group.state {
        GroupState::Dead => {
            print_error(&format!("Share group '{}' does not exist.", group.group_id))?;
        }
        GroupState::Empty => complain!("\nShare group '{}' has no active members.", group.group_id),
        _ => {}
    }
    Ok(())
}

fn members(group: &GroupDescription) -> io::Result<Option<Table>> {
    warn_about_state(group)?;
    let mut members: Vec<&GroupMember> = group.members.iter().collect();
    members.cold_sort_by_key(|member| &member.member_id);
    let rows = members.iter().map(|member| {
        vec![
            group.group_id.clone(),
            member.member_id.clone(),
            member.host.clone(),
            member.client_id.clone(),
            member.assignment.len().to_string(),
            or_dash(member.member_epoch),
            if member.assignment.is_empty() {
                String::new()
            } else {
                assignment(&member.assignment)
            },
        ]
    });

    let columns = &[
        Growing("GROUP", 15),
        Growing("CONSUMER-ID", 15),
        Growing("HOST", 15),
        Growing("CLIENT-ID", 15),
        Fixed("#PARTITIONS", 12),
        Verbose("MEMBER-EPOCH", 13),
        Fixed("ASSIGNMENT", 0),
    ];
    Ok((!members.is_empty()).then(|| Table {
        columns,
        rows: rows.collect(),
    }))
}

fn state(admin: &Admin, group: &GroupDescription) -> io::Result<Table> {
    warn_about_state(group)?;
    let metadata = admin.cluster().metadata();
    let address = metadata
        .brokers
        .get(&group.coordinator)
        .map(|broker| broker.address.to_string());
    let row = vec![
        group.group_id.clone(),
        format!("{}  ({})", or_dash(address), group.coordinator),
        group.state.to_string(),
        or_dash(group.group_epoch),
        or_dash(group.assignment_epoch),
        group.members.len().to_string(),
    ];

    let columns = &[
        Growing("GROUP", 15),
        Growing("COORDINATOR (ID)", 25),
        Fixed("STATE", 15),
        Verbose("GROUP-EPOCH", 12),
        Verbose("ASSIGNMENT-EPOCH", 17),
        Fixed("#MEMBERS", 0),
    ];
    Ok(Table {
        columns,
        rows: vec![row],
    })
}
