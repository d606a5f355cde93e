//! Reports what `DROP ... CASCADE` has left behind: objects that are gone, and sinks that wait.
use super::problems::Problem;
use crate::running::Relations;
use query::definition::Kind;
use sql_catalog::catalog::{
    cascades::{CascadedKind, CascadedObject},
    history::time_text,
    objects::Objects,
    relation::Relation,
};

/// They follow from the catalog, so no job has to find them.
pub(super) fn problems(relations: &Relations) -> Vec<Problem> {
    let engine = relations.service.engine.current();
    let objects = engine.objects();

    let missed = objects.missed_objects(relations.service.environment.now());
    let mut problems = Vec::from_iter(missed.map(|it| missed_object(relations, it)));

    let views = objects.relations.values();
    problems.extend(views.filter_map(|it| waiting_view(relations, objects, it)));
    for sink in objects.sinks().filter(|it| it.own_view().is_none()) {
        if let Some(input) = objects.awaited_by_connector(sink) {
            problems.push(Problem {
                subject: format!("sink `{}`", sink.full_name()),
                connector_right: Some(sink.right(web::Operation::Describe)),
                owner: sink.privileges.owner.clone(),
                ..waiting(&input)
            });
        }
    }
    problems
}

fn missed_object(relations: &Relations, object: &CascadedObject) -> Problem {
    let name = object.full_name();
    let keyword = object.keyword();

    let (effect, remedy) = match &object.kind {
        CascadedKind::Sink => (
            ", so its target is no longer updated".to_owned(),
            "create it again".to_owned(),
        ),
        CascadedKind::MaterializedView => {
            let until_ms = object.time_ms + relations.views.resumption_ms();
            let remedy = if relations.service.environment.now() < until_ms {
                format!(
                    "create it again before {} to keep its state",
                    time_text(until_ms)
                )
            } else {
                "create it again".to_owned()
            };
            (", so its topic is no longer updated".to_owned(), remedy)
        }
        CascadedKind::View => (String::new(), "create it again".to_owned()),
        CascadedKind::Index { view, columns } => (
            format!(
                ", so `{view}` is back without an index on {}",
                columns.join(", ")
            ),
            "create it again, in dbt with the model's `indexes`".to_owned(),
        ),
    };

    Problem {
        subject: format!("{} `{name}`", keyword.noun()),
        topic: object.topic.clone(),
        owner: object.owner.clone(),
        // Whoever needs one of these gets an error or a slow query, and never old rows.
        is_note: matches!(keyword, Kind::View | Kind::Index),
        what: format!(
            "was dropped by CASCADE{effect}: it went with {} at {}",
            object.cause,
            time_text(object.time_ms)
        ),
        next_step: format!(
            "{remedy}; `DROP {} IF EXISTS {name}` confirms its end",
            keyword.noun().to_uppercase()
        ),
        ..Problem::default()
    }
}

fn waiting_view(relations: &Relations, objects: &Objects, view: &Relation) -> Option<Problem> {
    let input = view.awaited_input()?.name();
    let mut problem = waiting(&input.to_string());

    let rebuilds = relations.connectors.sources.rebuilds.lock();
    if let Some((_, Err(error))) = rebuilds.get(&view.id).and_then(|it| it.outcome.as_ref())
        && objects.reattached(view).is_some()
    {
        problem.is_broken = true;
        problem.what = format!(
            "cannot go on with its new input {input}: {}",
            error.message()
        );
        "change it with `CREATE OR REPLACE SINK`, or give the input its earlier columns"
            .clone_into(&mut problem.next_step);
    }

    Some(Problem {
        owner: view.privileges.owner.clone(),
        is_broken: problem.is_broken,
        ..Problem::of(view, problem.what, &problem.next_step)
    })
}

fn waiting(input: &str) -> Problem {
    Problem {
        what: format!("delivers nothing: it waits for its input {input}, which was dropped"),
        next_step:
            "create that again, as its earlier owner or the sink's, within five days; or drop \
                    the sink"
                .to_owned(),
        ..Problem::default()
    }
}
