//! Measures parallel processing with calls that take 10 milliseconds.
//!
//! Run it as `workers_perf BOOTSTRAP TOPIC RECORDS`, where `RECORDS` is the size of the topic. It
//! prints the records per second in the second half.
use mainstem_client::{BoxError, Properties, consumer::Workers};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Semaphore;

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [bootstrap, topic, records] = &arguments[..] else {
        return Err("usage: workers_perf BOOTSTRAP TOPIC RECORDS".into());
    };
    let half = records.parse::<u32>()? / 2;

    let settings = Properties::from_iter([
        ("bootstrap.servers", bootstrap.clone()),
        ("group.id", format!("workers-perf-{}", std::process::id())),
        ("auto.offset.reset", "earliest".to_owned()),
    ]);
    let mut consumer = settings.consumer().await?;
    consumer.subscribe([topic.as_str()])?;

    let handled = Arc::new(Semaphore::new(0));
    let counter = Arc::clone(&handled);
    let measurement = async {
        let _first_half = handled.acquire_many(half).await;
        let began = Instant::now();
        let _second_half = handled.acquire_many(half).await;
        println!("{:.0}", f64::from(half) / began.elapsed().as_secs_f64());
    };
    let call = move |_| {
        let counter = Arc::clone(&counter);
        async move {
            tokio::time::sleep(Duration::from_millis(10)).await;
            counter.add_permits(1);
            Ok::<(), BoxError>(())
        }
    };
    consumer
        .process_until(measurement, Workers::new(1000), call)
        .await?;
    Ok(())
}
