//! Pure: writes the searches for a user and its groups, and reads the names from their results.
use config::LdapConfig;
use java::regex::Pattern;
use ldap3::{Scope, SearchEntry, ldap_escape, parse_filter};

#[derive(Clone)]
pub(super) struct Search {
    pub base: String,
    pub scope: Scope,
    pub filter: String,
    pub attributes: Vec<String>,
}

pub(super) struct Searches {
    users: Search,
    name_attribute: String,
    /// `None` if groups are not searched.
    groups: Option<Search>,
    member_attribute: String,
    /// Has the names of groups, in their own entries or in that of the user.
    group_attribute: String,
    group_pattern: Option<Pattern>,
}

impl Searches {
    pub(super) fn new(config: &LdapConfig) -> Result<Self, String> {
        let mut users = Search {
            base: config.ldap_user_search_base.clone(),
            scope: scope("user", config.ldap_user_search_scope)?,
            filter: filter(
                &config.ldap_user_object_class,
                &config.ldap_user_search_filter,
            ),
            attributes: vec![config.ldap_user_name_attribute.clone()],
        };
        let groups = Search {
            base: config.ldap_group_search_base.clone(),
            scope: scope("group", config.ldap_group_search_scope)?,
            filter: filter(
                &config.ldap_group_object_class,
                &config.ldap_group_search_filter,
            ),
            attributes: vec![config.ldap_group_name_attribute.clone()],
        };
        users.check("user", &config.ldap_user_name_attribute)?;
        groups.check("group", &config.ldap_group_member_attribute)?;

        let (groups, attribute, pattern) = match &*config.ldap_search_mode.to_ascii_uppercase() {
            "GROUPS" if groups.base.is_empty() => (None, "", ""),
            "GROUPS" => (
                Some(groups),
                &*config.ldap_group_name_attribute,
                &*config.ldap_group_name_attribute_pattern,
            ),
            "USERS" => {
                let attribute = &*config.ldap_user_memberof_attribute;
                users.attributes.push(attribute.to_owned());
                (
                    None,
                    attribute,
                    &*config.ldap_user_memberof_attribute_pattern,
                )
            }
            other => {
                return Err(format!(
                    "`ldap.search.mode` cannot be `{other}`: expected GROUPS or USERS"
                ));
            }
        };

        Ok(Self {
            users,
            name_attribute: config.ldap_user_name_attribute.clone(),
            groups,
            member_attribute: config.ldap_group_member_attribute.clone(),
            group_attribute: attribute.to_owned(),
            group_pattern: (!pattern.is_empty())
                .then(|| name_pattern(pattern))
                .transpose()?,
        })
    }

    pub(super) fn for_user(&self, name: &str) -> Search {
        self.users.with_any(&self.name_attribute, &[name])
    }

    /// A `groupOfNames` lists distinguished names, and a `posixGroup` lists names.
    pub(super) fn for_groups(&self, user: &SearchEntry, name: &str) -> Option<Search> {
        Some(
            self.groups
                .as_ref()?
                .with_any(&self.member_attribute, &[&user.dn, name]),
        )
    }

    /// A directory ignores case and spaces, and ACLs do not. With the name as it was typed, or with
    /// an alias, a user could escape a denial.
    pub(super) fn name_of<'a>(&self, user: &'a SearchEntry) -> Result<&'a str, String> {
        values(user, &self.name_attribute)
            .iter()
            .min()
            .map(String::as_str)
            .ok_or_else(|| format!("the entry does not show its `{}`", self.name_attribute))
    }

    /// Fails rather than return only some, because an ACL can deny a group.
    pub(super) fn group_names(&self, entries: &[SearchEntry]) -> Result<Vec<String>, String> {
        let mut attributes = entries.iter().flat_map(|entry| entry.attrs.keys());
        if attributes.any(|name| name.contains(";range=")) {
            return Err("the directory lists only some of the user's groups".to_owned());
        }

        let mut names = Vec::new();
        for value in entries
            .iter()
            .flat_map(|entry| values(entry, &self.group_attribute))
        {
            let name = match &self.group_pattern {
                Some(pattern) => pattern
                    .find(value)
                    .map_err(|error| error.to_string())?
                    .and_then(|it| it.group(1)),
                None => Some(value.as_str()),
            };
            names.extend(name.map(str::to_owned));
        }
        Ok(names)
    }
}

impl Search {
    /// Narrows it to the entries whose attribute has one of these values.
    fn with_any(&self, attribute: &str, values: &[&str]) -> Self {
        let terms: Vec<_> = values
            .iter()
            .map(|value| format!("({attribute}={})", ldap_escape(*value)))
            .collect();
        Self {
            filter: format!("(&{}(|{}))", self.filter, terms.concat()),
            ..self.clone()
        }
    }

    fn check(&self, kind: &str, attribute: &str) -> Result<(), String> {
        let example = self.with_any(attribute, &["NAME"]).filter;
        parse_filter(&example).map(drop).map_err(|_| {
            format!("the settings `ldap.{kind}.*` give the invalid filter `{example}`")
        })
    }
}

fn filter(object_class: &str, more: &str) -> String {
    if more.is_empty() || more.starts_with('(') {
        format!("(objectClass={object_class}){more}")
    } else {
        format!("(objectClass={object_class})({more})")
    }
}

fn scope(kind: &str, number: i32) -> Result<Scope, String> {
    match number {
        0 => Ok(Scope::Base),
        1 => Ok(Scope::OneLevel),
        2 => Ok(Scope::Subtree),
        _ => Err(format!(
            "`ldap.{kind}.search.scope` cannot be {number}: expected 0, 1 or 2"
        )),
    }
}

/// Servers differ in whether they write `CN=` or `cn=`.
fn name_pattern(source: &str) -> Result<Pattern, String> {
    let pattern = Pattern::new(&format!("(?i)^(?:{source})$")).ok();
    pattern
        .filter(|pattern| pattern.group_count() > 0)
        .ok_or_else(|| {
            format!("the LDAP pattern `{source}` must be a regular expression with a group")
        })
}

fn values<'a>(entry: &'a SearchEntry, attribute: &str) -> &'a [String] {
    let found = entry
        .attrs
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(attribute));
    found
        .map(|(_, values)| values.as_slice())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_text_in_a_filter() {
        let search = Searches::new(&LdapConfig::default())
            .unwrap()
            .for_user(r"*)(a=\");
        assert_eq!(
            search.filter,
            r"(&(objectClass=person)(|(uid=\2a\29\28a=\5c)))"
        );
    }

    #[test]
    fn active_directory_must_list_all_groups() {
        let mut config = LdapConfig::default();
        config.ldap_search_mode = "USERS".to_owned();
        config.ldap_user_memberof_attribute_pattern = "cn=(.*),ou=teams".to_owned();
        let searches = Searches::new(&config).unwrap();

        let groups_in = |attribute: &str| {
            let values = ["CN=Shop,OU=Teams", "CN=Pay,OU=Teams,OU=Other"].map(str::to_owned);
            searches.group_names(&[SearchEntry {
                dn: String::new(),
                attrs: [(attribute.to_owned(), values.to_vec())].into(),
                bin_attrs: Default::default(),
            }])
        };
        assert_eq!(groups_in("memberOf").unwrap(), ["Shop"]);
        assert!(groups_in("memberOf;range=0-1499").is_err());
    }
}
