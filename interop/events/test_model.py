"""Pipelines without options meet bad values, disorder, stalls, expired input, edits and kills.

Each row that a view or a sink publishes must be that of a batch computation over a prefix of the
input. While that computation meets a bad record, `FLUSH` must give the reason and a way on.
A failure prints its steps. MAINSTEM_TEST_SEED chooses other ones.
"""

import random
import time

import psycopg
import pytest
from batch_model import KEPT, LATENESS_S, QUERIES, Kind
from model_input import FIELDS, PARTITIONS, SHOPS, Writer
from model_output import Output
from sinks import DurableDev

from suitekit.processes import kill
from suitekit.seeds import SEED

# This is longer than an empty partition holds the watermark.
STALL_S = 4
SALES_PARTITIONS = range(PARTITIONS["sales"])


class Scenario:
    """Each step ends with all outputs whole, and judged."""

    def __init__(self, dev, seed, avro_topic, queries, meanwhile=()):
        self.dev = dev
        # One of these steps is taken while a bad sale is in the way.
        self.meanwhile = meanwhile
        self.dice = random.Random(seed)
        self.writer = Writer(dev, self.dice, avro_topic)
        self.has_expired = False

        for shop in SHOPS:
            self.writer.send_shop(shop)
        self.trade()
        watermark = f"WATERMARK FOR at AS at - INTERVAL '{LATENESS_S} seconds'"
        dev.query(f"CREATE SOURCE sales (*, {watermark}) FROM KAFKA")
        dev.query("CREATE SOURCE shops (*, PRIMARY KEY (shop)) FROM KAFKA")
        dev.query(f"CREATE MATERIALIZED VIEW kept WITH (retention = '7 days') AS {KEPT}")

        self.outputs = [Output(dev, self.writer, it, it.name) for it in queries]
        self.check()

    def take(self, steps):
        for step in self.dice.sample(steps, len(steps)):
            print(time.strftime("%T"), "--", step.__name__)
            step(self)
            self.check()

    def check(self):
        return [it.check() for it in self.outputs]

    def trade(self, partitions=SALES_PARTITIONS):
        for partition in self.dice.sample(partitions, len(partitions)):
            self.writer.sell(partition)

    def change_shop(self):
        change = self.dice.choice([self.writer.send_shop] * 2 + [self.writer.delete_shop])
        change(self.dice.choice(SHOPS))

    def kill(self):
        """Kills the whole platform while it works on new input."""
        self.trade()
        self.change_shop()
        time.sleep(self.dice.uniform(0, 0.15))
        kill(self.dev.process)

        self.dev.start()
        self.writer.connect(self.dev)
        self.trade()

    def stall(self):
        """One producer is silent while the others pass several windows, and then catches up."""
        stalled, *others = self.dice.sample(SALES_PARTITIONS, len(SALES_PARTITIONS))
        for _ in range(4):
            self.trade(others)
        resumes_at = time.monotonic() + STALL_S
        self.check()
        time.sleep(max(resumes_at - time.monotonic(), 0))

        self.trade(others)
        self.check()
        for _ in range(5):
            self.trade([stalled])

    def edit(self):
        """Replaces, recreates or renames each output, while input arrives."""
        self.trade()
        for output in self.outputs:
            edit = self.dice.choice([replace, recreate, rename])
            # A sink of upserts needs all its records for any other query.
            needs_sales = output.query.kind is Kind.UPSERTS and "sales" in output.query.reads
            if edit is replace and needs_sales and self.has_expired:
                assert_refused(output, output.query.text.replace("{edition}", "0"))
            else:
                edit(output)
        self.trade()

    def expire(self):
        """Deletes the sales, after a backfill has shown that it agrees with the live run."""
        if not self.has_expired:
            self.backfill()
        self.dev.command("topic", "empty", "sales", "--yes")
        self.has_expired = True
        self.trade()

        # An aggregate of a further column would lack those sales.
        totals = [it for it in self.outputs if "sum(cents" in it.query.text]
        output = self.dice.choice([it for it in totals if it.query.key != "window_end"])
        assert_refused(output, output.query.text.replace("count(*)", "max(id)"))

    def backfill(self):
        copies = [
            Output(self.dev, self.writer, it.query, f"{it.topic}_again") for it in self.outputs
        ]
        for copy, output in zip(copies, self.outputs, strict=True):
            copy.follow_advice("sales")
            assert copy.check() == output.check()
            copy.drop("DELETE TOPIC")

    def stray_sale(self):
        self.bad_sale(bad_columns=frozenset(FIELDS["sales"]))

    def failing_sale(self):
        self.bad_sale(pieces=0)

    def mistyped_sale(self):
        """No query reads `zip`, and only some read `pieces`. Avro has no such records."""
        if self.writer.avro_topic != "sales":
            self.writer.send_sale(0, frozenset({"zip"}), zip="N1 9GU", cents=999)
            column = self.dice.choice(["cents", "pieces"])
            self.bad_sale(bad_columns=frozenset({column}), **{column: "many"})

    def bad_sale(self, **values):
        record = self.writer.send_sale(self.dice.choice(SALES_PARTITIONS), **values)
        self.withhold()
        self.skip(record, "sales")

    def bad_shop(self):
        """A row of a keyed source is corrected, deleted or skipped."""
        shop = self.dice.choice(SHOPS)
        faults = [{"staff": 0}, {"bad_columns": frozenset(FIELDS["shops"])}]
        if self.writer.avro_topic != "shops":
            faults.append({"bad_columns": frozenset({"staff"}), "staff": "many"})
        record = self.writer.send_shop(shop, **self.dice.choice(faults))
        self.trade()
        self.check()

        match self.dice.choice(["correct", "delete", "skip"]):
            case "correct":
                self.writer.send_shop(shop)
            case "delete":
                self.writer.delete_shop(shop)
            case "skip":
                self.skip(record, "shops")

    def withhold(self):
        """Lets more happen while a bad record is in the way."""
        self.trade()
        self.check()
        if self.meanwhile:
            step = self.dice.choice(self.meanwhile)
            print(time.strftime("%T"), "-- meanwhile", step.__name__)
            step(self)
            self.check()

    def skip(self, record, source):
        for output in self.dice.sample(self.outputs, len(self.outputs)):
            output.follow_advice(source)
        record.is_skipped = True


