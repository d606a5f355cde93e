//! What the verifiable tools share: events as lines of JSON, and shutdown on a signal.
pub(super) use host::clock::now_ms;
use host::signals::Signal;
use serde_json::{Map, Value};
use std::io::{self, Write};
use terminal::ForPeople;

/// Writes the event as one line in one call, so that a reader never sees a part of it.
pub(super) fn print_event(name: &str, fields: Value) -> io::Result<()> {
    let mut event = Map::new();
    event.insert("timestamp".to_owned(), now_ms().into());
    event.insert("name".to_owned(), name.into());
    if let Value::Object(fields) = fields {
        event.extend(fields);
    }
    let out = &mut ForPeople::stdout();
    writeln!(out, "{}", Value::Object(event))?;
    out.flush()
}

/// Waits for a signal that ends the process, and returns the matching exit code.
pub(super) async fn wait_for_signal() -> io::Result<u8> {
    let mut interrupt = Signal::Interrupt.listen()?;
    let mut terminate = Signal::Terminate.listen()?;
    Ok(tokio::select! {
        _ = interrupt.recv() => 130,
        _ = terminate.recv() => 143,
    })
}
