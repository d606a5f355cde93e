use crate::cluster::ClusterArguments;
use crate::{
    commands::{
        acl, audit, backup, cluster, completion, config, connect, console, consume, container, dev,
        doctor, dump, group, link, load, log_dirs, mirror, module, perf, produce, profile, quota,
        registry, restore, schema, security, server, sql, standby, stop, storage, streams, tier,
        token, top, topic, txn, undo, upgrade, user,
    },
    headings, output,
};
use clap::{
    Args as _, ColorChoice, CommandFactory, FromArgMatches, Parser, Subcommand,
    error::{ContextKind, ContextValue},
};
use std::ffi::OsString;

/// A Kafka-compatible streaming platform in one binary.
#[derive(Debug, Parser)]
#[command(name = "mainstem", version = crate::version::text(), arg_required_else_help = false)]
#[command(
    before_help = "Examples:
  mainstem                                    # starts all parts on this machine
  mainstem topic create orders --partitions 3
  mainstem produce orders 'hello, world'
  mainstem consume orders
  mainstem help consume                       # explains a command",
    after_help = "`mainstem` without a command runs `mainstem dev`."
)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Dev(dev::Arguments),
    Stop(stop::Arguments),
    Server(server::Arguments),
    Container(container::Arguments),
    Console(console::Arguments),
    #[command(subcommand)]
    Topic(topic::Command),
    #[command(subcommand)]
    Undo(undo::Command),
    Load(Box<load::Arguments>),
    Produce(produce::Arguments),
    Consume(consume::Arguments),
    #[command(subcommand)]
    Group(group::Command),
    #[command(subcommand)]
    Config(config::Command),
    #[command(subcommand)]
    Cluster(cluster::Command),
    #[command(subcommand)]
    Quorum(cluster::QuorumCommand),
    #[command(subcommand)]
    LogDirs(log_dirs::Command),
    #[command(subcommand)]
    Registry(registry::Command),
    #[command(subcommand)]
    Schema(schema::Command),
    #[command(subcommand)]
    Module(module::Command),
    #[command(subcommand)]
    Connect(connect::Command),
    Mirror(mirror::Arguments),
    Sql(sql::Arguments),
    #[command(subcommand)]
    Streams(streams::Command),
    #[command(subcommand)]
    Txn(txn::Command),
    #[command(subcommand)]
    Security(security::Command),
    #[command(subcommand)]
    User(user::Command),
    #[command(subcommand)]
    Acl(acl::Command),
    Audit(audit::Arguments),
    #[command(subcommand)]
    Quota(quota::Command),
    #[command(subcommand)]
    Token(token::Command),
    #[command(subcommand)]
    Storage(storage::Command),
    #[command(subcommand)]
    Backup(backup::Command),
    Restore(restore::Arguments),
    #[command(subcommand)]
    Standby(standby::Command),
    #[command(subcommand)]
    Upgrade(upgrade::Command),
    #[command(subcommand)]
    Tier(tier::Command),
    Dump(dump::Arguments),
    #[command(subcommand)]
    Perf(perf::Command),
    Doctor(doctor::Arguments),
    Top(top::Arguments),
    #[command(subcommand)]
    Profile(profile::Command),
    Completion(completion::Arguments),
    LinkKafkaTools(link::Arguments),
    /// Print the version.
    #[command(hide = true)]
    Version,
}

/// Order of every help text: description, examples, usage, options. `-h` and `--help` print the
/// same.
const HELP: &str =
    "{about-with-newline}\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}";

/// Names of our commands in other tools, which work as aliases. An alias is left out where a
/// command has a subcommand of that name.
const OTHER_NAMES: &[(&str, &[&str])] = &[
    ("topic", &["topics"]),
    ("group", &["groups", "consumer-group", "consumer-groups"]),
    ("config", &["configs"]),
    ("cluster", &["clusters"]),
    ("log-dirs", &["log-dir", "logdirs"]),
    ("txn", &["txns", "tx", "transaction", "transactions"]),
    ("module", &["modules"]),
    ("schema", &["schemas", "subject", "subjects"]),
    ("user", &["users"]),
    ("acl", &["acls"]),
    ("quota", &["quotas"]),
    ("token", &["tokens"]),
    ("profile", &["profiles"]),
    ("completion", &["completions"]),
    ("list", &["ls"]),
    ("delete", &["rm", "remove"]),
    ("describe", &["get", "show", "info", "status"]),
    ("info", &["describe", "status"]),
    ("show", &["describe", "get"]),
    ("alter", &["update"]),
    ("create", &["add", "new"]),
    ("reset", &["seek", "reset-offsets"]),
    ("unset", &["delete", "rm"]),
    ("set", &["alter"]),
    ("use", &["switch"]),
];

