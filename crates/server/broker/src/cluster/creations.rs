//! Creations of topics that a client asks for again because it has not heard the answer to the
//! first request.
//!
//! A client that gave up waiting sends the same request once more. By then the topics may be there,
//! and to be told that they exist already would mean that somebody else made them. So the same
//! request of the same client gets the first one's answer, as long as that was not given: while it
//! is worked on, and for a minute after it ended without an answer.
use ::metadata::controller::NewTopic;
use parking_lot::Mutex;
use protocol::create_topics::response::CreatableTopicResult;
use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};
use wire::Text;

/// How long a client may take to ask again.
const REMEMBERED: Duration = Duration::from_secs(60);

/// Who asks. Its connections come and go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Client {
    pub id: Text,
    pub address: IpAddr,
}

#[derive(Debug, Default)]
pub(crate) struct Creations {
    by_name: Mutex<HashMap<Text, Creation>>,
    hasher: RandomState,
}

#[derive(Debug)]
struct Creation {
    client: Client,
    /// A hash of the request. Its texts would keep the whole request.
    wanted: u64,
    made: CreatedTopic,
    /// Requests that are worked on.
    waiting: usize,
    /// When it is forgotten, if no request waits.
    until: Instant,
}

impl Creation {
    /// Whether the topic is made, or may still be: whoever makes it has a share of `made`.
    fn is_of_use(&self) -> bool {
        self.made.get().is_some() || Arc::strong_count(&self.made) > 1
    }
}

/// The topic, once it is made.
pub(crate) type CreatedTopic = Arc<OnceLock<CreatableTopicResult>>;

/// A request that is worked on.
#[derive(Debug)]
pub(crate) struct Attempt<'a> {
    creations: &'a Creations,
    made: HashMap<Text, CreatedTopic>,
    answered: bool,
}

impl Creations {
    pub(crate) fn begin(&self, client: &Client, topics: &[NewTopic]) -> Attempt<'_> {
        let now = Instant::now();
        let mut by_name = self.by_name.lock();
        by_name.retain(|_, creation| {
            creation.waiting > 0 || creation.until > now && creation.is_of_use()
        });

        let mut made = HashMap::with_capacity(topics.len());
        for topic in topics {
            let name = topic.name.detached();
            if made.contains_key(&name) {
                continue;
            }

            let wanted = self.hasher.hash_one(topic);
            let of_topic = match by_name.get_mut(&name) {
                Some(known) if known.client == *client && known.wanted == wanted => {
                    known.waiting += 1;
                    known.made.clone()
                }
                // Somebody else's comes first.
                Some(_) => continue,
                None => {
                    let client = client.clone();
                    let of_topic = CreatedTopic::default();
                    let creation = Creation {
                        client,
                        wanted,
                        made: of_topic.clone(),
                        waiting: 1,
                        until: now,
                    };
                    by_name.insert(name.clone(), creation);
                    of_topic
                }
            };
            made.insert(name, of_topic);
        }

        Attempt {
            creations: self,
            made,
            answered: false,
        }
    }
}

impl Attempt<'_> {
    /// By name, for whoever makes the topics to fill in.
    pub(crate) fn made(&self) -> HashMap<Text, CreatedTopic> {
        self.made.clone()
    }

    /// The topic of this name, if it was made for this request.
    pub(crate) fn made_before(&self, name: &Text) -> Option<&CreatableTopicResult> {
        self.made.get(name)?.get()
    }

    /// The client is told what became of it.
    pub(crate) fn answer(mut self) {
        self.answered = true;
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let mut by_name = self.creations.by_name.lock();
        for (name, made) in &self.made {
            let Some(creation) = by_name
                .get_mut(name)
                .filter(|creation| Arc::ptr_eq(&creation.made, made))
            else {
                continue;
            };
            creation.waiting -= 1;
            if !self.answered {
                creation.until = Instant::now() + REMEMBERED;
            } else if creation.waiting == 0 {
                by_name.remove(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn client(id: &'static str) -> Client {
        Client {
            id: Text::from(id),
            address: [127, 0, 0, 1].into(),
        }
    }

    fn topic(partitions: i32) -> NewTopic {
        NewTopic {
            name: Text::from("t"),
            partitions,
            ..NewTopic::default()
        }
    }

    #[test]
    fn no_request_is_kept() {
        let request = Bytes::from(b"tkeyvalue".to_vec());
        let text = |range| Text::from_utf8(request.slice(range)).unwrap();
        let configs = vec![(text(1..4), Some(text(4..9)))];
        let creations = Creations::default();
        drop(creations.begin(
            &client("a"),
            &[NewTopic {
                name: text(0..1),
                configs,
                ..topic(1)
            }],
        ));
        assert_eq!(creations.by_name.lock().len(), 1);
        assert!(request.is_unique());
    }

    #[test]
    fn what_came_to_nothing_is_forgotten() {
        let creations = Creations::default();
        drop(creations.begin(&client("a"), &[topic(1)]));
        creations.begin(&client("a"), &[]).answer();
        assert!(creations.by_name.lock().is_empty());
    }

    #[test]
    fn a_wish_is_known_again_until_it_is_answered() {
        let creations = Creations::default();
        let name = Text::from("t");
        let created = CreatableTopicResult {
            num_partitions: 3,
            ..Default::default()
        };
        // Whether another request finds what the first one made.
        let finds = |client: &Client, partitions| {
            let attempt = creations.begin(client, &[topic(partitions)]);
            let found = attempt.made_before(&name).is_some();
            attempt.answer();
            found
        };
        let first = creations.begin(&client("a"), &[topic(3)]);
        assert!(!finds(&client("a"), 3), "nothing is made yet");
        first.made()[&name].set(created.clone()).unwrap();
        assert!(finds(&client("a"), 3));
        first.answer();
        assert!(!finds(&client("a"), 3), "it was answered");

        // The connection went away, or the time was up.
        let unheard = creations.begin(&client("a"), &[topic(3)]);
        unheard.made()[&name].set(created.clone()).unwrap();
        drop(unheard);
        assert!(finds(&client("a"), 3));
        assert!(!finds(&client("a"), 3), "it was answered now");
        for (other, partitions) in [("b", 3), ("a", 4)] {
            let unheard = creations.begin(&client("a"), &[topic(3)]);
            unheard.made()[&name].set(created.clone()).unwrap();
            assert!(!finds(&client(other), partitions), "{other} {partitions}");
            drop(unheard);
            assert!(
                finds(&client("a"), 3),
                "the other request does not take its place"
            );
        }
    }
}
