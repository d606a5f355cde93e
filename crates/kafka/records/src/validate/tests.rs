use super::*;
use crate::{BatchBuilder, HEADER_LEN, NewRecord, Records};
use base::{Offset, ProducerEpoch, ProducerId};

const NOW: i64 = 1_700_000_000_000;

/// `(timestamp, has a key)` of each record.
fn build(compression: Compression, records: &[(i64, bool)]) -> RecordBatch {
    let mut builder = BatchBuilder::new(compression);
    for &(timestamp, keyed) in records {
        let key = keyed.then_some(&b"key"[..]);
        builder
            .append(&NewRecord {
                timestamp,
                key,
                value: Some(b"value"),
                headers: &[],
            })
            .unwrap();
    }
    RecordBatch::parse(builder.build()).unwrap()
}

/// The batch with another header and the CRC that belongs to it.
fn with_header(batch: &RecordBatch, change: impl FnOnce(&mut BatchHeader)) -> RecordBatch {
    let mut header = *batch.header();
    change(&mut header);
    header.set_crc(batch.body_slice());
    RecordBatch::parse([&header.to_bytes()[..], batch.body_slice()].concat().into()).unwrap()
}

/// Judges under all three depths.
#[track_caller]
fn check_all(batch: &RecordBatch, rules: Rules, expected: Result<(), (Kind, &str)>) {
    for depth in [Depth::Header, Depth::Uncompressed, Depth::All] {
        check(batch, Rules { depth, ..rules }, expected);
    }
}

#[track_caller]
fn check(batch: &RecordBatch, rules: Rules, expected: Result<(), (Kind, &str)>) {
    let judged = for_produce(batch, &rules, NOW)
        .map(drop)
        .map_err(|rejected| (rejected.kind(), rejected.to_string()));
    assert_eq!(
        judged,
        expected.map_err(|(kind, text)| (kind, text.to_owned())),
        "{:?}",
        rules.depth
    );
}

#[test]
fn takes_what_is_in_order_and_leaves_it_alone() {
    for compression in Compression::ALL {
        let batch = build(compression, &[(NOW, true), (NOW - 5, false), (-1, false)]);
        check_all(&batch, Rules::default(), Ok(()));
        let accepted = for_produce(
            &batch,
            &Rules {
                depth: Depth::All,
                ..Rules::default()
            },
            NOW,
        )
        .unwrap();
        assert_eq!(
            (accepted.header, accepted.log_append_time_ms),
            (*batch.header(), -1)
        );
        assert_eq!(
            accepted.body.as_ptr(),
            batch.body_slice().as_ptr(),
            "no copy"
        );
    }
}

#[test]
fn wants_exactly_one_batch() {
    let batch = build(Compression::None, &[(NOW, true)]);
    let cases = [
        (Bytes::new(), "there is no record batch"),
        (
            Bytes::from([&batch.bytes()[..], &batch.bytes()[..]].concat()),
            "more than one record batch, or bytes after it",
        ),
        (
            batch.bytes().slice(..HEADER_LEN),
            "the record batch cannot be read",
        ),
        (
            Bytes::from_static(b"short"),
            "the record batch cannot be read",
        ),
    ];

    for (bytes, expected) in cases {
        assert_eq!(one_batch(bytes).unwrap_err().to_string(), expected);
    }
    assert_eq!(
        one_batch(batch.bytes().slice(..70)).unwrap_err().kind(),
        Kind::Corrupt
    );

    for (magic, kind) in [
        (0, Kind::Invalid),
        (1, Kind::Invalid),
        (3, Kind::Corrupt),
        (0xff, Kind::Corrupt),
    ] {
        let mut other = batch.bytes().to_vec();
        other[16] = magic;
        assert_eq!(
            one_batch(other.into()).unwrap_err().kind(),
            kind,
            "magic {magic}"
        );
    }

    // What follows is no batch, or only a part of one.
    for more in [1, 16, 17, batch.bytes().len() - 1] {
        let bytes = [&batch.bytes()[..], &batch.bytes()[..more]].concat();
        assert_eq!(one_batch(bytes.into()).unwrap(), batch, "{more} bytes more");
    }

    let noise = [&batch.bytes()[..], &[0xff; 20]].concat();
    assert_eq!(one_batch(noise.into()).unwrap_err().kind(), Kind::Corrupt);
    one_batch(batch.into_bytes()).unwrap();
}

