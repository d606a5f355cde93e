//! Batches that cannot be read: whole on the second attempt, or never.
use super::{super::old_messages::tests::message_of, *};

/// How the program reads.
#[derive(Clone, Copy, Debug)]
enum By {
    Poll,
    Next,
}

/// What a program does about an error that stays.
#[derive(Clone, Copy, Debug)]
enum NextStep {
    Skips,
    Seeks(i64),
    /// Nothing: it only goes on.
    Retries,
}

/// With one byte of its last record changed.
fn damaged(batch: &Bytes) -> Bytes {
    let mut bytes = batch.to_vec();
    *bytes.last_mut().unwrap() ^= 1;
    bytes.into()
}

/// Reads a log of five records at 0, these answers at 5, and five records at 10, and shows the
/// offsets that the program got and the errors between them. It gets each error three times before
/// it does anything about it.
async fn read(by: By, responses: &[Bytes], then: NextStep) -> String {
    let script = Shared::default();
    {
        let log = &mut script.lock().unwrap().log;
        log.insert(0, [batch(0)].into());
        log.insert(5, responses.iter().cloned().collect());
        log.insert(10, [batch(10)].into());
        log.insert(15, VecDeque::new());
    }

    let mut consumer = consumer(&script, LATEST, OnOutOfRange::Fail).await;
    consumer.unassign(&at(1));
    consumer.state().place(at(0), Some(0.into()), Some(15));
    let mut shown = Vec::new();
    let mut errors = 0;
    let deadline = Instant::now() + Duration::from_secs(30);

    while !consumer.is_finished() && errors < 6 {
        assert!(Instant::now() < deadline, "{shown:?}");
        let read = match by {
            By::Poll => consumer.poll(Duration::from_millis(5)).await.map(|batch| {
                let batch = batch.into_iter().collect::<Vec<_>>();
                let offsets = batch
                    .iter()
                    .flat_map(|batch| batch.records().map(|record| record.unwrap().offset.0));
                offsets.collect::<Vec<_>>()
            }),
            By::Next => consumer
                .next()
                .await
                .map(|record| record.map(|record| record.offset).into_iter().collect()),
        };

        match read {
            Ok(offsets) => shown.extend(offsets.iter().map(i64::to_string)),
            Err(error) => {
                let Error::Records { offset, .. } = &error else {
                    panic!("{error}")
                };
                errors += 1;
                assert_eq!(
                    consumer.position(&at(0)).unwrap().offset,
                    5,
                    "nothing is passed over"
                );
                if errors % 3 != 0 {
                    continue;
                }

                shown.push(format!("!{offset}"));
                match then {
                    NextStep::Skips => {
                        shown.extend((!consumer.skip_unreadable()).then(|| "stuck".to_owned()));
                    }
                    NextStep::Seeks(offset) => consumer.seek(&at(0), offset).unwrap(),
                    NextStep::Retries => {}
                }
            }
        }
    }
    shown.join(" ")
}

#[tokio::test]
async fn damage_on_the_way_is_mended_and_other_damage_stays_an_error() {
    let whole = batch(5);
    let bad = damaged(&whole);
    let headless = Bytes::from(vec![0xff; 80]);

    // Two messages of format v1.
    let old = Bytes::from([message_of(1, 5, 0), message_of(1, 9, 100)].concat());
    let all = "0 1 2 3 4 5 6 7 8 9 10 11 12 13 14";
    let without = "0 1 2 3 4 !5 10 11 12 13 14";
    for (responses, then, expected) in [
        (vec![bad.clone(), whole.clone()], NextStep::Retries, all),
        (
            vec![headless.clone(), whole.clone()],
            NextStep::Retries,
            all,
        ),
        (vec![bad.clone()], NextStep::Skips, without),
        (vec![bad.clone()], NextStep::Seeks(10), without),
        (vec![bad.clone()], NextStep::Retries, "0 1 2 3 4 !5 !5"),
        // It is tried anew after a seek, also to the same place.
        (
            vec![bad.clone(), bad, whole],
            NextStep::Seeks(5),
            "0 1 2 3 4 !5 5 6 7 8 9 10 11 12 13 14",
        ),
        // Nobody knows where the next one begins.
        (
            vec![headless],
            NextStep::Skips,
            "0 1 2 3 4 !5 stuck !5 stuck",
        ),
        (vec![old], NextStep::Skips, without),
    ] {
        for by in [By::Poll, By::Next] {
            assert_eq!(
                read(by, &responses, then).await,
                expected,
                "{by:?} {then:?}"
            );
        }
    }
}
