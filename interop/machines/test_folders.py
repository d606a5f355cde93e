"""`mainstem cluster node` makes the folders of machines anew. No server runs."""

import shutil
import subprocess

import pytest

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM

NODES = ["--node=a", "--node=b", "--node=c"]
STANDBYS = ["--standby=x", "--standby=y", "--standby=z", "--bucket=s3://points"]


def lines(file):
    return {line for line in file.read_text().splitlines() if line and not line.startswith("#")}


def append(file, text):
    file.write_text(f"{file.read_text()}{text}\n")


def make(prod, *options):
    return run(MAINSTEM, "cluster", "node", prod, *options)


@pytest.fixture
def prod(tmp_path):
    run(MAINSTEM, "cluster", "init", tmp_path, *NODES, *STANDBYS)
    return tmp_path


def test_a_lost_folder_is_made_again_with_new_certificates(prod):
    lost = prod / "standby/node-2"
    earlier = {it.relative_to(lost): it.read_bytes() for it in lost.rglob("*") if it.is_file()}
    shutil.rmtree(lost)
    make(prod, 2)

    changed = {it.name for it, data in earlier.items() if (lost / it).read_bytes() != data}
    assert changed == {"node.pem", "http.pem", "meta.properties"}


def test_a_further_machine_is_in_the_description_and_the_profile(prod):
    with pytest.raises(CommandError, match="add --standby"):
        make(prod, "--add=d")
    make(prod, "--add=d", "--standby=w")

    assert {"node-4=d:9092", "standby-4=w:9092"} <= lines(prod / "cluster.properties")
    assert "process.roles=broker" in lines(prod / "standby/node-4/server.properties")
    urls = ",".join(f"https://{host}:8088" for host in "abcd")
    assert f"mainstem.sql.url={urls}" in lines(prod / "admin.properties")
    with pytest.raises(CommandError, match="is node 4 already"):
        make(prod, "--add=d", "--standby=v")


def test_a_typo_in_the_description_is_named(prod):
    def warnings():
        command = [MAINSTEM, "cluster", "node", prod, "2"]
        return subprocess.run(command, capture_output=True, text=True, check=True).stderr

    file = prod / "cluster.properties"
    file.write_text(file.read_text().replace("cluster.admin=admin", "cluster.admin=admin "))
    assert "warning" not in warnings()

    append(file, "node2.broker.rack=a\nlog.retension.ms=5")
    found = warnings()
    assert all(it in found for it in ["node2.broker.rack", "log.retension.ms"]), found


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("log.retention.hours=7d", "could not start.*log.retention.hours"),
        ("mainstem.parts=sqll", "could not start.*sqll"),
        ("cluster.first.nodes=1", "the controllers are the nodes 1, 2, 3, and would become 1"),
        ("cluster.id=AAAAAAAAAAAAAAAAAAAAAQ", "set `cluster.id` back"),
        ("node-2.node.id=1", "the id of a node is the number in its name"),
        ("cluster.admin=root", "set `cluster.admin` back"),
    ],
)
def test_a_description_with_which_the_cluster_could_not_run_is_refused(prod, line, reason):
    files = [prod / "node-1/server.properties", prod / "node-1/node.pem"]
    before = [it.read_text() for it in files]
    append(prod / "cluster.properties", line)

    with pytest.raises(CommandError, match=reason):
        make(prod)
    assert [it.read_text() for it in files] == before


def test_an_edit_of_a_folder_is_never_dropped_silently(prod):
    append(prod / "node-3/secrets.env", "SHOP_URL=hush")
    certificate = (prod / "node-1/node.pem").read_text()
    with pytest.raises(CommandError, match=r"node-3/secrets.env was edited \(SHOP_URL\)") as error:
        make(prod)
    assert "hush" not in str(error.value)
    assert (prod / "node-1/node.pem").read_text() == certificate

    append(prod / "secrets.env", "SHOP_URL=hush")
    make(prod)
    assert lines(prod / "standby/node-1/secrets.env") == {"SHOP_URL=hush"}

    append(prod / "node-1/server.properties", "num.partitions=5")
    make(prod, "--discard-edits")
    assert "num.partitions=5" not in lines(prod / "node-1/server.properties")


def test_a_directory_without_a_description_keeps_the_edits_of_its_folders(prod):
    # The suite `life` has a directory that release 0.4.0 has really made.
    for name in ["cluster.properties", "secrets.*", "*.password", "bootstrap.checkpoint"]:
        for file in prod.glob(name):
            file.unlink()
    for copies in prod.glob("**/.made"):
        shutil.rmtree(copies)

    files = sorted(prod.glob("**/server.properties"))
    for file in files:
        text = file.read_text().replace("mainstem.durability=flush\n", "")
        file.write_text(f"{text}broker.rack={'far' if 'standby' in file.parts else 'near'}\n")
    append(prod / "node-2/server.properties", "num.io.threads=3")
    for file in prod.glob("standby/*/secrets.env"):
        append(file, "SHOP_URL=far")

    earlier = [lines(file) for file in files]
    shutil.rmtree(prod / "node-3")
    make(prod)
    assert [lines(file) for file in files] == earlier
    assert lines(prod / "standby/node-3/secrets.env") == {"SHOP_URL=far"}
    assert {
        "cluster.omit=mainstem.durability",
        "standby.broker.rack=far",
        "node-2.num.io.threads=3",
    } <= lines(prod / "cluster.properties")
