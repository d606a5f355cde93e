use super::*;
use base::{LeaderEpoch, Offset};
use std::{
    ops::Range,
    time::{Duration, Instant},
};

const SECOND: Duration = Duration::from_secs(1);
const LOG: LeaderLog = LeaderLog {
    epoch: LeaderEpoch(4),
    high_watermark: Offset(10),
    end: Offset(70),
};

/// Each record has one byte.
fn extent(object: &str, bytes: Range<usize>) -> Extent {
    Extent {
        offsets: Offset(bytes.start as i64)..Offset(bytes.end as i64),
        object: object.into(),
        bytes,
        checksum: 0,
    }
}

/// The upload of 30..40 has failed, and that of 50..60 is under way.
fn extents(now: Instant) -> Extents {
    let mut extents = Extents::new(LOG.epoch, now);
    for (object, start) in [("a", 10), ("b", 20), ("c", 30), ("d", 40), ("e", 50)] {
        extents.add(LOG.epoch, extent(object, start..start + 10));
    }
    for object in ["d", "b", "a"] {
        extents.confirm_upload(object);
    }
    extents.cancel_upload("c");
    extents
}

#[test]
fn a_route_never_passes_over_records() {
    let now = Instant::now();
    for (from, max_bytes, expected) in [
        (5, 99, Route::Direct(LOG.end)),
        (
            10,
            99,
            Route::Bucket(vec![extent("a", 10..20), extent("b", 20..30)]),
        ),
        (15, 1, Route::Bucket(vec![extent("a", 10..20)])),
        (15, 0, Route::Wait),
        (30, 99, Route::Direct(Offset(40))),
        (40, 99, Route::Bucket(vec![extent("d", 40..50)])),
        (50, 99, Route::Wait),
        (60, 99, Route::Wait),
    ] {
        assert_eq!(
            extents(now).route(Offset(from), max_bytes, LOG, now),
            expected,
            "{from}"
        );
    }
}

#[test]
fn nobody_waits_long_for_a_round() {
    let now = Instant::now();
    let mut extents = extents(now);
    assert_eq!(extents.route(Offset(60), 99, LOG, now), Route::Wait);
    assert_eq!(
        extents.route(Offset(60), 99, LOG, now + 2 * SECOND),
        Route::Direct(LOG.end)
    );
}

#[test]
fn objects_are_released_at_the_commit_and_made_only_on_demand() {
    let now = Instant::now();
    let mut extents = extents(now);
    let log = LeaderLog {
        high_watermark: Offset(55),
        ..LOG
    };

    assert_eq!(extents.begin_round(log, now), Some(Offset(60)..LOG.end));
    assert_eq!(extents.objects().count(), 1);
    assert_eq!(extents.begin_round(log, now + 5 * SECOND), None);
}

#[test]
fn a_new_epoch_takes_nothing_from_the_rounds_before_it() {
    let now = Instant::now();
    let mut extents = extents(now);
    let log = LeaderLog {
        epoch: LeaderEpoch(6),
        ..LOG
    };

    assert_eq!(extents.route(Offset(10), 99, log, now), Route::Wait);
    extents.add(LOG.epoch, extent("late", 60..70));
    assert_eq!(extents.objects().count(), 0);
    assert_eq!(extents.begin_round(log, now), Some(Offset(10)..LOG.end));
}

#[test]
fn near_extents_of_an_object_share_a_read() {
    let extents = [
        extent("a", 50..60),
        extent("b", 0..9),
        extent("a", 900_000..900_001),
        extent("a", 10..20),
    ];
    let reads = plan_reads(extents.iter().collect());

    let ranges: Vec<_> = reads.iter().map(|read| read.bytes.clone()).collect();
    assert_eq!(ranges, [10..60, 900_000..900_001, 0..9]);
    assert_eq!(
        extents.map(|extent| reads[0].locate(&extent)),
        [Some(40..50), None, None, Some(0..10)]
    );
}

#[test]
fn three_failures_begin_an_outage_that_no_probe_ends() {
    let start = Instant::now();
    let mut breaker = Breaker::default();
    for _ in 0..3 {
        assert!(!breaker.is_open(start) && breaker.may_retry(start + SECOND));
        breaker.record_failure(start);
    }
    assert!(breaker.is_open(start) && !breaker.may_retry(start + SECOND));

    let later = start + 20 * SECOND;
    breaker.record_passed_probe();
    assert!(!breaker.is_open(later));
    breaker.record_failure(later);
    assert_eq!(breaker.open_for(later), Some(20 * SECOND));

    breaker.record_success();
    assert_eq!(breaker.open_for(later), None);
}
