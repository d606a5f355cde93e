"""Runs the checks of the suites for Iceberg, and prints one line of JSON for each.

Usage: suite.py quick|long FOLDER [PART OF A NAME]

The environment has MAINSTEM_BINARY, ICEBERG_CLASSES, CONNECT_CLASSES and SEAWEEDFS. PYTHONPATH has the folder of the suite `files`.
"""

import os
import sys
from pathlib import Path

import apache
import capture
import catalogs
import changes
import foreign
import guest
import other_catalogs
from stage import Stage


def main(kind: str, stage: Stage) -> None:
    stage.start()
    # Importing it needs the address of the broker.
    from run import check

    if kind == "quick":
        check(catalogs.commits_with_lost_responses_count_once, stage)
        check(catalogs.a_catalog_overrides_its_uri, stage)
        check(catalogs.records_choose_their_tables, stage)
        check(changes.changes_without_rows_are_applied_or_stop_the_task, stage)
        check(guest.an_imported_table_keeps_its_history_and_is_loaded_again, stage)
        check(guest.merged_files_follow_the_sort_order, stage)
        check(guest.an_update_without_its_document_keeps_the_other_columns, stage)
    else:
        check(foreign.partitions_by_uuid_are_found, stage)
        check(apache.both_sinks_write_the_same_tables, stage)
        check(foreign.tables_of_the_java_library_take_all_types, stage)
        check(foreign.copied_row_groups_keep_their_rows_and_bounds, stage)
        check(foreign.upserts_go_on_beside_another_writer, stage)
        check(catalogs.a_silent_catalog_shows_in_the_status, stage)
        check(other_catalogs.tasks_share_a_catalog_in_postgres, stage)
        check(other_catalogs.files_of_another_format_are_left_to_apaches_sink, stage)
        if "SEAWEEDFS" in os.environ:
            check(other_catalogs.a_catalog_signs_the_requests_to_its_bucket_if_asked, stage)
            check(catalogs.a_bucket_alone_and_with_a_signed_catalog, stage)
    check(capture.three_readers_return_the_rows_of_postgres, stage, 6 if kind == "quick" else 100)


if __name__ == "__main__":
    with Stage(Path(sys.argv[2])) as running_stage:
        main(sys.argv[1], running_stage)
