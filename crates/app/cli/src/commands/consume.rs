//! `mainstem consume`: writes the records of topics to standard output.
mod copy;
mod decode;
mod format;
mod open_transactions;
mod outage;
pub(crate) mod position;
mod render;
mod search;

use crate::{
    cluster::{self, ClusterArguments},
    completion,
    failure::{Exit, Failure},
    output,
    progress::{self, Progress, Total},
    schema_registry::Settings,
    text,
};
use base::CollectOrdered;
use clap::{Args, ValueEnum};
use clap_complete::engine::ArgValueCompleter;
use client::{
    Admin, Cluster, Consumer, Error, OnUnknownTopic, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    consumer::{Config, End, OnOutOfRange, Start},
};
use copy::{ConsumeLoop, Group, Termination, fatal};
use decode::Decoder;
use format::Template;
pub(crate) use format::{Encoding, Notation, Token, tokens};
use position::{Bounds, Position, Span, Stops};
use render::Renderer;
use search::Search;
use std::{
    collections::BTreeMap,
    io::{self, IsTerminal},
    str::FromStr,
    time::Duration,
};
use terminal::{ForPeople, Interrupt};

/// Read records from topics.
///
/// The command begins with the first record, and waits for new records until you press Ctrl-C. With
/// -e, -n or an end in --offset it stops by itself, and fails if no broker answers for 30 seconds
/// (`-X default.api.timeout.ms`).
///
/// With --group it reads as a member of a consumer group. It begins at the group's committed
/// offsets, and commits the records that it has written. Without --group it commits nothing.
///
/// It skips the records of aborted transactions, and does not read past an open one. With -e or
/// an end in --offset, it warns of one that stays open for three seconds. To see those records too,
/// add `-X isolation.level=read_uncommitted`.
///
/// Keys and values with a schema in a schema registry are shown as JSON. With --raw, -D or --format
/// they keep their bytes. `--output json` has both, so `mainstem produce --json` makes an exact
/// copy.
///
/// Of Connect's JSON with a schema, a terminal shows the payload. A pipe or a file gets it with
/// --payload.
#[derive(Debug, Args)]
#[command(
    before_help = "Examples:
  mainstem consume orders                    # all records, then new ones
  mainstem consume orders -e > orders.txt    # all records, then stop
  mainstem consume orders -o -10 -e          # the last 10 of each partition
  mainstem consume orders -o @-1h:end        # the last hour, then stop
  mainstem consume orders -o 100:200 -p 0 -f '%o %k=%v\\n'
  mainstem consume orders -e -o json | mainstem produce copy --json
  mainstem consume orders -e --key alice     # the records of one key
  mainstem consume orders -e --where \"price > 100 AND city = 'Bern'\"
  mainstem consume orders -g billing         # as a member of a group",
    after_help = "Offsets:
  start             from the first record
  end               only new records
  N                 from offset N
  +N                from N records after the start of each partition
  -N                from N records before the end of each partition
  A:B               from A to the record before B; both in a form from above
  :B                from the start to the record before B
  @T                from time T
  @T:U              from time T to time U; U can also be a span such as 1h
  @:U               from the start to time U
  s@MS e@MS         kcat's form of @MS and @:MS

  A time is 2026-11-22T10:00:00Z, 2026-11-22, milliseconds since 1970, or
  how long ago: -30m, -24h or -7d.

