//! `kafka-reassign-partitions`: moves partitions to other brokers (KIP-455), and replicas to other
//! log directories.
//!
//! A plan from `--generate` leaves as many replicas as it can where they are ([`plan`]). Kafka's
//! tool spreads all of them anew.
use super::{
    Outcome, Stop, client, errors,
    options::{
        Arguments, BOOTSTRAP_CONTROLLER, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, value,
    },
    render::join,
};
use ::client::{
    Admin, ErrorCode, TopicPartition,
    admin::{DescribeClusterOptions, DescribeTopicsOptions, Reassignment, TopicRef},
};
use base::{CollectOrdered, NodeId};
use inspect::moves::manual_throttles;
use log_dirs::Directories;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    time::Duration,
};
use terminal::ForPeople;

mod files;
mod log_dirs;
mod plan;
mod throttles;

/// The replicas of partitions, with the preferred leaders first.
type Assignment = BTreeMap<TopicPartition, Vec<NodeId>>;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to move topic partitions between replicas.",
    options: &[&[
        BOOTSTRAP_SERVER,
        BOOTSTRAP_CONTROLLER,
        COMMAND_CONFIG,
        flag(
            "generate",
            "Propose where the partitions of some topics could be. Nothing is moved.",
        ),
        flag(
            "execute",
            "Move the partitions as --reassignment-json-file says.",
        ),
        flag(
            "verify",
            "Show whether the reassignment is complete, and then remove throttles.",
        ),
        flag(
            "cancel",
            "Give the partitions of --reassignment-json-file their former replicas back.",
        ),
        flag("list", "Show which partitions are being moved."),
        value(
            "reassignment-json-file",
            "String: manual assignment json file path",
            "The replicas of each partition: {\"partitions\": [{\"topic\": \"foo\", \
             \"partition\": 1, \"replicas\": [1,2,3]}], \"version\": 1}.",
        ),
        value(
            "topics-to-move-json-file",
            "String: topics to reassign json file path",
            "The topics for --generate: {\"topics\": [{\"topic\": \"foo\"}], \"version\": 1}.",
        ),
        value(
            "broker-list",
            "String: brokerlist",
            "The brokers for --generate, with commas.",
        ),
        flag(
            "disable-rack-aware",
            "Propose replicas without regard to racks.",
        ),
        flag(
            "additional",
            "Start although other partitions are being moved.",
        ),
        flag(
            "disallow-replication-factor-change",
            "Refuse a reassignment that changes the replication factor.",
        ),
        flag("preserve-throttles", "Leave throttles as they are."),
        value(
            "throttle",
            "Long: throttle",
            "Bytes that each broker sends and receives per second for the moves. --verify removes \
             the limit at the end.",
        ),
        value(
            "replica-alter-log-dirs-throttle",
            "Long: replicaAlterLogDirsThrottle",
            "Bytes that each broker copies per second between its log directories.",
        ),
        value(
            "timeout",
            "Long: timeout",
            "How long a move between log directories may take to begin, in milliseconds. Default: \
             10000.",
        ),
    ]],
};

/// An action, the options that it needs, and those that it can have.
const ACTIONS: [(&str, &[&str], &[&str]); 5] = [
    (
        "generate",
        &["topics-to-move-json-file", "broker-list"],
        &["disable-rack-aware"],
    ),
    (
        "execute",
        &["reassignment-json-file"],
        &[
            "additional",
            "disallow-replication-factor-change",
            "throttle",
            "replica-alter-log-dirs-throttle",
            "timeout",
        ],
    ),
    (
        "verify",
        &["reassignment-json-file"],
        &["preserve-throttles"],
    ),
    (
        "cancel",
        &["reassignment-json-file"],
        &["bootstrap-controller", "preserve-throttles", "timeout"],
    ),
    ("list", &[], &["bootstrap-controller"]),
];

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse(words)?;
    let action = check(&args)?;
    super::block_on(async {
        let read = |option| {
            let file = args.require(option)?;
            base::text::read_file(file)
                .map_err(|error| Stop::Failed(format!("Unable to read file {file}: {error}")))
        };
        let out = &mut ForPeople::stdout();

        match action {
            "generate" => {
                let topics = files::topics(&read("topics-to-move-json-file")?)?;
                let brokers = broker_list(args.require("broker-list")?)?;
                let by_rack = !args.has("disable-rack-aware");
                generate(
                    &client::admin(&args).await?,
                    out,
                    &topics,
                    &brokers,
                    by_rack,
                )
                .await
            }
            "execute" => {
                let text = read("reassignment-json-file")?;
                let target = files::whole_assignment(&text)?;
                let directories = files::directories(&text)?;
                execute(
                    &client::admin(&args).await?,
                    out,
                    &target,
                    directories,
                    &args,
                )
                .await
            }
            "verify" | "cancel" => {
                let text = read("reassignment-json-file")?;
                let target = files::assignment(&text)?.into_iter().collect_map();
                let directories = files::directories(&text)?;
                let admin = client::admin(&args).await?;
                let has_ended = if action == "verify" {
                    let is_moving = verify(&admin, out, &target).await?;
                    !log_dirs::verify(&admin, out, &directories).await? && !is_moving
                } else {
                    cancel(&admin, out, &target).await?;
                    log_dirs::cancel(&admin, out, &directories, timeout(&args)?).await?;
                    true
                };

                match has_ended && !args.has("preserve-throttles") {
                    true => throttles::clear(&admin, out, &target).await,
                    false => Ok(()),
                }
            }
            _ => list(&client::admin(&args).await?, out).await,
        }
    })
}

