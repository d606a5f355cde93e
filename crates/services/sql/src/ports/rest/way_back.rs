//! The route for `mainstem upgrade status`.
use super::RestResult;
use crate::server::Server;
use axum::Json;
use serde_json::{Value, json};
use sql_catalog::{
    catalog::levels::{Effect, Level},
    engine::way_back::{Cause, Obstacle},
    views::new_view::HISTORY,
};
use sql_relations::connectors::setting_levels;

/// Responds with the objects of all users that the previous release would lose or misread.
pub(super) async fn obstacles(server: Server) -> RestResult<Json<Value>> {
    server.components.commands.ready().await?;
    let topics = server.components.environment.cluster.topics().await?;
    let engine = server.components.engine.current();

    let mut obstacles = engine.obstacles_to_going_back(&topics);
    for connector in engine.objects().connectors.values() {
        // The catalog names some of these settings too, and more exactly.
        let object = format!("{} {}", connector.noun(), connector.full_name());
        if let Some((level, feature)) = setting_levels::highest(&connector.settings)
            && level > Level::PREVIOUS
            && obstacles.iter().all(|it| it.object != object)
        {
            let effect = Effect::Ignored;
            obstacles.push(Obstacle {
                object,
                cause: Cause::Feature { feature, effect },
            });
        }
    }

    let history = server.components.engine.setting(HISTORY);
    if history.is_some_and(|it| !it.is_empty()) {
        obstacles.push(Obstacle {
            object: "the settings of a SQL server".to_owned(),
            cause: Cause::Feature {
                feature: HISTORY,
                effect: Effect::Ignored,
            },
        });
    }

    let listed = Vec::from_iter(obstacles.iter().map(with_remedy));
    Ok(Json(json!({ "obstacles": listed })))
}

fn with_remedy(obstacle: &Obstacle) -> Value {
    let mut listed = json!(obstacle);
    listed["remedy"] = json!(obstacle.remedy());
    listed
}
