"""Deletes and reads the records around a materialized view."""

from suitekit.servers import Dev


def expire(dev: Dev, topic: str) -> None:
    """Moves the start of each partition to its end, as retention does."""
    dev.command("topic", "empty", topic, "--yes")


def latest_records(dev: Dev, topic: str) -> dict[bytes, bytes]:
    """Returns what compaction would leave of a topic."""
    options = ["-X", "isolation.level=read_committed", "-f", r"%k{hex} %v{hex}\n"]
    lines = dev.command("consume", topic, "-e", *options).splitlines()
    latest = dict(line.split(" ") for line in lines)
    return {bytes.fromhex(key): bytes.fromhex(value) for key, value in latest.items() if value}
