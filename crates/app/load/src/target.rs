//! Prepares the topic and the stream. It changes nothing before all questions are answered.

use crate::{
    Error, Observer, Options, Plan, Result, Source,
    history::{History, Mark, Namesake},
    options::{Existing, is_name},
};
use client::{
    Admin, Cluster, ErrorCode, OnUnknownTopic,
    admin::{
        AclOperation, CreateOptions, DescribeConfigsOptions, DescribeTopicsOptions, NewTopic,
        Resource,
    },
};
use ksql_plan::text::quoted;
use serde_json::{Value, json};
use std::fmt;
use terminal::counted;
use tokio::runtime::Handle;

const APPEND: (&str, &str) = ("append", "add all rows of this file");
const REPLACE: (&str, &str) = ("replace", "delete what was loaded before");

/// Sends a body to `/ksql` with the person's rights, and returns that of the response.
pub type SqlServer<'a> = &'a dyn Fn(String) -> Result<Vec<u8>>;

/// Where files are loaded to.
pub struct Target<'a> {
    /// It must have threads of its own, because a load blocks.
    pub runtime: Handle,
    /// Gets the topic.
    pub cluster: Cluster,
    /// Gets the stream. With `None`, only the topic is written.
    pub sql: Option<SqlServer<'a>>,
}

impl fmt::Debug for Target<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Target")
    }
}

/// What the topic has before a load.
pub(crate) struct Contents {
    pub records: u64,
    /// The mark up to which it has the file.
    pub loaded: Option<Mark>,
}

