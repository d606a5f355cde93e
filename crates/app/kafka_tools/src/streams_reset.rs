//! `kafka-streams-application-reset`: moves the input offsets of an application, and deletes its
//! internal topics.
//!
//! Unlike Kafka's tool, it keeps a topic whose name also fits another application, unless
//! `--internal-topics` names it.
use super::{
    Outcome, Stop, client,
    consumer_groups::times,
    options::{Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, split, value},
};
use ::client::{Admin, ErrorCode, TopicPartition, admin::OffsetSpec};
use base::CollectOrdered;
use inspect::{
    offset_reset::{self, NewOffset, Offsets, Target, parse_offsets},
    streams::{Application, Error, Reset, ResetOptions},
};
use std::collections::BTreeMap;

pub(super) static OPTIONS: Options = Options {
    about: "Resets a stream processing application, so that it processes its input again. Stop all \
         of its instances first. Output topics and local state directories stay as they are.",
    options: &[&[
        value("application-id", "String: id", "The id of the application.").required(),
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        value(
            "config-file",
            "String: file name",
            "The earlier name of --command-config.",
        ),
        value(
            "input-topics",
            "String: list",
            "Comma-separated input topics, whose offsets move. By default they move to the first \
             record.",
        ),
        value(
            "intermediate-topics",
            "String: list",
            "Comma-separated topics that the application writes and reads. Their offsets move to \
             the end.",
        ),
        value(
            "internal-topics",
            "String: list",
            "Comma-separated internal topics to delete. Default: all.",
        ),
        flag("to-earliest", "Move to the first record."),
        flag("to-latest", "Move to the end."),
        value("to-offset", "Long", "Move to this offset."),
        value(
            "to-datetime",
            "String",
            "Move to the first record at this time, as YYYY-MM-DDThh:mm:ss.sss.",
        ),
        value(
            "by-duration",
            "String",
            "Move to the first record of this duration before now, as PnDTnHnMnS.",
        ),
        value(
            "shift-by",
            "Long: number-of-offsets",
            "Move forward by this many records, or back if the number is negative.",
        ),
        value(
            "from-file",
            "String",
            "Move to the offsets in this file, whose lines are TOPIC,PARTITION,OFFSET.",
        ),
        flag(
            "force",
            "Remove members of stopped instances from the group.",
        ),
        flag("dry-run", "Only show the changes."),
    ]],
};

const SCENARIOS: &[&str] = &[
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "from-file",
    "shift-by",
];

pub(super) fn run(words: &[String]) -> Outcome {
    let mut args = OPTIONS.parse(words)?;
    args.forbid("config-file", &["command-config"])?;
    for scenario in SCENARIOS {
        let others: Vec<&str> = SCENARIOS
            .iter()
            .copied()
            .filter(|other| other != scenario)
            .collect();
        args.forbid(scenario, &others)?;
    }

    if args.renamed("config-file", "command-config") {
        tell!(
            "Option --config-file has been deprecated and will be removed in a future version. \
             Use --command-config instead."
        );
    }

    let target = target(&args)?;
    super::block_on(reset(&args, target))
}

