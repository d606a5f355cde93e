//! Pure: decides whether each parameter of a JDBC URL is obeyed, named as having no effect, or
//! refused.
//!
//! The names are those of pgjdbc, MySQL Connector/J, MariaDB Connector/J and Xerial's SQLite
//! driver. Their case does not count.

use super::address::Dialect;
use connect_api::config_def::{Policy, Verdict};

/// The parameters of a driver. Each text has names with spaces between them.
struct Parameters {
    obeyed: &'static str,
    /// With the reason.
    without_effect: &'static [(&'static str, &'static str)],
    /// With the values that ask for what happens anyway, and the reason.
    refused: &'static [(&'static str, &'static [&'static str], &'static str)],
}

const TUNING: &str = "it tunes Java's driver, which this connector does not use";
const TIMEOUT: &str = "`task.stall.timeout.ms` limits how long a statement may take";
const JAVA_CLASS: &str = "the connector cannot load Java classes; remove it";
const ELSEWHERE: &str =
    "the connector connects directly to the host, port and database before the `?`; remove it";
const AUTHENTICATION: &str =
    "the connector uses the password authentication that the server asks for; remove it";
const ONLY_FALSE: &str = "the connector behaves as with `false`; remove it";
const ONLY_TRUE: &str = "the connector behaves as with `true`; remove it";

const POSTGRES: Parameters = Parameters {
    obeyed: "ApplicationName channelBinding channel_binding connectTimeout currentSchema \
         loadBalanceHosts loginTimeout options readOnly ssl sslcert sslkey sslmode sslrootcert \
         targetServerType",
    without_effect: &[
        (
            "adaptiveFetch assumeMinServerVersion autosave binaryTransfer cleanupSavepoints \
             defaultRowFetchSize hostRecheckSeconds localSocketAddress loggerFile loggerLevel \
             preferQueryMode preparedStatementCacheQueries prepareThreshold protocolVersion \
             readOnlyMode receiveBufferSize reWriteBatchedInserts sendBufferSize sslNegotiation \
             sslResponseTimeout tcpKeepAlive tcpNoDelay",
            TUNING,
        ),
        ("queryTimeout socketTimeout", TIMEOUT),
        (
            "stringtype",
            "the server always reads a text as the type of its column",
        ),
        (
            "gsslib jaasApplicationName jaasLogin kerberosServerName sspiServiceClass useSpnego",
            "the connector has no Kerberos",
        ),
    ],
    refused: &[
        (
            "authenticationPluginClassName socketFactory socketFactoryArg sslfactoryarg \
             sslhostnameverifier sslpasswordcallback",
            &[],
            JAVA_CLASS,
        ),
        (
            "sslfactory",
            &["org.postgresql.ssl.LibPQFactory"],
            "the connector cannot load Java classes; use `sslmode` in its place",
        ),
        (
            "sslpassword",
            &[],
            "`sslkey` must be a file without encryption; remove it",
        ),
        (
            "ssl*",
            &[],
            "no such parameter for TLS exists; use `sslmode`, `sslrootcert`, `sslcert` and \
             `sslkey`",
        ),
        (
            "gssEncMode",
            &["disable", "allow", "prefer"],
            "the connector has no Kerberos; use `sslmode=verify-full`",
        ),
        ("requireAuth", &[], AUTHENTICATION),
        ("PGDBNAME PGHOST PGPORT replication service", &[], ELSEWHERE),
        (
            "convertBooleanToNumeric hideUnprivilegedObjects",
            &["false"],
            ONLY_FALSE,
        ),
        ("logServerErrorDetail", &["true"], ONLY_TRUE),
    ],
};

