//! Makes the rows that a table has from each file equal to that file.

use super::{
    Arguments,
    dialogue::{Report, ask, show_first_query},
    file_name, open, review, run_for_topics, runtime,
};
use crate::{
    failure::{Exit, Failure},
    output,
};
use load::{Error, Options, Plan, Source, Tables};
use std::{collections::BTreeSet, path::Path};

pub(super) fn run(arguments: &Arguments, options: Options) -> Result<(), Failure> {
    let runtime = runtime()?;
    let server = arguments.sql_lookup().find_beside_brokers()?;
    let mut loader = Loader {
        arguments,
        tables: Tables {
            runtime: runtime.handle().clone(),
            request: &|method, path| Ok(server.request(method, path)),
        },
        loaded: BTreeSet::new(),
    };

    // A file stays with what an earlier load has made of it, so that repeating a load updates it.
    let streams = loader.existing_streams(&options);
    if let Some(stream) = streams.first() {
        if streams.len() < arguments.files.len() {
            let message = format!("{stream} is a stream, but other files would become tables");
            return Err(Failure::new(Exit::Usage, message).next_step(
                "add --stream to load all of them as streams, or load them separately",
            ));
        }
        note!("note: {stream} is a stream, so this loads as with --stream");
        return run_for_topics(arguments, options);
    }

    for path in &arguments.files {
        loader
            .load(path, options.clone())
            .map_err(|failure| failure.at(&path.display().to_string()))?;
    }
    Ok(())
}

struct Loader<'a> {
    arguments: &'a Arguments,
    tables: Tables<'a>,
    /// The table and the name of each file so far.
    loaded: BTreeSet<(String, String)>,
}

impl Loader<'_> {
    /// Returns the streams that earlier loads have made, unless the command insists on a table.
    fn existing_streams(&self, options: &Options) -> Vec<String> {
        if self.arguments.asks_for_table() {
            return Vec::new();
        }

        // A failure of the server is left for the load, which asks it again.
        let names = Vec::from_iter(self.arguments.files.iter().map(|it| file_name(it)));
        self.tables.streams_for(&names, options).unwrap_or_default()
    }

    /// Tries a file again after each answer. Answers hold for that file only.
    fn load(&mut self, path: &Path, mut options: Options) -> Result<(), Failure> {
        let source = open(path)?;
        loop {
            let mut report = Report::new(source.size());
            let plan = self.plan(&source, &mut options, &mut report)?;
            let identity = (plan.name.clone(), plan.file_name());
            if self.loaded.contains(&identity) {
                return Err(Failure::new(
                    Exit::Usage,
                    "it would replace an earlier file of this command, which has the same name",
                )
                .next_step("load it by itself, and give it another name with --as"));
            }

            review(self.arguments, &plan, &mut report)?;
            if self.arguments.dry_run {
                return Ok(());
            }

            let written = self.tables.write(&plan, &mut report);
            report.end_pass();
            match written {
                Ok(counts) => {
                    self.loaded.insert(identity);
                    output::say(&counts.summary(&plan.name))?;
                    return show_first_query(&plan);
                }
                Err(error) => ask(error, &mut options)?,
            }
        }
    }

    fn plan(
        &self,
        source: &Source,
        options: &mut Options,
        report: &mut Report,
    ) -> Result<Plan, Failure> {
        loop {
            let planned = match self.tables.plan(source, options, report) {
                Err(Error::Http(error)) if self.arguments.dry_run => {
                    note!("note: these are the columns of a new table, because {error}");
                    Plan::for_new_table(source, options, report)
                }
                planned => planned,
            };

            report.end_pass();
            match planned {
                Ok(plan) => return Ok(plan),
                Err(error) => ask(error, options)?,
            }
        }
    }
}