Format:
  %t %p %o          topic, partition, offset
  %k %v             key, value; %s is the same as %v
  %k{json} %v{json} the same, but as JSON if it has a schema
  %K %V             length of the key, length of the value; -1 for null
  %R                length of the value as 4 bytes, big-endian
  %T                timestamp in milliseconds since 1970
  %d{strftime[%Y-%m-%d %H:%M:%S]}
                    timestamp in this format, in UTC
  %h                all headers, as name=value,name=value
  %h{%k: %v\\n}      each header in this format
  %H                number of headers
  %e %x %y %a       leader epoch, producer id, producer epoch, attributes
  %]                high watermark of the partition
  %i                number of the record, counted from 1
  %% %{ %}          the characters % { }
  \\n \\t \\xNN        newline, tab, the byte with this hexadecimal number

  Text takes an encoding, as in %v{base64}: hex, base64 or base64raw.
  Numbers do too, as in %o{big64}: hex8 to hex64, big8 to big64 or little8 to
  little64."
)]
pub(crate) struct Arguments {
    /// Topics to read.
    #[arg(required = true, value_name = "TOPIC", add = ArgValueCompleter::new(completion::topics))]
    topics: Vec<String>,
    /// Where to begin and where to stop. See "Offsets" below. Repeatable.
    #[arg(long = "offset", value_name = "OFFSET", allow_hyphen_values = true)]
    offsets: Vec<Span>,
    /// Output format: each value and a newline, a table, or one JSON object per line.
    #[arg(long, value_name = "FORMAT", value_enum)]
    output: Option<OutputFormat>,
    /// Option of Kafka's console consumer. It asks for what is the default here.
    #[arg(long, hide = true, conflicts_with = "offsets")]
    from_beginning: bool,
    /// Short for --offset. With `value`, `table` or `json` it is short for --output.
    #[arg(short, value_name = "OFFSET|FORMAT", allow_hyphen_values = true)]
    o: Vec<OffsetOrShape>,
    /// Output format of your own. See "Format" below.
    #[arg(short, long, value_name = "FORMAT", conflicts_with_all = ["output", "key_delimiter", "delimiter"])]
    format: Option<Template>,
    /// Short for --output json.
    #[arg(short = 'J', long = "json", conflicts_with_all = ["output", "format"])]
    is_json: bool,
    /// Comma-separated partitions to read. Default: all.
    #[arg(short, long, value_name = "N,N...", value_delimiter = ',')]
    partition: Vec<i32>,
    /// Read as a member of this consumer group. Partitions without a committed offset are read from
    /// the start, or from the end with --offset end.
    #[arg(short, long, value_name = "GROUP", conflicts_with = "partition", add = ArgValueCompleter::new(completion::groups))]
    group: Option<String>,
    /// Write only the records with this key. All partitions are searched.
    #[arg(
        short,
        long,
        value_name = "KEY",
        allow_negative_numbers = true,
        conflicts_with = "group"
    )]
    key: Option<String>,
    /// Write only the records for which this SQL condition is true. It can name the fields of the
    /// value, `key`, `value`, `headers['name']`, `partition`, `offset` and `timestamp`.
    #[arg(
        short = 'w',
        long = "where",
        value_name = "CONDITION",
        conflicts_with = "group"
    )]
    condition: Option<String>,
    /// Stop after this many records.
    #[arg(short = 'n', short_alias = 'c', long, aliases = ["num", "max-messages"], value_name = "N")]
    count: Option<u64>,
    /// Stop at the last record that exists when the command starts.
    #[arg(short, long)]
    exit_at_end: bool,
    /// Print the key before each value, with this text between them.
    #[arg(short = 'K', long, value_name = "DELIMITER", value_parser = text::delimiter)]
    key_delimiter: Option<std::vec::Vec<u8>>,
    /// Text after each record. Default: a newline.
    #[arg(short = 'D', long, value_name = "DELIMITER", value_parser = text::unescape)]
    delimiter: Option<std::vec::Vec<u8>>,
    /// Print NULL for a key or value that is null.
    #[arg(short = 'Z', long)]
    null: bool,
    /// Write the bytes of keys and values, even if they have a schema.
    #[arg(long)]
    raw: bool,
    /// Of Connect's JSON with a schema, write only the payload, with readable decimals and dates.
    #[arg(long, conflicts_with_all = ["raw", "delimiter", "format"])]
    payload: bool,
    /// URL of the schema registry. Default: `$MAINSTEM_REGISTRY_URL`, then `schema.registry.url` of
    /// the profile, then the registry of the cluster.
    #[arg(long, value_name = "URL")]
    registry: Option<String>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    #[default]
    Value,
    Table,
    #[value(alias = "ndjson")]
    Json,
}

/// The value of `-o`. It is an offset in kcat and rpk, and a format in our other commands. No word
/// is both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OffsetOrShape {
    Offset(Span),
    OutputFormat(OutputFormat),
}

impl FromStr for OffsetOrShape {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(shape) = OutputFormat::from_str(text, false) {
            return Ok(Self::OutputFormat(shape));
        }
        text.parse()
            .map(Self::Offset)
            .map_err(|error| format!("{error}; or value, table or json"))
    }
}