impl Target<'_> {
    /// Chooses the exact name of a file, if the user may not use the default name. That has `_` for
    /// each `-`, so it lies outside a team's prefix such as `shop-`.
    pub fn fit_name(&self, source: &Source, options: &mut Options) {
        let stem = source.stem_and_ending().0;
        let default = options.name_for(source);
        let is_default =
            options.name.is_none() && options.sheet.is_none() && options.schema.is_none();
        if !is_default || stem == default || !is_name(stem) {
            return;
        }

        // It only asks for a right, so the audit log must not show a denial.
        let mut config = self.cluster.config().clone();
        config.client_id = telemetry::audit::RIGHTS_CLIENT_ID.to_owned();
        let look_up = Box::pin(async {
            let cluster = Cluster::connect(config).await?;
            cluster.fresh_topic(&default, OnUnknownTopic::Fail).await
        });
        let code = self
            .runtime
            .block_on(look_up)
            .err()
            .and_then(|it| it.code());
        if code == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) {
            options.name = Some(stem.to_owned());
        }
    }

    /// Adapts a plan to the topic and the stream that it will add to, if they exist. A failure of a
    /// server is left for the start of the load, which asks it again.
    pub fn fit_existing(&self, plan: &mut Plan, observer: &mut dyn Observer) -> Result<()> {
        if plan.options.existing == Some(Existing::Replace) {
            return Ok(());
        }

        plan.notes
            .extend(self.runtime.block_on(self.retention_note(&plan.name)));
        let Ok(Some(description)) = self.describe_stream(plan) else {
            return Ok(());
        };

        let types = plan.types_hidden_by_odd_cells(&description);
        if plan.options.keeps_odd_rows() && !types.is_empty() {
            plan.options.types.extend(types.iter().cloned());
            plan.columns = Plan::new(&plan.source, &plan.options, observer)?.columns;

            // No person has named these types, so `007` is an odd cell, and does not become 7.
            for column in &mut plan.columns {
                column.is_named &= types.iter().all(|(field, _)| *field != column.field);
            }
        }
        plan.adopt_text_columns(&description);
        Ok(())
    }

    /// A topic that somebody else has created usually deletes its records after a week.
    async fn retention_note(&self, topic: &str) -> Option<String> {
        self.cluster
            .fresh_topic(topic, OnUnknownTopic::Fail)
            .await
            .ok()?;

        // A refused request for the settings would be a denial in the audit trail.
        let admin = Admin::new(&self.cluster);
        let options = DescribeTopicsOptions {
            authorized_operations: true,
            ..DescribeTopicsOptions::default()
        };
        let described = admin.describe_topics(&[topic.into()], options).await;
        let rights = described
            .only()
            .ok()?
            .authorized_operations
            .unwrap_or_default();
        if !rights.is_empty() && !rights.contains(&AclOperation::DescribeConfigs) {
            return None;
        }

        let resource = [Resource::Topic(topic.to_owned())];
        let described = admin
            .describe_configs(&resource, &DescribeConfigsOptions::default())
            .await;
        let settings = described.only().ok()?;
        let value_of = |name: &str| settings.iter().find(|it| it.name == name)?.value.as_deref();

        value_of("cleanup.policy").filter(|policy| policy.contains("delete"))?;
        ["retention.ms", "retention.bytes"].into_iter().find_map(|name| {
            let limit = value_of(name).filter(|limit| !limit.starts_with('-'))?;
            Some(format!("the topic {topic} will delete old rows ({name}={limit}); to keep them, set it to -1"))
        })
    }

    pub(crate) fn prepare(&self, plan: &Plan, observer: &mut dyn Observer) -> Result<Contents> {
        let mut stream = self.describe_stream(plan)?;
        let mut history = self.history(&plan.name)?;
        if plan.options.existing == Some(Existing::Replace) {
            self.remove(plan, stream.take().is_some(), history.take().as_ref())?;
        }

        let loaded = match &history {
            Some(history) => history.loaded_part(plan, observer)?,
            None => None,
        };
        if let Some(conflict) = stream
            .as_ref()
            .and_then(|stream| plan.conflict_with(stream))
        {
            return Err(Error::question(
                format!(
                    "the stream {} {conflict}, so this file needs another --name or a new start; \
                     in a table, later files can change the columns",
                    plan.name
                ),
                "existing",
                &[REPLACE],
            ));
        }
        if let (Some(history @ History { records: 1.., .. }), None, None) =
            (&history, loaded, plan.options.existing)
        {
            check_addition(plan, history, observer)?;
        }

        if history.is_none() {
            self.create_topic(&plan.name)?;
        }
        if stream.is_none() {
            self.execute(&plan.declaration())?;
        }
        Ok(Contents {
            records: history.map_or(0, |it| it.records),
            loaded,
        })
    }

    /// Returns `None` if there is no such topic.
    fn history(&self, topic: &str) -> Result<Option<History>> {
        match self
            .runtime
            .block_on(self.cluster.fresh_topic(topic, OnUnknownTopic::Fail))
        {
            Err(client::Error::UnknownTopic(_)) => Ok(None),
            Err(error) => Err(error.into()),
            Ok(_) => self
                .runtime
                .block_on(History::read(&self.cluster, topic))
                .map(Some),
        }
    }

    /// One partition keeps the order of the file, and its rows must not expire after a week.
    fn create_topic(&self, name: &str) -> Result<()> {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: None,
            assignment: Vec::new(),
            configs: vec![("retention.ms".to_owned(), "-1".to_owned())],
        };
        self.runtime
            .block_on(Admin::new(&self.cluster).create_topic(&topic, CreateOptions::default()))?;
        Ok(())
    }

    fn remove(&self, plan: &Plan, has_stream: bool, history: Option<&History>) -> Result<()> {
        if let Some(History {
            foreign_records: count @ 1..,
            ..
        }) = history
        {
            return Err(Error::Invalid(format!(
                "the topic {} has {} that no load has written; choose a --name",
                plan.name,
                counted(*count, "record")
            )));
        }

        // The server refuses this while queries read the stream, so it comes first.
        if has_stream {
            let advice = "A table can be corrected while views read it.";
            self.execute(&format!("DROP STREAM {};", quoted(&plan.stream_name())))
                .map_err(|error| Error::Sql(format!("{error} {advice}")))?;
        }
        if history.is_some() {
            self.runtime
                .block_on(Admin::new(&self.cluster).delete_topic(&plan.name))?;
        }
        Ok(())
    }

    fn describe_stream(&self, plan: &Plan) -> Result<Option<Value>> {
        let name = plan.stream_name();
        let listed = self.execute("SHOW STREAMS; SHOW TABLES;")?;
        let mut all = [&listed[0]["streams"], &listed[1]["tables"]]
            .into_iter()
            .filter_map(Value::as_array)
            .flatten();
        let Some(found) = all.find(|it| it["name"] == name) else {
            return Ok(None);
        };
        if found["topic"] != plan.name || found["type"] != "STREAM" {
            return Err(Error::Invalid(format!(
                "{name} is a table, or the stream of another topic; load the file as a table, or choose a --name"
            )));
        }

        let described = self.execute(&format!("DESCRIBE {};", quoted(&name)))?;
        Ok(Some(described[0]["sourceDescription"].clone()))
    }

    fn execute(&self, statements: &str) -> Result<Value> {
        let Some(sql) = self.sql else {
            return Ok(Value::Null);
        };
        let body = sql(json!({ "ksql": statements }).to_string())?;
        let response: Value = serde_json::from_slice(&body).unwrap_or_default();
        if response.is_array() {
            return Ok(response);
        }

        let reason = response["message"]
            .as_str()
            .unwrap_or("its response is not ksqlDB's");
        Err(Error::Sql(format!(
            "the SQL server refuses `{statements:.60}`: {reason}"
        )))
    }
}

/// Asks before a file is added to rows that may be an earlier version of it.
fn check_addition(plan: &Plan, history: &History, observer: &mut dyn Observer) -> Result<()> {
    let topic = &plan.name;
    if plan.companions.is_empty() {
        let mut choices = vec![APPEND];
        choices.extend((history.foreign_records == 0).then_some(REPLACE));
        let records = counted(history.records, "record");
        let message = format!(
            "the topic {topic} has {records} already, and this file does not begin with them; \
             only a table follows the corrections of a file"
        );
        return Err(Error::question(message, "existing", &choices));
    }

    // Replacing is no answer here, because it would delete the command's earlier files.
    let advice = "if this file corrects them, load all files again with --existing replace, \
            or into a table";
    match history.namesake(plan) {
        Namesake::Absent => {}
        Namesake::Possible => observer.reject(&format!(
            "the topic {topic} may have rows of an earlier version of this file; {advice}"
        )),
        Namesake::Present => {
            let message =
                format!("the topic {topic} has other rows from a file with this path ({advice})");
            return Err(Error::question(message, "existing", &[APPEND]));
        }
    }
    Ok(())
}
