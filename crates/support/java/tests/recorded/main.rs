//! Compares the crate with the answers of a JDK in `answers.tsv`. `Recorder.java` records them.

use mainstem_java::{
    SimpleDateFormat, calendar, double_to_string, float_to_string, hash_code,
    regex::{AnchoredPattern, Pattern},
    sort_in_hash_order,
    time::{DateTimeFormatter, zone},
};
use std::error::Error;

fn answer(case: &[&str]) -> Result<String, Box<dyn Error>> {
    let list = |items: &[&str]| format!("[{}]", items.join(", "));
    Ok(match *case {
        ["hashCode", text] => hash_code(text).to_string(),
        ["HashSet", keys] => {
            let mut keys: Vec<&str> = keys.split(' ').collect();
            sort_in_hash_order(&mut keys, |key| key);
            keys.join(" ")
        }
        ["Double", number] => double_to_string(number.parse()?),
        ["Float", number] => float_to_string(number.parse()?),
        ["ofEpochDay", days] => {
            let (year, month, day) = calendar::date_from_days(days.parse()?);
            assert_eq!(calendar::days_from_date(year, month, day).to_string(), days);
            format!("{year} {month} {day}")
        }
        ["SimpleDateFormat.format", pattern, "UTC", millis] => {
            SimpleDateFormat::new(pattern)?.format(millis.parse()?)
        }
        ["SimpleDateFormat.format", pattern, id, millis] => {
            SimpleDateFormat::new(pattern)?.format_in_zone(millis.parse()?, &zone(id)?)
        }
        ["SimpleDateFormat.parse", pattern, text] => SimpleDateFormat::new(pattern)?
            .parse(text)
            .ok_or("no match")?
            .to_string(),
        ["DateTimeFormatter.format", pattern, id, millis] => {
            DateTimeFormatter::new(pattern)?.format_timestamp(millis.parse()?, &zone(id)?)?
        }
        ["DateTimeFormatter.parse", pattern, id, text] => DateTimeFormatter::new(pattern)?
            .parse_timestamp(text, &zone(id)?)?
            .to_string(),
        ["matches", pattern, text] => AnchoredPattern::new(pattern)?.matches(text)?.to_string(),
        ["find", pattern, text] => {
            let pattern = Pattern::new(pattern)?;
            let matches = pattern.find_all(text).collect::<Result<Vec<_>, _>>()?;
            let last_groups = matches
                .iter()
                .map(|found| found.group(pattern.group_count()).unwrap_or("null"));
            list(&last_groups.collect::<Vec<_>>())
        }
        ["split", pattern, text] => list(&Pattern::new(pattern)?.split(text)?),
        ["replaceFirst", pattern, text, replacement] => {
            Pattern::new(pattern)?.replace_first(text, replacement)?
        }
        ["replaceAll", pattern, text, replacement] => {
            Pattern::new(pattern)?.replace_all(text, replacement)?
        }
        _ => panic!("unknown case {case:?}"),
    })
}

#[test]
fn answers_are_those_of_java() {
    let mut differences = Vec::new();
    for line in include_str!("answers.tsv")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let cells: Vec<&str> = line.split('\t').collect();
        let (expected, case) = cells.split_last().unwrap();
        let actual = answer(case).unwrap_or_else(|_| "ERROR".to_owned());
        if actual != *expected {
            differences.push(format!(
                "{case:?}: Java answers `{expected}`, not `{actual}`"
            ));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
