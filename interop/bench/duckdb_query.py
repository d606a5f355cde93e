"""Runs a query in DuckDB with one thread, writes its rows to a file as JSON, and prints the processor seconds of that.

Arguments: the query and the file.
"""

import sys
import time

import duckdb


def main(query: str, path: str) -> None:
    connection = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
    began = time.process_time()
    connection.execute(f"COPY ({query}) TO '{path}' (FORMAT json)")
    print(time.process_time() - began)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
