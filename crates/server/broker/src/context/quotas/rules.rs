//! Pure: which quota applies to a client, and who shares it.
//!
//! Of the eight kinds of entity, the most specific one that has a value counts, for each type of
//! quota by itself:
//!
//! | order | entity | one quota for |
//! |---|---|---|
//! | 1, 2 | the user with the client id, or with the default client id | each pair of user and client id |
//! | 3 | the user | the user |
//! | 4, 5 | the default user with the client id, or with the default client id | each pair of user and client id |
//! | 6 | the default user | each user |
//! | 7, 8 | the client id, or the default client id | each client id |
//!
//! Sources: KIP-13 (bytes), KIP-55 (users), KIP-124 (request time), KIP-599 (mutations), KIP-612
//! (addresses).
use ::metadata::QuotaEntity;
use std::{collections::HashMap, net::IpAddr};

/// What a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum QuotaType {
    /// Bytes of produce requests in a second.
    Produce,
    /// Bytes of fetched records in a second.
    Fetch,
    /// Percent of the time of one thread.
    Request,
    /// Partitions that are created or deleted in a second.
    Mutation,
    /// New connections of an address in a second.
    Connection,
}

impl QuotaType {
    pub(crate) const ALL: [Self; 5] = [
        Self::Produce,
        Self::Fetch,
        Self::Request,
        Self::Mutation,
        Self::Connection,
    ];

    /// Returns the key in AlterClientQuotas.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::Mutation => "controller_mutation_rate",
            Self::Connection => "connection_creation_rate",
        }
    }
}

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client<'a> {
    pub user: &'a str,
    pub id: &'a str,
}

/// Those who share one quota. A part that is `None` does not tell them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Group<'a> {
    pub quota_type: QuotaType,
    pub user: Option<&'a str>,
    pub client_id: Option<&'a str>,
    pub address: Option<IpAddr>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Quota<'a> {
    pub group: Group<'a>,
    pub limit: f64,
}

/// All quotas of a cluster.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    clients: HashMap<QuotaType, ByUser>,
    /// `None` is the default.
    addresses: HashMap<Option<IpAddr>, f64>,
}

#[derive(Debug, Default)]
struct ByUser {
    named: HashMap<String, ByClientId>,
    default: ByClientId,
    /// Of entities without a user.
    absent: ByClientId,
}

#[derive(Debug, Default)]
struct ByClientId {
    named: HashMap<String, f64>,
    default: Option<f64>,
    /// Of the entity without a client id.
    absent: Option<f64>,
}

impl Rules {
    /// Adds one value. What the controller would not accept is left out.
    pub(crate) fn insert(&mut self, entity: &QuotaEntity, key: &str, limit: f64) {
        let quota_type = QuotaType::ALL
            .into_iter()
            .find(|quota_type| quota_type.key() == key);
        let Some(quota_type) = quota_type.filter(|_| limit > 0.0) else {
            return;
        };

        let part = |name: &str| {
            entity
                .parts()
                .iter()
                .find(|part| &*part.0 == name)
                .map(|part| part.1.as_deref())
        };

        if quota_type == QuotaType::Connection {
            let address =
                part("ip").and_then(|name| name.map(str::parse::<IpAddr>).transpose().ok());
            self.addresses.extend(
                address.map(|address| (address.map(|address| address.to_canonical()), limit)),
            );
            return;
        }

        let users = self.clients.entry(quota_type).or_default();
        let ids = match part("user") {
            Some(Some(user)) => users.named.entry(user.to_owned()).or_default(),
            Some(None) => &mut users.default,
            None => &mut users.absent,
        };
        match part("client-id") {
            Some(Some(id)) => drop(ids.named.insert(id.to_owned(), limit)),
            Some(None) => ids.default = Some(limit),
            None => ids.absent = Some(limit),
        }
    }

    /// Whether anybody has a quota of this type.
    pub(crate) fn has(&self, quota_type: QuotaType) -> bool {
        self.clients.contains_key(&quota_type)
            || quota_type == QuotaType::Connection && !self.addresses.is_empty()
    }

    pub(crate) fn of_client<'a>(
        &self,
        quota_type: QuotaType,
        client: Client<'a>,
    ) -> Option<Quota<'a>> {
        let users = self.clients.get(&quota_type)?;
        let quota = |user, client_id, limit| Quota {
            group: Group {
                quota_type,
                user,
                client_id,
                address: None,
            },
            limit,
        };

        let by_id = |ids: &ByClientId| ids.named.get(client.id).copied().or(ids.default);
        let by_user = |ids: &ByClientId| {
            let pair = by_id(ids).map(|limit| quota(Some(client.user), Some(client.id), limit));
            pair.or_else(|| Some(quota(Some(client.user), None, ids.absent?)))
        };
        let with_user = users
            .named
            .get(client.user)
            .and_then(by_user)
            .or_else(|| by_user(&users.default));
        with_user.or_else(|| Some(quota(None, Some(client.id), by_id(&users.absent)?)))
    }

    pub(crate) fn of_address(&self, address: IpAddr) -> Option<Quota<'static>> {
        let address = Some(address.to_canonical());
        let limit = *self
            .addresses
            .get(&address)
            .or_else(|| self.addresses.get(&None))?;
        Some(Quota {
            group: Group {
                quota_type: QuotaType::Connection,
                user: None,
                client_id: None,
                address,
            },
            limit,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::Text;

    /// `-` leaves a part out, and `*` is the default.
    fn entity(parts: &[(&'static str, &'static str)]) -> QuotaEntity {
        let parts = parts.iter().filter(|(_, name)| *name != "-");
        QuotaEntity::new(
            parts
                .map(|&(kind, name)| (Text::from(kind), (name != "*").then(|| name.into())))
                .collect(),
        )
    }

    #[test]
    fn each_entity_wins_over_all_less_specific_ones() {
        let pair = (Some("u"), Some("c"));
        let user = (Some("u"), None);
        let id = (None, Some("c"));
        let mut rules = Rules::default();
        let client = Client { user: "u", id: "c" };
        let mut limit = 0.0;
        rules.insert(&entity(&[("user", "other")]), "producer_byte_rate", 100.0);
        assert_eq!(rules.of_client(QuotaType::Produce, client), None);

        for (user_part, id_part, sharing) in [
            ("-", "*", id),
            ("-", "c", id),
            ("*", "-", user),
            ("*", "*", pair),
            ("*", "c", pair),
            ("u", "-", user),
            ("u", "*", pair),
            ("u", "c", pair),
        ] {
            limit += 1.0;
            rules.insert(
                &entity(&[("user", user_part), ("client-id", id_part)]),
                "producer_byte_rate",
                limit,
            );
            let quota = rules.of_client(QuotaType::Produce, client).unwrap();
            assert_eq!(
                (quota.limit, (quota.group.user, quota.group.client_id)),
                (limit, sharing)
            );
        }

        assert!(
            !rules.has(QuotaType::Fetch) && rules.of_client(QuotaType::Fetch, client).is_none()
        );
    }

    #[test]
    fn an_address_wins_over_the_default_in_both_of_its_forms() {
        let mut rules = Rules::default();
        rules.insert(&entity(&[("ip", "*")]), "connection_creation_rate", 1.0);
        rules.insert(
            &entity(&[("ip", "192.0.2.1")]),
            "connection_creation_rate",
            2.0,
        );
        let limit = |address: &str| rules.of_address(address.parse().unwrap()).unwrap().limit;
        assert_eq!(
            ["192.0.2.1", "::ffff:192.0.2.1", "192.0.2.2"].map(limit),
            [2.0, 2.0, 1.0]
        );
    }
}
