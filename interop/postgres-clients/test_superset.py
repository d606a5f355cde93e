"""Superset finds a stream, saves a chart of it, and gets the same data for the chart as from PostgreSQL."""

import json
import os
import subprocess
from typing import Any

from servers import PACKAGES, Case

from suitekit.ports import free_port, is_listening
from suitekit.processes import run, start
from suitekit.servers import Server, folder, until
from suitekit.web import fetch

QUERY = {
    "columns": [
        {
            "columnType": "BASE_AXIS",
            "label": "placed",
            "sqlExpression": "placed",
            "timeGrain": "P1D",
        },
        "country",
    ],
    "metrics": [
        {
            "expressionType": "SIMPLE",
            "aggregate": "SUM",
            "column": {"column_name": "price"},
            "label": "revenue",
        }
    ],
    "filters": [{"col": "placed", "op": "TEMPORAL_RANGE", "val": "2026-01-02 : 2026-01-08"}],
    "series_columns": ["country"],
    "series_limit": 2,
}


class Superset(Case):
    def setUp(self) -> None:
        home, self.port, self.headers = folder(), free_port(), {}
        (home / "settings.py").write_text(
            f"SECRET_KEY = '{os.urandom(32).hex()}'\nWTF_CSRF_ENABLED = False\n"
        )
        superset = PACKAGES.with_name("superset") / "python/bin/superset"
        env = os.environ | {
            # It has its own Python, which must not see the libraries of the tests.
            "PYTHONPATH": "",
            "SUPERSET_HOME": home,
            "SUPERSET_CONFIG_PATH": home / "settings.py",
            "FLASK_APP": "superset",
        }
        user = [
            f"--{it}=admin" for it in ["username", "password", "firstname", "lastname", "email"]
        ]
        for step in [["db", "upgrade"], ["fab", "create-admin", *user], ["init"]]:
            run(superset, *step, env=env)
        start(
            superset,
            "run",
            "-h",
            "127.0.0.1",
            "-p",
            self.port,
            env=env,
            stderr=subprocess.DEVNULL,
        )
        until(lambda: is_listening(self.port))
        self.headers["Authorization"] = (
            "Bearer "
            + self.call("security/login", username="admin", password="admin", provider="db")[
                "access_token"
            ]
        )

    def call(self, path: str, method: str | None = None, **body: object) -> Any:
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}"
        return json.loads(fetch(url, body or None, method, self.headers))

    def chart(self, server: Server) -> list[object]:
        database = self.call(
            "database/", database_name=str(server.port), sqlalchemy_uri=server.url
        )["id"]
        tables = self.call(f"database/{database}/tables/?q=(schema_name:public)")["result"]
        dataset = self.call("dataset/", database=database, schema="public", table_name="orders")[
            "id"
        ]
        context = json.dumps({"datasource": {"id": dataset, "type": "table"}, "queries": [QUERY]})
        chart = self.call(
            "chart/",
            slice_name="Revenue",
            viz_type="echarts_timeseries_line",
            datasource_id=dataset,
            datasource_type="table",
            params="{}",
            query_context=context,
        )["id"]
        points = self.call(f"chart/{chart}/data/")["result"][0]["data"]
        self.assertEqual(len({point["country"] for point in points}), 2)
        lab = self.call(
            "sqllab/execute/",
            database_id=database,
            schema="public",
            sql="SELECT * FROM orders ORDER BY id",
        )["data"]
        # With its metadata in SQLite, Superset cannot have two datasets of one name.
        self.call(f"dataset/{dataset}", "DELETE")
        return [tables, sorted(points, key=str), lab]

    def test_a_chart(self) -> None:
        self.same(self.chart)
