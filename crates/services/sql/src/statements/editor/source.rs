//! Creates sources.
use super::{Editor, unsupported};
use crate::{
    catalog::{
        objects::ksql_name,
        relation::{Relation, RelationKind},
        source::{DeclaredSource, Webhook},
    },
    engine::object_changes::duplicate,
    relations::sources::{options::declare, secrets},
    rights::read_only::check_topic,
    statements::commit::topic_names,
    topology::random_seed,
};
use postgres_wire::codes;
use query::{
    Error, Result, SqlState, Type,
    definition::{ColumnDefinition, CreateSource, CreateTable, Existing, SourceSystem, TEMPORARY},
};
use web::Operation;

impl Editor<'_> {
    pub(super) fn create_source(&mut self, create: &CreateSource) -> Result<String> {
        let CreateTable { name, existing, .. } = &create.table;
        let schema = self.schema_for(name);
        if schema == TEMPORARY {
            return Err(unsupported("a source cannot be temporary"));
        }
        if self.objects.relation(&schema, &name.name).is_some()
            || self
                .scope
                .engine()
                .is_declared(&ksql_name(&schema, &name.name))
        {
            return match existing {
                Existing::Keep => Ok(format!("{name} exists already.")),
                Existing::Refuse | Existing::Replace => Err(duplicate(&name.name)),
            };
        }
        self.claim(&schema, &name.name)?;

        let description = self.first_description(&with_columns(create)?)?;

        let usual_topic = topic_names(&self.objects, &schema, &name.name)
            .next()
            .unwrap_or_default();
        let source = declare(create, description, &usual_topic)?;
        self.check_source(&source)?;

        let is_webhook = source.webhook().is_some();
        let view = Relation::new(
            random_seed(),
            (&schema, &name.name),
            self.roles.new_privileges(),
            RelationKind::Source(source),
        );
        let mut message = format!("Created the source {}.", view.full_name());
        if is_webhook {
            message += &format!(" It takes POST /sources/{}.{}.", view.schema, view.name);
        }
        self.objects.put(self.for_team(view));
        Ok(message)
    }

    fn check_source(&self, source: &DeclaredSource) -> Result<()> {
        let execution = &self.scope.execution;
        let client = self.scope.client;
        let topic = &source.rows.topic;
        match source.webhook() {
            Some(webhook) => self.check_webhook(webhook, topic)?,
            None => execution.require(vec![Operation::Read.on_topic(topic)])?,
        }

        let sources = &client.adhoc.sources;
        sources.decoder(&source.rows)?;
        if client.control.wait(sources.has_topic(&source.rows))?? {
            execution.warn_of_expiry(&source.rows)
        } else if source.webhook().is_some() || client.access.applies_file {
            execution.require(vec![Operation::Create.on_topic(topic)])
        } else {
            Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("the topic {topic} does not exist"),
            )
            .with_hint("Create it, or name another with FROM KAFKA (topic = '...')."))
        }
    }

    fn check_webhook(&self, webhook: &Webhook, topic: &str) -> Result<()> {
        self.scope
            .execution
            .require(vec![Operation::Write.on_topic(topic)])?;
        check_topic(topic).map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, error))?;
        if self.objects.by_topic(topic).is_some() || self.objects.dropped.contains_key(topic) {
            return Err(Error::new(
                codes::DUPLICATE_TABLE,
                format!("a table or a view has the topic {topic}"),
            )
            .with_hint("Choose another with FROM WEBHOOK (topic = '...')."));
        }

        if let Some(proof) = &webhook.proof {
            secrets::resolve(&self.scope.client.adhoc.environment, &proof.secret)
                .map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, error))?;
        }
        Ok(())
    }
}

/// A webhook without columns has each body in one.
pub(crate) fn with_columns(create: &CreateSource) -> Result<CreateTable> {
    let mut table = create.table.clone();
    match create.system {
        _ if !table.columns.is_empty() => {}
        SourceSystem::Webhook => table.columns.push(ColumnDefinition {
            name: "body".to_owned(),
            kind: Type::Jsonb,
            modifier: -1,
            is_required: false,
            default: None,
            identity: None,
        }),
        SourceSystem::Kafka => {
            return Err(unsupported("a source FROM KAFKA needs its columns")
                .with_hint("SELECT * FROM topics.NAME shows the fields of a topic."));
        }
    }
    Ok(table)
}
