//! State that outlives an instance.
use crate::{Place, last, start};
use mainstem_streams::{Config, State, backend::Disk};

const RESTORED: &str = "kafka_streams_stream_task_metrics_restore_total";

fn figure(metrics: &str, name: &str) -> u64 {
    let line = metrics.lines().find(|line| line.starts_with(name)).unwrap();
    line.rsplit_once(' ').unwrap().1.parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn state_on_disk_goes_on_and_lost_state_is_restored() {
    let place = Place::new().await;
    place.create("lines", 3).await;
    place.create("counts", 1).await;
    let folder = tempfile::tempdir().unwrap();
    let on_disk = || {
        let state = State::new(Disk::open(folder.path(), 16 << 20).unwrap());
        Config {
            state,
            ..place.config("app")
        }
    };

    let mut expected = 0;
    // Where the state is, and whether it must be read from the changelogs.
    for (is_on_disk, restores) in [(true, false), (true, false), (false, true)] {
        let config = if is_on_disk {
            on_disk()
        } else {
            place.config("app")
        };
        let application = start(&place.word_count(), config, &[]).await;
        place
            .send(
                "lines",
                (0..50).map(|number| (number.to_string(), "word".to_owned())),
            )
            .await;
        expected += 50;

        let count = expected.to_string();
        place
            .read_until("counts", |counts| {
                last(counts, "word") == Some(count.as_str())
            })
            .await;
        assert_eq!(figure(&application.metrics(), RESTORED) > 0, restores);
        application.stop().await.unwrap();
    }
}
