//! Chooses the schema by which a source reads the records of all versions.
//!
//! It decides which rows those records become. So a replacement keeps the choice for each column
//! that it keeps, unless it asks for another one, and no repeated statement rebuilds a view.
use super::Editor;
use query::{Error, Result, SqlState, definition::CreateSource};
use row_formats::{decoding::reader_schema, source::reader_schema::ReaderSchema};
use sql_catalog::{
    catalog::{errors::system_error, source::TopicSource},
    sources::options::{ReaderChoice, reader_choice},
};
use sql_runtime::context::blocking::blocking;

impl Editor<'_> {
    pub(super) fn choose_reader_schema(
        &mut self,
        create: &CreateSource,
        source: &TopicSource,
        replaced: Option<&TopicSource>,
    ) -> Result<Option<ReaderSchema>> {
        let choice = reader_choice(create, source)?;
        if !source.can_have_reader_schema() {
            return Ok(None);
        }

        let client = self.scope.client;
        let earlier =
            replaced.filter(|it| it.format == source.format && it.can_have_reader_schema());
        match (choice, earlier) {
            (None, Some(earlier)) => self.kept_reader_schema(source, earlier),
            // The same file must give the same catalog, whatever the subject has by now.
            (Some(ReaderChoice::Latest), Some(earlier))
                if client.access.applies_file && earlier.reader_schema.is_some() =>
            {
                self.kept_reader_schema(source, earlier)
            }
            (Some(choice), _) => {
                let found = self.registered_reader_schema(source, choice);
                found.map(Some).map_err(|error| match error {
                    schema::Error::NotFound(_) => Error::new(SqlState::UNDEFINED_OBJECT, error)
                        .with_hint("reader_schema names a version of the subject TOPIC-value."),
                    _ => system_error(error),
                })
            }
            (None, None) => self.latest_reader_schema(source).map(Some),
        }
    }

    /// Only a new column is looked up.
    fn kept_reader_schema(
        &mut self,
        source: &TopicSource,
        earlier: &TopicSource,
    ) -> Result<Option<ReaderSchema>> {
        let Some(mut kept) = earlier.reader_schema.clone() else {
            return Ok(None);
        };
        kept.columns.retain(|name, _| source.has_column(name));

        let columns = &source.description.columns;
        if columns.iter().any(|it| !earlier.has_column(&it.name)) {
            let latest = self.latest_reader_schema(source)?.columns.into_iter();
            kept.columns
                .extend(latest.filter(|(name, _)| !earlier.has_column(name)));
        }
        Ok(Some(kept))
    }

    /// A source keeps its choice, so an outage must not make it.
    fn latest_reader_schema(&mut self, source: &TopicSource) -> Result<ReaderSchema> {
        match self.registered_reader_schema(source, ReaderChoice::Latest) {
            Ok(latest) => Ok(latest),
            Err(outage) if outage.is_retriable() => Err(system_error(outage).with_hint(
                "The source needs the defaults and aliases of its schema. Repeat the statement \
                 when the registry responds.",
            )),
            Err(error) => {
                self.warnings.push(format!(
                    "the defaults and aliases of {}-value were not looked up: {error}; to use them, \
                     repeat the statement with the option reader_schema = 'latest'",
                    source.topic
                ));
                Ok(ReaderSchema::default())
            }
        }
    }

    fn registered_reader_schema(
        &self,
        source: &TopicSource,
        choice: ReaderChoice,
    ) -> Result<ReaderSchema, schema::Error> {
        let Some(registry) = &self.scope.client.service.environment.host.registry else {
            return Ok(ReaderSchema::default());
        };
        let subject = format!("{}-value", source.topic);
        let columns = Vec::from_iter(source.description.columns.iter().map(|it| it.column()));

        blocking(|| {
            let version = match choice {
                ReaderChoice::Version(number) => registry.version(&subject, number)?,
                ReaderChoice::Latest => match registry.latest(&subject) {
                    // Its producers may not have started yet.
                    Err(schema::Error::NotFound(_)) => return Ok(ReaderSchema::default()),
                    latest => latest?,
                },
            };
            reader_schema::of_version(registry, &version, source.format, &columns)
        })
    }
}