/// The whole tree of commands.
pub(crate) fn command() -> clap::Command {
    shaped(Arguments::command())
}

fn shaped(command: clap::Command) -> clap::Command {
    let names: Vec<String> = command
        .get_subcommands()
        .map(|sub| sub.get_name().to_owned())
        .collect();
    let help = clap::Arg::new("help")
        .short('h')
        .long("help")
        .help("Print help");
    let is_taken = |name: &&&str| !names.iter().any(|own| own == *name);
    let shaped = command
        .disable_help_flag(true)
        .arg(help.action(clap::ArgAction::HelpShort).help_heading(None))
        .help_template(HELP);
    let shaped = with_details(shaped);
    names.iter().fold(shaped, |command, name| {
        let others = OTHER_NAMES
            .iter()
            .find(|(known, _)| known == name)
            .map_or(&[][..], |(_, others)| others);
        let others = others.iter().filter(is_taken).copied().collect::<Vec<_>>();
        command.mut_subcommand(name, |sub| self::shaped(sub).aliases(others))
    })
}

/// Moves everything after the first paragraph of a description above the examples.
fn with_details(command: clap::Command) -> clap::Command {
    // These texts have no styles. `to_string` alone would search them for some at every start.
    let long = command.get_long_about().map(|it| it.ansi().to_string());
    let details = long
        .as_deref()
        .and_then(|long| long.split_once("\n\n"))
        .map(|(_, details)| details);
    let examples = command
        .get_before_help()
        .map(|it| it.ansi().to_string())
        .unwrap_or_default();
    match details {
        Some(details) => command
            .before_help(format!("{details}\n\n{examples}"))
            .long_about(None::<&str>),
        None => command,
    }
}

/// Parses the arguments of this process. A usage error is printed, and ends the process with exit
/// code 2.
pub(crate) fn parse(words: Vec<OsString>) -> Arguments {
    // clap alone would print colours to a dumb terminal if the environment says that this is a CI.
    let colour = if output::is_colour_unwanted() {
        ColorChoice::Never
    } else {
        ColorChoice::Auto
    };
    let words = with_cluster_options_last(with_default_command(words));
    let matches = command_for(&words)
        .color(colour)
        .try_get_matches_from(&words);
    let matches = matches.unwrap_or_else(|error| with_tips(error, &words).exit());
    crate::rights::set_command(&matches);
    let parsed = Arguments::from_arg_matches(&matches);
    parsed.unwrap_or_else(|error| error.format(&mut command()).exit())
}

/// Returns the tree that parses these words. Only if they can ask for the list of all commands, it
/// has that list, which takes time to lay out.
fn command_for(words: &[OsString]) -> clap::Command {
    let root = command();
    match words.get(1) {
        Some(word) if root.find_subcommand(word).is_none() => headings::with_headings(root),
        _ => root,
    }
}

fn with_tips(error: clap::Error, words: &[OsString]) -> clap::Error {
    let error = with_equivalent(without_aliases(error), words);
    with_successor(with_topic_advice(error, words), words)
}

/// The options that were removed, each with its command and with what to do now.
const REMOVED_OPTIONS: &[(&str, &str, &str)] = &[
    (
        "load",
        "--strict",
        "leave it out: a file with a rejected row is loaded only with `--rejections allow`",
    ),
    (
        "produce",
        "--strip-cr",
        "leave it out: a line ends before its carriage return",
    ),
];

/// Names the successor of a removed option.
fn with_successor(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let Some(ContextValue::String(given)) = error.get(ContextKind::InvalidArg) else {
        return error;
    };
    let removed = REMOVED_OPTIONS.iter().find(|(command, option, _)| {
        words.get(1).is_some_and(|word| word == *command) && given.as_str() == *option
    });
    let Some((_, option, advice)) = removed else {
        return error;
    };

    let tip = format!("`{option}` was removed; {advice}");
    error.remove(ContextKind::SuggestedArg);
    error.insert(
        ContextKind::Suggested,
        ContextValue::StyledStrs(vec![tip.into()]),
    );
    error
}

