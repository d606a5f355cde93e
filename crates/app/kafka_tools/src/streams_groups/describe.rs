//! The views of a streams group: its lag, its members, its state.
use super::{description, print_error, subtopologies, topology};
use crate::{
    Outcome, Stop,
    consumer_groups::reset::{existing_partitions, listed},
    errors,
    group_tools::table::{
        Column::{Fixed, Growing, Verbose},
        Table,
    },
    options::Arguments,
    render::{join, or_dash, width},
};
use ::client::{
    Admin, TopicPartition,
    admin::{GroupState, OffsetSpec, StreamsGroupDescription, StreamsMember, StreamsTasks},
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
};
use terminal::ForPeople;

pub(super) async fn describe(args: &Arguments, admin: &Admin, groups: &[String]) -> Outcome {
    let verbose = args.has("verbose");
    let mut outcome = Ok(());
    for group in groups {
        let group = description(admin, group)
            .await
            .map_err(|error| Stop::Failed(errors::exception(&error)))?;
        if args.has("topology") {
            if !topology::print(admin, &group).await? {
                outcome = Err(Stop::Quietly(1));
            }
        } else if args.has("state") {
            print_state(admin, &group, verbose)?;
        } else if group.members.is_empty() {
            // Kafka's tool prints nothing.
        } else if args.has("members") {
            print_members(&group, verbose)?;
        } else {
            print_offsets(admin, &group, verbose).await?;
        }
    }
    outcome
}

fn print_state(admin: &Admin, group: &StreamsGroupDescription, verbose: bool) -> io::Result<()> {
    match group.state {
        GroupState::Dead => print_error(&format!(
            "Streams group '{}' does not exist.",
            group.group_id
        ))?,
        GroupState::Empty => {
            print_error(&format!(
                "Streams group '{}' has no active members.",
                group.group_id
            ))?;
        }
        _ => {}
    }

    let metadata = admin.cluster().metadata();
    let address = metadata
        .brokers
        .get(&group.coordinator)
        .map(|broker| broker.address.to_string());
    let coordinator = format!("{} ({})", or_dash(address), group.coordinator);
    let row = vec![
        group.group_id.clone(),
        coordinator,
        group.assignor.clone().unwrap_or_default(),
        group.state.word().to_owned(),
        group.group_epoch.to_string(),
        group.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];

    let columns = &[
        Growing("GROUP", 15),
        Growing("COORDINATOR (ID)", 25),
        Growing("ASSIGNOR", 15),
        Fixed("STATE", 25),
        Verbose("GROUP-EPOCH", 15),
        Verbose("TARGET-ASSIGNMENT-EPOCH", 25),
        Fixed("#MEMBERS", 0),
    ];
    Table {
        columns,
        rows: vec![row],
    }
    .print_lines(&mut ForPeople::stdout(), verbose)
}

fn print_members(group: &StreamsGroupDescription, verbose: bool) -> io::Result<()> {
    let column = |cell: fn(&StreamsMember) -> &str| width(15, group.members.iter().map(cell));
    let id_width = width(15, [group.group_id.as_str()]);
    let member_width = column(|member| &member.member_id);
    let process_width = column(|member| &member.process_id);
    let client_width = column(|member| &member.client_id);
    let out = &mut ForPeople::stdout();
    let mut line = |[id, member, process, client, tasks]: [&str; 5], details: [&str; 4]| {
        let [target_epoch, topology_epoch, protocol, epoch] = details;
        write!(out, "{id:id_width$} ")?;
        if verbose {
            write!(
                out,
                "{target_epoch:25} {topology_epoch:15}{member:member_width$} {protocol:15} \
                 {epoch:15} "
            )?;
        } else {
            write!(out, "{member:member_width$} ")?;
        }
        writeln!(
            out,
            "{process:process_width$} {client:client_width$} {tasks}"
        )
    };
    line(
        ["GROUP", "MEMBER", "PROCESS", "CLIENT-ID", "ASSIGNMENTS"],
        [
            "TARGET-ASSIGNMENT-EPOCH",
            "TOPOLOGY-EPOCH",
            "MEMBER-PROTOCOL",
            "MEMBER-EPOCH",
        ],
    )?;

    for member in &group.members {
        let target = if verbose {
            tasks("TARGET-", &member.target_assignment)
        } else {
            String::new()
        };
        let tasks = tasks("", &member.assignment) + &target;
        line(
            [
                &group.group_id,
                &member.member_id,
                &member.process_id,
                &member.client_id,
                &tasks,
            ],
            [
                &group.assignment_epoch.to_string(),
                &or_dash(group.topology.as_ref().map(|topology| topology.epoch)),
                if member.classic { "classic" } else { "streams" },
                &member.member_epoch.to_string(),
            ],
        )?;
    }
    Ok(())
}

