"""Plays a broker of Amazon MSK until a client has sent its token."""

import socket
import struct

SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 17, 18, 36
UNSUPPORTED_VERSION = 35


def receive_token(connection: socket.socket) -> str:
    stream = connection.makefile("rb")
    while True:
        request = stream.read(struct.unpack(">i", stream.read(4))[0])
        key, version, correlation_id = struct.unpack_from(">hhi", request)
        if key == SASL_AUTHENTICATE:
            return request.split(b"auth=Bearer ")[1].split(b"\x01")[0].decode()

        if key == API_VERSIONS:
            offered = (SASL_HANDSHAKE, 0, 1, API_VERSIONS, 0, 0, SASL_AUTHENTICATE, 0, 1)
            body = struct.pack(">hi9h", UNSUPPORTED_VERSION if version else 0, 3, *offered)
        else:
            assert request.endswith(b"OAUTHBEARER"), request
            body = struct.pack(">hi", 0, 0)
        connection.sendall(struct.pack(">ii", 4 + len(body), correlation_id) + body)
