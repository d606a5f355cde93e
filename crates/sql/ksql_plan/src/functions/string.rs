//! Functions of text. Positions are counted in characters, from 1.
use super::{Call, Function, form, function, lenient};
use crate::eval::{RowError, TEXT_COPIES};
use schema::data::Value;

type Result = std::result::Result<Value, RowError>;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("STRING", name, about, forms);
    let masks = "upper STRING, lower STRING, digit STRING, other STRING";
    let masked = |name, about, count: &str, body| {
        let short = format!("(text STRING{count}) -> STRING");
        let long = format!("(text STRING{count}, {masks}) -> STRING");
        define(
            name,
            about,
            vec![lenient(&short, body), lenient(&long, body)],
        )
    };
    vec![
        define(
            "CHR",
            "The character with a Unicode code point, given as a number or as an escape like \\u0041.",
            vec![
                form("(code INTEGER) -> STRING", |call| {
                    Ok(character(u32::try_from(call.integer(0)?).ok()))
                }),
                form("(code STRING) -> STRING", |call| Ok(escaped(call.text(0)?))),
            ],
        ),
        define(
            "CONCAT",
            "Concatenates strings or bytes. NULLs count as empty.",
            vec![
                lenient("(parts STRING...) -> STRING", |call| {
                    Ok(Value::from(
                        call.values
                            .iter()
                            .filter_map(Value::as_str)
                            .collect::<String>(),
                    ))
                }),
                lenient("(parts BYTES...) -> BYTES", |call| {
                    Ok(Value::from(
                        call.values
                            .iter()
                            .filter_map(Value::as_bytes)
                            .collect::<Vec<_>>()
                            .concat(),
                    ))
                }),
            ],
        ),
        define(
            "CONCAT_WS",
            "Concatenates strings or bytes with a separator. NULLs are skipped.",
            vec![
                lenient("(separator STRING, parts STRING...) -> STRING", |call| {
                    let Some(separator) = call.values[0].as_str() else {
                        return Ok(Value::Null);
                    };
                    call.check_text(call.values.len(), separator.len())?;
                    Ok(Value::from(
                        call.values[1..]
                            .iter()
                            .filter_map(Value::as_str)
                            .collect::<Vec<_>>()
                            .join(separator),
                    ))
                }),
                lenient("(separator BYTES, parts BYTES...) -> BYTES", |call| {
                    let Some(separator) = call.values[0].as_bytes() else {
                        return Ok(Value::Null);
                    };
                    call.check_text(call.values.len(), separator.len())?;
                    Ok(Value::from(
                        call.values[1..]
                            .iter()
                            .filter_map(Value::as_bytes)
                            .collect::<Vec<_>>()
                            .join(separator),
                    ))
                }),
            ],
        ),
        define(
            "ELT",
            "The string at an index of the list, from 1; NULL if the index is out of range.",
            vec![lenient(
                "(index INTEGER, texts STRING...) -> STRING",
                |call| {
                    let index = call.values[0]
                        .as_i64()
                        .and_then(|index| usize::try_from(index).ok());
                    let found = index
                        .filter(|index| *index > 0)
                        .and_then(|index| call.values.get(index));
                    Ok(found.cloned().unwrap_or_default())
                },
            )],
        ),
        define(
            "FIELD",
            "The index of a string in the list, from 1; 0 if it is not there.",
            vec![lenient(
                "(text STRING, texts STRING...) -> INTEGER",
                |call| {
                    let index = call.values[1..]
                        .iter()
                        .position(|text| !text.is_null() && *text == call.values[0]);
                    Ok(Value::Int32(index.map_or(0, |index| index as i32 + 1)))
                },
            )],
        ),
        define(
            "INITCAP",
            "The text with the first letter of each word in upper case, and the others in lower.",
            vec![form("(text STRING) -> STRING", |call| {
                Ok(capitals(call.text(0)?).into())
            })],
        ),
        define(
            "INSTR",
            "The position of a substring, from 1; 0 if it does not occur. A negative start \
             searches backwards.",
            vec![
                lenient("(text STRING, part STRING) -> INTEGER", instr),
                lenient("(text STRING, part STRING, from INTEGER) -> INTEGER", instr),
                lenient(
                    "(text STRING, part STRING, from INTEGER, occurrence INTEGER) -> INTEGER",
                    instr,
                ),
            ],
        ),
        define(
            "LCASE",
            "The text in lower case.",
            vec![form("(text STRING) -> STRING", |call| {
                Ok(call.text(0)?.to_lowercase().into())
            })],
        ),
        define(
            "LEN",
            "The number of characters or bytes.",
            vec![
                form("(text STRING) -> INTEGER", |call| {
                    Ok(Value::Int32(call.text(0)?.chars().count() as i32))
                }),
                form("(bytes BYTES) -> INTEGER", |call| {
                    Ok(Value::Int32(call.bytes(0)?.len() as i32))
                }),
            ],
        ),
        define(
            "LPAD",
            "Pads on the left to a length, or truncates to it.",
            vec![
                form(
                    "(text STRING, length INTEGER, padding STRING) -> STRING",
                    |call| pad_text(call, true),
                ),
                form(
                    "(bytes BYTES, length INTEGER, padding BYTES) -> BYTES",
                    |call| pad_bytes(call, true),
                ),
            ],
        ),
        masked(
            "MASK",
            "Masks a string: X for upper case, x for lower, n for digits, - for the rest.",
            "",
            |call| mask(call, 1, |_, _| true),
        ),
        masked(
            "MASK_KEEP_LEFT",
            "Masks all but the first characters.",
            ", count INTEGER",
            |call| {
                let count = count(call)?;
                mask(call, 2, |index, _| index >= count)
            },
        ),
        masked(
            "MASK_KEEP_RIGHT",
            "Masks all but the last characters.",
            ", count INTEGER",
            |call| {
                let count = count(call)?;
                mask(call, 2, |index, length| index + count < length)
            },
        ),
        masked(
            "MASK_LEFT",
            "Masks the first characters.",
            ", count INTEGER",
            |call| {
                let count = count(call)?;
                mask(call, 2, |index, _| index < count)
            },
        ),
        masked(
            "MASK_RIGHT",
            "Masks the last characters.",
            ", count INTEGER",
            |call| {
                let count = count(call)?;
                mask(call, 2, |index, length| index + count >= length)
            },
        ),
        define(
            "REPLACE",
            "Replaces all occurrences of a substring.",
            vec![form(
                "(text STRING, part STRING, by STRING) -> STRING",
                |call| {
                    let (text, part, by) = (call.text(0)?, call.text(1)?, call.text(2)?);
                    let growth = by.len().saturating_sub(part.len()) * TEXT_COPIES;
                    call.scratch.budget.check_counted(
                        text.len() + 1,
                        || text.matches(part).count(),
                        growth,
                    )?;
                    Ok(text.replace(part, by).into())
                },
            )],
        ),
        define(
            "RPAD",
            "Pads on the right to a length, or truncates to it.",
            vec![
                form(
                    "(text STRING, length INTEGER, padding STRING) -> STRING",
                    |call| pad_text(call, false),
                ),
                form(
                    "(bytes BYTES, length INTEGER, padding BYTES) -> BYTES",
                    |call| pad_bytes(call, false),
                ),
            ],
        ),
        define(
            "SPLIT",
            "Splits at a delimiter. An empty delimiter splits into single characters or bytes.",
            vec![
                form("(text STRING, delimiter STRING) -> ARRAY<STRING>", |call| {
                    let (text, delimiter) = (call.text(0)?, call.text(1)?);
                    call.check_parts(text.len(), || text.matches(delimiter).count())?;
                    Ok(match delimiter {
                        "" if text.is_empty() => Value::array([Value::from("")]),
                        "" => {
                            Value::array(text.chars().map(|character| character.to_string().into()))
                        }
                        _ => Value::array(text.split(delimiter).map(Value::from)),
                    })
                }),
                form(
                    "(bytes BYTES, delimiter BYTES) -> ARRAY<BYTES>",
                    split_bytes,
                ),
            ],
        ),
        define(
            "SPLIT_TO_MAP",
            "A map from text like `a:1/b:2`, for the delimiters of entries and of keys.",
            vec![form(
                "(text STRING, entries STRING, keys STRING) -> MAP<STRING, STRING>",
                split_to_map,
            )],
        ),
        define(
            "SUBSTRING",
            "The substring from a position, up to a length. A negative position counts from the \
             end.",
            vec![
                form("(text STRING, from INTEGER) -> STRING", substring),
                form(
                    "(text STRING, from INTEGER, length INTEGER) -> STRING",
                    substring,
                ),
                form("(bytes BYTES, from INTEGER) -> BYTES", part_of_bytes),
                form(
                    "(bytes BYTES, from INTEGER, length INTEGER) -> BYTES",
                    part_of_bytes,
                ),
            ],
        ),
        define(
            "TRIM",
            "Removes leading and trailing white space.",
            vec![form("(text STRING) -> STRING", |call| {
                Ok(call.text(0)?.trim_matches(|c: char| c <= ' ').into())
            })],
        ),
        define(
            "UCASE",
            "The text in upper case.",
            vec![form("(text STRING) -> STRING", |call| {
                Ok(call.text(0)?.to_uppercase().into())
            })],
        ),
        define(
            "UUID",
            "A random UUID, or the one that 16 bytes stand for.",
            vec![
                form("() -> STRING", |call| {
                    // The sequence has only 64 bits of state. With the time, two that meet still give different values.
                    let high = call.scratch.random();
                    let low = call.scratch.random() ^ call.scratch.now_ms.cast_unsigned();
                    let high = high & !0xf000 | 0x4000;
                    let low = low & !(0b11 << 62) | (0b10 << 62);
                    Ok(uuid((u128::from(high) << 64) | u128::from(low)).into())
                }),
                form("(bytes BYTES) -> STRING", |call| {
                    let bytes =
                        <[u8; 16]>::try_from(call.bytes(0)?).map_err(|_| "a UUID has 16 bytes")?;
                    Ok(uuid(u128::from_be_bytes(bytes)).into())
                }),
            ],
        ),
        function(
            "CONDITIONAL",
            "COALESCE",
            "The first value that is not NULL.",
            vec![lenient("(first T, others T...) -> T", |call| {
                Ok(call
                    .values
                    .iter()
                    .find(|value| !value.is_null())
                    .cloned()
                    .unwrap_or_default())
            })],
        ),
        function(
            "CONDITIONAL",
            "IFNULL",
            "The first value, or the second if the first is NULL.",
            vec![lenient("(value T, otherwise T) -> T", |call| {
                Ok(call.values[usize::from(call.values[0].is_null())].clone())
            })],
        ),
        function(
            "CONDITIONAL",
            "NULLIF",
            "NULL if both values are equal, otherwise the first.",
            vec![lenient("(value T, other T) -> T", |call| {
                Ok(if call.values[0] == call.values[1] {
                    Value::Null
                } else {
                    call.values[0].clone()
                })
            })],
        ),
        function(
            "FUNCTION",
            "AS_VALUE",
            "A copy of a key column among the values.",
            vec![lenient("(key T) -> T", |call| Ok(call.values[0].clone()))],
        ),
    ]
}

