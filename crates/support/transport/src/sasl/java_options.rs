//! The system properties that start scripts would pass to Java. They name the JAAS file, and the
//! values of its placeholders.
use std::env;

/// The variables that Java reads by itself, before its command line.
const OF_JAVA: [&str; 2] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"];
/// Those of `ksql-run-class` and `kafka-run-class.sh`, in the order in which they reach the command
/// line.
const OF_KSQL: [&str; 5] = [
    "KSQL_HEAP_OPTS",
    "KSQL_JVM_PERFORMANCE_OPTS",
    "KSQL_JMX_OPTS",
    "KSQL_LOG4J_OPTS",
    "KSQL_OPTS",
];
const OF_KAFKA: [&str; 7] = [
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
];

/// Options for Java, such as `-Xmx1g -Dname=value`. Of two values for one property, the last one
/// counts. `Debug` shows none of them.
#[derive(Clone, Default)]
pub struct JavaOptions(String);

impl JavaOptions {
    /// Takes options with white space between them.
    pub fn new(options: impl Into<String>) -> Self {
        Self(options.into())
    }

    /// Returns the options that Kafka's scripts would take from the environment.
    pub fn of_kafka() -> Self {
        Self::of(&[&OF_JAVA, &OF_KAFKA], |name| env::var(name).ok())
    }

    /// Returns the options that the scripts of Kafka or ksqlDB would take from the environment.
    pub fn of_kafka_or_ksql() -> Self {
        Self::of(&[&OF_JAVA, &OF_KSQL, &OF_KAFKA], |name| env::var(name).ok())
    }

    fn of(variables: &[&[&str]], value: impl Fn(&str) -> Option<String>) -> Self {
        Self(
            variables
                .concat()
                .into_iter()
                .filter_map(value)
                .collect::<Vec<_>>()
                .join(" "),
        )
    }

    /// Returns the value of `-DNAME=VALUE`.
    pub fn property(&self, name: &str) -> Option<&str> {
        let mut options = self.0.split_whitespace().rev();
        options.find_map(|option| {
            option
                .strip_prefix("-D")?
                .strip_prefix(name)?
                .strip_prefix('=')
        })
    }

    /// Returns the path of the JAAS file.
    pub fn jaas_file(&self) -> Option<&str> {
        // A second `=` tells Java to read no other file.
        let path = self
            .property("java.security.auth.login.config")?
            .trim_start_matches('=');
        host::fs::from_uri_path(path.trim_matches(['"', '\'']).trim_start_matches("file:")).to_str()
    }
}

impl std::fmt::Debug for JavaOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JavaOptions").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each variable names a JAAS file.
    #[track_caller]
    fn check(environment: &[(&str, &str)], expected: Option<&str>) {
        let value = |name: &str| {
            let (_, path) = environment.iter().find(|(known, _)| *known == name)?;
            Some(format!(
                "-Xmx1g -Djava.security.auth.login.config={path}\n-Da=b"
            ))
        };
        assert_eq!(
            JavaOptions::of(&[&OF_JAVA, &OF_KSQL, &OF_KAFKA], value).jaas_file(),
            expected
        );
    }

    #[test]
    fn the_jaas_file_is_the_one_that_java_would_get() {
        check(&[("KAFKA_HEAP_OPTS", "/a")], Some("/a"));
        check(
            &[("KAFKA_OPTS", "/b"), ("KAFKA_HEAP_OPTS", "/a")],
            Some("/b"),
        );
        check(
            &[("KSQL_OPTS", "/b"), ("JAVA_TOOL_OPTIONS", "/a")],
            Some("/b"),
        );
        check(&[("KAFKA_JMX_OPTS", "=file:/a")], Some("/a"));
        check(&[("EXTRA_ARGS", "'/a'")], Some("/a"));
        check(&[("OTHER_OPTS", "/a")], None);
    }
}
