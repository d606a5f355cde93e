//! Pure: finds the topics to which queries and views have carried the records of one topic.
use query::definition::Kind;
use sql_catalog::{
    catalog::definition::view_prefix, engine::Engine, views::family::trunks_and_views,
};
use std::collections::BTreeMap;

/// A query or a generation of a view.
struct Flow {
    title: String,
    inputs: Vec<String>,
    outputs: Vec<String>,
    /// Begins the names of its internal topics.
    prefix: String,
}

/// Returns those of the `existing` topics that have data of `topic`, each with its writer.
pub fn copies_of(
    engine: &Engine,
    service_prefix: &str,
    topic: &str,
    existing: &[&String],
) -> BTreeMap<String, String> {
    let flows = flows(engine, service_prefix);
    let mut copies = BTreeMap::new();
    let mut inputs = vec![topic.to_owned()];

    while let Some(input) = inputs.pop() {
        for flow in flows.iter().filter(|it| it.inputs.contains(&input)) {
            for &name in existing {
                let is_written = flow.outputs.contains(name) || name.starts_with(&flow.prefix);
                if is_written && name != topic && !copies.contains_key(name) {
                    copies.insert(name.clone(), flow.title.clone());
                    inputs.push(name.clone());
                }
            }
        }
    }
    copies
}

fn flows(engine: &Engine, service_prefix: &str) -> Vec<Flow> {
    let mut flows = Vec::new();
    for view in trunks_and_views(engine) {
        // Its internal topics also have all that its own topic has.
        let definition = &view.definition;
        let inputs = definition
            .source_topics()
            .into_iter()
            .chain([definition.topic.as_str()]);
        flows.push(Flow {
            title: match view.kind {
                Kind::Sink => format!("the sink {}", view.name),
                _ => format!("the view {}", view.name),
            },
            inputs: inputs.map(str::to_owned).collect(),
            outputs: definition.written_topics().map(str::to_owned).collect(),
            prefix: view_prefix(service_prefix, &definition.id),
        });
    }

    let guest = engine.guest();
    for query in engine.present_and_future_queries() {
        let inputs = guest.topics_read_by(query.id).into_iter();
        let outputs = [
            query.sink.map(str::to_owned),
            guest.dead_letter_topic(engine, query.id),
        ];
        flows.push(Flow {
            title: format!("the query {}", query.id),
            inputs: inputs.map(String::from).collect(),
            outputs: outputs.into_iter().flatten().collect(),
            prefix: format!("{service_prefix}{}-", query.id),
        });
    }
    flows
}