#[test]
fn refuses_a_header_that_no_client_may_send() {
    use Kind::Invalid;
    type Change = fn(&mut BatchHeader);
    let good = build(Compression::None, &[(NOW, true), (NOW, true)]);
    let unreadable = "the record batch cannot be read";
    let cases: [(Change, Kind, &str); 8] = [
        (
            |h| h.base_offset = Offset(1),
            Invalid,
            "the base offset is 1 and not 0",
        ),
        (
            |h| h.record_count = 0,
            Invalid,
            "the batch counts 0 records and has offsets 0 to 1",
        ),
        (
            |h| h.record_count = 1,
            Invalid,
            "the batch counts 1 records and has offsets 0 to 1",
        ),
        (
            |h| h.last_offset_delta = 2,
            Invalid,
            "the batch counts 2 records and has offsets 0 to 2",
        ),
        (
            |h| h.record_count = i32::MAX,
            Invalid,
            "the batch counts 2147483647 records and has offsets 0 to 1",
        ),
        (
            |h| h.attributes = h.attributes.with_control(true),
            Invalid,
            "clients cannot write control records",
        ),
        (
            |h| h.producer_id = ProducerId(1),
            Invalid,
            "sequence -1 of an idempotent producer is negative",
        ),
        (|h| h.attributes.0 |= 5, Invalid, unreadable),
    ];

    for (change, kind, text) in cases {
        check_all(
            &with_header(&good, change),
            Rules::default(),
            Err((kind, text)),
        );
    }

    let idempotent = with_header(&good, |h| {
        (h.producer_id, h.producer_epoch, h.base_sequence) = (ProducerId(1), ProducerEpoch(0), 0);
    });
    check_all(&idempotent, Rules::default(), Ok(()));

    let mut flipped = good.bytes().to_vec();
    *flipped.last_mut().unwrap() ^= 1;
    let flipped = RecordBatch::parse(flipped.into()).unwrap();
    check_all(&flipped, Rules::default(), Err((Kind::Corrupt, unreadable)));
}

#[test]
fn timestamps_lie_around_now() {
    let rules = Rules {
        timestamp_before_max_ms: 100,
        timestamp_after_max_ms: 10,
        ..Rules::default()
    };
    let window = "timestamp {} is not between 1699999999900 and 1700000000010";

    for compression in [Compression::None, Compression::Lz4] {
        for edge in [NOW - 100, NOW, NOW + 10, -1] {
            check_all(
                &build(compression, &[(NOW, true), (edge, true)]),
                rules,
                Ok(()),
            );
        }

        for beyond in [NOW - 101, NOW + 11, -2, i64::MIN, i64::MAX] {
            let batch = build(compression, &[(beyond, true), (NOW, true), (beyond, false)]);
            let reason = window.replace("{}", &beyond.to_string());
            let deep = format!("2 records are refused, the first (index 0) because {reason}");
            check(
                &batch,
                Rules {
                    depth: Depth::All,
                    ..rules
                },
                Err((Kind::InvalidTimestamp, &deep)),
            );
            check(
                &batch,
                Rules {
                    depth: Depth::Header,
                    ..rules
                },
                Err((Kind::InvalidTimestamp, &reason)),
            );

            // The broker's own clock needs no window.
            let rules = Rules {
                timestamp_type: TimestampType::LogAppendTime,
                ..rules
            };
            check_all(&batch, rules, Ok(()));
        }
    }

    let all_of_time = Rules {
        timestamp_after_max_ms: i64::MAX,
        ..Rules::default()
    };
    check_all(
        &build(Compression::None, &[(i64::MAX, true), (0, true)]),
        all_of_time,
        Ok(()),
    );
}

#[test]
fn a_compacted_topic_needs_keys_at_every_depth() {
    for compression in Compression::ALL {
        let rules = Rules {
            compacted: true,
            timestamp_after_max_ms: 10,
            ..Rules::default()
        };
        let batch = build(
            compression,
            &[(NOW, true), (NOW, false), (NOW, true), (NOW, false)],
        );
        let rejected = for_produce(
            &batch,
            &Rules {
                depth: Depth::Header,
                ..rules
            },
            NOW,
        )
        .unwrap_err();

        let no_key = |index| RecordError {
            index,
            reason: RecordReason::NoKey,
        };
        assert_eq!(rejected.record_errors(), [no_key(1), no_key(3)]);
        assert_eq!(rejected.kind(), Kind::Invalid);
        check_all(
            &batch,
            rules,
            Err((
                Kind::Invalid,
                "2 records are refused, the first (index 1) because a record of a compacted \
                 topic needs a key",
            )),
        );

        let one = "1 record is refused, the first (index 0) because a record of a compacted topic \
             needs a key";
        check_all(
            &build(compression, &[(NOW, false)]),
            rules,
            Err((Kind::Invalid, one)),
        );

        // One bad timestamp decides what the producer is told, as in Kafka.
        let batch = build(compression, &[(NOW, false), (NOW + 11, true)]);
        assert_eq!(
            for_produce(&batch, &rules, NOW).unwrap_err().kind(),
            Kind::InvalidTimestamp
        );
        check_all(&build(compression, &[(NOW, true)]), rules, Ok(()));
    }
}