/// `ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 0:[2]; `.
fn tasks(prefix: &str, tasks: &StreamsTasks) -> String {
    let roles = [
        ("ACTIVE", &tasks.active),
        ("STANDBY", &tasks.standby),
        ("WARMUP", &tasks.warmup),
    ];
    let role = |(role, tasks): (&str, &BTreeMap<String, Vec<i32>>)| {
        let each = tasks.iter().map(|(subtopology, partitions)| {
            format!("{subtopology}:[{}]; ", join(partitions, ","))
        });
        format!("{prefix}{role}: {}", join(each, ""))
    };
    join(
        roles
            .into_iter()
            .filter(|(_, tasks)| !tasks.is_empty())
            .map(role),
        "",
    )
}

/// Returns the partitions that active tasks read. A task also stands for partitions that its
/// smaller inputs lack.
fn active_partitions(group: &StreamsGroupDescription) -> BTreeSet<TopicPartition> {
    let by_id: BTreeMap<&String, _> = subtopologies(group)
        .map(|part| (&part.id, part))
        .collect_map();
    let mut partitions = BTreeSet::new();
    for (id, indexes) in group
        .members
        .iter()
        .flat_map(|member| &member.assignment.active)
    {
        let Some(part) = by_id.get(id) else { continue };
        for topic in part.source_topics.iter().chain(
            part.repartition_source_topics
                .iter()
                .map(|topic| &topic.name),
        ) {
            partitions.extend(
                indexes
                    .iter()
                    .map(|index| TopicPartition::new(topic.as_str(), *index)),
            );
        }
    }
    partitions
}

async fn print_offsets(admin: &Admin, group: &StreamsGroupDescription, verbose: bool) -> Outcome {
    let active = active_partitions(group);
    let partitions = &active & &existing_partitions(admin, &active).await?.0;
    let starts = listed(admin, partitions.clone(), OffsetSpec::Earliest).await?;
    let ends = listed(admin, partitions, OffsetSpec::Latest).await?;
    let committed = admin.group_offsets(&group.group_id).await?;
    let id_width = width(15, [group.group_id.as_str()]);
    let topic_width = width(15, ends.keys().map(|at| &*at.topic));
    let out = &mut ForPeople::stdout();
    let mut line = |[id, topic, partition, current, epoch, end, lag]: [&str; 7]| {
        write!(out, "{id:id_width$} {topic:topic_width$} {partition:10} ")?;
        if verbose {
            writeln!(out, "{current:15} {epoch:15} {end:15} {lag:15}")
        } else {
            writeln!(out, "{lag}")
        }
    };
    line([
        "GROUP",
        "TOPIC",
        "PARTITION",
        "CURRENT-OFFSET",
        "LEADER-EPOCH",
        "LOG-END-OFFSET",
        "OFFSET-LAG",
    ])?;

    for (at, end) in &ends {
        let current = committed.get(at).map(|committed| committed.offset);
        let epoch = committed
            .get(at)
            .map(|committed| committed.leader_epoch)
            .filter(|epoch| *epoch >= 0);
        line([
            &group.group_id,
            &at.topic,
            &at.partition.to_string(),
            &or_dash(current),
            &or_dash(epoch),
            &end.to_string(),
            &(end - current.unwrap_or(starts[at])).to_string(),
        ])?;
    }
    Ok(())
}