const MYSQL: Parameters = Parameters {
    obeyed: "connectTimeout disableSslHostnameVerification initSql require_ssl requireSSL serverSslCert \
         sessionVariables ssl sslCa sslMode ssl-mode sslaccept trustServerCertificate useSSL verifyServerCertificate \
         zeroDateTimeBehavior",
    without_effect: &[
        (
            "allowLoadLocalInfile allowLocalInfile allowMultiQueries autoReconnect \
             cachePrepStmts defaultFetchSize failOverReadOnly maxAllowedPacket maxReconnects \
             nullCatalogMeansCurrent nullDatabaseMeansCurrent prepStmtCacheSize \
             prepStmtCacheSqlLimit rewriteBatchedStatements tcpKeepAlive tcpNoDelay \
             useAffectedRows useBulkStmts useCompression useCursorFetch useServerPrepStmts",
            TUNING,
        ),
        ("socketTimeout", TIMEOUT),
        (
            "characterEncoding characterSetResults useUnicode",
            "the connector always asks for UTF-8",
        ),
        (
            "connectionTimeZone preserveInstants serverTimezone useJDBCCompliantTimezoneShift \
             useLegacyDatetimeCode useTimezone",
            "the setting `db.timezone` is the time zone in which times are read and written",
        ),
        ("tinyInt1isBit", "`TINYINT(1)` is always INT8"),
        ("createDatabaseIfNotExist", "the database must exist"),
    ],
    refused: &[
        (
            "connectionLifecycleInterceptors credentialType propertiesTransform \
             queryInterceptors socketFactory tlsSocketType",
            &[],
            JAVA_CLASS,
        ),
        (
            "trustCertificateKeyStoreUrl trustCertificateKeyStorePassword \
             trustCertificateKeyStoreType trustStore trustStorePassword trustStoreType",
            &[],
            "the connector reads no trust stores; name a PEM file in `serverSslCert`",
        ),
        (
            "clientCertificateKeyStoreUrl clientCertificateKeyStorePassword \
             clientCertificateKeyStoreType keyPassword keyStore keyStorePassword keyStoreType",
            &[],
            "the connector has no client certificates for this database; remove it",
        ),
        (
            "enabledSslProtocolSuites enabledTLSProtocols tlsVersions",
            &[
                "TLSv1.2",
                "TLSv1.2,TLSv1.3",
                "TLSv1.3,TLSv1.2",
                "TLSv1,TLSv1.1,TLSv1.2",
            ],
            "the connector uses TLS 1.2 or 1.3; remove it",
        ),
        (
            "enabledSslCipherSuites tlsCiphersuites",
            &[],
            "the cipher suites cannot be chosen; remove it",
        ),
        (
            "ssl*",
            &[],
            "no such parameter for TLS exists; use `sslMode` and `serverSslCert`",
        ),
        (
            "authenticationPlugins defaultAuthenticationPlugin disabledAuthenticationPlugins \
             password1 password2 password3 restrictedAuth serverRsaPublicKeyFile",
            &[],
            AUTHENTICATION,
        ),
        (
            "database dbname host localSocket pipe port socksProxyHost",
            &[],
            ELSEWHERE,
        ),
        (
            "connectionCollation maxRows transactionIsolation",
            &[],
            "the connector does not set it; use `sessionVariables` in its place",
        ),
        (
            "timezone",
            &["disable", "UTC"],
            "set `time_zone` in `sessionVariables` in its place",
        ),
        (
            "blobsAreStrings dnsSrv forceConnectionTimeZoneToSession functionsNeverReturnBlobs \
             noDatetimeStringSync padCharsWithSpace paranoid transformedBitIsBoolean \
             useOldAliasMetadataBehavior",
            &["false"],
            ONLY_FALSE,
        ),
        (
            "allowPublicKeyRetrieval autocommit fallbackToSystemTrustStore \
             jdbcCompliantTruncation sendFractionalSeconds yearIsDateType",
            &["true"],
            ONLY_TRUE,
        ),
    ],
};