async fn reset(args: &Arguments, target: Target) -> Outcome {
    let id = args.require("application-id")?;
    let properties = client::read_properties(args.get("command-config")?)?;
    let admin = client::admin_at(
        args.get("bootstrap-server")?.unwrap_or("localhost:9092"),
        properties,
    )
    .await?;
    let application = Application::describe(&admin, id).await?;
    let topics = admin.list_topics().await?;
    let exists = |name: &String| topics.iter().any(|topic| *topic.name == **name);
    let inputs = list(args, "input-topics");
    let intermediates = list(args, "intermediate-topics");
    let existing = |names: &[String]| -> Vec<String> {
        names.iter().filter(|name| exists(name)).cloned().collect()
    };
    let partitions = topics
        .iter()
        .filter(|topic| inputs.iter().any(|name| **name == *topic.name))
        .flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|partition| TopicPartition::new(topic.name.clone(), partition.index))
        });
    let goal = Goal::new(&admin, id, partitions.collect(), target).await?;
    let mut skipped = existing(&intermediates);
    skipped.retain(|topic| !inputs.contains(topic));
    let mut options = ResetOptions::default();
    options.inputs = vec![
        (existing(&inputs), goal.target.clone()),
        (skipped, Target::Latest),
    ];
    (options.internal_topics, options.force) = (list(args, "internal-topics"), args.has("force"));
    let reset = Reset::plan(&admin, &application, &options)
        .await
        .map_err(|error| failed(&error))?;

    if !application.members.is_empty() {
        tell!("Force deleting all active members in the group: {id}");
    }
    if args.has("dry-run") {
        tell!(
            "----Dry run displays the actions which will be performed when running Streams Reset \
             Tool----"
        );
    } else {
        reset
            .execute(&admin)
            .await
            .map_err(|error| failed(&error))?;
    }
    print_topics(&inputs, &intermediates, &exists);
    print_offsets(id, &reset, &goal);
    let how = if options.internal_topics.is_empty() {
        "inferred"
    } else {
        "specified"
    };
    tell!(
        "Deleting {how} internal topics [{}]\nDone.",
        reset.deletions().join(", ")
    );
    for topic in application
        .topics
        .iter()
        .filter(|topic| !reset.deletions().contains(&topic.topic))
    {
        if let Some(other) = &topic.other_owner {
            complain!(
                "WARN {} is kept, because it could belong to {other}; see --internal-topics",
                topic.topic
            );
        }
    }
    if inputs.iter().chain(&intermediates).all(exists) {
        Ok(())
    } else {
        Err(Stop::Quietly(1))
    }
}

/// Where the offsets of the input partitions go.
struct Goal {
    /// All targets that are offsets have become [`Target::Each`].
    target: Target,
    starts: BTreeMap<TopicPartition, i64>,
    ends: BTreeMap<TopicPartition, i64>,
}

impl Goal {
    async fn new(
        admin: &Admin,
        id: &str,
        partitions: Vec<TopicPartition>,
        target: Target,
    ) -> Result<Self, Stop> {
        let starts = list_offsets(admin, &partitions, OffsetSpec::Earliest).await?;
        let ends = list_offsets(admin, &partitions, OffsetSpec::Latest).await?;
        let target = match target {
            Target::Offset(offset) => {
                Target::Each(partitions.into_iter().map(|at| (at, offset)).collect_map())
            }
            Target::Shift(count) => {
                let committed = match admin.group_offsets(id).await {
                    Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
                        BTreeMap::new()
                    }
                    committed => committed?,
                };

                // Without a committed offset, the consumer of Kafka's tool is at the end.
                let shifted = |(at, end): (&TopicPartition, &i64)| {
                    (
                        at.clone(),
                        committed
                            .get(at)
                            .map_or(*end, |it| it.offset)
                            .saturating_add(count),
                    )
                };
                Target::Each(ends.iter().map(shifted).collect_map())
            }
            Target::Each(offsets) => {
                if let Some(at) = partitions.iter().find(|at| !offsets.contains_key(at)) {
                    return Err(Stop::Failed(format!(
                        "ERROR: the file of --from-file has no offset for {at}; add a line for it"
                    )));
                }
                Target::Each(offsets)
            }
            other => other,
        };
        Ok(Self {
            target,
            starts,
            ends,
        })
    }

    /// Returns what Kafka's tool says when a partition goes to an end of its log in place of the
    /// target.
    fn remark(&self, offset: &NewOffset) -> Option<String> {
        let NewOffset {
            topic, partition, ..
        } = offset;
        let at = TopicPartition::new(topic.as_str(), *partition);
        let start = *self.starts.get(&at)?;
        let end = *self.ends.get(&at)?;

        match &self.target {
            Target::Each(offsets) => {
                let wanted = *offsets.get(&at)?;
                let side = if wanted >= end {
                    "higher than latest"
                } else {
                    "lower than earliest"
                };
                (wanted >= end || wanted <= start).then(|| {
                    format!(
                        "New offset ({wanted}) is {side} offset. Value will be set to {}",
                        offset.new_offset
                    )
                })
            }
            Target::Time(_) if offset.new_offset >= end => Some(format!(
                "Partition {partition} from topic {topic} is empty, without a committed record. \
                 Falling back to latest known offset."
            )),
            _ => None,
        }
    }
}