impl Arguments {
    fn span(&self) -> Span {
        let short = self.o.iter().filter_map(|o| match o {
            OffsetOrShape::Offset(span) => Some(*span),
            OffsetOrShape::OutputFormat(_) => None,
        });
        self.offsets
            .iter()
            .copied()
            .chain(short)
            .fold(Span::default(), Span::and)
    }

    fn shape(&self) -> OutputFormat {
        let short = self.o.iter().rev().find_map(|o| match o {
            OffsetOrShape::OutputFormat(shape) => Some(*shape),
            OffsetOrShape::Offset(_) => None,
        });
        let json = self.is_json.then_some(OutputFormat::Json);
        self.output.or(json).or(short).unwrap_or_default()
    }

    fn stops_at_end(&self, span: Span) -> bool {
        self.exit_at_end || span.until == Some(Position::End)
    }

    fn is_endless(&self, span: Span) -> bool {
        !self.exit_at_end && self.count.is_none() && span.until.is_none()
    }

    /// Returns the number of offsets to read, for the progress bar.
    fn total(&self, bounds: &BTreeMap<TopicPartition, Bounds>, span: Span) -> Total {
        let of = |bounds: &Bounds| {
            let from = bounds
                .offset(span.from.unwrap_or(Position::Start))
                .max(bounds.earliest);
            let until = span
                .until
                .map_or(bounds.latest, |position| bounds.offset(position))
                .min(bounds.latest);
            u64::try_from(until - from).unwrap_or(0)
        };
        Total::Records(
            bounds
                .values()
                .map(of)
                .sum::<u64>()
                .min(self.count.unwrap_or(u64::MAX)),
        )
    }

    /// Returns a decoder if the output shows keys or values with a schema as JSON.
    fn decoder(&self, cluster: &Cluster) -> Result<Option<Decoder>, Failure> {
        let (wanted, is_plain) = match (&self.format, self.shape()) {
            _ if self.raw => return Ok(None),
            (Some(template), _) => (template.decodes(), false),
            // Whoever chooses a delimiter reads bytes.
            (None, OutputFormat::Value) if self.delimiter.is_some() => return Ok(None),
            (None, OutputFormat::Value) => ([self.key_delimiter.is_some(), true], true),
            (None, OutputFormat::Table | OutputFormat::Json) => ([true, true], false),
        };

        if wanted == [false, false] {
            return Ok(None);
        }
        let is_redirected = is_plain && io::stderr().is_terminal() && !io::stdout().is_terminal();
        let hint = is_redirected
            .then_some("records with a schema are written as JSON; --raw writes their bytes");
        let settings = Settings::new(self.registry.as_deref(), &self.cluster)?;
        let mut decoder = Decoder::new(settings, cluster.config().clone(), wanted, hint);

        // Programs behind a pipe, such as `jq` or `produce`, expect the envelope. JSON has both.
        decoder.unwraps =
            self.payload || matches!(self.renderer(), Renderer::Json) || io::stdout().is_terminal();
        Ok(Some(decoder))
    }

    fn search(&self, cluster: &Cluster) -> Result<Option<Search>, Failure> {
        if self.key.is_none() && self.condition.is_none() {
            return Ok(None);
        }
        let registry = Settings::new(self.registry.as_deref(), &self.cluster)?;
        Search::new(
            self.key.clone(),
            self.condition.as_deref(),
            registry,
            cluster.config().clone(),
        )
        .map(Some)
    }

    fn renderer(&self) -> Renderer {
        match (&self.format, self.shape()) {
            (Some(template), _) => Renderer::Template(template.clone()),
            (None, OutputFormat::Json) => Renderer::Json,
            (None, OutputFormat::Table) => {
                let widest = self
                    .topics
                    .iter()
                    .map(String::len)
                    .max()
                    .unwrap_or_default();
                let topic_width = (self.topics.len() > 1).then(|| widest.max("TOPIC".len()));
                Renderer::Table { topic_width }
            }
            (None, OutputFormat::Value) => Renderer::Value {
                key_delimiter: self.key_delimiter.clone(),
                delimiter: self.delimiter.clone().unwrap_or_else(|| b"\n".to_vec()),
                null: if self.null { b"NULL" } else { b"" },
            },
        }
    }
}

pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let span = arguments.span();
    let mut config = Config {
        max_partition_bytes: 4 << 20,
        on_out_of_range: match span.start() {
            Start::Offset(_) => OnOutOfRange::Fail,
            _ => OnOutOfRange::Earliest,
        },
        ..Default::default()
    };

    let cluster = arguments.cluster.connect_consumer(&mut config).await?;
    cluster::reach_brokers(&cluster).await?;

    // A group in a profile is meant for programs, not for this command.
    config.group_id = arguments.group.clone();
    if arguments.group.is_some() {
        config.on_out_of_range = reset_of(span)?;
    }

    let has_end = arguments.exit_at_end || span.until.is_some();
    if has_end && config.isolation == IsolationLevel::ReadCommitted {
        open_transactions::wait(&cluster, &arguments, span).await;
    }

    let mut consumer = Consumer::new(&cluster, config);
    // Before anything is printed, so that a signal is always handled.
    let mut interrupt = Interrupt::listen()?;
    let mut progress = Progress::new(Total::Unknown, io::stdout().is_terminal());
    let stops = tokio::select! {
        biased;
        exit = interrupt.wait() => return Err(Failure::ended(exit)),
        stops = assign(&cluster, &mut consumer, &arguments, span) => stops?,
    };
    let search = arguments.search(&cluster)?.map(Box::new);

    if progress.is_shown()
        && search.is_none()
        && arguments.stops_at_end(span)
        && arguments.group.is_none()
    {
        progress.total = arguments.total(&bounds(&cluster, &arguments, span).await?, span);
    }

    let is_patient = arguments.cluster.sets(&["default.api.timeout.ms"])?;
    let limit = if is_patient {
        cluster.config().api_timeout
    } else {
        outage::DEFAULT_TIMEOUT
    };
    let copy = ConsumeLoop {
        cluster: &cluster,
        limit: (!arguments.is_endless(span)).then_some(limit),
        renderer: arguments.renderer(),
        decoder: arguments.decoder(&cluster)?,
        search,
        stops: &stops,
        max_records: arguments.count.unwrap_or(u64::MAX),
        group: arguments.group.is_some().then(|| Group {
            to_end: arguments.stops_at_end(span),
        }),
        progress,
    };

    // Escape sequences in records are shown as text, so that they cannot control the terminal. If
    // the format itself has escape sequences, the user wants the terminal to obey them.
    let is_shown =
        io::stdout().is_terminal() && !arguments.format.as_ref().is_some_and(Template::has_control);
    let mut out = ForPeople::new(output::stdout()?, is_shown);
    let ended = copy.run(&mut consumer, &mut interrupt, &mut out).await?;

    if arguments.group.is_some() {
        // Commits what was written, and leaves the group, so that the other members get the
        // partitions at once.
        let closing = consumer.close(Duration::from_secs(10));
        let what = || "waiting until the group's offsets are committed".to_owned();
        progress::note_if_slow(closing, what).await?;
    }

    match ended {
        // Without an end, a signal is the normal way to stop.
        Termination::By(_) if arguments.is_endless(span) => Ok(()),
        Termination::By(exit) => Err(Failure::ended(exit)),
        Termination::WithoutSchema(failure) => Err(failure),
        Termination::Done => Ok(()),
    }
}

/// Returns where a group begins that has committed no offset.
fn reset_of(span: Span) -> Result<OnOutOfRange, Failure> {
    match (span.from, span.until) {
        (None | Some(Position::Start), None | Some(Position::End)) => Ok(OnOutOfRange::Earliest),
        (Some(Position::End), None) => Ok(OnOutOfRange::LatestForNewGroup),
        _ => Err(Failure::new(
            Exit::Usage,
            "with --group, --offset can only be `start` or `end`",
        )
        .next_step("`mainstem group reset` moves a group to another offset")),
    }
}

