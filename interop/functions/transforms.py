"""The transformation in SQL on a Connect worker."""

import json

from guests import faulty
from servers import Platform, refused

from suitekit.waiting import until_matches

PLUGIN = "/connector-plugins/FileStreamSink/config"


def sink(platform: Platform, topic: str, *steps: dict[str, str]) -> dict[str, str]:
    return {
        "name": topic,
        "connector.class": "FileStreamSink",
        "topics": topic,
        "file": str(platform.folder / f"{topic}.txt"),
        "key.converter": "JsonConverter",
        "value.converter": "JsonConverter",
        "value.converter.schemas.enable": "false",
        "transforms": ",".join(f"t{index}" for index in range(len(steps))),
        **{
            f"transforms.t{index}.{key}": value
            for index, step in enumerate(steps)
            for key, value in step.items()
        },
    }


def preview(platform: Platform, config: dict[str, str]) -> list[dict[str, str]]:
    return json.loads(platform.connect.send("PUT", f"{PLUGIN}/preview?count=1", config))["records"]


def sql_equals_a_chain_of_kafkas_classes(platform: Platform) -> None:
    fields = [
        {"field": "id", "type": "int16", "default": 1},
        {"field": "eMail", "type": "string", "optional": True},
        {"field": "pin", "type": "string"},
        {
            "field": "made",
            "type": "int64",
            "name": "io.debezium.time.MicroTimestamp",
            "parameters": {"a": "b"},
        },
    ]
    payload = {"id": 7, "eMail": "a@b", "pin": "1", "made": 5}
    envelope = {"schema": {"type": "struct", "name": "User", "fields": fields}, "payload": payload}
    chain = [
        {"type": "ValueToKey", "fields": "id"},
        {"type": "MaskField$Value", "fields": "eMail", "replacement": "x-x"},
        {"type": "ReplaceField$Value", "exclude": "pin", "renames": "made:created"},
        {"type": "InsertField$Value", "topic.field": "origin"},
        {"type": "RegexRouter", "regex": ".*", "replacement": "$0-clean"},
    ]
    sql = {
        "type": "io.mainstem.connect.transforms.Sql",
        "select": "*, MASK(eMail) AS eMail, made AS created, ROWTOPIC AS origin",
        "drop": "pin,made",
        "key": "id AS id",
        "topic": "ROWTOPIC + '-clean'",
        "columns": "eMail STRING",
    }
    for topic, value, has_schemas in [("typed", envelope, "true"), ("plain", payload, "false")]:
        platform.stream(topic, "id INT", [value])
        converter = {"value.converter.schemas.enable": has_schemas}
        [ours], [theirs] = (
            preview(platform, sink(platform, topic, *it) | converter) for it in ([sql], chain)
        )
        assert ours == theirs, (ours, theirs)
    for condition, expected in [
        ("eMail = = 1", "line 1:9"),
        ("LENN(eMail) = 1", "Did you mean LEN"),
        ("eMail > 1", "line 1:7"),
    ]:
        wrong = sink(platform, "plain", sql | {"where": condition})
        assert expected in (found := platform.connect.send("PUT", f"{PLUGIN}/validate", wrong)), (
            found[:2000]
        )
        refused(expected, platform.connect.send, "PUT", "/connectors/plain/config", wrong)


def a_limit_is_never_tolerated(platform: Platform) -> None:
    version = "own@" + platform.module(
        "add", faulty(platform), "--name", "own", server=platform.connect
    )
    step = {
        "type": "Sql",
        "functions": "".join(
            f"CREATE FUNCTION {it}() RETURNS STRING LANGUAGE WASM AS '{version}';"
            for it in ["fails", "floods"]
        ),
        "columns": "n INT",
        "select": "CASE n WHEN 2 THEN fails() WHEN 4 THEN floods() ELSE n::STRING END AS ROWVALUE",
    }
    platform.stream("tolerant", "n INT", [{"n": n} for n in (1, 2, 3)])
    (output := platform.folder / "tolerant.txt").touch()
    platform.connect.send(
        "PUT",
        "/connectors/tolerant/config",
        sink(platform, "tolerant", step) | {"errors.tolerance": "all"},
    )
    until_matches(output.read_text, "1\n3\n")
    platform.produce("tolerant", [{"n": 4}, {"n": 5}])
    until_matches(
        lambda: platform.connect.send("GET", "/connectors/tolerant/status"), "mainstem.wasm.fuel"
    )
    assert "5" not in output.read_text()
    refused(
        "connector tolerant", lambda: platform.module("delete", version, server=platform.connect)
    )
    platform.connect.send("DELETE", "/connectors/tolerant")
