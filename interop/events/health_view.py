"""What `mainstem doctor` says about a SQL server."""

from suitekit.processes import CommandError
from suitekit.servers import Dev


def doctor(dev: Dev) -> str:
    """Returns the report in one line, whatever the exit code is."""
    try:
        report = dev.command("doctor", "--sql", dev.addresses["sql"])
    except CommandError as error:
        report = str(error)
    return " ".join(report.split())
