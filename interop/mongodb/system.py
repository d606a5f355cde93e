"""The other system of the conformance tests in `crates/connectors/tests/worker/mongodb.rs`. Each line of input gets one with a list."""

import sys
from contextlib import ExitStack

from rig import ReplicaSet, until

with ExitStack() as stack:
    database = ReplicaSet(stack)
    for line in sys.stdin:
        collection, result = database.members[0].client.d.c, []
        match line.split():
            case ["port"]:
                result = [database.members[0].port]
            case ["write", start, end]:
                numbers = range(int(start), int(end))
                collection.insert_many({"_id": it, "card": "top-secret"} for it in numbers)
            case ["read"]:
                result = [document["n"] for document in collection.find()]
            case ["dump"]:
                result = list(collection.find())
            case ["copy", source, target]:
                database.members[0].copy_files(source, target)
                until("primary", database.members[0].is_primary)
            case ["drop"]:
                collection.drop()
            case ["replace"]:
                (database.members[0].folder / "empty").mkdir()
                database.members[0].copy_files("empty", "data")
                database.initiate()
            case _:
                raise ValueError(line)
        print(result, flush=True)
