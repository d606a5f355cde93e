//! What the console consumer and the console share consumer have in common.
use super::formatter::Formatter;
use crate::{
    Outcome, Stop, client, errors,
    options::{Arguments, BOOTSTRAP_SERVER, Opt, flag, value},
    render::join,
    verifiable::wait_for_signal,
};
use base::CollectOrdered;
use std::{
    collections::BTreeSet,
    io::Write,
    time::{Duration, Instant},
};
use terminal::ForPeople;

pub(crate) const COMMON_OPTIONS: &[Opt] = &[
    value("topic", "String: topic", "The topic to read."),
    value(
        "consumer-property",
        "String: consumer_prop",
        "The old name of --command-property.",
    ),
    value(
        "command-property",
        "String: consumer_prop",
        "A setting of the consumer, as KEY=VALUE.",
    ),
    value(
        "command-config",
        "String: config file",
        "A file of settings of the consumer.",
    ),
    value(
        "formatter",
        "String: class",
        "The class of one of Kafka's formatters.",
    ),
    value(
        "property",
        "String: prop",
        "The old name of --formatter-property.",
    ),
    value(
        "formatter-config",
        "String: config file",
        "A file of such properties.",
    ),
    value(
        "max-messages",
        "Integer: num_messages",
        "Maximum number of records to read.",
    ),
    BOOTSTRAP_SERVER,
    value(
        "key-deserializer",
        "String: deserializer for keys",
        "The class that deserializes keys.",
    ),
    value(
        "value-deserializer",
        "String: deserializer for values",
        "The class that deserializes values.",
    ),
    flag(
        "enable-systest-events",
        "Print an event when the consumer has shut down.",
    ),
];

/// Timeout for closing the consumer.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Like [`Arguments::rename`], with the messages of these tools.
pub(crate) fn rename(args: &mut Arguments, renamed: &[(&'static str, &'static str)]) -> Outcome {
    if let Some((old, new)) = renamed
        .iter()
        .find(|(old, new)| args.has(old) && args.has(new))
    {
        return Err(args.usage_error(format!(
            "Options --{old} and --{new} cannot be specified together."
        )));
    }

    for (old, new) in renamed {
        if args.renamed(old, new) {
            tell!(
                "Option --{old} is deprecated and will be removed in a future version. Use \
                 --{new} instead."
            );
        }
    }
    Ok(())
}

pub(crate) fn formatter_of(args: &mut Arguments) -> Result<Formatter, Stop> {
    rename(args, &[("property", "formatter-property")])?;
    let mut properties = client::read_properties(args.get("formatter-config")?)?;
    for (option, key) in [
        ("key-deserializer", "key.deserializer"),
        ("value-deserializer", "value.deserializer"),
    ] {
        if let Some(class) = args.get(option)?.filter(|class| !class.is_empty()) {
            properties.insert(key.to_owned(), class.to_owned());
        }
    }
    properties.extend(client::key_values(args.all("formatter-property")));
    Formatter::named(args.get("formatter")?, &properties)
        .map_err(|unknown| args.usage_error(unknown))
}

/// Returns the group that `--group` and the properties agree on. `file_option` is for the message
/// if they differ.
pub(crate) fn group_id(
    args: &Arguments,
    in_properties: [Option<&String>; 2],
    file_option: &str,
) -> Result<Option<String>, Stop> {
    let in_properties = in_properties.into_iter().flatten().map(String::as_str);
    let groups: BTreeSet<&str> = in_properties.chain(args.get("group")?).collect_set();
    if groups.len() > 1 {
        return Err(args.usage_error(format!(
            "The group ids provided in different places (directly using '--group', via \
             '--consumer-property', or via '--{file_option}') do not match. Detected group ids: \
             '{}'",
            join(groups, "', '")
        )));
    }
    Ok(groups.first().copied().map(str::to_owned))
}

/// Parses `--max-messages`, where -1 means no limit.
pub(crate) fn max_messages(args: &Arguments) -> Result<u64, Stop> {
    Ok(match args.number::<i32>("max-messages")? {
        None | Some(-1) => u64::MAX,
        Some(count) => u64::try_from(count).unwrap_or_default(),
    })
}

/// What follows a poll.
pub(crate) enum Next<B> {
    Batch(B),
    Poll,
    End,
}

/// Applies `--timeout-ms` to the wait for one batch.
pub(crate) struct IdleTimer {
    timeout: Duration,
    started: Instant,
}

impl IdleTimer {
    pub(crate) fn start(timeout: Option<Duration>) -> Self {
        Self {
            timeout: timeout.unwrap_or(Duration::MAX),
            started: Instant::now(),
        }
    }

    pub(crate) fn poll_timeout(&self) -> Duration {
        self.timeout
            .saturating_sub(self.started.elapsed())
            .min(Duration::from_secs(3600))
    }

    /// Decides whether to poll again. After an error or the timeout, it prints the reason.
    pub(crate) fn check<B>(&self, polled: Result<Option<B>, ::client::Error>) -> Next<B> {
        let exception = match polled {
            Ok(Some(batch)) => return Next::Batch(batch),
            Ok(None) if self.started.elapsed() < self.timeout => return Next::Poll,
            Ok(None) => "org.apache.kafka.common.errors.TimeoutException".to_owned(),
            Err(error) => errors::exception(&error),
        };
        complain!("ERROR Error processing message, terminating consumer process: {exception}");
        Next::End
    }
}

/// Writes formatted records. Returns whether standard output is still open.
pub(crate) fn print(text: &[u8]) -> bool {
    let out = &mut ForPeople::stdout();
    let is_open = out.write_all(text).and_then(|()| out.flush()).is_ok();
    if !is_open {
        complain!("Unable to write to standard out, closing consumer.");
    }
    is_open
}

/// Reads until the end, or until a signal stops the tool.
pub(crate) async fn until_signal(reading: impl Future<Output = Outcome>) -> Outcome {
    tokio::select! {
        end = reading => end,
        code = wait_for_signal() => Err(Stop::Quietly(code?)),
    }
}