/// Returns the action.
fn check(args: &Arguments) -> Result<&'static str, Stop> {
    let mut requested = ACTIONS.iter().filter(|(action, ..)| args.has(action));
    let (Some((action, needed, others)), None) = (requested.next(), requested.next()) else {
        let actions = join(
            ACTIONS.iter().map(|(action, ..)| format!("--{action}")),
            ", ",
        );
        return Err(args.usage_error(format!(
            "Command must include exactly one action: {actions}"
        )));
    };

    match args.count(&["bootstrap-server", "bootstrap-controller"]) {
        0 => {
            return Err(args.usage_error(
                "Please specify either --bootstrap-server or --bootstrap-controller",
            ));
        }
        1 => {}
        _ => {
            let message = "Please don't specify both --bootstrap-server and --bootstrap-controller";
            return Err(args.usage_error(message));
        }
    }

    args.require_all(needed)?;
    let fits = |option: &str| {
        option == *action
            || ["bootstrap-server", "command-config"].contains(&option)
            || needed.contains(&option)
            || others.contains(&option)
    };
    if let Some((option, _)) = args.found.iter().find(|(option, _)| !fits(option)) {
        let message = format!("Option \"[{option}]\" can't be used with action \"[{action}]\"");
        return Err(args.usage_error(message));
    }

    for option in ["throttle", "replica-alter-log-dirs-throttle"] {
        if args.number::<i64>(option)? == Some(0) {
            return Err(Stop::Failed(format!(
                "With --{option} 0, the moves would never end. Give a rate in bytes per second, \
                 or leave the option out."
            )));
        }
    }

    timeout(args)?;
    Ok(action)
}

fn timeout(args: &Arguments) -> Result<Duration, Stop> {
    let ms = args.number::<i64>("timeout")?.unwrap_or(10_000);
    Ok(Duration::from_millis(ms.try_into().unwrap_or(0)))
}

fn broker_list(text: &str) -> Result<BTreeSet<NodeId>, Stop> {
    let mut brokers = BTreeSet::new();
    let mut twice = BTreeSet::new();
    for id in text.split(',') {
        let id = id
            .parse()
            .map_err(|_| Stop::Failed(format!("For input string: \"{id}\"")))?;
        if !brokers.insert(NodeId(id)) {
            twice.insert(id);
        }
    }

    match twice.is_empty() {
        true => Ok(brokers),
        false => Err(Stop::Failed(format!(
            "Broker list contains duplicate entries: [{}]",
            join(twice, ", ")
        ))),
    }
}

