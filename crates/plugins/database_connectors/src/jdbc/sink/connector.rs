//! Checks the settings of a sink against its database, and hands them to its tasks.

use super::{Result, tables::no_table};
use crate::{
    database::driver::{self, Error as DatabaseError},
    jdbc::{
        plan::{Coordinates, KeyMode},
        settings::{Sink, Vendor},
        source::finding,
        target::{Target, decimal_support},
    },
};
use connect_api::{
    config_def::{Config, Settings},
    connector::{Connector, Finding, Step},
    record::SinkRecord,
    table_sink::{APPENDS, DecimalSupport, EVENT_TARGET, MERGED_TARGETS, TARGETS, TableTarget},
};

/// All tasks of a sink are equal: they share the partitions of the topics.
pub(crate) struct SinkConnector {
    settings: Sink,
    written: Settings,
}

impl SinkConnector {
    pub(crate) fn new(config: &Config, vendor: Vendor) -> Result<Self> {
        Ok(Self {
            settings: vendor.sink(config)?,
            written: config.settings().clone(),
        })
    }

    fn target(&self) -> Target {
        Target::new(&self.settings.access.address, &self.written)
    }

    /// Connects, and looks for the tables that the topics need.
    async fn examine(&self) -> Result<Vec<Finding>, DatabaseError> {
        if self.written.contains_key(APPENDS) {
            let names = Vec::from_iter(self.written.get(EVENT_TARGET).cloned());
            return self.target().examine(&self.written, &names).await;
        }
        if let Some(targets) = self.written.get(TARGETS) {
            let target = self.target();
            let targets = match self.written.get(MERGED_TARGETS) {
                Some(merged) if !target.keeps_schemas() => merged,
                _ => targets,
            };
            let names: Vec<String> = serde_json::from_str(targets).unwrap_or_default();
            return target.examine(&self.written, &names).await;
        }

        let mut database =
            driver::connect(&self.settings.access.address, self.settings.auto_create).await?;
        let mut findings = Vec::new();

        // Transformations can change the topic, and so the table.
        let topics = self
            .written
            .get("topics")
            .filter(|_| !self.written.contains_key("transforms"));
        for topic in topics
            .into_iter()
            .flat_map(|topics| topics.split(','))
            .map(str::trim)
        {
            let Ok(table) = self.settings.rules.table(topic) else {
                continue;
            };
            match database.describe(&table).await? {
                // Columns that are missing come with the first record.
                Some(_) if self.settings.auto_evolve => {}
                Some(found) => findings.extend(self.settings.rules.mismatches(&table, &found)),
                None if self.settings.auto_create => {}
                None => findings.push(Finding::new("auto.create", no_table(&table))),
            }
        }
        Ok(findings)
    }
}

impl Connector for SinkConnector {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        Box::pin(async move { Ok(vec![self.written.clone(); max_tasks]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            self.examine()
                .await
                .unwrap_or_else(|error| vec![finding(&error)])
        })
    }

    fn table_target(&mut self) -> Option<Box<dyn TableTarget>> {
        Some(Box::new(self.target()))
    }

    fn decimal_support(&self) -> DecimalSupport {
        decimal_support(self.settings.access.address.dialect)
    }

    fn check_record(&self, record: &SinkRecord) -> Vec<Finding> {
        let rules = &self.settings.rules;
        let place = Coordinates::new(record, self.settings.rules.key_mode);
        let Ok(table) = rules.table(&record.record.topic) else {
            return Vec::new();
        };

        let event = rules.event(record, None);
        // Without the table, it is not known whether an event is stored whole.
        let fits =
            rules.skips(record, event).is_some() || rules.row(&table, record, None, &place).is_ok();
        let (Err(reason), false) = (rules.row(&table, record, event, &place), fits) else {
            return Vec::new();
        };

        let key = if rules.key_mode == KeyMode::None {
            "topics"
        } else {
            "pk.fields"
        };
        vec![Finding::new(key, reason.to_string())]
    }
}
