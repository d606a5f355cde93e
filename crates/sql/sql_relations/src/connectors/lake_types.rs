//! Gives the views that sinks keep in lakes the types that the schemas of their topics declare.
//!
//! A worker sees only the manifest, so the shapes go there. They are read again from time to time,
//! because a new version of a schema can add a nested field. A row with such a field waits for that.
use crate::views::sinks::lake_columns::unchanged_fields;
use query::Type;
use sql_catalog::catalog::{
    connectors::ManagedConnector, definition::Definition, objects::Objects,
};
use sql_runtime::context::environment::Environment;
use sql_values::{
    data::MODIFIER_OFFSET,
    shape::{Shape, Shapes},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use table::manifest::Origin;

const LOOKUP_INTERVAL: Duration = Duration::from_secs(4);

/// The id of a view, and the generation since which it has its columns.
type ViewLayout = (String, u64);

#[derive(Default)]
pub(super) struct LakeTypes {
    /// The last answers of the registry. They outlast its outages, so that no table changes its types.
    shapes: BTreeMap<ViewLayout, Shapes>,
    /// The views that the last lookup was about.
    requested: BTreeSet<ViewLayout>,
    requested_at: Option<Instant>,
}

/// Whether a sink takes these types.
pub(super) fn takes_shapes(connector: &ManagedConnector) -> bool {
    let is_taken = connector
        .sink()
        .is_some_and(|it| it.is_lake() && it.defaults.has_exact_types);
    is_taken && connector.delivers_tables()
}

impl LakeTypes {
    /// Lets the next refresh ask the registry.
    pub(super) fn expire(&mut self) {
        self.requested_at = None;
    }

    /// Asks the registry if there is a new view, or its last answer is old.
    pub(super) async fn refresh(&mut self, environment: &Environment, objects: &Objects) {
        let mut views = BTreeMap::new();
        for sink in objects.sinks().filter(|it| takes_shapes(it)) {
            let delivered = objects.delivered_by(&sink.role).into_values();
            views.extend(
                delivered
                    .filter_map(|it| it.definition())
                    .map(|it| (layout_of(it), it)),
            );
        }
        let is_recent = self
            .requested_at
            .is_some_and(|at| at.elapsed() < LOOKUP_INTERVAL);
        if is_recent && views.keys().eq(&self.requested) {
            return;
        }

        self.shapes.retain(|layout, _| views.contains_key(layout));
        self.requested = views.keys().cloned().collect();
        let mut has_answered = true;
        for (layout, view) in views {
            let fields = unchanged_fields(view, objects);
            let registry = environment.host.registry.clone();
            let Some(registry) = registry.filter(|_| !fields.is_empty()) else {
                self.shapes.insert(layout, Shapes::new());
                continue;
            };
            // Statements wait for this, so an outage costs them only one timeout.
            if !has_answered {
                continue;
            }

            let kinds = Vec::from_iter(view.plan.columns().iter().map(|it| it.kind));
            let lookup = environment.with_registry(move || -> Result<Shapes, schema::Error> {
                let mut shapes = Shapes::new();
                for (position, field) in fields {
                    let shape = field.widest_shape(&registry, kinds[position])?;
                    shapes.extend(shape.map(|it| (position, it)));
                }
                Ok(shapes)
            });
            match lookup.await {
                Ok(Ok(shapes)) => _ = self.shapes.insert(layout, shapes),
                Ok(Err(error)) => tracing::warn!("cannot read the types for a lake: {error}"),
                Err(_) => has_answered = false,
            }
        }
        self.requested_at = Some(Instant::now());
    }

    /// Adds the types of a view to its entry in a manifest.
    pub(super) fn declare(&self, view: &Definition, origin: &mut Origin) {
        let Origin::View {
            columns,
            shapes,
            awaits_shapes,
            ..
        } = origin
        else {
            return;
        };
        let Some(declared) = self.shapes.get(&layout_of(view)) else {
            *awaits_shapes = true;
            return;
        };

        for (&position, shape) in declared {
            let column = &mut columns[position];
            if column.kind() == Type::Jsonb {
                shapes.insert(position, shape.clone());
            } else if let Some(modifier) = decimal_modifier(shape) {
                column.modifier = modifier;
            }
        }
    }
}

fn layout_of(view: &Definition) -> ViewLayout {
    (view.id.clone(), view.layout)
}

/// Returns PostgreSQL's type modifier for a decimal, or for a list of those.
fn decimal_modifier(shape: &Shape) -> Option<i32> {
    match shape {
        Shape::Decimal { precision, scale } => Some(((precision << 16) | scale) + MODIFIER_OFFSET),
        Shape::List { items } => decimal_modifier(items),
        _ => None,
    }
}
