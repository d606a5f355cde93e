use super::{Plan, Planner, Settings, Step};
use crate::{catalogue::Catalogue, functions::Functions, text::parse};

/// Plans statements one after the other, and returns the last plan or the first error.
fn plan(statements: &str) -> Result<Plan, String> {
    let mut catalogue = Catalogue::default();
    let settings = Settings::default();
    let mut last = None;
    for (number, statement) in parse(statements)
        .map_err(|error| error.to_string())?
        .iter()
        .enumerate()
    {
        let planner = Planner {
            catalogue: &catalogue,
            functions: Functions::built_in(),
            settings: &settings,
        };
        last = planner
            .plan(statement, number as u64)
            .map_err(|error| error.to_string())?;
        if let Some(command) = last.as_ref().and_then(|plan| plan.ddl_command.as_ref()) {
            catalogue
                .apply(command)
                .map_err(|error| error.to_string())?;
        }
    }
    last.ok_or_else(|| "there is no plan".to_owned())
}

const ORDERS: &str = "CREATE STREAM orders (id INT KEY, price DOUBLE, city STRING) WITH (kafka_topic='o', \
     value_format='JSON');";

#[test]
fn a_plan_is_ksqldbs_json() {
    let plan = plan(&format!(
        "{ORDERS} CREATE STREAM big AS SELECT id, price * 2 AS twice FROM orders WHERE price > 10;"
    ));
    let expected = r#"{
        "@type": "ksqlPlanV1",
        "statementText": "CREATE STREAM BIG AS SELECT\n  ID,\n  (PRICE * 2) TWICE\nFROM ORDERS ORDERS\nWHERE (PRICE > 10)\nEMIT CHANGES;",
        "ddlCommand": {
            "@type": "createStreamV1", "sourceName": "BIG", "schema": "`ID` INTEGER KEY, `TWICE` DOUBLE", "topicName": "BIG",
            "formats": {"keyFormat": {"format": "KAFKA"}, "valueFormat": {"format": "JSON"}},
            "orReplace": false, "isSource": false
        },
        "queryPlan": {
            "sources": ["ORDERS"], "sink": "BIG",
            "physicalPlan": {
                "@type": "streamSinkV1", "properties": {"queryContext": "BIG"},
                "source": {
                    "@type": "streamSelectV1", "properties": {"queryContext": "Project"},
                    "source": {
                        "@type": "streamFilterV1", "properties": {"queryContext": "WhereFilter"},
                        "source": {
                            "@type": "streamSourceV1", "properties": {"queryContext": "KsqlTopic/Source"}, "topicName": "o",
                            "formats": {"keyFormat": {"format": "KAFKA"}, "valueFormat": {"format": "JSON"}},
                            "sourceSchema": "`ID` INTEGER KEY, `PRICE` DOUBLE, `CITY` STRING", "pseudoColumnVersion": 1
                        },
                        "filterExpression": "(PRICE > 10)"
                    },
                    "keyColumnNames": ["ID"], "selectExpressions": ["(PRICE * 2) AS TWICE"]
                },
                "formats": {"keyFormat": {"format": "KAFKA"}, "valueFormat": {"format": "JSON"}}, "topicName": "BIG"
            },
            "queryId": "CSAS_BIG_1"
        }
    }"#;

    let expected: serde_json::Value = serde_json::from_str(expected).unwrap();
    assert_eq!(serde_json::to_value(plan.unwrap()).unwrap(), expected);
}

#[test]
fn there_are_28_kinds_of_step() {
    assert_eq!(Step::KINDS.len(), 28);
}

#[test]
fn mistakes_are_told_with_advice() {
    let wrong = |query: &str, expected: &str| {
        let error = plan(&format!("{ORDERS} {query}")).unwrap_err();
        assert!(
            error.contains(expected),
            "{query}\ngave    {error}\nand not {expected}"
        );
    };
    wrong(
        "CREATE STREAM x AS SELECT id, prize FROM orders;",
        "SELECT column 'PRIZE' cannot be resolved.\nDid you mean PRICE?",
    );
    wrong(
        "CREATE STREAM x AS SELECT * FROM order_;",
        "Did you mean ORDERS?",
    );
    wrong(
        "CREATE STREAM x AS SELECT id, RUOND(price) FROM orders;",
        "Did you mean ROUND?",
    );
    wrong(
        "DROP STREAM `orders`;",
        "Did you mean ORDERS? Hint: try removing double quotes from the source name.",
    );
    wrong(
        "CREATE TABLE x AS SELECT * FROM orders;",
        "Please use CREATE STREAM AS SELECT statement instead.",
    );
    wrong(
        "CREATE STREAM y (a INT) WITH (kafka_topc='t', value_format='JSON');",
        "Did you mean KAFKA_TOPIC?",
    );
    wrong(
        "CREATE STREAM y (a INTEGR) WITH (kafka_topic='t', value_format='JSON');",
        "Did you mean INTEGER?",
    );
}

#[test]
fn named_types_stand_for_what_they_are() {
    let plan = plan(
        "CREATE TYPE place AS STRUCT<city STRING>; CREATE STREAM s (a ARRAY<place>) WITH \
         (kafka_topic='t', value_format='JSON');",
    );
    let json = serde_json::to_value(plan.unwrap()).unwrap();
    assert_eq!(
        json["ddlCommand"]["schema"],
        "`A` ARRAY<STRUCT<`CITY` STRING>>"
    );
}

#[test]
fn a_source_that_a_query_reads_cannot_be_dropped() {
    let mut catalogue = Catalogue::default();
    let created = plan(ORDERS).unwrap().ddl_command.unwrap();
    catalogue.apply(&created).unwrap();
    let uses = crate::catalogue::QueryUsage {
        reads: vec!["ORDERS".to_owned()],
        writes: None,
    };
    catalogue.start_query("CSAS_X_1", uses);

    let dropped = plan(&format!("{ORDERS} DROP STREAM orders;"))
        .unwrap()
        .ddl_command
        .unwrap();
    let error = catalogue.apply(&dropped).unwrap_err().to_string();
    assert!(
        error.contains("Or terminate their queries: [CSAS_X_1]"),
        "{error}"
    );
    catalogue.end_query("CSAS_X_1");
    catalogue.apply(&dropped).unwrap();
}