const SQLITE: Parameters = Parameters {
    obeyed: "busy_timeout foreign_keys query_only",
    without_effect: &[(
        "cache cache_size journal_mode locking_mode page_size shared_cache synchronous \
         temp_store transaction_mode",
        "SQLite's defaults apply, and what is stored in the file",
    )],
    refused: &[
        (
            "cipher hexkey_mode key password",
            &[],
            "the connector cannot open encrypted files; remove it",
        ),
        (
            "date_class date_precision date_string_format",
            &[],
            "the form of dates cannot be chosen; remove it",
        ),
        (
            "immutable mode open_mode",
            &["rw", "rwc"],
            "the file is opened for writing; use `query_only=true` in its place",
        ),
        (
            "case_sensitive_like recursive_triggers secure_delete",
            &["false"],
            ONLY_FALSE,
        ),
    ],
};

impl Parameters {
    fn of(dialect: Dialect) -> &'static Self {
        match dialect {
            Dialect::Postgres => &POSTGRES,
            Dialect::Mysql => &MYSQL,
            Dialect::Sqlite => &SQLITE,
        }
    }

    fn names(&self) -> impl Iterator<Item = &'static str> {
        let named = self.without_effect.iter().map(|(names, _)| *names);
        let refused = self.refused.iter().map(|(names, ..)| *names);
        [self.obeyed]
            .into_iter()
            .chain(named)
            .chain(refused)
            .flat_map(str::split_whitespace)
    }

    fn policy(&self) -> Policy {
        let mut policy = Policy::new().obey(self.obeyed.split_whitespace());
        for (names, reason) in self.without_effect {
            policy = policy.without_effect(names.split_whitespace(), reason);
        }
        for (names, allowed, reason) in self.refused {
            policy = names.split_whitespace().fold(policy, |policy, name| {
                policy.refuse_unless(name, allowed, reason)
            });
        }
        policy
    }
}

/// Returns the name of a parameter as its driver spells it. `None` if it is unknown.
pub(crate) fn spelling(dialect: Dialect, name: &str) -> Option<&'static str> {
    Parameters::of(dialect)
        .names()
        .find(|known| known.eq_ignore_ascii_case(name))
}

/// Judges one parameter.
pub(crate) fn judge(dialect: Dialect, name: &str, value: &str) -> Verdict {
    let policy = Parameters::of(dialect).policy();
    let name = spelling(dialect, name).unwrap_or(name);
    policy.judge(name, value)
}

/// Judges a parameter that is given as the connector's setting `key`.
pub(crate) fn judge_setting(dialect: Dialect, key: &str, name: &str, value: &str) -> Verdict {
    let mut verdict = judge(dialect, name, value);
    match &mut verdict {
        Verdict::Obeyed => {}
        Verdict::NoEffect(notice) => notice.key = key.to_owned(),
        Verdict::Refused(refusal) => refusal.key = key.to_owned(),
    }
    verdict
}

/// Returns the reference of a driver's parameters.
#[cfg(test)]
pub(crate) fn to_markdown(dialect: Dialect) -> String {
    let parameters = Parameters::of(dialect);
    let obeyed: Vec<_> = parameters
        .obeyed
        .split_whitespace()
        .map(|name| format!("`{name}`"))
        .collect();
    let definition = connect_api::config_def::ConfigDef::new().with_policy(parameters.policy());
    format!(
        "Obeyed: {}.\n\n{}",
        obeyed.join(", "),
        definition.to_markdown(&parameters.names().collect::<Vec<_>>())
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_obeyed_parameter_is_read_by_its_driver() {
        let postgres = [
            include_str!("driver/postgres.rs"),
            include_str!("driver/postgres/login.rs"),
        ]
        .concat();
        let mysql = [
            include_str!("driver/mysql/login.rs"),
            include_str!("driver/mysql/columns.rs"),
        ]
        .concat();

        for (parameters, code) in [
            (POSTGRES, &*postgres),
            (MYSQL, &*mysql),
            (SQLITE, include_str!("driver/sqlite.rs")),
        ] {
            for name in parameters.obeyed.split_whitespace() {
                assert!(code.contains(&format!("\"{name}\"")), "{name}");
            }
        }
    }
}