def assert_refused(output, text):
    with pytest.raises(psycopg.Error, match="no longer has all records"):
        output.create("CREATE OR REPLACE", text)


def replace(output):
    output.edition += 1
    output.create("CREATE OR REPLACE")


def recreate(output):
    output.drop()
    output.create()


def rename(output):
    if output.query.kind is Kind.VIEW:
        # As with dbt, the name comes back, because a later statement finds the topic by it.
        output.run(f"ALTER MATERIALIZED VIEW {output.name} RENAME TO aside")
        output.run(f"ALTER MATERIALIZED VIEW aside RENAME TO {output.name}")
    else:
        output.drop()
        output.name += "_2"
        output.create()


STEPS = [
    Scenario.kill,
    Scenario.stall,
    Scenario.edit,
    Scenario.expire,
    Scenario.stray_sale,
    Scenario.failing_sale,
    Scenario.mistyped_sale,
    Scenario.bad_shop,
]


@pytest.fixture
def platform():
    dev = DurableDev()
    yield dev
    kill(dev.process)


def test_the_main_steps(platform):
    names = {"regions", "tips", "closings", "large", "kept_minutes"}
    queries = [it for it in QUERIES if it.name in names]
    steps = [it for it in STEPS if it is not Scenario.stray_sale]
    Scenario(platform, SEED, "shops", queries).take(steps)


@pytest.mark.parametrize("number", range(1, 4))
def test_steps_that_overlap(platform, number):
    avro_topic = ["shops", "sales"][number % 2]
    meanwhile = [Scenario.kill, Scenario.edit]
    Scenario(platform, SEED + number, avro_topic, QUERIES, meanwhile).take(STEPS)