#[test]
fn names_no_more_than_so_many_records() {
    let batch = build(
        Compression::None,
        &vec![(NOW, false); MAX_RECORD_ERRORS + 5],
    );
    let rejected = for_produce(
        &batch,
        &Rules {
            compacted: true,
            ..Rules::default()
        },
        NOW,
    )
    .unwrap_err();
    assert_eq!(rejected.record_errors().len(), MAX_RECORD_ERRORS);
}

#[test]
fn what_records_say_against_their_header_shows_in_depth_only() {
    let unreadable = Err((Kind::Invalid, "the record batch cannot be read"));
    for compression in [Compression::None, Compression::Zstd] {
        let good = build(compression, &[(NOW, true), (NOW, true)]);
        let more = with_header(&good, |h| (h.record_count, h.last_offset_delta) = (3, 2));
        let fewer = with_header(&good, |h| (h.record_count, h.last_offset_delta) = (1, 0));
        for lie in [more, fewer] {
            check(
                &lie,
                Rules {
                    depth: Depth::All,
                    ..Rules::default()
                },
                unreadable,
            );
            check(
                &lie,
                Rules {
                    depth: Depth::Header,
                    ..Rules::default()
                },
                Ok(()),
            );

            let expected = if compression == Compression::None {
                unreadable
            } else {
                Ok(())
            };
            check(
                &lie,
                Rules {
                    depth: Depth::Uncompressed,
                    ..Rules::default()
                },
                expected,
            );
        }
    }
}

#[test]
fn offsets_that_do_not_count_up_are_given_anew() {
    for compression in Compression::ALL {
        for codec in [
            None,
            Some(Codec::new(Compression::None)),
            Some(Codec::new(Compression::Zstd)),
        ] {
            let mut sent = BatchBuilder::new(compression);
            for (i, delta) in [0, 7, 900].into_iter().enumerate() {
                // Longer than what is inflated at a time, with numbers that change their length.
                let value = vec![i as u8; 100_000];
                let headers = [crate::Header {
                    key: b"h",
                    value: None,
                }];
                let record = NewRecord {
                    timestamp: NOW - 1000 * delta,
                    key: None,
                    value: Some(&value),
                    headers: &headers,
                };
                sent.append_at(Offset(delta), &record).unwrap();
            }

            let sent = with_header(&RecordBatch::parse(sent.build()).unwrap(), |h| {
                h.last_offset_delta = 2;
            });
            let rules = Rules {
                codec,
                depth: Depth::All,
                ..Rules::default()
            };
            let accepted = for_produce(&sent, &rules, NOW).unwrap();
            accepted.header.verify_crc(&accepted.body).unwrap();
            assert_eq!(
                accepted.header.compression().unwrap(),
                codec.map_or(compression, Codec::compression)
            );

            let records = Records::open(&accepted.header, accepted.body, 1 << 20).unwrap();
            let read = records.iter().map(Result::unwrap);
            let read: Vec<_> = read
                .map(|record| {
                    (
                        record.offset.0,
                        record.timestamp,
                        record.value.unwrap().to_vec(),
                        record.headers.len(),
                    )
                })
                .collect();

            let expected = [(0, 0), (1, 7), (2, 900)];
            let expected =
                expected.map(|(i, delta)| (i, NOW - 1000 * delta, vec![i as u8; 100_000], 1));
            assert_eq!(read, expected, "{compression} {codec:?}");
        }
    }
}

/// Tools that forward batches as they are leave the mark in; the topic decides what it means.
#[test]
fn a_mark_of_log_append_time_is_the_brokers_to_set() {
    for compression in [Compression::None, Compression::Gzip] {
        let marked = |max_timestamp| {
            with_header(&build(compression, &[(5, true)]), |h| {
                h.attributes = h
                    .attributes
                    .with_timestamp_type(TimestampType::LogAppendTime);
                (h.base_timestamp, h.max_timestamp) = (i64::MAX, max_timestamp);
            })
        };
        check_all(&marked(NOW), Rules::default(), Ok(()));

        let create_time = Rules {
            depth: Depth::All,
            ..Rules::default()
        };
        let accepted = for_produce(&marked(NOW), &create_time, NOW).unwrap();
        assert_eq!(
            (
                accepted.header.timestamp_type(),
                accepted.header.max_timestamp,
                accepted.log_append_time_ms
            ),
            (TimestampType::CreateTime, NOW, -1)
        );
        accepted.header.verify_crc(&accepted.body).unwrap();

        let refused = Err((
            Kind::InvalidTimestamp,
            "a producer cannot set log append time",
        ));
        check(&marked(-1), create_time, refused);
        check(
            &marked(NOW),
            Rules {
                timestamp_type: TimestampType::LogAppendTime,
                ..create_time
            },
            refused,
        );
    }
}