fn character(code: Option<u32>) -> Value {
    code.and_then(char::from_u32)
        .map_or(Value::Null, |character| character.to_string().into())
}

/// Reads `\u004b`, and two of them where Java needs two.
fn escaped(text: &str) -> Value {
    let mut units = Vec::new();
    for part in text.split("\\u").skip(1) {
        match u16::from_str_radix(part, 16) {
            Ok(unit) if part.len() == 4 => units.push(unit),
            _ => return Value::Null,
        }
    }
    match String::from_utf16(&units) {
        Ok(characters) if text.starts_with("\\u") => characters.into(),
        _ => Value::Null,
    }
}

fn capitals(text: &str) -> String {
    let mut inside = false;
    let mut result = String::with_capacity(text.len());
    // As in ksqlDB, the result begins with the first word.
    for character in text.trim_start().chars() {
        if character.is_whitespace() {
            result.push(character);
        } else if inside {
            result.extend(character.to_lowercase());
        } else {
            result.extend(character.to_uppercase());
        }
        inside = !character.is_whitespace();
    }
    result
}

fn instr(call: &mut Call<'_>) -> Result {
    if call.values.iter().any(Value::is_null) {
        return Ok(if call.values[2..].iter().any(Value::is_null) {
            Value::Null
        } else {
            Value::Int32(0)
        });
    }

    call.scratch
        .budget
        .check(call.text(0)?.len() + call.text(1)?.len(), size_of::<char>())?;
    let (text, part): (Vec<char>, Vec<char>) = (
        call.text(0)?.chars().collect(),
        call.text(1)?.chars().collect(),
    );
    let from = if call.values.len() > 2 {
        call.integer(2)?
    } else {
        1
    };
    let mut occurrence = if call.values.len() > 3 {
        call.integer(3)?
    } else {
        1
    };
    if part.is_empty() || part.len() > text.len() || from == 0 {
        return Ok(Value::Int32(0));
    }

    let last = text.len() - part.len();
    let indexes: Box<dyn Iterator<Item = usize>> = if from > 0 {
        Box::new(usize::try_from(from - 1).unwrap_or(usize::MAX)..=last)
    } else {
        let back = usize::try_from(from.unsigned_abs()).unwrap_or(usize::MAX);
        // The whole part must lie at or before that position.
        let Some(start) = (last + 1).checked_sub(back) else {
            return Ok(Value::Int32(0));
        };
        Box::new((0..=start).rev())
    };

    for index in indexes {
        if starts_with(call, &text[index..], &part)? {
            occurrence -= 1;
            if occurrence == 0 {
                return Ok(Value::Int32(index as i32 + 1));
            }
        }
    }
    Ok(Value::Int32(0))
}

