//! The rights that each command needs, so that a denial can name the missing one. A broker only
//! names the type of the resource.
use client::{Error, ErrorCode};
use std::sync::OnceLock;
use terminal::word;

static COMMAND: OnceLock<Invocation> = OnceLock::new();

/// The command of this process.
#[derive(Debug, Default)]
struct Invocation {
    /// Such as `topic create`.
    words: String,
    /// Its argument, if that is a topic.
    topic: Option<String>,
}

/// A command, or the first words of several; then the operations on topics, groups, transactional
/// ids and the cluster. The first line that fits counts.
const RIGHTS: &[(&str, [&str; 4])] = &[
    ("topic create", ["create", "", "", "create"]),
    ("topic alter", ["alter,alter-configs", "", "", ""]),
    ("topic delete", ["delete", "", "", ""]),
    ("topic", ["describe,describe-configs", "", "", ""]),
    ("produce", ["write", "", "write", ""]),
    ("consume", ["read", "read", "", ""]),
    ("load", ["create,read,write", "", "write", ""]),
    (
        "backup now",
        ["", "", "", "cluster-action,describe-configs"],
    ),
    ("perf produce", ["write", "", "write", ""]),
    ("perf consume", ["read", "read", "", ""]),
    ("perf", ["read,write", "read", "write", ""]),
    ("group reset", ["read", "read", "", ""]),
    ("group delete-offsets", ["read", "delete", "", ""]),
    ("group delete", ["", "delete", "", ""]),
    (
        "config describe",
        [
            "describe-configs",
            "describe-configs",
            "",
            "describe-configs",
        ],
    ),
    (
        "config",
        ["alter-configs", "alter-configs", "", "alter-configs"],
    ),
    ("cluster balance", MOVES),
    ("cluster decommission", MOVES),
    ("cluster maintenance", MOVES),
    (
        "cluster move-in",
        [
            "describe,describe-configs",
            "",
            "",
            "describe,describe-configs",
        ],
    ),
    ("cluster replicate", MOVES),
    ("txn abort", ["read", "", "write", "alter"]),
    ("txn find-hanging", ["read", "", "describe", ""]),
    ("streams reset", ["read,delete", "read,delete", "", ""]),
    ("connect dlq", ["read,write", "read", "", ""]),
    (
        "registry server",
        ["read,write,create,describe-configs", "read", "", ""],
    ),
    ("connect run", ["all", "all", "all", ""]),
    ("sql server", ["all", "all", "all", ""]),
    ("user list", DESCRIBE),
    ("user", ["", "", "", "alter"]),
    ("acl list", DESCRIBE),
    ("acl members", DESCRIBE),
    ("acl check", DESCRIBE),
    ("acl who", DESCRIBE),
    ("acl", ["", "", "", "alter"]),
    ("quota list", ["", "", "", "describe-configs"]),
    ("quota", ["", "", "", "alter-configs"]),
    ("", DESCRIBE),
];
const DESCRIBE: [&str; 4] = ["describe"; 4];
const MOVES: [&str; 4] = ["describe,alter-configs", "", "", "alter,alter-configs"];

pub(crate) fn set_command(matches: &clap::ArgMatches) {
    let levels: Vec<_> =
        std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand()).collect();
    let topic = levels
        .last()
        .and_then(|(_, own)| own.try_get_one::<String>("topic").ok()?.cloned());
    let words: Vec<_> = levels.iter().map(|(word, _)| *word).collect();
    let _ = COMMAND.set(Invocation {
        words: words.join(" "),
        topic,
    });
}

/// Returns the next step after a denial.
pub(crate) fn advice(error: &Error) -> String {
    advice_for(COMMAND.get_or_init(Invocation::default), error)
}

fn advice_for(command: &Invocation, error: &Error) -> String {
    let fits = |start: &str| {
        start.is_empty() || format!("{} ", command.words).starts_with(&format!("{start} "))
    };
    let rights = RIGHTS
        .iter()
        .find(|(start, _)| fits(start))
        .map_or(DESCRIBE, |(_, rights)| *rights);
    let (column, noun, option) = match error.code() {
        Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => (0, "topic", "--topic"),
        Some(ErrorCode::GROUP_AUTHORIZATION_FAILED) => (1, "group", "--group"),
        Some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED) => {
            (2, "transactional id", "--transactional-id")
        }
        // A producer id is given to whoever may write to some topic.
        Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) if rights[0].contains("write") => {
            (0, "topic", "--topic")
        }
        Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => (3, "cluster", "--cluster"),
        _ => return "a token for another user needs `create-tokens` on that user".to_owned(),
    };

    let operations = if rights[column].is_empty() {
        DESCRIBE[column]
    } else {
        rights[column]
    };
    let name = name_of(error, noun).or(command.topic.as_deref().filter(|_| column == 0));
    let resource = match (column, name) {
        (3, _) => option.to_owned(),
        (_, Some(name)) => format!("{option} {}", word(name)),
        (_, None) => format!("{option} NAME"),
    };
    format!(
        "this needs `{operations}` on the {noun}; an administrator can run `mainstem acl allow \
         USER {operations} {resource}`"
    )
}

/// Returns the name in a subject such as ``topic `orders` ``.
fn name_of<'a>(error: &'a Error, noun: &str) -> Option<&'a str> {
    match error {
        Error::GaveUp { last, .. } => name_of(last, noun),
        Error::Refused { subject, .. } => Some(
            subject
                .split_once(&format!("{noun} `"))?
                .1
                .split_once('`')?
                .0,
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_names_the_acl_that_is_missing() {
        for (command, subject, code, expected) in [
            (
                "produce",
                "topic `t`",
                ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                "USER write --topic t`",
            ),
            (
                "consume",
                "group `a b`",
                ErrorCode::GROUP_AUTHORIZATION_FAILED,
                "USER read --group 'a b'`",
            ),
            (
                "group delete",
                "group `g`",
                ErrorCode::GROUP_AUTHORIZATION_FAILED,
                "USER delete --group g`",
            ),
            (
                "group reset",
                "group `g`",
                ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                "USER read --topic NAME`",
            ),
            (
                "produce",
                "a producer id",
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                "USER write --topic NAME`",
            ),
            (
                "top",
                "topic `t`",
                ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                "USER describe --topic t`",
            ),
            (
                "acl allow",
                "ACLs",
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                "USER alter --cluster`",
            ),
        ] {
            let advice = advice_for(
                &Invocation {
                    words: command.to_owned(),
                    topic: None,
                },
                &Error::Refused {
                    subject: subject.to_owned(),
                    code,
                    message: None,
                },
            );
            assert!(advice.ends_with(expected), "{command}: {advice}");
        }
    }

    #[test]
    fn each_line_is_about_a_command() {
        let root = crate::args::command();
        for (words, _) in RIGHTS {
            let found = words
                .split_whitespace()
                .try_fold(&root, |command, word| command.find_subcommand(word));
            assert!(found.is_some(), "{words}");
        }
    }
}