/// Lists an offset for every partition: 0 if it has none.
async fn list_offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Offsets, Stop> {
    let partitions = partitions.iter().cloned().collect_set();
    let found = offset_reset::list_offsets(admin, &partitions, spec).await?;

    let mut offsets: Offsets = partitions.into_iter().map(|at| (at, 0)).collect_map();
    offsets.extend(found);
    Ok(offsets)
}

fn print_topics(inputs: &[String], intermediates: &[String], exists: &dyn Fn(&String) -> bool) {
    if !intermediates.is_empty() {
        tell!(
            "WARN: `--intermediate-topics` is deprecated and will be removed in a future release"
        );
    }

    if inputs.is_empty() && intermediates.is_empty() {
        tell!("No input or intermediate topics specified. Skipping seek.");
    }
    if !inputs.is_empty() {
        tell!("Reset-offsets for input topics [{}]", inputs.join(", "));
    }

    if !intermediates.is_empty() {
        tell!(
            "Seek-to-end for intermediate topics [{}]",
            intermediates.join(", ")
        );
    }

    for (kind, topics, label) in [
        ("input", inputs, "Topic: "),
        ("intermediate", intermediates, "Topic:"),
    ] {
        if !topics.iter().all(exists) {
            tell!("Following {kind} topics are not found, skipping them");
            topics
                .iter()
                .filter(|topic| !exists(topic))
                .for_each(|topic| tell!("{label}{topic}"));
        }
    }
}

fn print_offsets(id: &str, reset: &Reset, goal: &Goal) {
    let is_input = |it: &&NewOffset| {
        goal.ends
            .contains_key(&TopicPartition::new(it.topic.as_str(), it.partition))
    };
    let (of_inputs, of_others): (Vec<_>, Vec<_>) = reset.offsets().partition(is_input);
    if !of_inputs.is_empty() {
        tell!("Following input topics offsets will be reset to (for consumer group {id})");
    }
    for remark in of_inputs.iter().filter_map(|offset| goal.remark(offset)) {
        tell!("{remark}");
    }

    for offset in &of_inputs {
        tell!(
            "Topic: {} Partition: {} Offset: {}",
            offset.topic,
            offset.partition,
            offset.new_offset
        );
    }

    if !of_others.is_empty() {
        tell!(
            "Following intermediate topics offsets will be reset to end (for consumer group {id})"
        );
        of_others
            .iter()
            .for_each(|offset| tell!("Topic: {}", offset.topic));
    }

    if reset.offsets().next().is_some() {
        tell!("Done.");
    }
}

fn list(args: &Arguments, name: &str) -> Vec<String> {
    args.all(name)
        .flat_map(|list| split(list, ','))
        .map(str::to_owned)
        .collect()
}

fn target(args: &Arguments) -> Result<Target, Stop> {
    Ok(if let Some(offset) = args.number("to-offset")? {
        Target::Offset(offset)
    } else if let Some(count) = args.number("shift-by")? {
        Target::Shift(count)
    } else if let Some(text) = args.get("to-datetime")? {
        Target::Time(times::date_time(text).map_err(Stop::Failed)?)
    } else if let Some(text) = args.get("by-duration")? {
        let age = times::duration(text)
            .ok_or_else(|| Stop::Failed(format!("ERROR: `{text}` is no duration, such as PT1H")))?;
        Target::Time(times::before_now(age))
    } else if let Some(file) = args.get("from-file")? {
        let wrong = |reason: String| Stop::Failed(format!("ERROR: {file}: {reason}"));
        let text = base::text::read_file(file).map_err(|error| wrong(error.to_string()))?;
        Target::Each(parse_offsets(&text).map_err(|error| wrong(error.to_string()))?)
    } else if args.has("to-latest") {
        Target::Latest
    } else {
        Target::Earliest
    })
}

fn failed(error: &Error) -> Stop {
    let next_step = match error {
        Error::Running { .. } => {
            "; stop all instances first, and use --force if their members stay in the group"
        }
        Error::NotInternal { .. } => "; --dry-run without --internal-topics lists them",
        _ => "",
    };
    Stop::Failed(format!(
        "ERROR: {}{next_step}",
        terminal::with_causes(error)
    ))
}