async fn generate(
    admin: &Admin,
    out: &mut impl Write,
    topics: &BTreeSet<String>,
    brokers: &BTreeSet<NodeId>,
    by_rack: bool,
) -> Outcome {
    let cluster = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await?;
    check_brokers(
        &cluster.brokers.iter().map(|broker| broker.id).collect_set(),
        brokers,
    )?;

    let chosen = cluster
        .brokers
        .into_iter()
        .filter(|broker| brokers.contains(&broker.id));
    let chosen: Vec<plan::Broker> = chosen
        .map(|broker| plan::Broker {
            id: broker.id,
            rack: broker.rack.filter(|_| by_rack),
        })
        .collect();
    let with_rack = chosen.iter().filter(|broker| broker.rack.is_some()).count();

    if with_rack != 0 && with_rack != chosen.len() {
        return Err(Stop::failed(
            "Not all brokers have rack information. Add --disable-rack-aware in command line to \
             make replica assignment without rack information.",
        ));
    }

    let mut current = Assignment::new();
    for topic in topics {
        let partitions = replicas(admin, topic).await?;
        let partitions =
            partitions.ok_or_else(|| Stop::Failed(format!("Topic {topic} not found.")))?;
        current.extend(partitions);
    }

    // Replicas that are being removed do not count.
    for (at, moving) in admin.list_reassignments(None).await? {
        if let Some(replicas) = current.get_mut(&at) {
            replicas.retain(|id| !moving.removing.contains(id));
        }
    }

    let proposed = plan::propose(&current, &chosen)?;
    writeln!(
        out,
        "Current partition replica assignment\n{}\n",
        files::write(&current)
    )?;
    Ok(writeln!(
        out,
        "Proposed partition reassignment configuration\n{}",
        files::write(&proposed)
    )?)
}

fn check_brokers<'a>(
    existing: &BTreeSet<NodeId>,
    wanted: impl IntoIterator<Item = &'a NodeId>,
) -> Outcome {
    match wanted.into_iter().find(|id| !existing.contains(id)) {
        Some(unknown) => Err(Stop::Failed(format!("Unknown broker id {unknown}"))),
        None => Ok(()),
    }
}