/// Compares at one position of a search, and counts that as work.
fn starts_with<T: PartialEq>(
    call: &mut Call<'_>,
    text: &[T],
    part: &[T],
) -> std::result::Result<bool, RowError> {
    let equal = text
        .iter()
        .zip(part)
        .take_while(|(left, right)| left == right)
        .count();
    call.scratch.budget.count_work(equal * size_of::<char>())?;
    Ok(equal == part.len())
}

/// The length of a padded value; `None` if there is no result.
fn padded_length(
    call: &Call<'_>,
    padding_is_empty: bool,
) -> std::result::Result<Option<usize>, RowError> {
    let length = usize::try_from(call.integer(1)?)
        .ok()
        .filter(|_| !padding_is_empty);
    call.check_text(1, length.unwrap_or(0))?;
    Ok(length)
}

fn pad_text(call: &Call<'_>, left: bool) -> Result {
    let text = call.text(0)?;
    let padding = call.text(2)?;
    let Some(length) = padded_length(call, padding.is_empty())? else {
        return Ok(Value::Null);
    };
    let kept: String = text.chars().take(length).collect();
    let missing = length.saturating_sub(text.chars().count());
    let fill: String = padding.chars().cycle().take(missing).collect();
    Ok(if left { fill + &kept } else { kept + &fill }.into())
}

