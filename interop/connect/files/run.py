"""Runs the checks of the suites `files` and `files-long`, and prints one line of JSON for each.

Usage: run.py quick|long FOLDER [PART OF A NAME]

The environment has MAINSTEM_BINARY, BOOTSTRAP and SEAWEEDFS, and for the long suite HADOOP_CLASSES, SPARK_CLASSES and FIRESTORE_EMULATOR_JAR.
"""

import contextlib
import os
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import faults
import formats
import secrecy
import tables
import warehouse
import worker_limits
from servers import Folder, Worker, mini_dfs, seaweedfs

from suitekit.checks import run_check

ON_EACH_STORE = [
    formats.binary_files_of_others,
    formats.text_files_are_read_and_moved,
    formats.sinks_write_what_others_read,
]
ON_S3 = [
    tables.a_role_that_may_only_write,
    formats.wrong_keys_and_buckets_are_named,
    formats.any_key_works_or_is_named,
]
ON_A_FOLDER = [
    formats.rare_types_of_parquet,
    formats.spooldir,
    tables.orc_with_each_codec,
    tables.orc_with_each_kind_of_run,
    tables.text_with_each_codec,
    tables.files_that_are_not_understood_stay,
    tables.partitions_of_pyarrow,
    tables.parquet_with_delta_encodings,
    tables.parquet_as_dremio_writes_it,
    tables.avro_with_a_field_of_the_type_null,
    tables.character_sets,
    tables.json_keeps_its_digits_in_one_schema,
]


def check(function: Callable[..., None], *arguments: object) -> None:
    stores = [it.name for it in arguments if isinstance(it, Folder)]
    name = " ".join([function.__name__, *stores])
    if all(part in name for part in sys.argv[3:]):
        run_check(name, function, *arguments)


def check_all(functions: list[Callable[..., None]], worker: Worker, store: Folder) -> None:
    for function in functions:
        check(function, worker, store)


def main(is_long: bool, folder: Path) -> None:
    local = Folder(folder / "files")
    with contextlib.ExitStack() as stack:
        s3 = stack.enter_context(seaweedfs(folder / "s3")) if "SEAWEEDFS" in os.environ else None
        worker = stack.enter_context(Worker(folder / "worker", {}))
        if is_long:
            stores = [stack.enter_context(mini_dfs(folder / "hdfs"))]
            check_all(ON_EACH_STORE, worker, stores[0])
            check(warehouse.an_encryption_zone, folder, worker, stores[0])
            check(warehouse.spark_writes, folder, stores[0])
            check(warehouse.spark_tables_are_read, worker, stores[0])
            if "FIRESTORE_EMULATOR_JAR" in os.environ:
                check(faults.hadoop_to_firestore, folder, stores[0])
                check(warehouse.spark_tables_reach_firestore_through_kills, folder, stores[0])
            check(faults.files_obey_the_settings_of_the_cluster, folder, worker, stores[0])
            check(faults.an_open_file_is_not_deleted, worker, stores[0])
            check(faults.the_blocks_of_an_open_file_tear_no_row, worker, stores[0])
            check(faults.many_open_parquet_files, folder, local)
            check(faults.many_files, folder, local)
            check(worker_limits.a_large_worker_takes_a_record_that_grows_large, folder)
            check(worker_limits.a_dense_response_stays_within_the_memory, folder)
            if s3:
                check(faults.an_outage_of_s3, worker, s3)
                check(faults.a_silent_s3_shows_in_the_status, worker, s3)
                check(faults.a_large_file, folder, local, s3)
            check(faults.ten_kills_and_a_freeze, folder, [local, *stores] + ([s3] if s3 else []))
        else:
            # The checks mostly wait, so those of the two stores run side by side.
            with ThreadPoolExecutor() as pool:
                on_s3 = s3 and pool.submit(check_all, ON_S3 + ON_EACH_STORE, worker, s3)
                check_all(ON_A_FOLDER + ON_EACH_STORE, worker, local)
                if on_s3:
                    on_s3.result()
            check(secrecy.marked_secrets_show_nowhere, folder)
            check(worker_limits.records_that_grow_stay_within_the_memory, folder)


if __name__ == "__main__":
    main(sys.argv[1] == "long", Path(sys.argv[2]))
