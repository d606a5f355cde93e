//! COUNT_DISTINCT, which estimates with a HyperLogLog sketch.
use super::Aggregation;
use crate::{eval::printed, text::SqlType};
use schema::data::Value;

/// Registers of a HyperLogLog sketch: the error is about 1.6 %.
const REGISTERS: usize = 1 << 12;

pub(super) fn count_distinct(kind: &SqlType) -> Aggregation {
    let kind = kind.clone();
    let registers = |state: &Value| {
        state
            .as_bytes()
            .filter(|bytes| bytes.len() == REGISTERS)
            .unwrap_or(&[0; REGISTERS])
            .to_vec()
    };
    Aggregation {
        state: SqlType::Bytes,
        result: SqlType::Bigint,
        start: Value::from(vec![0; REGISTERS]),
        add: Box::new(move |state, arguments, _| {
            if arguments[0].is_null() {
                return Ok(state);
            }
            let mut text = match &arguments[0] {
                Value::Bytes(bytes) => bytes.to_vec(),
                value => printed(value, &kind)?.into_bytes(),
            };
            text.push(0);
            let hash = hash(&text);
            let mut registers = registers(&state);
            let register = &mut registers[(hash >> 52) as usize];
            let zeros = ((hash << 12) | (1 << 11)).leading_zeros() + 1;
            *register = (*register).max(zeros as u8);
            Ok(registers.into())
        }),
        undo: None,
        can_merge: true,
        merge: Box::new(move |left, right| {
            let pairs = registers(&left).into_iter().zip(registers(&right));
            Ok(pairs
                .map(|(left, right)| left.max(right))
                .collect::<Vec<u8>>()
                .into())
        }),
        finish: Box::new(move |state| {
            let registers = registers(state);
            let size = REGISTERS as f64;
            let sum: f64 = registers
                .iter()
                .map(|register| 0.5_f64.powi(i32::from(*register)))
                .sum();
            let estimate = 0.7213 / (1.0 + 1.079 / size) * size * size / sum;
            let empty = registers.iter().filter(|register| **register == 0).count();
            let small = estimate <= 2.5 * size && empty > 0;
            let estimate = if small {
                size * (size / empty as f64).ln()
            } else {
                estimate
            };
            Ok(Value::Int64(estimate.round() as i64))
        }),
    }
}

/// FNV-1a with its bits mixed once more. It must stay as it is: states in stores depend on it.
fn hash(bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in bytes {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}