/// Commands of rpk and other tools, and what does their work here.
const EQUIVALENTS: &[(&str, &[&str], &str)] = &[
    ("topic", &["consume", "read", "tail"], "consume TOPIC"),
    ("topic", &["produce", "write"], "produce TOPIC"),
    (
        "topic",
        &["trim-prefix", "trim", "delete-records"],
        "topic empty TOPIC --before-offset OFFSET",
    ),
    (
        "topic",
        &["purge", "truncate", "clear"],
        "topic empty TOPIC",
    ),
    (
        "topic",
        &["add-partitions"],
        "topic alter TOPIC --partitions TOTAL",
    ),
    (
        "topic",
        &["alter-config"],
        "topic alter TOPIC --config KEY=VALUE",
    ),
    (
        "topic",
        &["describe-storage", "analyze"],
        "topic describe TOPIC",
    ),
    ("cluster", &["health"], "doctor"),
    ("cluster", &["metadata"], "cluster info"),
    ("cluster", &["config"], "config"),
    ("cluster", &["logdirs"], "log-dirs describe"),
    ("cluster", &["quotas"], "quota"),
    ("cluster", &["txn"], "txn"),
    ("group", &["seek"], "group reset GROUP"),
    ("group", &["offset-delete"], "group delete-offsets GROUP"),
    ("group", &["lag"], "group describe GROUP"),
    ("security", &["acl"], "acl"),
    ("security", &["user"], "user"),
    ("debug", &["bundle"], "doctor --bundle"),
];

/// Names the equivalent of another tool's command, in place of one that is only spelled alike.
fn with_equivalent(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let word = |index: usize| {
        words
            .get(index)
            .and_then(|word| word.to_str())
            .unwrap_or_default()
    };
    let found = EQUIVALENTS.iter().find(|(noun, verbs, _)| {
        *noun == word(1).trim_end_matches('s') && verbs.contains(&word(2))
    });

    if let Some((.., ours)) =
        found.filter(|_| error.kind() == clap::error::ErrorKind::InvalidSubcommand)
    {
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = format!("use `mainstem {ours}`");
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    error
}

/// Says where the topic belongs if it was given as an option, as Kafka's tools and kcat take it.
fn with_topic_advice(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let option = match error.get(ContextKind::InvalidArg) {
        Some(ContextValue::String(option)) if ["--topic", "-t"].contains(&option.as_str()) => {
            option.clone()
        }
        _ => return error,
    };
    let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    let command = match words[..] {
        [_, name @ ("consume" | "produce"), ..] => name.to_owned(),
        [
            _,
            "topic",
            verb @ ("create" | "describe" | "alter" | "empty" | "delete"),
            ..,
        ] => {
            format!("topic {verb}")
        }
        _ => return error,
    };

    let given =
        words
            .iter()
            .enumerate()
            .find_map(|(index, word)| match word.strip_prefix(&option)? {
                "" => words.get(index + 1).copied(),
                attached => attached.strip_prefix('='),
            });
    let is_name = |name: &&str| {
        name.starts_with(|it| it != '-')
            && name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
    };
    let topic = given.filter(is_name).unwrap_or("TOPIC");

    let tip = format!("name the topic without `{option}`: `mainstem {command} {topic}`");
    error.remove(ContextKind::SuggestedArg);
    error.insert(
        ContextKind::Suggested,
        ContextValue::StyledStrs(vec![tip.into()]),
    );
    error
}

/// Removes aliases from the commands that clap suggests, so that it names each command once.
fn without_aliases(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::Strings(names)) = error.get(ContextKind::SuggestedSubcommand) else {
        return error;
    };
    let is_other = |name: &str| OTHER_NAMES.iter().any(|(_, others)| others.contains(&name));
    let own: Vec<String> = names
        .iter()
        .filter(|name| !is_other(name))
        .cloned()
        .collect();
    if !own.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(own));
    }
    error
}