/// Assigns the partitions to the consumer, and returns the offsets where it stops.
async fn assign(
    cluster: &Cluster,
    consumer: &mut Consumer,
    arguments: &Arguments,
    span: Span,
) -> Result<Stops, Failure> {
    if arguments.group.is_some() {
        for topic in &arguments.topics {
            cluster.fresh_topic(topic, OnUnknownTopic::Fail).await?;
        }
        consumer.subscribe(arguments.topics.iter().map(String::as_str))?;
        return Ok(Stops::default());
    }

    let end = if arguments.stops_at_end(span) {
        End::Latest
    } else {
        End::Never
    };
    let mut stops = Stops::default();

    if !span.needs_bounds() {
        for topic in &arguments.topics {
            let assigned = consumer
                .assign_topic(topic, &arguments.partition, span.start(), end)
                .await;
            assigned.map_err(fatal)?;
        }
        return Ok(stops);
    }

    let bounds = bounds(cluster, arguments, span).await?;
    let mut reach = end;
    let mut starts = Vec::new();
    let mut deleted = None;
    for (at, bounds) in &bounds {
        let from = bounds
            .offset(span.from.unwrap_or(Position::Start))
            .max(bounds.earliest);
        let until = span
            .until
            .map_or(i64::MAX, |position| bounds.offset(position));
        if until > from {
            starts.push((at.clone(), Start::Offset(from)));
        }
        stops.0.insert(at.clone(), until);
        deleted = deleted.or_else(|| Some((at, bounds, span.deleted_from(bounds)?)));
    }

    if let Some((at, bounds, offset)) = deleted.filter(|_| starts.is_empty()) {
        let earliest = bounds.earliest;
        let latest = bounds.latest;
        return Err(fatal(Error::OffsetOutOfRange {
            partition: at.to_string(),
            offset,
            earliest,
            latest,
        }));
    }

    // If all stops are below the current ends, the consumer can finish at the current ends, even if
    // the log has gaps.
    if bounds
        .iter()
        .all(|(at, bounds)| stops.of(at) <= bounds.latest)
    {
        reach = End::Latest;
    }

    consumer.assign(&starts, reach).await.map_err(fatal)?;
    Ok(stops)
}

async fn bounds(
    cluster: &Cluster,
    arguments: &Arguments,
    span: Span,
) -> Result<BTreeMap<TopicPartition, Bounds>, Failure> {
    let mut bounds: BTreeMap<TopicPartition, Bounds> = BTreeMap::new();
    for topic in &arguments.topics {
        let found = cluster.fresh_topic(topic, OnUnknownTopic::Fail).await?;
        let all = || {
            found
                .partitions
                .iter()
                .map(|partition| partition.index)
                .collect()
        };

        let wanted: Vec<i32> = if arguments.partition.is_empty() {
            all()
        } else {
            arguments.partition.clone()
        };
        for partition in wanted {
            if found.partition(partition).is_none() {
                let partitions = found.partitions.len();
                return Err(Error::UnknownPartition {
                    topic: topic.clone(),
                    partition,
                    partitions,
                }
                .into());
            }
            bounds.insert(
                TopicPartition::new(found.name.clone(), partition),
                Bounds::default(),
            );
        }
    }

    let admin = Admin::new(cluster);
    for spec in [OffsetSpec::Earliest, OffsetSpec::Latest]
        .into_iter()
        .chain(span.times())
    {
        let specs = bounds.keys().map(|at| (at.clone(), spec)).collect_map();
        let listed: Vec<_> = admin
            .list_offsets(&specs, IsolationLevel::ReadUncommitted)
            .await
            .all()?;
        for (at, listed) in listed {
            let (Some(bounds), Some(offset)) = (bounds.get_mut(&at), listed.offset) else {
                continue;
            };
            match spec {
                OffsetSpec::Earliest => bounds.earliest = offset,
                OffsetSpec::Timestamp(ms) => {
                    bounds.times.insert(ms, offset);
                }
                _ => bounds.latest = offset,
            }
        }
    }
    Ok(bounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn o_is_an_offset_or_a_format() {
        for (text, expected) in [
            (
                "json",
                Some(OffsetOrShape::OutputFormat(OutputFormat::Json)),
            ),
            (
                "ndjson",
                Some(OffsetOrShape::OutputFormat(OutputFormat::Json)),
            ),
            (
                "value",
                Some(OffsetOrShape::OutputFormat(OutputFormat::Value)),
            ),
            ("-5", Some(OffsetOrShape::Offset("-5".parse().unwrap()))),
            (
                "beginning",
                Some(OffsetOrShape::Offset("start".parse().unwrap())),
            ),
            ("yaml", None),
        ] {
            assert_eq!(text.parse::<OffsetOrShape>().ok(), expected, "{text}");
        }
    }
}
