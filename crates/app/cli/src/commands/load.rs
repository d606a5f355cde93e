//! `mainstem load`: turns files into tables, or into topics and streams.

mod arguments;
mod dialogue;
mod table;

pub(crate) use arguments::Arguments;

use crate::{
    failure::{Exit, Failure},
    output,
};
use dialogue::{Report, ask, show_counts, show_first_query, show_plan};
use load::{Error, Load, Options, Plan, Source, SqlServer, Target};
use std::{collections::BTreeMap, fs::File, io, path::Path, time::Duration};
use terminal::{Interrupt, counted};

const FOLLOW_INTERVAL: Duration = Duration::from_millis(250);
const PREVIEW_ROWS: usize = 10;

pub(crate) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let options = arguments.options()?;
    if arguments.asks_for_topic() {
        run_for_topics(arguments, options)
    } else {
        table::run(arguments, options)
    }
}

fn run_for_topics(arguments: &Arguments, options: Options) -> Result<(), Failure> {
    if arguments.follow && !matches!(&arguments.files[..], [only] if only.is_file()) {
        return Err(Failure::new(
            Exit::Usage,
            "--follow needs one file that exists, and no pipe",
        ));
    } else if arguments.dry_run {
        return load_files(arguments, options, None);
    }

    let runtime = runtime()?;
    let mut target = Target {
        runtime: runtime.handle().clone(),
        cluster: runtime.block_on(arguments.cluster.connect())?,
        sql: None,
    };
    if arguments.no_stream {
        return load_files(arguments, options, Some(&target));
    }

    let server = arguments.sql_lookup().find_beside_brokers()?;
    let sql: SqlServer<'_> = &|body| {
        let request = server.request(web::Method::POST, "/ksql").json(body);
        match runtime.block_on(request.send()) {
            Ok(response) => Ok(response.body.to_vec()),
            Err(error) => Err(Error::Sql(format!(
                "{error}; name the SQL server with --sql-url, or add --no-stream"
            ))),
        }
    };

    target.sql = Some(sql);
    load_files(arguments, options, Some(&target))
}

fn load_files(
    arguments: &Arguments,
    options: Options,
    target: Option<&Target<'_>>,
) -> Result<(), Failure> {
    let mut loader = Loader {
        arguments,
        options,
        target,
        loaded: BTreeMap::new(),
    };
    for path in &arguments.files {
        loader
            .load(path)
            .map_err(|failure| failure.at(&path.display().to_string()))?;
    }
    Ok(())
}

struct Loader<'a> {
    arguments: &'a Arguments,
    options: Options,
    /// `None` in a dry run.
    target: Option<&'a Target<'a>>,
    /// The ids of the files so far, by topic.
    loaded: BTreeMap<String, Vec<u64>>,
}

impl Loader<'_> {
    /// Tries a file again after each answer. Answers hold for that file only.
    fn load(&mut self, path: &Path) -> Result<(), Failure> {
        let source = open(path)?;
        let mut options = self.options.clone();
        loop {
            let mut report = Report::new(source.size());
            let plan = match self.plan((&source, path), options.clone(), &mut report) {
                Ok(plan) => plan,
                Err(error) => {
                    report.end_pass();
                    ask(error, &mut options)?;
                    continue;
                }
            };
            report.end_pass();

            review(self.arguments, &plan, &mut report)?;
            let Some(target) = self.target else {
                return Ok(());
            };

            let started = Load::start(&plan, target, &mut report);
            report.end_pass();
            match started {
                Ok(load) => {
                    let file_ids = self.loaded.entry(plan.name.clone()).or_default();
                    file_ids.push(load.file_id());
                    return self.write(load, (&plan, path), &mut report);
                }
                Err(error) => ask(error, &mut options)?,
            }
        }
    }

    fn plan(
        &self,
        (source, path): (&Source, &Path),
        mut options: Options,
        report: &mut Report,
    ) -> Result<Plan, Error> {
        let Some(target) = self.target else {
            return Plan::new(source, &options, report);
        };
        target.fit_name(source, &mut options);

        let mut plan = Plan::new(source, &options, report)?;
        plan.path = path.canonicalize().unwrap_or_default();
        if let Some(file_ids) = self.loaded.get(&plan.name) {
            plan.add_to(file_ids);
        }
        target.fit_existing(&mut plan, report)?;
        Ok(plan)
    }

    fn write(
        &self,
        mut load: Load<'_>,
        (plan, path): (&Plan, &Path),
        report: &mut Report,
    ) -> Result<(), Failure> {
        let written = load.write(report);
        report.end_pass();
        written.map_err(|error| match error {
            Error::Doubled(_) => Failure::from(error),
            _ => {
                Failure::from(error).after("a part may be loaded, which the same command continues")
            }
        })?;

        show_counts(&plan.name, load.counts)?;
        if !self.arguments.no_stream {
            show_first_query(plan)?;
        }
        if !self.arguments.follow {
            return Ok(());
        }

        let interrupt = Interrupt::listen()?;
        note!("following the file; Ctrl-C ends it");
        while !interrupt.is_requested() {
            std::thread::sleep(FOLLOW_INTERVAL);
            load.write_growth(&open(path)?, report)?;
        }
        report.end_pass();
        load.check_not_doubled()?;
        show_counts(&plan.name, load.counts)
    }
}

/// Shows the columns. A dry run also shows the first rows and the rejected ones.
fn review(arguments: &Arguments, plan: &Plan, report: &mut Report) -> Result<(), Failure> {
    show_plan(plan)?;
    if !arguments.dry_run {
        return Ok(());
    }

    let rejected = plan.check(report)?;
    report.end_pass();

    plan.preview(PREVIEW_ROWS)?
        .iter()
        .try_for_each(|row| output::say(row))?;
    output::say(&format!(
        "Nothing was written. {} would be rejected.",
        counted(rejected, "row")
    ))
}

/// Reading blocks the main thread, so the client needs another.
fn runtime() -> Result<tokio::runtime::Runtime, Error> {
    Ok(tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?)
}

fn open(path: &Path) -> Result<Source, Error> {
    if path == Path::new("-") {
        return Ok(Source::copy_of(&mut io::stdin(), &file_name(path))?);
    }
    Ok(Source::new(File::open(path)?, &file_name(path))?)
}

fn file_name(path: &Path) -> String {
    if path == Path::new("-") {
        return "stdin".to_owned();
    }
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}
