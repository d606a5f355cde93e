//! Resolves the schemas that a sink names to versions, which its generation then keeps.
use super::ViewCreator;
use crate::views::sinks::sink_job::Encoders;
use query::{Error, Result, SqlState};
use schema::registry::Registry;
use sql_catalog::{
    catalog::{errors::system_error, sink::PinnedSchema},
    views::{new_view::NewView, options::SchemaChoice},
};
use sql_runtime::cluster::brokers::NOT_READY;

impl ViewCreator<'_> {
    /// Also fails if the columns do not fit them. It registers nothing, and returns warnings.
    pub(super) async fn pin_schemas(&self, new: &mut NewView) -> Result<Vec<String>> {
        let named = new.options.sink.clone();
        let Some(mut sink) = named.filter(|it| it.schema.is_some() || it.key_schema.is_some())
        else {
            return Ok(Vec::new());
        };
        let environment = &self.context.environment;
        let Some(registry) = environment.host.registry.clone() else {
            let message = "a schema needs the setting ksql.schema.registry.url";
            return Err(Error::new(NOT_READY, message));
        };

        // A sink is also defined again when its source changes, which must not change its schemas.
        let kept = new.previous.as_ref().filter(|_| new.repeats_statement);
        let kept = kept.and_then(|it| Some(it.output()?.layout.clone()));
        let (kept_value, kept_key) = kept.map_or((None, None), |it| (it.schema, it.key_schema));
        let plan = new.plan.clone();
        let topic = new.topic.clone();

        let pinned = environment.with_registry(move || -> Result<_> {
            let mut warnings = Vec::new();
            for (option, choice, kept) in [
                ("schema", &mut sink.schema, kept_value),
                ("key_schema", &mut sink.key_schema, kept_key),
            ] {
                let Some(choice) = choice else { continue };
                let found = resolve(&*registry, option, choice)?;
                if let Some(kept) = kept.as_ref().filter(|it| it.version != found.version) {
                    warnings.push(format!(
                        "the sink into the topic {topic} keeps {kept}; for the latest one, give it \
                         {option} = '{}', {option}_version = {}",
                        found.subject, found.version
                    ));
                }
                choice.pinned = kept.or(Some(found));
            }

            let layout = sink.layout(plan.columns())?;
            Encoders::new(&plan, &topic, &layout, Some(&registry))?.check()?;
            Ok((sink, warnings))
        });

        let (sink, warnings) = pinned.await.map_err(|it| system_error(it.message))??;
        new.options.sink = Some(sink);
        Ok(warnings)
    }
}

fn resolve(registry: &dyn Registry, option: &str, choice: &SchemaChoice) -> Result<PinnedSchema> {
    let found = match choice.version {
        Some(version) => registry.version(&choice.subject, version),
        None => registry.latest(&choice.subject),
    };

    // Its rules may ask a writer to encrypt a field.
    let found = found.and_then(|it| registry.check_writable(it.id).map(|()| it));
    let found = found.map_err(|error| match error {
        schema::Error::NotFound(_) => Error::new(SqlState::INVALID_PARAMETER_VALUE, error)
            .with_hint(format!(
                "The option {option} names a subject, such as 'orders-value'. Register the schema \
                 first."
            )),
        _ => system_error(error),
    })?;

    Ok(PinnedSchema {
        subject: choice.subject.clone(),
        version: found.version,
        id: found.id,
        message: choice.message.clone(),
    })
}
