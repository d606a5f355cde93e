"""Starts clusters in the ways that tutorials teach, with and without ZooKeeper."""

import re
from pathlib import Path
from subprocess import Popen

from download import alarms, refused, serve, sh, shows, write

from suitekit.processes import kill

TOPICS = "kafka-topics.sh --zookeeper localhost:2181"
SHELL = "zookeeper-shell.sh localhost:2181"
AT = "--bootstrap-server localhost:9092"


def broker(number: int, more: str = "") -> str:
    """Writes the file of a broker on port 9092 + number, and returns its name."""
    name = f"broker-{number}"
    write(name, f"broker.id={number} listeners=PLAINTEXT://:{9092 + number} log.dirs={name} {more}")
    return name


def word_to(port: int, word: str) -> str:
    """Returns a command that sends one of ZooKeeper's words of four letters."""
    return f"exec 3<>/dev/tcp/localhost/{port}; echo {word} >&3; cat <&3"


def send(topic: str, text: str) -> None:
    sh(f"echo {text} | kafka-console-producer.sh --broker-list localhost:9092 --topic {topic}")


def holds(topic: str, text: str) -> None:
    shows(f"kcat -b localhost:9092 -C -e -q -t {topic}", text)


def copies_of_the_shipped_file_make_one_cluster() -> None:
    serve("zookeeper", "zookeeper")
    # Tutorials replace lines of Kafka's file, or add the settings of early releases.
    sh("""sed -e s/broker.id=0/broker.id=1/ -e s,log.dirs=/tmp/kafka-logs,log.dirs=d1, \
        -e 's,#listeners=PLAINTEXT://:9092,listeners=PLAINTEXT://:9093,' \
        config/server.properties > config/copy-1.properties""")
    write("copy-2", "broker.id=2 port=9094 log.dir=d2 zookeeper.connect=127.0.0.2", "server")
    servers = serve("kafka", "server", "copy-1", "copy-2")
    shows(f"{SHELL} ls /brokers/ids", "[0, 1, 2]")
    shows(f"echo get /brokers/ids/1 | {SHELL}", '"port":9093')
    refused(f"{SHELL} rmr /brokers", "not ZooKeeper")

    sh(f"{TOPICS} --create --topic t --replica-assignment 1:2:0")
    sh(f"{TOPICS} --alter --topic t --config retention.ms=9000000")
    shows(f"{TOPICS} --describe --topic t", "retention.ms=9000000")
    send("t", "first")
    shows("echo */t-0", "d1/t-0 d2/t-0 kafka-logs/t-0")
    shows("kafka-run-class.sh kafka.tools.GetOffsetShell --broker-list localhost:9094", "t:0:1")
    shows(word_to(2181, "dump"), "/brokers/ids/2")
    assert not alarms("-b localhost:9092,localhost:9093"), alarms()
    kill(servers[1])
    shows(f"{SHELL} get /brokers/topics/t/partitions/0/state", '"leader":2')

    sh("kafka-server-stop.sh && zookeeper-server-stop.sh")
    refused("kafka-server-stop.sh", "No kafka server to stop")
    shows("cat zookeeper.log", "partitions have lost their leader")

    # A broker that has joined waits for its controller.
    for name in ("server", "copy-2"):
        sh(f"kafka-server-start.sh -daemon config/{name}.properties")
    serve("zookeeper", "zookeeper")
    holds("t", "first")


def server_lines_make_a_quorum() -> None:
    members = " ".join(f"server.{n}=localhost:288{n}:388{n}" for n in (1, 2, 3))
    for n in (1, 2, 3):
        write(f"z{n}", f"dataDir=z{n} clientPort=218{n} initLimit=5 {members}")
        sh(f"mkdir z{n} && echo {n} > z{n}/myid")
    controllers = serve("zookeeper", "z3", "z2", "z1")[::-1]
    connect = "localhost:2181,localhost:2182,localhost:2183"
    write("old", f"port=9092 log.dir=old zookeeper.connect={connect}")
    serve("kafka", "old")

    leader = re.findall(r'"brokerid":100000(\d)', sh(f"{SHELL} get /controller"))[0]
    for n in (1, 2, 3):
        shows(word_to(2180 + n, "stat"), "Mode: leader" if n == int(leader) else "Mode: follower")
    kill(controllers[int(leader) - 1])
    sh(f"kafka-topics.sh --zookeeper {connect} --create --if-not-exists --topic t")
    send("t", "after")
    holds("t", "after")


def the_settings_of_brokers_count() -> None:
    serve("zookeeper", "zookeeper")
    settings = """zookeeper.connect=localhost num.partitions=3 default.replication.factor=2
        min.insync.replicas=2 delete.topic.enable=false allow.everyone.if.no.acl.found=true
        authorizer.class.name=kafka.security.authorizer.AclAuthorizer"""
    serve("kafka", broker(0, settings), broker(1, settings))
    sh(f"{TOPICS} --create --topic t")
    shows(f"{TOPICS} --describe --topic t", "PartitionCount: 3\tReplicationFactor: 2")
    refused(f"{TOPICS} --delete --topic t", "delete.topic.enable")

    acls = "kafka-acls.sh --authorizer-properties zookeeper.connect=localhost:2181"
    sh(f"{acls} --add --deny-principal User:ANONYMOUS --operation Alter --topic t")
    sh(f"{acls} --add --allow-principal User:ANONYMOUS --operation All --topic t")
    sh("kafka-server-stop.sh --node-id=1")
    shows("echo a | kcat -b localhost:9092 -P -t t -X retries=0", "Not enough in-sync replicas")
    refused(f"{TOPICS} --alter --topic t --partitions 4", "may not do this")


