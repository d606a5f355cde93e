"""Writes the tier of a partition with very many objects, which a broker would need hours to upload.

Each object has one record, whose time is TIME_MS plus its offset. They are simulated as ranges of one file.
"""

import struct
from pathlib import Path

from crc32c import crc32c

TIME_MS = 1_700_000_000_000
PAGE_ENTRIES = 32
# Without a key, and with the value `x`.
RECORD = b"\x0e\x00\x00\x00\x01\x02x\x00"
BATCH_BYTES = 61 + len(RECORD)


def numbers(*values: int) -> bytes:
    return struct.pack(f">{len(values)}q", *values)


def batch(offset: int) -> bytes:
    body = (
        struct.pack(">hiqqqhii", 0, 0, TIME_MS + offset, TIME_MS + offset, -1, -1, -1, 1) + RECORD
    )
    return struct.pack(">qiibI", offset, len(body) + 9, 0, 2, crc32c(body)) + body


def write(bucket: Path, topic_id: str, levels: int) -> int:
    """Returns the number of objects below so many levels of pages."""
    folder, total = f"tier/main/{topic_id}/0", PAGE_ENTRIES**levels
    (bucket / folder / "manifests").mkdir(parents=True)
    key = f"{folder}/all"
    with (bucket / key).open("wb") as file:

        def extent(content: bytes) -> bytes:
            return numbers(file.tell(), file.write(content), crc32c(content))

        def entry(start: int, level: int) -> bytes:
            count = PAGE_ENTRIES**level
            end, time_ms = start + count, TIME_MS + start + count - 1
            if level:
                index = numbers(PAGE_ENTRIES) + b"".join(
                    entry(it, level - 1) for it in range(start, end, count // PAGE_ENTRIES)
                )
            else:
                index = numbers(1, start, end, time_ms) + extent(batch(start)) + numbers(0)
            fields = numbers(
                start, end, count * BATCH_BYTES, count, time_ms, time_ms, level, len(key)
            )
            return fields + key.encode() + extent(index) + numbers(0, 0, 0)

        # Version, number, leader epoch, start, end and clean end; then lists of epochs, holes, entries, and what is set aside.
        manifest = (
            numbers(1, 1, 0, 0, total, 0)
            + numbers(1, 0, 0)
            + numbers(0)
            + numbers(1)
            + entry(0, levels)
            + numbers(0)
        )
    (bucket / folder / f"manifests/{1:020}").write_bytes(
        manifest + struct.pack(">I", crc32c(manifest))
    )
    return total
