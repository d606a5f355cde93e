//! Finds the statements of ksqlDB's dialect that are also about sinks, which that does not know.
use ksql::request::statement::{KsqlText, parse_ksql};
use ksql_plan::text::{QuerySelection, Statement};
use sql_catalog::engine::Engine;
use sql_statements::statements::sink_pauses::SinkAction;

/// Returns the index of the first `PAUSE ALL` or `RESUME ALL`, if there is any sink.
pub(super) fn first_sink_action(
    engine: &Engine,
    pieces: &[KsqlText<'_>],
) -> Option<(usize, SinkAction)> {
    let objects = engine.objects();
    let mut relations = objects.relations.values();
    if objects.sinks().next().is_none() && !relations.any(|it| it.is_kafka_sink()) {
        return None;
    }

    let action_of = |piece: &KsqlText<'_>| match parse_ksql(piece.text)? {
        Statement::Pause(QuerySelection::All) => Some(SinkAction::Pause),
        Statement::Resume(QuerySelection::All) => Some(SinkAction::Resume),
        _ => None,
    };
    let mut numbered = pieces.iter().enumerate();
    numbered.find_map(|(index, piece)| Some((index, action_of(piece)?)))
}