fn pad_bytes(call: &Call<'_>, left: bool) -> Result {
    let bytes = call.bytes(0)?;
    let padding = call.bytes(2)?;
    let Some(length) = padded_length(call, padding.is_empty())? else {
        return Ok(Value::Null);
    };

    let kept = &bytes[..length.min(bytes.len())];
    let fill: Vec<u8> = padding
        .iter()
        .copied()
        .cycle()
        .take(length - kept.len())
        .collect();
    let parts = if left {
        [fill.as_slice(), kept]
    } else {
        [kept, fill.as_slice()]
    };
    Ok(parts.concat().into())
}

fn count(call: &Call<'_>) -> std::result::Result<usize, RowError> {
    match call.values[1].as_i64().map(usize::try_from) {
        Some(Ok(count)) => Ok(count),
        Some(Err(_)) => Err("the number of characters must not be negative".into()),
        None => Err("the number of characters is NULL".into()),
    }
}

/// Masks the characters that `hides` chooses by their index. A mask that is NULL leaves its
/// characters as they are.
fn mask(call: &Call<'_>, first_mask: usize, hides: impl Fn(usize, usize) -> bool) -> Result {
    let Some(text) = call.values[0].as_str() else {
        return Ok(Value::Null);
    };
    let masks: Vec<Option<char>> = if call.values.len() > first_mask {
        let character = |mask: &str| {
            mask.parse().map_err(|_| {
                format!("Invalid mask character. Must be only single character, but was '{mask}'")
            })
        };
        let masks = call.values[first_mask..]
            .iter()
            .map(|mask| mask.as_str().map(character).transpose());
        masks.collect::<std::result::Result<_, _>>()?
    } else {
        vec![Some('X'), Some('x'), Some('n'), Some('-')]
    };

    let length = text.chars().count();
    let masked = text.chars().enumerate().map(|(index, character)| {
        let class = if character.is_uppercase() {
            0
        } else if character.is_lowercase() {
            1
        } else if character.is_numeric() {
            2
        } else {
            3
        };
        masks[class]
            .filter(|_| hides(index, length))
            .unwrap_or(character)
    });
    Ok(Value::from(masked.collect::<String>()))
}