/// Damage on the way, whichever field it meets, is for the producer to mend.
#[test]
fn every_flipped_bit_under_the_crc_is_corruption() {
    for compression in [Compression::None, Compression::Lz4] {
        let good = build(compression, &[(NOW, true), (NOW, true)]);
        for bit in 17 * 8..good.bytes().len() * 8 {
            let mut flipped = good.bytes().to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let judged = one_batch(flipped.into()).and_then(|batch| {
                for_produce(
                    &batch,
                    &Rules {
                        depth: Depth::All,
                        ..Rules::default()
                    },
                    NOW,
                )
            });
            assert_eq!(
                judged.map(drop).map_err(|rejected| rejected.kind()),
                Err(Kind::Corrupt),
                "bit {bit}"
            );
        }
    }
}

#[test]
fn what_another_codec_makes_too_large_is_refused() {
    let sent = build(Compression::Zstd, &vec![(NOW, true); 1000]);
    for codec in Compression::ALL
        .into_iter()
        .filter(|codec| *codec != Compression::Zstd)
    {
        let rules = Rules {
            codec: Some(Codec::new(codec)),
            ..Rules::default()
        };
        let accepted = for_produce(&sent, &rules, NOW).unwrap();
        let size = accepted.header.size_in_bytes();
        assert_eq!(
            for_produce_within(&sent, &rules, size, NOW).unwrap(),
            accepted,
            "{codec}"
        );

        let refused = for_produce_within(&sent, &rules, size - 1, NOW).unwrap_err();
        assert!(
            matches!(refused, ValidationError::Unreadable(Error::TooLarge { .. })),
            "{codec}: {refused:?}"
        );
    }
}

#[test]
fn a_wrong_max_timestamp_is_put_right() {
    let good = build(Compression::Gzip, &[(NOW, true), (NOW + 3, true)]);
    let wrong = with_header(&good, |h| h.max_timestamp = NOW + 9);
    let accepted = for_produce(
        &wrong,
        &Rules {
            depth: Depth::All,
            ..Rules::default()
        },
        NOW,
    )
    .unwrap();
    assert_eq!(accepted.header, *good.header());
}

#[test]
fn log_append_time_is_now() {
    for codec in [None, Some(Codec::new(Compression::Lz4))] {
        let batch = build(Compression::None, &[(5, true)]);
        let rules = Rules {
            timestamp_type: TimestampType::LogAppendTime,
            codec,
            ..Rules::default()
        };
        let accepted = for_produce(&batch, &rules, NOW).unwrap();
        assert_eq!(accepted.log_append_time_ms, NOW);
        assert_eq!(accepted.header.max_timestamp, NOW);
        accepted.header.verify_crc(&accepted.body).unwrap();
        let records = Records::open(&accepted.header, accepted.body, 1000).unwrap();
        assert_eq!(records.iter().next().unwrap().unwrap().timestamp, NOW);
    }
}

#[test]
fn a_topic_with_a_codec_of_its_own_gets_it() {
    for from in Compression::ALL {
        for to in Compression::ALL {
            let batch = build(from, &[(NOW, true), (NOW - 1, false)]);
            let rules = Rules {
                codec: Some(Codec::new(to)),
                depth: Depth::Header,
                ..Rules::default()
            };
            let accepted = for_produce(&batch, &rules, NOW).unwrap();
            assert_eq!(accepted.header.compression().unwrap(), to);
            accepted.header.verify_crc(&accepted.body).unwrap();

            let records = Records::open(&accepted.header, accepted.body.clone(), 1000).unwrap();
            assert_eq!(records.iter().map(Result::unwrap).count(), 2);
            if from == to {
                assert_eq!(
                    accepted.body.as_ptr(),
                    batch.body_slice().as_ptr(),
                    "no copy"
                );
            }
        }
    }
}

#[test]
fn a_bomb_is_refused() {
    let mut builder = BatchBuilder::new(Compression::Zstd);
    builder
        .append(&NewRecord {
            key: Some(b"k"),
            value: Some(&[0; 1 << 16]),
            ..NewRecord::default()
        })
        .unwrap();

    let batch = RecordBatch::parse(builder.build()).unwrap();
    let rules = Rules {
        compacted: true,
        inflated_limit: 1 << 16,
        ..Rules::default()
    };
    check(
        &batch,
        rules,
        Err((Kind::Invalid, "the record batch cannot be read")),
    );
    check(
        &batch,
        Rules {
            inflated_limit: 1 << 17,
            ..rules
        },
        Ok(()),
    );
}
