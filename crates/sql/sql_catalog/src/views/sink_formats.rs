//! Pure: fills in the formats that a sink into Kafka leaves out.
//!
//! Its statement is stored as it was written. The choice is in the layout of its generation, from
//! which each replacement takes it over. So consumers keep the bytes that they know.
use super::options::{SchemaChoice, SinkOptions};
use crate::catalog::{
    definition::{Definition, ViewSource},
    sink::{PinnedSchema, RecordLayout, ValueEncoding, event_sources},
    source::{RecordFormat, TopicSource},
};
use incremental::ViewPlan;
use query::Column;
use row_formats::source::undeclared::{RowRule, UndeclaredTopic};

impl SchemaChoice {
    /// Returns the choice of a subject's latest version.
    pub fn latest_of(subject: String) -> Self {
        Self {
            subject,
            version: None,
            message: None,
            pinned: None,
        }
    }

    fn like(pinned: &PinnedSchema) -> Self {
        Self {
            message: pinned.message.clone(),
            ..Self::latest_of(pinned.subject.clone())
        }
    }
}

impl SinkOptions {
    /// Whether nothing says how its values are written.
    pub fn omits_format(&self) -> bool {
        !self.has_format && self.schema.is_none()
    }

    /// Whether it writes keys of its own, and nothing says how.
    pub fn omits_key_format(&self, plan: &ViewPlan) -> bool {
        self.writes_key(plan) && self.key_format.is_none() && self.key_schema.is_none()
    }

    pub(super) fn writes_key(&self, plan: &ViewPlan) -> bool {
        !plan.emits() || !self.key.is_empty()
    }

    pub fn set_key_format(&mut self, format: RecordFormat) {
        self.key_format = Some(format);
    }

    /// Takes over how an earlier generation has written its rows.
    pub fn keep_format(&mut self, earlier: &RecordLayout) {
        self.encoding = earlier.encoding;
        self.schema = earlier.schema.as_ref().map(SchemaChoice::like);
    }

    /// Takes over how an earlier generation has written keys with as many columns. Those that had
    /// the format of its values go on following that.
    pub fn keep_key_format(&mut self, plan: &ViewPlan, earlier: &Definition) {
        let Some(layout) = earlier.output().map(|it| &it.layout) else {
            return;
        };
        let has_same_width = if plan.emits() {
            self.key.len() == layout.key.len()
        } else {
            plan.key_columns().len() == earlier.plan.key_columns().len()
        };
        if !has_same_width {
            return;
        }

        if let Some(schema) = &layout.key_schema {
            self.key_schema = Some(SchemaChoice::like(schema));
        } else if !self.has_format || layout.encoding != ValueEncoding::Format(layout.key_format) {
            self.key_format = Some(layout.key_format);
        }
    }

    /// Returns the sources of its events, if their records may stand for its rows. Only
    /// [`super::whole_records`] can tell that the query changes none of them.
    pub fn passable_sources<'a>(
        &self,
        plan: &'a ViewPlan,
        sources: &'a [ViewSource],
    ) -> Option<Vec<&'a TopicSource>> {
        if !plan.emits() || self.schema.is_some() {
            return None;
        }

        let mut passable = Vec::new();
        for (_, source) in event_sources(plan, sources) {
            match source {
                ViewSource::Topic(source) if self.may_pass(source, plan.columns()) => {
                    passable.push(&**source);
                }
                ViewSource::Undeclared(topic) if self.may_pass_bare(topic, plan.columns()) => {
                    passable.push(&topic.fields);
                }
                _ => return None,
            }
        }

        let format = passable.first()?.format;
        let has_one_format = passable.iter().all(|it| it.format == format);
        has_one_format.then_some(passable)
    }

    fn may_pass(&self, source: &TopicSource, selected: &[Column]) -> bool {
        // Whoever lists the columns of a source may leave fields out on purpose.
        let has_all_fields = source.warns_of_new_fields;
        let has_all_columns = source.generated.is_empty()
            && (source.key_columns.is_empty() || self.key.is_empty())
            && selected.iter().all(|it| source.has_column(&it.name));

        self.allows_format_of(source) && has_all_fields && has_all_columns
    }

    /// The same for the bare name of a topic with a schema. Its `*` has the key beside the fields.
    fn may_pass_bare(&self, topic: &UndeclaredTopic, selected: &[Column]) -> bool {
        let source = &topic.fields;
        let is_of_record = |column: &Column| {
            source.has_column(&column.name) || column.name.trim_end_matches('_') == "rowkey"
        };

        topic.rows == RowRule::ReadableValues
            && source.can_have_reader_schema()
            && self.allows_format_of(source)
            && selected.iter().all(is_of_record)
    }

    fn allows_format_of(&self, source: &TopicSource) -> bool {
        // A schema of the sink's own would have other names, and in Protobuf other numbers.
        let is_named_format =
            source.format.is_registered() && self.encoding == ValueEncoding::Format(source.format);
        is_named_format || !self.has_format
    }

    /// Returns the options of the same sink, if it passes its records on.
    pub fn passing_records(&self) -> Self {
        let mut passing = self.clone();
        if let ValueEncoding::Format(format) = self.encoding
            && !self.key.is_empty()
            && self.key_schema.is_none()
        {
            passing.key_format = self.key_format.or(Some(format));
        }

        passing.encoding = ValueEncoding::Original;
        passing.has_format = false;
        passing
    }
}

/// Returns the only source of a sink's upserts, if they have the columns of its primary key as theirs.
pub fn source_of_keys<'a>(plan: &ViewPlan, sources: &'a [ViewSource]) -> Option<&'a TopicSource> {
    let [ViewSource::Topic(source)] = sources else {
        return None;
    };
    if plan.emits() || !source.is_keyed() {
        return None;
    }

    let columns = source.columns();
    let of_source = source.key_positions().into_iter();
    let of_source = of_source.map(|it| (columns[it].name.clone(), columns[it].kind));
    let of_sink = plan.key_columns().into_iter().map(|it| (it.name, it.kind));
    of_source.eq(of_sink).then_some(&**source)
}

/// Returns the only source of a sink's upserts, if they have just its columns, and those are all
/// fields of a registered schema.
pub fn source_of_rows<'a>(plan: &ViewPlan, sources: &'a [ViewSource]) -> Option<&'a TopicSource> {
    let source = source_of_keys(plan, sources)?;
    let has_all_fields = source.warns_of_new_fields && source.generated.is_empty();

    let of_source = source.columns();
    let of_source = of_source.iter().map(|it| (&it.name, it.kind));
    let has_same_columns = of_source.eq(plan.columns().iter().map(|it| (&it.name, it.kind)));
    (source.can_have_reader_schema() && has_all_fields && has_same_columns).then_some(source)
}