def users_and_acls_come_before_the_first_broker() -> None:
    serve("zookeeper", "zookeeper")
    sh("""kafka-configs.sh --zookeeper localhost --alter --entity-type users --entity-name ann \
        --add-config 'SCRAM-SHA-256=[password=secret]'""")
    acls = "kafka-acls.sh --authorizer-properties zookeeper.connect=localhost"
    sh(f"{acls} --add --allow-principal User:ann --producer --topic t")
    shows(f"{acls} --list", "principal=User:ann")
    serve("kafka", "server")
    shows(f"kafka-configs.sh {AT} --describe --entity-type users", "SCRAM-SHA-256")

    # Compose files often lack a volume for ZooKeeper.
    sh("kafka-server-stop.sh && zookeeper-server-stop.sh && rm -r zookeeper")
    serve("zookeeper", "zookeeper")
    refused("kafka-server-start.sh config/server.properties", "its earlier `dataDir`")


def the_shipped_files_for_separate_roles_fit_together() -> None:
    storage = f"kafka-storage.sh format -t {'b' * 21}Q"
    sh(f"{storage} -c config/controller.properties --standalone")
    sh(f"{storage} -c config/broker.properties")
    serve("kafka", "controller", "broker")
    shows("kcat -b localhost:9092 -L", "broker 2 at")


def a_broker_without_a_controller_stays_alone() -> None:
    settings = "zookeeper.connect=localhost:2181 zookeeper.connection.timeout.ms=100"
    serve("kafka", broker(0, settings), broker(1, settings))
    shows("cat broker-1.log", "this broker is alone")
    shows("mainstem doctor -b localhost:9092,localhost:9093", "2 different clusters")
    send("t", "kept")
    sh("kafka-server-stop.sh")

    serve("zookeeper", "zookeeper")
    serve("kafka", "broker-0")
    holds("t", "kept")
    shows(f"{SHELL} ls /brokers/ids", "[]")


def files_that_cannot_work_are_refused() -> None:
    sh("mkdir -p real/version-2 && touch real/version-2/snapshot.0")
    for settings, reason in [
        ("dataDir=real", "has data of ZooKeeper"),
        ("dataDir=new secureClientPort=2182", "TLS or a login"),
        ("dataDir=new clientPort=many", "`many`"),
        ("dataDir=new server.1=localhost:1:2 server.2=localhost:3:4", "new/myid"),
    ]:
        write("bad", settings)
        refused("zookeeper-server-start.sh config/bad.properties", reason)
    assert not Path("new").exists() and not Path("real/mainstem").exists()


def the_shipped_file_also_works_without_zookeeper() -> None:
    sh(
        "kafka-storage.sh format --standalone -t $(kafka-storage.sh random-uuid) -c config/server.properties"
    )
    serve("kafka", "server")
    assert "warning" not in Path("server.log").read_text()
    shows("kcat -b localhost:9092 -L", "broker 1 at")


def a_separate_controller_has_its_own_settings() -> None:
    quorum = "controller.listener.names=C controller.quorum.voters=9@localhost:9099"
    write(
        "controller",
        f"node.id=9 process.roles=controller listeners=C://:9099 log.dirs=c num.partitions=4 {quorum}",
    )
    settings = f"process.roles=broker default.replication.factor=2 {quorum}"
    sh(f"kafka-storage.sh format -t {'b' * 21}Q -c config/controller.properties")
    serve("kafka", "controller", broker(0, f"{settings} log.dirs=a,b"), broker(1, settings))

    alter = "kafka-configs.sh --alter --entity-type brokers --entity-name"
    sh(f"{alter} 9 --bootstrap-controller localhost:9099 --add-config max.connections=500")
    sh(f"{alter} 0 {AT} --add-config cordoned.log.dirs=$PWD/a")
    send("t", "first")
    shows(f"kafka-topics.sh {AT} --describe --topic t", "PartitionCount: 4\tReplicationFactor: 2")
    shows("echo [ab]/t-*", "b/t-0 b/t-1 b/t-2 b/t-3")


def controllers_join_by_themselves() -> None:
    shared = """process.roles=controller controller.listener.names=C controller.quorum.auto.join.enable=true
        controller.quorum.bootstrap.servers=localhost:9001"""

    def join(number: int, option: str) -> list[Popen[str]]:
        name = f"c{number}"
        write(
            name, f"node.id={number} listeners=C://localhost:900{number} log.dirs={name} {shared}"
        )
        sh(
            f"rm -rf {name}; kafka-storage.sh format {option} -t {'b' * 21}Q -c config/{name}.properties"
        )
        servers = serve("kafka", name)
        directory = sh(f"sed -n s/^directory.id=//p {name}/meta.properties").strip()
        status = "kafka-metadata-quorum.sh --bootstrap-controller localhost:9001 describe --status"
        shows(f"{status} | grep CurrentVoters", directory)
        return servers

    join(1, "--standalone")
    join(2, "--no-initial-controllers")
    kill(*join(3, "--no-initial-controllers"))
    join(3, "--no-initial-controllers")


CHECKS = [
    controllers_join_by_themselves,
    copies_of_the_shipped_file_make_one_cluster,
    server_lines_make_a_quorum,
    the_settings_of_brokers_count,
    users_and_acls_come_before_the_first_broker,
    the_shipped_files_for_separate_roles_fit_together,
    a_broker_without_a_controller_stays_alone,
    files_that_cannot_work_are_refused,
    the_shipped_file_also_works_without_zookeeper,
    a_separate_controller_has_its_own_settings,
]
