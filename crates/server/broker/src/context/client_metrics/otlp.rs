//! Pure: reads the gauges and sums in the message `MetricsData` of OpenTelemetry, which is in
//! Protobuf.
//!
//! Only the fields that Kafka's clients send are understood. Others are skipped, as Protobuf
//! allows.
use base::varint::split_varint;

/// One value of a metric.
#[derive(Debug, PartialEq)]
pub(super) struct Point<'a> {
    pub name: &'a str,
    /// Whether it only grows, and is the total since the client has started.
    pub is_counter: bool,
    /// Those of the resource, and then its own.
    pub attributes: &'a [(&'a str, String)],
    pub value: f64,
}

/// The bytes are not such a message.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// Further attributes of a point are an error, because each of a resource is repeated for all its
/// points.
const MAX_ATTRIBUTES: usize = 64;
const CUMULATIVE: u64 = 2;

#[derive(Clone, Copy)]
enum Value<'a> {
    Varint(u64),
    Fixed64([u8; 8]),
    Bytes(&'a [u8]),
    Fixed32,
}

/// Calls `on_point` for each value. Returns the number of metrics of other kinds, such as
/// histograms.
pub(super) fn read(data: &[u8], on_point: &mut dyn FnMut(Point<'_>)) -> Result<u64, Malformed> {
    let mut skipped = 0;
    for resource_metrics in messages(data, 1) {
        let resource_metrics = resource_metrics?;
        let mut attributes = Vec::new();
        for resource in messages(resource_metrics, 1) {
            read_attributes(resource?, 1, &mut attributes)?;
        }
        for scope in messages(resource_metrics, 2) {
            for metric in messages(scope?, 2) {
                skipped += u64::from(!read_metric(metric?, &mut attributes, on_point)?);
            }
        }
    }
    Ok(skipped)
}

/// Returns whether it is a gauge or a sum.
fn read_metric<'a>(
    metric: &'a [u8],
    attributes: &mut Vec<(&'a str, String)>,
    on_point: &mut dyn FnMut(Point<'_>),
) -> Result<bool, Malformed> {
    let mut name = "";
    let mut data = None;
    for field in fields(metric) {
        match field? {
            (1, Value::Bytes(bytes)) => name = text(bytes)?,
            (5 | 7, Value::Bytes(bytes)) => data = Some(bytes),
            _ => {}
        }
    }

    let Some(data) = data else { return Ok(false) };
    let has = |number, wanted| {
        fields(data).any(
            |field| matches!(field, Ok((found, Value::Varint(value))) if (found, value) == (number, wanted)),
        )
    };
    let is_counter = has(2, CUMULATIVE) && has(3, 1);
    let inherited = attributes.len();

    for point in messages(data, 1) {
        let point = point?;
        let mut value = None;
        for field in fields(point) {
            match field? {
                (4, Value::Fixed64(bytes)) => value = Some(f64::from_le_bytes(bytes)),
                (6, Value::Fixed64(bytes)) => value = Some(i64::from_le_bytes(bytes) as f64),
                _ => {}
            }
        }

        read_attributes(point, 7, attributes)?;
        if let Some(value) = value {
            on_point(Point {
                name,
                is_counter,
                attributes,
                value,
            });
        }
        attributes.truncate(inherited);
    }
    Ok(true)
}

fn read_attributes<'a>(
    message: &'a [u8],
    number: u64,
    into: &mut Vec<(&'a str, String)>,
) -> Result<(), Malformed> {
    for pair in messages(message, number) {
        let pair = pair?;
        let key = text(messages(pair, 1).next().transpose()?.unwrap_or_default())?;
        let value = messages(pair, 2).next().transpose()?.unwrap_or_default();
        let value = match fields(value).next().transpose()? {
            Some((1, Value::Bytes(bytes))) => text(bytes)?.to_owned(),
            Some((2, Value::Varint(flag))) => (flag != 0).to_string(),
            Some((3, Value::Varint(number))) => number.cast_signed().to_string(),
            Some((4, Value::Fixed64(bytes))) => f64::from_le_bytes(bytes).to_string(),
            _ => String::new(),
        };
        if into.len() == MAX_ATTRIBUTES {
            return Err(Malformed);
        }
        into.push((key, value));
    }
    Ok(())
}

fn text(bytes: &[u8]) -> Result<&str, Malformed> {
    str::from_utf8(bytes).map_err(|_| Malformed)
}

/// Returns the content of each field with this number.
fn messages(message: &[u8], number: u64) -> impl Iterator<Item = Result<&[u8], Malformed>> {
    fields(message).filter_map(move |field| match field {
        Ok((found, Value::Bytes(bytes))) if found == number => Some(Ok(bytes)),
        Ok(_) => None,
        Err(malformed) => Some(Err(malformed)),
    })
}

fn fields(mut rest: &[u8]) -> impl Iterator<Item = Result<(u64, Value<'_>), Malformed>> {
    std::iter::from_fn(move || {
        let field = (!rest.is_empty()).then(|| field(&mut rest).ok_or(Malformed))?;
        if field.is_err() {
            rest = &[];
        }
        Some(field)
    })
}

fn field<'a>(rest: &mut &'a [u8]) -> Option<(u64, Value<'a>)> {
    let tag = split_varint(rest)?;
    let value = match tag & 7 {
        0 => Value::Varint(split_varint(rest)?),
        1 => Value::Fixed64(rest.split_off(..8)?.try_into().ok()?),
        2 => {
            let length = usize::try_from(split_varint(rest)?).ok()?;
            Value::Bytes(rest.split_off(..length)?)
        }
        5 => rest.split_off(..4).map(|_| Value::Fixed32)?,
        _ => return None,
    };
    Some((tag >> 3, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(number: u8, parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        [
            &[number << 3 | 2, u8::try_from(content.len()).unwrap()],
            &content[..],
        ]
        .concat()
    }

    #[test]
    fn values_are_read_and_damage_is_an_error() {
        let attribute = |number, key: &[u8], value: &[u8]| {
            message(number, &[&message(1, &[key]), &message(2, &[value])])
        };
        let point = message(
            1,
            &[
                &[6 << 3 | 1],
                &7_i64.to_le_bytes(),
                &attribute(7, b"node", &[3 << 3, 5]),
            ],
        );

        let sum = message(
            2,
            &[
                &message(1, &[b"sent"]),
                &message(7, &[&point, &[2 << 3, 2, 3 << 3, 1]]),
            ],
        );

        let point = message(1, &[&[4 << 3 | 1], &0.5_f64.to_le_bytes()]);
        let gauge = message(2, &[&message(1, &[b"rate"]), &message(5, &[&point])]);
        let resource = message(1, &[&attribute(1, b"group", &message(1, &[b"g"]))]);
        let data = message(
            1,
            &[
                &resource,
                &message(2, &[&sum, &gauge, &message(2, &[&message(9, &[])])]),
            ],
        );

        let mut points = Vec::new();
        let skipped = read(&data, &mut |Point {
                                            name,
                                            is_counter,
                                            attributes,
                                            value,
                                        }| {
            points.push(format!("{name} {is_counter} {attributes:?} {value}"));
        });
        assert_eq!(
            points,
            [
                r#"sent true [("group", "g"), ("node", "5")] 7"#,
                r#"rate false [("group", "g")] 0.5"#
            ]
        );
        assert_eq!(skipped, Ok(1));

        for at in 1..data.len() {
            assert_eq!(read(&data[..at], &mut |_| {}), Err(Malformed));
            let mut changed = data.clone();
            changed[at] ^= 0xff;
            // Some changes leave it readable, but none may panic.
            let _ = read(&changed, &mut |_| {});
        }
    }
}