/// Inserts the command `dev` when the first argument is an option of it: `mainstem --ephemeral` is
/// `mainstem dev --ephemeral`.
fn with_default_command(mut words: Vec<OsString>) -> Vec<OsString> {
    let options = dev::Arguments::augment_args(clap::Command::new("options"));
    let is_of_dev = |word: &str| {
        let name = word
            .strip_prefix("--")
            .map(|long| long.split_once('=').map_or(long, |(name, _)| name));
        name.is_some_and(|name| {
            options
                .get_arguments()
                .any(|option| option.get_long() == Some(name))
        })
    };

    if words
        .get(1)
        .and_then(|word| word.to_str())
        .is_some_and(is_of_dev)
    {
        words.insert(1, "dev".into());
    }
    words
}

/// Moves options of the cluster behind the command. Other tools take them before it, as in
/// `mainstem -b HOST:PORT topic list`.
fn with_cluster_options_last(words: Vec<OsString>) -> Vec<OsString> {
    let options = ClusterArguments::augment_args(clap::Command::new("options"));
    let mut first = 1;
    while let Some(count) = words
        .get(first)
        .and_then(|word| words_of_option(&options, word.to_str()?))
    {
        first += count;
    }

    // Usually no option comes first, and the tree of commands is costly to build.
    if first == 1 {
        return words;
    }

    let tree = command();
    let mut level = &tree;
    let mut end = first;
    while let Some(below) = words.get(end).and_then(|word| level.find_subcommand(word)) {
        (level, end) = (below, end + 1);
    }

    // No command follows. clap reports that best with the arguments in their original order.
    if end == first {
        return words;
    }

    [
        &words[..1],
        &words[first..end],
        &words[1..first],
        &words[end..],
    ]
    .concat()
}

/// Returns how many words the option takes that begins with `word`: one if its value is attached to
/// it, else two.
fn words_of_option(options: &clap::Command, word: &str) -> Option<usize> {
    let (name, is_attached) = match word.strip_prefix("--") {
        Some(long) => long
            .split_once('=')
            .map_or((long, false), |(name, _)| (name, true)),
        None => {
            let short = word.strip_prefix('-')?;
            let (at, _) = short.char_indices().nth(1).unwrap_or((short.len(), ' '));
            (&short[..at], at < short.len())
        }
    };

    let is_long = word.starts_with("--");
    let is_it = |option: &&clap::Arg| match is_long {
        true => {
            option.get_long() == Some(name)
                || option
                    .get_all_aliases()
                    .is_some_and(|all| all.contains(&name))
        }
        false => option
            .get_short()
            .is_some_and(|short| name.chars().eq([short])),
    };
    options
        .get_arguments()
        .find(is_it)
        .map(|_| if is_attached { 1 } else { 2 })
}

