use mainstem_streams::{Application, Config, prelude::*, serde::Str};
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let builder = StreamsBuilder::new();
    builder
        .stream("lines", Consumed::with(Str, Str))
        .flat_map_values(|_, line| {
            line.split_whitespace()
                .map(str::to_lowercase)
                .collect::<Vec<_>>()
        })
        .group_by(|_, word| word.clone(), Grouped::with(Str, Str))
        .count(Materialized::named("counts"))
        .to_stream()
        .map_values(|_, count| count.to_string())
        .to("word-counts", Produced::with(Str, Str));

    let application =
        Application::start(&builder.build()?, Config::new("words", "localhost:9092")?).await?;
    application
        .run_until(mainstem_streams::shutdown_signal())
        .await?;
    Ok(())
}
