//! Filters and projects records without a topology. Setting one up would be most of the work of a
//! lookup by key.
use super::{
    Host, Result, ResultRow, SourceReader,
    evaluator::Evaluator,
    failures::RecordError,
    rows::{Filter, Select},
};
use crate::{eval::Scope, functions::Functions, plan::Step};
use std::{fmt, sync::Arc};
use streams::InputRecord;

/// The steps of a query that reads one source, and has only a WHERE and a SELECT clause.
pub struct Projection {
    reader: SourceReader,
    filter: Option<Filter>,
    select: Select,
    evaluator: Evaluator,
}

impl Projection {
    /// `None` if the plan has other steps, or calls a module, whose limits only a topology reports.
    pub fn new(plan: &Step, host: &Arc<Host>) -> Result<Option<Self>> {
        let Step::StreamSelect(select) = plan else {
            return Ok(None);
        };
        let (source, condition) = match &*select.source {
            Step::StreamFilter(filter) => (&*filter.source, Some(&filter.filter_expression)),
            source => (source, None),
        };
        let (Step::StreamSource(source) | Step::WindowedStreamSource(source)) = source else {
            return Ok(None);
        };

        let expressions = || {
            select
                .select_expressions
                .iter()
                .map(|it| &it.expression)
                .chain(condition)
        };

        if expressions()
            .flat_map(|it| it.definitions())
            .any(|it| it.export().is_some())
        {
            return Ok(None);
        }

        let columns = source
            .source_schema
            .processing(source.window_info.is_some())
            .fields();
        let scope = Scope::new(&columns, Functions::built_in());
        Ok(Some(Self {
            reader: SourceReader::of_step(source, host)?.watching_fractions(host.fraction_log()),
            filter: condition
                .map(|condition| Filter::new(condition, &scope))
                .transpose()?,
            select: Select::new(&select.select_expressions, &scope)?,
            evaluator: Evaluator::new(host, expressions()),
        }))
    }

    /// Returns the row of a record, if it has one that meets the condition.
    pub fn row(&self, record: &InputRecord) -> std::result::Result<Option<ResultRow>, RecordError> {
        let Some(row) = self.reader.row(record)? else {
            return Ok(None);
        };
        Ok(self.evaluator.run(|scratch| {
            let is_kept = self
                .filter
                .as_ref()
                .is_none_or(|filter| filter.keeps(&row, scratch));
            is_kept.then(|| ResultRow {
                columns: self.select.run(&row, scratch).to_vec(),
                is_tombstone: false,
            })
        }))
    }
}

impl fmt::Debug for Projection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Projection")
    }
}
