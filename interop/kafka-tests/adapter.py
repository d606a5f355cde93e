"""adapter.py PART CACHE

Downloads Kafka's test jars, and compiles the adapter against them.
"""

import fcntl
import hashlib
import shutil
import sys
from pathlib import Path

from suitekit.processes import run

HERE = Path(__file__).resolve().parent
# The tests mostly wait, so the optimizing compiler would only cost time.
JVM_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx768m"]
POM = """<project>
<modelVersion>4.0.0</modelVersion>
<groupId>mainstem</groupId><artifactId>kafka-tests</artifactId><version>1</version>
<dependencies>{}</dependencies>
</project>"""


def entries(file: Path) -> list[str]:
    """Returns the lines of a file, without comments."""
    return [line for line in file.read_text().splitlines() if line and not line.startswith("#")]


def class_path(part: str, cache: Path) -> str:
    """Returns the class path for `broker` or `streams`, and builds what has changed."""
    folder = cache / part
    folder.mkdir(parents=True, exist_ok=True)
    sources = sorted([*HERE.glob("runner/*.java"), *HERE.glob(f"{part}/*.java")])

    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        jars = download(entries(HERE / part / "jars.txt"), folder)
        classes = folder / "classes"
        contents = jars + "".join(source.read_text() for source in sources)
        stamp = classes / hashlib.sha256(contents.encode()).hexdigest()

        if not stamp.exists():
            shutil.rmtree(classes, ignore_errors=True)
            options = [f"-J{option}" for option in JVM_OPTIONS]
            run("javac", *options, "-proc:none", "-nowarn", "-cp", jars, "-d", classes, *sources)
            if part == "broker":
                output = f"-Dadapter.output={classes}"
                run("java", *JVM_OPTIONS, output, "-cp", f"{jars}:{classes}", "adapter.Patch")
            stamp.touch()
    return f"{classes}:{jars}"


def download(artifacts: list[str], folder: Path) -> str:
    pom = folder / "pom.xml"
    listing = folder / "jars"
    wanted = POM.format("".join(map(dependency, artifacts)))
    is_complete = listing.exists() and all(
        Path(jar).exists() for jar in listing.read_text().split(":")
    )

    if not is_complete or pom.read_text() != wanted:
        listing.unlink(missing_ok=True)
        pom.write_text(wanted)
        run(
            "mvn",
            "-q",
            "-B",
            "-f",
            pom,
            "dependency:build-classpath",
            f"-Dmdep.outputFile={listing}",
        )
    return listing.read_text()


def dependency(artifact: str) -> str:
    fields = zip(["groupId", "artifactId", "version", "classifier"], artifact.split(":"))
    return (
        "<dependency>" + "".join(f"<{tag}>{text}</{tag}>" for tag, text in fields) + "</dependency>"
    )


if __name__ == "__main__":
    class_path(sys.argv[1], Path(sys.argv[2]).resolve())
