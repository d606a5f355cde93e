"""dbt-postgres runs, tests and runs again one project, on Mainstem and on PostgreSQL.

The manual's guide to dbt is typed here too, because only this suite installs dbt.
"""

import importlib
import json
import os
import sys
from pathlib import Path

from doctor import about
from servers import PACKAGES, Case, pair

from suitekit.processes import run
from suitekit.servers import Server, folder

ROOT = Path(__file__).resolve().parents[2]
DBT = PACKAGES.parent / "dbt"

# dbt takes seconds to import, so the project's commands run in this process.
sys.path.insert(0, str(DBT))
os.environ["DO_NOT_TRACK"] = "1"
RUNNER = importlib.import_module("dbt.cli.main").dbtRunner

MATERIALIZED = "{{ config(materialized='materialized_view', indexes=[{'columns': ['country']}]) }}"
MODELS = {
    "paid": "select * from {{ source('public', 'orders') }} where price > 0 -- not gifts",
    "totals": MATERIALIZED + "select country, sum(price) total from {{ ref('paid') }} group by 1",
    "ranks": MATERIALIZED + "select country, rank() over (order by total) from {{ ref('totals') }}",
    "countries": MATERIALIZED + "select distinct country from {{ source('public', 'orders') }}",
    "report": "select * from {{ ref('totals') }} join {{ ref('ranks') }} using (country)",
    "reached": MATERIALIZED
    + "select * from {{ ref('totals') }} join {{ ref('goals') }} using (country)",
    "best": "{{ config(materialized='table') }} select max(total) from {{ ref('report') }}",
}
GOALS = "country,goal,since\nCH,500.5,2026-01-01\nFR,,2026-02-01\n"
PROPERTIES = """
sources: [{name: public, tables: [{name: orders}]}]
models:
  - name: totals
    description: Revenue; by country
    config: {persist_docs: {relation: true, columns: true}, grants: {select: [public]}}
    columns:
      - name: country
        description: The buyer's
        data_tests:
          - unique
          - not_null
          - relationships: {arguments: {to: "ref('countries')", field: country}}
"""


def project(server: Server) -> Path:
    home = folder()
    login = {"user": "ada", "password": "", "dbname": "postgres", "schema": "marts"}
    target = {"type": "postgres", "host": "127.0.0.1", "port": server.port, "threads": 4, **login}
    (home / "profiles.yml").write_text(json.dumps({"shop": {"outputs": {"default": target}}}))
    (home / "dbt_project.yml").write_text("{name: shop, profile: shop}")
    (home / "seeds").mkdir()
    (home / "seeds/goals.csv").write_text(GOALS)
    (home / "models").mkdir()
    (home / "models/properties.yml").write_text(PROPERTIES)
    for name, text in MODELS.items():
        (home / f"models/{name}.sql").write_text(text)
    return home


class Dbt(Case):
    def dbt(self, *arguments: str) -> None:
        for home in self.homes:
            folders = [f"--project-dir={home}", f"--profiles-dir={home}"]
            result = RUNNER().invoke([*arguments, "--quiet", *folders])
            self.assertTrue(result.success, (arguments, result.exception))

    def compare(self) -> None:
        for name in MODELS:
            self.same(Server.query, f"SELECT * FROM marts.{name} t ORDER BY t")
        self.same(
            Server.query,
            "SELECT relname, relkind FROM pg_class"
            " WHERE relnamespace = 'marts'::regnamespace AND relkind <> 'i' ORDER BY 1",
        )

    def test_a_project_runs_and_runs_again(self) -> None:
        self.homes = [project(server) for server in pair()]
        self.dbt("seed")
        self.dbt("run")
        self.dbt("test")
        self.compare()

        for server in pair():
            server.query("INSERT INTO orders (id, country, price) VALUES (100, 'IS', 9000)")
        ours = pair()[0]
        ours.query("CREATE SINK goals FROM marts.totals INTO KAFKA (topic = 'out')")
        ours.query("FLUSH")
        self.assertIn(("IS", 9000, 4), ours.query("TABLE marts.report"))
        self.assertNotEqual(ours.query("TABLE marts.best"), [(9000,)])
        for home in self.homes:
            (home / "seeds/goals.csv").write_text(GOALS.replace("FR,", "IS,7"))
        self.dbt("seed")
        self.dbt("run")
        self.compare()

        for home in self.homes:
            (home / "models/paid.sql").write_text(MODELS["paid"].replace("> 0", "> 9"))
            (home / "models/countries.sql").write_text(
                MODELS["countries"].replace("distinct country", "distinct country, price > 9 dear")
            )
        self.dbt("build", "--full-refresh")
        self.compare()
        self.dbt("docs", "generate")

        # The sink has outlasted both runs, and dbt has left nothing to report.
        ours.query("INSERT INTO orders (id, country, price) VALUES (101, 'MT', 50)")
        ours.query("FLUSH goals")
        self.assertIn("MT", ours.command("consume", "out", "-o", "beginning", "-e", "-K", "|"))
        self.assertEqual(about(ours, "CASCADE"), [])


def test_the_guide_prints_what_it_shows() -> None:
    environment = os.environ | {
        "PATH": f"{DBT / 'bin'}:{os.environ['PATH']}",
        "PYTHONPATH": f"{DBT}:{os.environ['PYTHONPATH']}",
    }
    reader = [sys.executable, ROOT / "interop/guides/reader.py", ROOT / "docs/sql/dbt.md", folder()]

    # The guide uses the default ports.
    run("unshare", "--net", *reader, env=environment)