/// The replicas of a topic's partitions. `None` if there is no such topic.
async fn replicas(admin: &Admin, topic: &str) -> Result<Option<Assignment>, Stop> {
    let wanted = [TopicRef::Name(topic.to_owned())];
    let described = admin
        .describe_topics(&wanted, DescribeTopicsOptions::default())
        .await
        .only();
    match described {
        Ok(described) => {
            let partitions = described.partitions.into_iter();
            Ok(Some(
                partitions
                    .map(|p| (TopicPartition::new(topic, p.index), p.replicas))
                    .collect_map(),
            ))
        }
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn execute(
    admin: &Admin,
    out: &mut impl Write,
    target: &Assignment,
    directories: Directories,
    args: &Arguments,
) -> Outcome {
    let moving = admin.list_reassignments(None).await?;
    if !args.has("additional") && !moving.is_empty() {
        return Err(Stop::failed(
            "Cannot execute because there is an existing partition assignment.  Use --additional \
             to override this and create a new partition assignment in addition to the existing \
             one. The --additional flag can also be used to change the throttle by resubmitting \
             the current reassignment.",
        ));
    }

    let cluster = admin
        .describe_cluster(DescribeClusterOptions::default())
        .await?;
    check_brokers(
        &cluster.brokers.iter().map(|broker| broker.id).collect_set(),
        target.values().flatten(),
    )?;

    let mut current = Assignment::new();
    for topic in target.keys().map(|at| &at.topic).collect_set() {
        let partitions = replicas(admin, topic).await?;
        let partitions =
            partitions.ok_or_else(|| Stop::Failed(format!("Topic {topic} not found.")))?;
        current.extend(
            partitions
                .into_iter()
                .filter(|(at, _)| target.contains_key(at)),
        );
    }

    let missing: Vec<_> = target
        .keys()
        .filter(|at| !current.contains_key(at))
        .collect();
    if !missing.is_empty() {
        return Err(Stop::Failed(format!(
            "Unable to find partition: {}",
            join(missing, ", ")
        )));
    }

    // A rollback needs the replicas from before an earlier move.
    for (at, replicas) in &mut current {
        let adding = moving
            .get(at)
            .map(|moving| &moving.adding[..])
            .unwrap_or_default();
        replicas.retain(|id| !adding.contains(id));
    }

    writeln!(
        out,
        "Current partition replica assignment\n\n{}\n",
        files::write(&current)
    )?;
    writeln!(
        out,
        "Save this to use as the --reassignment-json-file option during rollback"
    )?;

    // A negative rate means none.
    let rate = |option| Ok::<_, Stop>(args.number::<i64>(option)?.filter(|rate| *rate > 0));
    let between_brokers = rate("throttle")?;
    let between_directories = rate("replica-alter-log-dirs-throttle")?;
    if between_brokers.or(between_directories).is_some() {
        writeln!(
            out,
            "Warning: You must run --verify periodically, until the reassignment completes, to \
             ensure the throttle is removed."
        )?;
    }

    if let Some(rate) = between_brokers {
        manual_throttles::limit_replication(admin, &moving, &current, target, rate).await?;
        writeln!(out, "The inter-broker throttle limit was set to {rate} B/s")?;
    }

    if let Some(rate) = between_directories {
        manual_throttles::limit_log_dirs(
            admin,
            directories
                .keys()
                .map(|replica| replica.broker)
                .collect_set(),
            rate,
        )
        .await?;
        writeln!(
            out,
            "The replica-alter-dir throttle limit was set to {rate} B/s"
        )?;
    }

    let wanted = target
        .iter()
        .map(|(at, replicas)| (at.clone(), Some(replicas.clone())))
        .collect_map();
    let failed = alter(
        admin,
        &wanted,
        !args.has("disallow-replication-factor-change"),
    )
    .await;

    if !failed.is_empty() {
        return Err(Stop::Failed(format!(
            "Error reassigning partition(s):\n{}",
            failed.join("\n")
        )));
    }

    let partitions = join(target.keys(), ",");
    writeln!(
        out,
        "Successfully started partition reassignment{} for {partitions}",
        plural(target.len())
    )?;
    log_dirs::start(admin, out, directories, timeout(args)?).await
}

/// Returns a line for each partition that was refused.
async fn alter(
    admin: &Admin,
    wanted: &BTreeMap<TopicPartition, Option<Vec<NodeId>>>,
    allow_replication_factor_change: bool,
) -> Vec<String> {
    let answers: BTreeMap<_, _> = admin
        .alter_reassignments(wanted, allow_replication_factor_change)
        .await
        .into_iter()
        .collect_map();
    let refused = answers
        .into_iter()
        .filter_map(|(at, answer)| Some((at, answer.err()?)));
    refused
        .map(|(at, error)| format!("{at}: {}", errors::message(&error)))
        .collect()
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// Prints the state of each reassignment. Returns whether any runs in the cluster.
async fn verify(admin: &Admin, out: &mut impl Write, target: &Assignment) -> Result<bool, Stop> {
    let moving = admin.list_reassignments(None).await?;
    let mut current = Assignment::new();
    let settled = target.keys().filter(|at| !moving.contains_key(at));
    for topic in settled.map(|at| &at.topic).collect_set() {
        current.extend(replicas(admin, topic).await?.unwrap_or_default());
    }
    writeln!(out, "Status of partition reassignment:")?;
    for (at, wanted) in target {
        writeln!(
            out,
            "{}",
            status(at, wanted, moving.contains_key(at), current.get(at))
        )?;
    }
    Ok(!moving.is_empty())
}

fn status(
    at: &TopicPartition,
    wanted: &[NodeId],
    moves: bool,
    current: Option<&Vec<NodeId>>,
) -> String {
    let current = current.map(Vec::as_slice).unwrap_or_default();
    match current == wanted {
        _ if moves => format!("Reassignment of partition {at} is still in progress."),
        true => format!("Reassignment of partition {at} is completed."),
        false => format!(
            "There is no active reassignment of partition {at}, but replica set is {} rather than \
             {}.",
            join(current, ","),
            join(wanted, ",")
        ),
    }
}

async fn cancel(admin: &Admin, out: &mut impl Write, target: &Assignment) -> Outcome {
    let named: Vec<TopicPartition> = target.keys().cloned().collect();
    let moving = admin.list_reassignments(Some(&named)).await?;
    if moving.is_empty() {
        writeln!(
            out,
            "None of the specified partition reassignments are active."
        )?;
    } else {
        let failed = alter(
            admin,
            &moving.keys().map(|at| (at.clone(), None)).collect_map(),
            true,
        )
        .await;

        if !failed.is_empty() {
            let plural = plural(failed.len());
            let failed = failed.join("\n");
            return Err(Stop::Failed(format!(
                "Error cancelling partition reassignment{plural} for:\n{failed}"
            )));
        }

        let partitions = join(moving.keys(), ",");
        writeln!(
            out,
            "Successfully cancelled partition reassignment{} for: {partitions}",
            plural(moving.len())
        )?;
    }
    Ok(())
}

async fn list(admin: &Admin, out: &mut impl Write) -> Outcome {
    let moving = admin.list_reassignments(None).await?;
    if moving.is_empty() {
        return Ok(writeln!(out, "No partition reassignments found.")?);
    }
    writeln!(out, "Current partition reassignments:")?;
    for (at, moving) in &moving {
        writeln!(out, "{at}: {}", describe(moving))?;
    }
    Ok(())
}

fn describe(moving: &Reassignment) -> String {
    let mut text = format!("replicas: {}.", join(&moving.replicas, ","));
    for (what, replicas) in [("adding", &moving.adding), ("removing", &moving.removing)] {
        if !replicas.is_empty() {
            text += &format!(" {what}: {}.", join(replicas, ","));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[track_caller]
    fn check_line(line: &str, expected: Result<&str, &str>) {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let found = OPTIONS.parse(&words).and_then(|args| check(&args));
        assert_eq!(
            found.as_ref().map(|action| *action).map_err(Stop::message),
            expected,
            "{line}"
        );
    }

    #[test]
    fn each_action_has_its_options() {
        let one_action = "Command must include exactly one action: --generate, --execute, --verify, --cancel, \
             --list";
        let both = "Please don't specify both --bootstrap-server and --bootstrap-controller";
        let neither = "Please specify either --bootstrap-server or --bootstrap-controller";
        let missing = "Missing required argument \"[reassignment-json-file]\"";
        let throttle = "With --throttle 0, the moves would never end. Give a rate in bytes per second, or \
             leave the option out.";
        for (line, expected) in [
            ("--list --bootstrap-server b:1", Ok("list")),
            ("--list --bootstrap-controller b:1", Ok("list")),
            (
                "--generate --broker-list 1 --topics-to-move-json-file f --bootstrap-server b:1",
                Ok("generate"),
            ),
            (
                "--execute --additional --reassignment-json-file f --bootstrap-server b:1",
                Ok("execute"),
            ),
            (
                "--verify --reassignment-json-file f --bootstrap-server b:1",
                Ok("verify"),
            ),
            (
                "--cancel --timeout 5 --reassignment-json-file f --bootstrap-controller b:1",
                Ok("cancel"),
            ),
            ("--bootstrap-server b:1", Err(one_action)),
            ("--execute --verify --bootstrap-server b:1", Err(one_action)),
            ("--list", Err(neither)),
            (
                "--list --bootstrap-server b:1 --bootstrap-controller b:1",
                Err(both),
            ),
            ("--execute --bootstrap-server b:1", Err(missing)),
            (
                "--verify --broker-list 1 --reassignment-json-file f --bootstrap-server b:1",
                Err("Option \"[broker-list]\" can't be used with action \"[verify]\""),
            ),
            (
                "--execute --reassignment-json-file f --bootstrap-controller b:1",
                Err("Option \"[bootstrap-controller]\" can't be used with action \"[execute]\""),
            ),
            (
                "--execute --throttle 100 --reassignment-json-file f --bootstrap-server b:1",
                Ok("execute"),
            ),
            (
                "--execute --throttle 0 --reassignment-json-file f --bootstrap-server b:1",
                Err(throttle),
            ),
        ] {
            check_line(line, expected);
        }
    }

    #[test]
    fn brokers_are_listed_once() {
        assert_eq!(broker_list("5,3"), Ok(nodes(&[3, 5]).into_iter().collect()));
        for (text, message) in [
            ("5,2,3,4,5", "Broker list contains duplicate entries: [5]"),
            ("1,", "For input string: \"\""),
            ("a", "For input string: \"a\""),
        ] {
            assert_eq!(broker_list(text).unwrap_err().message(), message);
        }
    }

    #[test]
    fn states_are_told_as_kafka_tells_them() {
        let at = TopicPartition::new("foo", 1);
        let existing = nodes(&[1, 2]);
        let wanted = nodes(&[1, 3]);
        for (found, expected) in [
            (
                status(&at, &wanted, true, None),
                "Reassignment of partition foo-1 is still in progress.",
            ),
            (
                status(&at, &wanted, false, Some(&wanted)),
                "Reassignment of partition foo-1 is completed.",
            ),
            (
                status(&at, &wanted, false, Some(&existing)),
                "There is no active reassignment of partition foo-1, but replica set is 1,2 \
                 rather than 1,3.",
            ),
        ] {
            assert_eq!(found, expected);
        }

        let mut moving = Reassignment {
            replicas: nodes(&[1, 3, 2]),
            adding: nodes(&[3]),
            removing: nodes(&[2]),
        };
        assert_eq!(
            describe(&moving),
            "replicas: 1,3,2. adding: 3. removing: 2."
        );
        moving.removing.clear();
        assert_eq!(describe(&moving), "replicas: 1,3,2. adding: 3.");
    }
}