impl Default for Command {
    fn default() -> Self {
        Self::Dev(dev::Arguments::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::error::ErrorKind;

    #[test]
    fn the_declarations_agree_with_each_other() {
        command().debug_assert();
    }

    #[test]
    fn the_cluster_may_be_named_before_the_command() {
        for (typed, read) in [
            ("mainstem -b h:1 topic list", "mainstem topic list -b h:1"),
            (
                "mainstem --bootstrap-server=h:1 -Xa=b topics ls -o json",
                "mainstem topics ls --bootstrap-server=h:1 -Xa=b -o json",
            ),
            (
                "mainstem --brokers h:1 --profile p consume t -e",
                "mainstem consume --brokers h:1 --profile p t -e",
            ),
            (
                "mainstem -X a=b produce t -- -x",
                "mainstem produce -X a=b t -- -x",
            ),
            ("mainstem topic list -b h:1", "mainstem topic list -b h:1"),
            ("mainstem -b h:1 tpoic list", "mainstem -b h:1 tpoic list"),
            ("mainstem -q topic list", "mainstem -q topic list"),
            ("mainstem -b", "mainstem -b"),
            ("mainstem", "mainstem"),
        ] {
            let words = typed.split(' ').map(OsString::from).collect();
            let read: Vec<OsString> = read.split(' ').map(OsString::from).collect();
            assert_eq!(with_cluster_options_last(words), read, "{typed}");
        }
    }

    #[test]
    fn options_without_a_command_are_those_of_dev() {
        for (typed, read) in [
            ("mainstem --ephemeral", "mainstem dev --ephemeral"),
            (
                "mainstem --kafka-port=0 --json",
                "mainstem dev --kafka-port=0 --json",
            ),
            ("mainstem --help", "mainstem --help"),
            (
                "mainstem --brokers h:1 topic list",
                "mainstem --brokers h:1 topic list",
            ),
            ("mainstem dev --ephemeral", "mainstem dev --ephemeral"),
        ] {
            let words = typed.split(' ').map(OsString::from).collect();
            let read: Vec<OsString> = read.split(' ').map(OsString::from).collect();
            assert_eq!(with_default_command(words), read, "{typed}");
        }
    }

    fn try_parse<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<Arguments, clap::Error> {
        Arguments::from_arg_matches(&command().try_get_matches_from(words)?)
    }

    #[test]
    fn no_command_is_dev() {
        let parsed = try_parse(["mainstem"]).unwrap().command.unwrap_or_default();
        assert!(matches!(parsed, Command::Dev(_)));
    }

    #[test]
    fn arguments_are_taken_or_refused() {
        for (line, accepted) in [
            ("dev --ephemeral --json --kafka-port 0 --admin-port 0", true),
            ("dev --data-dir d", true),
            ("dev --ephemeral --data-dir d", false),
            ("server", true),
            (
                "server server.properties --override log.dirs=a,b --override node.id=2",
                true,
            ),
            ("server --override log.dirs", false),
            (
                "topic create t --partitions 3 --config retention.ms=1 --bootstrap-server h:1",
                true,
            ),
            ("topic create", false),
            ("topic alter t", false),
            ("topic alter t --partitions 4", true),
            ("topic list -o json", true),
            ("topic list -o yaml", true),
            ("topic list -o xml", false),
            ("tpoic list", false),
            ("topics ls -o name", true),
            ("topic rm a b", true),
            ("topic show a", true),
            ("topic create t --partitions 0", false),
            ("topic create t --partitions -1", false),
            ("topic list --brokers h:1", true),
            ("topic list --bootstrap-servers h:1,i:2", true),
            ("groups", false),
            ("group seek g --to-earliest", true),
            ("group reset g --to-earliest --dry-run", true),
            ("group reset g --to-earliest --dry-run --execute", false),
            ("config get topic t", true),
            ("config alter topic t a=b", true),
            ("cluster describe", true),
            ("quorum status", true),
            ("transactions ls", true),
            ("profile switch p", true),
            ("consume t --num 5", true),
            ("consume t u -g g -e", true),
            ("consume t -g g -p 0", false),
            ("consume t --max-messages 5", true),
            ("version", true),
            ("produce t", true),
            ("produce t a b -k : -H a=b -H c=d -p 2 -z zstd", true),
            ("produce t -K \\t -D \\0 -Z -l lines.txt", true),
            ("produce t --file a b", true),
            ("produce t --json -K :", false),
            ("produce t -f %k%v", false),
            ("consume t", true),
            ("consume t -e -n 5 --offset -10 -p 0,2 -o json", true),
            ("consume t --offset @2026-11-22T10:00:00Z", true),
            ("consume t --offset middle", false),
            ("consume t u -o -5 -o json -f %v", true),
            ("consume t -o s@1 -o e@2 -J", true),
            ("consume t -J --output value", false),
            ("consume t -f %q", false),
            ("group list", true),
            (
                "group describe g -o json -b h:1 -X client.id=me --profile p",
                true,
            ),
            ("group reset g --to-earliest --topic t:0,1 --execute", true),
            ("group reset g --shift-by -5", true),
            ("group reset g", false),
            ("group reset g --to-earliest --to-latest", false),
            ("group delete-offsets g", false),
            ("quorum describe -o yaml", true),
            ("storage format", false),
            (
                "storage format a b -t 4L6g3nShT-eMCtK--X86sw --node-id 3",
                true,
            ),
            ("storage format a -c b", false),
            ("storage info -c server.properties", true),
            ("dump", false),
            ("perf produce t -n 5 -s 10 --rate 100", true),
            ("perf latency t --rate 0", false),
            ("dump a.log b.index --records -o ndjson", true),
            ("log-dirs describe --broker 1 --topic t", true),
            ("txn abort", false),
            ("txn abort --partition t:0", false),
            ("txn abort --partition t:0 --start-offset 5", true),
            ("txn list --state ongoing --longer-than 5m", true),
            ("txn list --state eternal", false),
            ("sql", true),
            ("sql -e a -e b -o json -d a=b --url http://h:1", true),
            ("sql -e a -f b", false),
            ("sql server a.properties --queries-file b.sql", true),
            ("sql test", false),
            ("sql test -s a.sql -i b.json -o c.json", true),
            ("config describe topic t --all", true),
            ("config describe broker", true),
            ("config set topic t a=b", true),
            ("config unset topic t", false),
            (
                "profile create p -b h:1 -X security.protocol=SSL --use",
                true,
            ),
            ("completion powershell", true),
            ("completion tcsh", false),
            ("link-kafka-tools /opt/bin", true),
            ("link-kafka-tools", false),
        ] {
            let words = std::iter::once("mainstem").chain(line.split(' '));
            assert_eq!(try_parse(words).is_ok(), accepted, "{line}");
        }
    }

    #[test]
    fn a_typo_names_the_nearest() {
        for (line, nearest) in [
            ("tpoic list", "'topic'"),
            ("topic lits", "'list'"),
            ("topic create t --partition 3", "'--partitions'"),
            ("consume t --ofset 3", "'--offset'"),
            ("produce t --compresion zstd", "'--compression'"),
            ("topic list -o jsn", "'json'"),
            ("config set topc t a=b", "'topic'"),
            ("produce t -z zsdt", "'zstd'"),
            ("completion bsh", "'bash'"),
        ] {
            let words = std::iter::once("mainstem").chain(line.split(' '));
            let error = try_parse(words).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line}");
            assert!(error.to_string().contains(nearest), "{line}: {error}");
        }
    }

    fn each<'a>(
        command: &'a clap::Command,
        path: &str,
        look: &mut impl FnMut(&str, &'a clap::Command),
    ) {
        look(path, command);
        for sub in command
            .get_subcommands()
            .filter(|sub| sub.get_name() != "help" && !sub.is_hide_set())
        {
            each(sub, &format!("{path} {}", sub.get_name()), look);
        }
    }

    /// As a shell takes them apart, up to what belongs to the shell.
    fn words_of(line: &str) -> Vec<String> {
        let mut words = Vec::new();
        let mut rest = line.trim_start();
        while let Some(first) = rest.chars().next().filter(|c| !"#|><\\".contains(*c)) {
            let (word, after) = match first {
                '\'' => rest[1..].split_once('\'').unwrap(),
                _ => rest.split_once(' ').unwrap_or((rest, "")),
            };
            words.push(word.to_owned());
            rest = after.trim_start();
        }
        words
    }

    #[test]
    fn every_command_has_examples_that_parse_and_every_option_its_meaning() {
        let root = command();
        each(&root, "mainstem", &mut |path, command| {
            let above = command
                .get_before_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            let examples = above
                .split_once("Examples:\n")
                .map_or("", |(_, examples)| examples);
            let examples: Vec<&str> = examples
                .lines()
                .filter(|line| line.trim_start().starts_with("mainstem"))
                .collect();
            assert!(!examples.is_empty(), "`{path}` has no example");

            for example in examples {
                assert!(example.len() <= 80, "{path}: {example}");
                let words = words_of(example);
                let is_kafkas = words.get(1).is_some_and(|word| word.starts_with("kafka-"));
                let parsed = try_parse(words.iter().map(String::as_str));
                let is_help = parsed
                    .as_ref()
                    .is_err_and(|error| error.kind() == ErrorKind::DisplayHelp);
                assert!(
                    is_kafkas || is_help || parsed.is_ok(),
                    "{path}: {example}: {parsed:?}"
                );
            }

            for argument in command.get_arguments() {
                assert!(
                    argument.get_help().is_some(),
                    "`{path}` does not say what {} is",
                    argument.get_id()
                );
            }
        });
    }

    #[test]
    fn help_fits_a_terminal_and_has_its_examples_first() {
        let root = command().term_width(80);
        each(&root, "mainstem", &mut |path, command| {
            let mut command = command.clone().bin_name(path).term_width(80);
            let help = command.render_help().to_string();
            for line in help.lines() {
                let is_usage = line.starts_with("Usage:");
                assert!(is_usage || line.chars().count() <= 80, "{path}: {line}");
            }
            let place = |text: &str| help.find(text);
            assert!(
                place("Examples:") < place("Usage:") && place("Examples:").is_some(),
                "{path}: {help}"
            );
        });
    }
}
