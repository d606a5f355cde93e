"""Three machines and a standby, with producers, transactions, a source, views and sinks.

Each method does what a section of the guides in `docs/operations` says, and no more.
"""

import contextlib
import time
from pathlib import Path

from administrator import Administrator
from hosts import OUTSIDE, Network
from machine import Machine
from producers import Ledger, Producers, login
from stage import Postgres
from test_sites import ADDRESSES, NODES, PIPELINE, STANDBYS, Shop

from suitekit.servers import MAINSTEM
from suitekit.waiting import eventually, until


class Company(contextlib.ExitStack):
    def __init__(self, home: Path, network: Network, database: Postgres) -> None:
        super().__init__()
        self.home = home
        self.prod = home / "prod"
        self.network = network
        self.database = database
        self.machines: dict[str, dict[int, Machine]] = {"primary": {}, "standby": {}}
        self.active = "primary"

        self.ledger = Ledger()
        self.producers: Producers | None = None
        self.callback(self.stop_producers)

    def make_files(self, program: Path | str = MAINSTEM, has_standby: bool = True) -> None:
        options = [*NODES, *(STANDBYS if has_standby else []), "--bucket=file:///srv/bucket"]
        self.admin = Administrator(self.home, *options, program=program)
        bucket = f"file://{self.home}/shared/bucket"
        self.admin.bucket_options = [f"--override=mainstem.backup.url={bucket}"]
        self.admin.use("primary", ADDRESSES["primary"][0])

        server = f"postgres://ada@{OUTSIDE}:{self.database.port}"
        variables = (
            f"SHOP_URL={server}/postgres\nREPORT_URL={server}/report\nSQL_SECRET_CLICKS=sesame\n"
        )
        if (self.prod / "cluster.properties").exists():
            append(self.prod / "secrets.env", variables)
            self.make_folders()
        else:
            for file in self.prod.glob("**/secrets.env"):
                append(file, variables)

    def make_folders(self, *options: object) -> None:
        self.admin.run("cluster", "node", self.prod, *options)

    def folder(self, site: str, node: int) -> Path:
        return self.admin.file(site, node).parent

    def new_machine(
        self, site: str, node: int, address: str, program: Path | str = MAINSTEM
    ) -> Machine:
        machine = Machine(self.home, address, program)
        self.network.callback(machine.destroy)
        self.machines[site][node] = machine
        return machine

    def install(self, site: str, node: int, address: str, program: Path | str = MAINSTEM) -> None:
        self.new_machine(site, node, address, program).run_script(self.folder(site, node))

    def begin(self, program: Path | str = MAINSTEM) -> None:
        """Installs all machines, and starts the work."""
        for site, addresses in ADDRESSES.items():
            for node, address in enumerate(addresses, 1):
                if self.folder(site, node).exists():
                    self.install(site, node, address, program)
        self.admin.wait_until_healthy()

        for topic in ("events", "payments", "transfers"):
            self.admin.run("topic", "create", topic, "-p", 1 if topic == "events" else 3)
        for statement in PIPELINE:
            self.sql(statement)
        self.shop = Shop(self.admin, self.database)
        self.start_producers()
        self.check("the first day")

    def sql(self, statement: str) -> str:
        return self.admin.run("sql", "-e", statement)

    def each_machine(self, *sites: str) -> list[tuple[Machine, Path]]:
        """Returns the machines of these sites with their folders."""
        return [
            (machine, self.folder(site, node))
            for site in sites
            for node, machine in self.machines[site].items()
        ]

    def start_producers(self) -> None:
        profile = self.admin.folders[self.active] / "admin.properties"
        self.producers = Producers(self.ledger, login(profile, self.admin.authority))

    def stop_producers(self) -> None:
        if self.producers:
            self.producers.stop()
            self.producers = None

    def use(self, site: str, node: int = 1) -> None:
        """Chooses the machine for webhooks and PostgreSQL's port. Commands have their profile."""
        self.active = site
        self.admin.use(site, self.machines[site][node].address)

    def check(self, event: str) -> None:
        """All work goes on, and no acknowledged record is missing."""
        ledger = self.ledger
        counts = len(ledger.acknowledged), len(ledger.committed)
        until("a record is acknowledged", lambda: len(ledger.acknowledged) > counts[0])
        until("a transaction is committed", lambda: len(ledger.committed) > counts[1])
        self.shop.write_and_check(event, time.time())

        # An open transaction would hide later ones from the check.
        self.stop_producers()
        eventually(lambda: ledger.check(self.read("payments"), self.read("transfers")))
        print(f"{len(ledger.acknowledged)} records and {len(ledger.committed)} of transactions")
        self.start_producers()

    def read(self, topic: str) -> list[int]:
        printed = self.admin.run("consume", topic, "-e", "-X", "isolation.level=read_committed")
        return list(map(int, printed.split()))


def append(file: Path, text: str) -> None:
    with file.open("a") as opened:
        opened.write(text)
