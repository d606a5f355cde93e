"""The views and sinks of 0.5.0 give their consumers the same bytes after the upgrade.

The sample's own steps compare the values of most outputs, but not how they are written. So each new
record must also have the form of one that 0.5.0 has written to that topic. The steps run twice,
because stored objects change at `mainstem upgrade confirm`, and both runs must give equal records.
"""

import json
import re
import shutil
import struct
from pathlib import Path
from typing import Any

import check
from confluent_kafka import Message

PARTS = ["records", "records-killed", "records-moved"]

EVENT_TOPICS = ["passed", "pinned", "as_json", "rates", "answered", "LOGS"]
VIEW_TOPICS = ["sessions", "minutes", "visits", "waited"]

# The base offset, the length after that field, and the last offset delta of a record batch.
BATCH_HEADER = struct.Struct(">qi11xi")
LENGTH_END = 12
# A zero and the id of a schema.
SCHEMA_PREFIX_LENGTH = 5


def check_part(folder: str, wanted: dict[str, Any]) -> None:
    copy = shutil.copytree(folder, f"{folder}-confirmed", symlinks=True)
    unconfirmed = take_steps(folder, wanted, confirms=False)
    confirmed = take_steps(copy, wanted, confirms=True)

    for topic, records in unconfirmed.items():
        check.expect(f"{topic} after the confirmation", confirmed[topic], records)


def take_steps(folder: str, wanted: dict[str, Any], *, confirms: bool) -> dict[str, list[object]]:
    """Returns what the consumers of each output have at the end."""
    ends = {
        it: log_end_offset(Path(folder, "data", f"{it}-0")) for it in EVENT_TOPICS + VIEW_TOPICS
    }
    pipeline = check.Pipeline(folder, settings=wanted["settings"])
    check.expect("the upgrade at the start", status(pipeline)["state"], "unconfirmed")
    if confirms:
        confirm(pipeline)
    pipeline.take(wanted["steps"])

    outputs = {}
    for topic, end in ends.items():
        records = check.read(pipeline.at["kafka"], topic, 1)[0]
        old_forms = {form(it) for it in records if it.offset() < end}
        new_forms = {form(it) for it in records if it.offset() >= end}
        check.expect(f"whether {topic} has new records", bool(new_forms), True)
        check.expect(f"forms in {topic} that 0.5.0 has not written", new_forms - old_forms, set())

        # How many changes of a view's key are published depends on its epochs.
        if topic in VIEW_TOPICS:
            records = {it.key(): it for it in records}.values()
        outputs[topic] = sorted(((it.key(), it.value(), it.headers()) for it in records), key=repr)

    check.stop(pipeline.process)
    return outputs


def status(pipeline: check.Pipeline) -> dict[str, Any]:
    servers = ["-b", pipeline.at["kafka"], "--sql", pipeline.at["sql"]]
    return json.loads(check.command("upgrade", "status", "-o", "json", *servers))


def confirm(pipeline: check.Pipeline) -> None:
    def allows_new_formats() -> set[bool]:
        return {it["is_allowed"] for it in status(pipeline)["new_formats"]}

    pipeline.tool("upgrade confirm")
    check.eventually("new formats after the confirmation", allows_new_formats, {True})


def log_end_offset(partition: Path) -> int:
    """Reads it from the last segment, because a started server writes at once."""
    segment = max(partition.glob("*.log"))
    data = segment.read_bytes()

    end = int(segment.stem)
    position = 0
    while position < len(data):
        base_offset, length, last_offset_delta = BATCH_HEADER.unpack_from(data, position)
        end = base_offset + last_offset_delta + 1
        position += LENGTH_END + length
    return end


def form(record: Message) -> tuple[object, ...]:
    header_names = tuple(name for name, _ in record.headers() or [])
    return masked(record.key()), masked(record.value()), header_names


def masked(data: bytes | None) -> bytes | None:
    """Hides numbers, words and hashes, but not field names, punctuation or the id of a schema."""
    if data is None:
        return None
    if data.startswith(b"\0"):
        return data[:SCHEMA_PREFIX_LENGTH]

    without_words = re.sub(rb'^[a-z]+$|(?<=:")[a-z0-9]+(?=")', b"word", data)
    return re.sub(rb"\d+", b"0", without_words)
