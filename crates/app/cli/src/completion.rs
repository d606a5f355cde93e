//! Completes names of topics, groups and settings while a command is typed.
//!
//! The shell waits for the result. So the search for names ends after a short time, and prints no
//! errors. [`shells`] quotes the names for each shell.
mod bash;
mod engine;
mod shells;

use crate::{candidates::candidates, cluster::ClusterArguments, resource::ResourceType};
use clap::{Parser, ValueEnum};
use clap_complete::engine::CompletionCandidate;
use client::{
    Admin, Cluster, Error,
    admin::{GroupFilter, TransactionFilter},
};
use config::Scope;
pub(crate) use shells::shells;
use std::{env, ffi::OsStr, future::Future, pin::Pin, time::Duration};

const TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) fn topics(typed: &OsStr) -> Vec<CompletionCandidate> {
    let names = fetch_names(|cluster| {
        Box::pin(async move {
            let topics = cluster.all_topics().await?;
            Ok(topics.iter().map(|topic| topic.name.to_string()).collect())
        })
    });
    candidates(names, typed)
}

pub(crate) fn groups(typed: &OsStr) -> Vec<CompletionCandidate> {
    let names = fetch_names(|cluster| {
        Box::pin(async move {
            let groups = Admin::new(&cluster)
                .list_groups(&GroupFilter::default())
                .await?;
            Ok(groups
                .found
                .into_iter()
                .map(|group| group.group_id)
                .collect())
        })
    });
    candidates(names, typed)
}

pub(crate) fn subjects(typed: &OsStr) -> Vec<CompletionCandidate> {
    let words = typed_words();
    let is_option = |word: &str| ["--registry", "--url"].contains(&word);
    let inline = words
        .iter()
        .filter_map(|word| word.split_once('='))
        .find(|(name, _)| is_option(name));
    let separate = words
        .windows(2)
        .find(|pair| is_option(&pair[0]))
        .map(|pair| pair[1].as_str());
    let url = inline.map(|(_, url)| url).or(separate).map(str::to_owned);
    let cluster = named_in(&words);
    let (sender, receiver) = std::sync::mpsc::channel();

    // The calls block, so the thread is left behind after the timeout.
    let _ = std::thread::Builder::new().spawn(move || {
        let api = crate::schema_registry::Settings::new(url.as_deref(), &cluster)
            .ok()?
            .find(&cluster)
            .ok()?;
        sender.send(api.subjects(false).ok()?).ok()
    });
    candidates(
        receiver.recv_timeout(2 * TIMEOUT).unwrap_or_default(),
        typed,
    )
}

pub(crate) fn transactional_ids(typed: &OsStr) -> Vec<CompletionCandidate> {
    let names = fetch_names(|cluster| {
        Box::pin(async move {
            let listed = Admin::new(&cluster)
                .list_transactions(&TransactionFilter::default())
                .await?;
            Ok(listed
                .found
                .into_iter()
                .map(|listing| listing.transactional_id)
                .collect())
        })
    });
    candidates(names, typed)
}

pub(crate) fn topic_settings(typed: &OsStr) -> Vec<CompletionCandidate> {
    candidates(
        keys(Scope::Topic).map(|key| format!("{key}=")).collect(),
        typed,
    )
}

pub(crate) fn topic_setting_keys(typed: &OsStr) -> Vec<CompletionCandidate> {
    candidates(keys(Scope::Topic).map(str::to_owned).collect(), typed)
}

/// Completes the words of `config`: names of the kind that was typed, and for a change also
/// settings.
pub(crate) fn with_settings(typed: &OsStr) -> Vec<CompletionCandidate> {
    let words = typed_words();
    let Some(kind) = kind_in(&words) else {
        return Vec::new();
    };

    let settings = keys(kind.scope()).map(|key| format!("{key}=")).collect();
    let is_change = words
        .iter()
        .any(|word| ["set", "alter"].contains(&word.as_str()));
    let mut offered = match kind {
        ResourceType::Topic => topics(typed),
        ResourceType::Group => groups(typed),
        ResourceType::Broker => brokers(typed),
        ResourceType::ClientMetrics => Vec::new(),
    };
    if is_change {
        offered.extend(candidates(settings, typed));
    }
    offered
}

pub(crate) fn setting_keys(typed: &OsStr) -> Vec<CompletionCandidate> {
    let Some(kind) = kind_in(&typed_words()) else {
        return Vec::new();
    };
    candidates(keys(kind.scope()).map(str::to_owned).collect(), typed)
}

