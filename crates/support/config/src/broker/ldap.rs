//! The directory that has users and groups. The settings `ldap.*` have Confluent's names.

use crate::{Scope, config};
use std::time::Duration;

config! {
    /// How one listener finds users and groups with LDAP.
    #[non_exhaustive]
    pub struct LdapConfig: Scope::Broker {
        /// Attribute of a group that has the distinguished names or the names of its members.
        "ldap.group.member.attribute" => ldap_group_member_attribute: String = "member".to_owned();
        /// Attribute that has the name of a group.
        "ldap.group.name.attribute" => ldap_group_name_attribute: String = "cn".to_owned();
        /// Regular expression whose first group takes the name from `ldap.group.name.attribute`.
        "ldap.group.name.attribute.pattern" =>
            ldap_group_name_attribute_pattern: String = String::new();
        /// Object class of groups.
        "ldap.group.object.class" => ldap_group_object_class: String = "groupOfNames".to_owned();
        /// Entry below which groups are searched. If it is empty, none are.
        "ldap.group.search.base" => ldap_group_search_base: String = "ou=groups".to_owned();
        /// LDAP filter that groups must also match.
        "ldap.group.search.filter" => ldap_group_search_filter: String = String::new();
        /// Where groups are searched: 0 for the base, 1 for its children, 2 for its whole subtree.
        "ldap.group.search.scope" => ldap_group_search_scope: i32 = 1;
        /// `ldaps://` or `ldap://` URLs of the directory's servers, with spaces between them.
        "ldap.java.naming.provider.url" => ldap_java_naming_provider_url: String = String::new();
        /// How the broker logs in for its searches: `simple` or `none`.
        "ldap.java.naming.security.authentication" =>
            ldap_java_naming_security_authentication: String = "simple".to_owned();
        /// Password of `ldap.java.naming.security.principal`.
        "ldap.java.naming.security.credentials" =>
            ldap_java_naming_security_credentials: Option<String> = None, PASSWORD;
        /// Distinguished name with which the broker searches. If it is empty, searches are
        /// anonymous.
        "ldap.java.naming.security.principal" =>
            ldap_java_naming_security_principal: String = String::new();
        /// With `SSL`, URLs with `ldap://` count as `ldaps://`.
        "ldap.java.naming.security.protocol" =>
            ldap_java_naming_security_protocol: String = String::new();
        /// How long a broker remembers a login and its groups.
        "ldap.refresh.interval.ms" => ldap_refresh_interval_ms: Duration = Duration::from_secs(60);
        /// `GROUPS` searches the groups that list the user. `USERS` reads
        /// `ldap.user.memberof.attribute`.
        "ldap.search.mode" => ldap_search_mode: String = "GROUPS".to_owned();
        /// File with the issuers of the directory's certificates. If it is empty, those of the
        /// operating system count.
        "ldap.ssl.truststore.location" => ldap_ssl_truststore_location: String = String::new();
        /// Password of `ldap.ssl.truststore.location`.
        "ldap.ssl.truststore.password" =>
            ldap_ssl_truststore_password: Option<String> = None, PASSWORD;
        /// Attribute of a user that lists the user's groups.
        "ldap.user.memberof.attribute" =>
            ldap_user_memberof_attribute: String = "memberof".to_owned();
        /// Regular expression whose first group takes a name from `ldap.user.memberof.attribute`.
        "ldap.user.memberof.attribute.pattern" =>
            ldap_user_memberof_attribute_pattern: String = String::new();
        /// Attribute that has the name of a user. In Active Directory, it is `sAMAccountName`.
        "ldap.user.name.attribute" => ldap_user_name_attribute: String = "uid".to_owned();
        /// Object class of users.
        "ldap.user.object.class" => ldap_user_object_class: String = "person".to_owned();
        /// Entry below which users are searched.
        "ldap.user.search.base" => ldap_user_search_base: String = "ou=users".to_owned();
        /// LDAP filter that users must also match.
        "ldap.user.search.filter" => ldap_user_search_filter: String = String::new();
        /// Where users are searched: 0 for the base, 1 for its children, 2 for its whole subtree.
        "ldap.user.search.scope" => ldap_user_search_scope: i32 = 1;
        /// SASL mechanisms that ask the directory: `PLAIN` for passwords and groups, `GSSAPI` for
        /// groups.
        "mainstem.ldap.mechanisms" => mainstem_ldap_mechanisms: Vec<String> = Vec::new();
        /// How old a remembered login may be while no server of the directory responds.
        "mainstem.ldap.outage.grace.ms" =>
            mainstem_ldap_outage_grace_ms: Duration = Duration::from_secs(3600);
        /// Whether connections to `ldap://` URLs are encrypted with StartTLS. Without it, passwords
        /// cross the network readably.
        "mainstem.ldap.starttls.enable" => mainstem_ldap_starttls_enable: bool = true;
        /// How long one server of the directory may take for a login.
        "mainstem.ldap.timeout.ms" =>
            mainstem_ldap_timeout_ms: Duration = Duration::from_secs(3), at_least(1);
    }
}
