"""Reads what the Firebase sinks wrote, with Google's own libraries. Prints it as JSON.

Usage: read_firebase.py firestore HOST:PORT PROJECT | realtime HOST:PORT CREDENTIALS

Credentials are always given, so that the libraries look for none.
"""

import datetime
import json
import os
import sys


def firestore_documents(address: str, project: str) -> object:
    os.environ["FIRESTORE_EMULATOR_HOST"] = address
    from google.auth.credentials import AnonymousCredentials
    from google.cloud import firestore

    def text(value: object) -> str:
        return value.isoformat() if isinstance(value, datetime.datetime) else repr(value)

    documents = firestore.Client(project, AnonymousCredentials()).collection("orders").stream()
    return {
        each.id: {name: text(value) for name, value in each.to_dict().items()} for each in documents
    }


def realtime_tree(address: str, account: str) -> object:
    """Also sends an update, which shows that the stand-in takes the library's own request."""
    import firebase_admin
    from firebase_admin import credentials, db

    options = {"databaseURL": f"http://{address}?ns=demo", "projectId": "demo"}
    firebase_admin.initialize_app(credentials.Certificate(json.loads(account)), options)
    db.reference("/shop").update({"orders/theirs/n": 2})
    return db.reference("/shop").get()


if __name__ == "__main__":
    read = {"firestore": firestore_documents, "realtime": realtime_tree}[sys.argv[1]]
    print(json.dumps(read(sys.argv[2], sys.argv[3])))