fn split_bytes(call: &mut Call<'_>) -> Result {
    let mut rest = call.bytes(0)?;
    let delimiter = call.bytes(1)?;
    let may_end_part = |byte: &&u8| delimiter.first().is_none_or(|first| first == *byte);
    call.check_parts(rest.len(), || rest.iter().filter(may_end_part).count())?;
    if delimiter.is_empty() && !rest.is_empty() {
        return Ok(Value::array(
            rest.iter().map(|byte| Value::from(vec![*byte])),
        ));
    }

    let mut parts = Vec::new();
    let mut end = 0;
    while end < rest.len() {
        if starts_with(call, &rest[end..], delimiter)? {
            parts.push(Value::from(&rest[..end]));
            (rest, end) = (&rest[end + delimiter.len()..], 0);
        } else {
            end += 1;
        }
    }

    parts.push(Value::from(rest));
    Ok(Value::array(parts))
}

fn split_to_map(call: &mut Call<'_>) -> Result {
    let text = call.text(0)?;
    let entries = call.text(1)?;
    let keys = call.text(2)?;
    if entries.is_empty() || keys.is_empty() || entries == keys {
        return Ok(Value::Null);
    }
    call.check_parts(text.len(), || 2 * text.matches(entries).count())?;
    let entry = |entry: &str| {
        // What follows a second delimiter is lost, as in ksqlDB.
        let mut parts = entry.split(keys);
        Some((Value::from(parts.next()?), Value::from(parts.next()?)))
    };
    Ok(Value::unique_map(
        text.split(entries).filter_map(entry).collect(),
    ))
}

/// The start of a part, counted from 0. What lies outside is moved to the end that it passed.
fn start(from: i64, length: usize) -> usize {
    let index = if from < 0 {
        length as i64 + from
    } else {
        from - 1
    };
    usize::try_from(index.max(0))
        .unwrap_or(usize::MAX)
        .min(length)
}

fn taken(call: &Call<'_>) -> std::result::Result<usize, RowError> {
    if call.values.len() < 3 {
        return Ok(usize::MAX);
    }
    Ok(usize::try_from(call.integer(2)?.max(0)).unwrap_or(usize::MAX))
}

fn substring(call: &mut Call<'_>) -> Result {
    let text = call.text(0)?;
    let start = start(call.integer(1)?, text.chars().count());
    Ok(Value::from(
        text.chars()
            .skip(start)
            .take(taken(call)?)
            .collect::<String>(),
    ))
}

fn part_of_bytes(call: &mut Call<'_>) -> Result {
    let bytes = call.bytes(0)?;
    let rest = &bytes[start(call.integer(1)?, bytes.len())..];
    Ok(Value::from(&rest[..rest.len().min(taken(call)?)]))
}

fn uuid(value: u128) -> String {
    let digits = format!("{value:032x}");
    [
        &digits[..8],
        &digits[8..12],
        &digits[12..16],
        &digits[16..20],
        &digits[20..],
    ]
    .join("-")
}
