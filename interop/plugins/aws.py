"""One stand-in for S3, STS, Glue, and the metadata services of containers and machines."""

import base64
import hashlib
import json
from urllib.parse import unquote

from stand_in import Request, Response, StandIn

EXPIRY = "2099-01-01T00:00:00Z"


def error(status: int, code: str) -> Response:
    return status, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>"


def element(name: str, content: object) -> str:
    return f"<{name}>{content}</{name}>"


def scope_of(request: Request) -> list[str]:
    """Returns the key id, the date, the region and the service of a signature."""
    return request.headers["Authorization"].split("Credential=")[1].split("/")[:4]


class Aws(StandIn):
    """The id of a temporary key says where it comes from. The only bucket is `lake`."""

    def __init__(self) -> None:
        super().__init__()
        self.objects: dict[str, bytes] = {}
        self.uploads: dict[str, bytes] = {}
        self.has_object_lock = False
        self.throttles = False
        self.max_copy_bytes = 5 << 30

    def bucket_requests(self) -> list[Request]:
        return [request for request in self.requests if request.path.startswith("/lake")]

    def respond(self, request: Request) -> Response:
        if request.path.startswith("/lake"):
            return self.bucket(request, request.path[len("/lake/") :])
        if request.path.startswith("/iceberg"):
            return 400, '{"__type": "ThrottlingException", "message": "Rate exceeded"}'
        if request.path == "/":
            return 200, self.assume_role(request)
        if request.path.endswith(("/api/token", "/security-credentials/")):
            return 200, "machine"

        keys = {"AccessKeyId": request.path.split("/")[-1], "SecretAccessKey": "s", "Token": "t"}
        return 200, json.dumps(keys | {"Code": "Success", "Expiration": EXPIRY})

    def assume_role(self, request: Request) -> str:
        action = request.form["Action"]
        name = request.form["RoleArn"].split("/")[-1]
        if action == "AssumeRole":
            name += f"-by-{scope_of(request)[0]}"
        keys = {
            "AccessKeyId": name,
            "SecretAccessKey": "s",
            "SessionToken": "t",
            "Expiration": EXPIRY,
        }
        credentials = element("Credentials", "".join(element(*pair) for pair in keys.items()))
        return element(f"{action}Response", element(f"{action}Result", credentials))

    def bucket(self, request: Request, key: str) -> Response:
        if request.method == "PUT":
            return self.put(request, key)
        if request.method == "POST":
            if "uploads" in request.query:
                self.uploads[key] = b""
            else:
                self.objects[key] = self.uploads.pop(key)
            return 200, element("Result", element("UploadId", 1) + element("ETag", 1))
        if request.method == "DELETE":
            (self.uploads if "uploadId" in request.query else self.objects).pop(key, None)
            return 204, ""
        if key:
            return (200, self.objects[key]) if key in self.objects else error(404, "NoSuchKey")

        entries = [
            element("Key", name) + element("Size", len(content)) + element("LastModified", EXPIRY)
            for name, content in sorted(self.objects.items())
            if name.startswith(request.query.get("prefix", ""))
        ]
        return 200, element("ListBucketResult", "".join(element("Contents", it) for it in entries))

    def put(self, request: Request, key: str) -> Response:
        if self.throttles:
            return error(400, "KMS.ThrottlingException")
        if source := request.headers["x-amz-copy-source"]:
            content = self.objects[unquote(source).split("lake/", 1)[1]]
            if len(content) > self.max_copy_bytes:
                return error(400, "InvalidRequest")
            self.objects[key] = content
            return 200, element("CopyObjectResult", element("ETag", 1))

        checksum = base64.b64encode(hashlib.sha256(request.body).digest()).decode()
        if self.has_object_lock and request.headers["x-amz-checksum-sha256"] != checksum:
            return error(400, "InvalidRequest")
        if request.headers["If-None-Match"] and key in self.objects:
            return error(412, "PreconditionFailed")
        if "uploadId" in request.query:
            self.uploads[key] += request.body
        else:
            self.objects[key] = request.body
        return 200, ""