fn brokers(typed: &OsStr) -> Vec<CompletionCandidate> {
    let ids = fetch_names(|cluster| {
        Box::pin(async move {
            Ok(cluster
                .metadata()
                .brokers
                .keys()
                .map(ToString::to_string)
                .collect())
        })
    });
    candidates(ids, typed)
}

fn keys(scope: Scope) -> impl Iterator<Item = &'static str> {
    config::settings(scope)
        .iter()
        .filter(|setting| !setting.internal)
        .map(|setting| setting.key)
}

/// Finds the kind of resource, such as `topic`, among the words.
fn kind_in(words: &[String]) -> Option<ResourceType> {
    words
        .iter()
        .find_map(|word| ResourceType::from_str(word, false).ok())
}

/// Returns the command line that is being typed. In the arguments of this process it follows `--`.
fn typed_words() -> Vec<String> {
    let words = env::args_os().map(|word| word.to_string_lossy().into_owned());
    bash::words().unwrap_or_else(|| words.skip_while(|word| word != "--").skip(1).collect())
}

/// A request for names. It is boxed, so that the code around it is compiled once.
type Lookup = fn(Cluster) -> Pin<Box<dyn Future<Output = Result<Vec<String>, Error>>>>;

/// Requests names from the cluster that the typed words name. Returns none after an error or the
/// timeout.
fn fetch_names(lookup: Lookup) -> Vec<String> {
    let words = typed_words();
    let Ok(runtime) = crate::runtime::current_thread() else {
        return Vec::new();
    };
    let names = runtime.block_on(async {
        let fetch = async {
            let cluster = named_in(&words).connect_within(TIMEOUT).await.ok()?;
            lookup(cluster).await.ok()
        };
        tokio::time::timeout(TIMEOUT, fetch).await
    });
    // Does not wait for a thread that still looks up a host name.
    runtime.shutdown_background();
    names.ok().flatten().unwrap_or_default()
}

/// Reads the options that name a cluster. The other words may be incomplete, so they are ignored.
fn named_in(words: &[String]) -> ClusterArguments {
    #[derive(Debug, Parser)]
    struct ClusterOnly {
        #[command(flatten)]
        cluster: ClusterArguments,
    }
    let mut kept = vec!["mainstem".to_owned()];
    let mut words = words.iter();

    while let Some(word) = words.next() {
        let name = word.split('=').next().unwrap_or_default();
        const LONG: [&str; 4] = [
            "--bootstrap-server",
            "--bootstrap-servers",
            "--brokers",
            "--profile",
        ];
        let takes_next = ["-b", "-X"].contains(&word.as_str()) || LONG.contains(&word.as_str());
        if takes_next {
            kept.extend([word.clone(), words.next().cloned().unwrap_or_default()]);
        } else if LONG.contains(&name) || ["-b", "-X"].iter().any(|short| word.starts_with(short)) {
            kept.push(word.clone());
        }
    }

    ClusterOnly::try_parse_from(kept)
        .map(|only| only.cluster)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_is_read_from_half_a_command() {
        for (line, expected) in [
            (
                "mainstem topic describe -b a:1 ",
                "bootstrap_server: Some(\"a:1\")",
            ),
            (
                "mainstem topic describe --bootstrap-server=a:1 or",
                "bootstrap_server: Some(\"a:1\")",
            ),
            (
                "mainstem consume --unknown --profile p -X a=b",
                "profile: Some(\"p\"), properties: [(\"a\", \"b\")]",
            ),
            (
                "mainstem consume -ba:1 or",
                "bootstrap_server: Some(\"a:1\")",
            ),
            (
                "mainstem topics ls --brokers a:1",
                "bootstrap_server: Some(\"a:1\")",
            ),
            ("mainstem consume -b", "bootstrap_server: Some(\"\")"),
            ("mainstem consume", "bootstrap_server: None"),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let found = format!("{:?}", named_in(&words));
            assert!(found.contains(expected), "{line}: {found}");
        }
    }

    #[test]
    fn the_kind_is_found_among_the_words() {
        for (line, kind) in [
            ("mainstem config set topic or", Some(ResourceType::Topic)),
            (
                "mainstem config -b h:1 describe client-metrics",
                Some(ResourceType::ClientMetrics),
            ),
            ("mainstem config describe", None),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(kind_in(&words), kind, "{line}");
        }
    }

    #[test]
    fn only_what_begins_so_is_offered() {
        let names = || ["orders", "other", "payments"].map(str::to_owned).to_vec();
        for (typed, count) in [
            ("", 3),
            ("o", 2),
            ("orders", 1),
            ("'or", 1),
            (r"or\der", 1),
            ("x", 0),
        ] {
            assert_eq!(
                candidates(names(), OsStr::new(typed)).len(),
                count,
                "{typed}"
            );
        }
    }
}
