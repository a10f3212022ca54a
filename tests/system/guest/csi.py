"""Makes one call of a CSI driver's node service. It runs in the guest, which has no library for gRPC.

    python3 csi.py SOCKET METHOD REQUEST-IN-HEX
"""

import socket
import struct
import sys

DATA, HEADERS, RESET, SETTINGS = 0, 1, 3, 4  # frames of HTTP/2, RFC 9113
END_STREAM, END_HEADERS, ACK = 1, 4, 1


def message(*fields: tuple[int, str | bytes | int]) -> bytes:
    """A message of protobuf. Numbers and lengths have to be below 128."""
    encoded = b""
    for number, value in fields:
        if isinstance(value, int):
            encoded += bytes([number << 3, value])
        else:
            content = value.encode() if isinstance(value, str) else value
            assert len(content) < 128
            encoded += bytes([number << 3 | 2, len(content)]) + content
    return encoded


def frame(kind: int, flags: int, stream: int, body: bytes = b"") -> bytes:
    return len(body).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + body


def call(path: str, method: str, request: bytes) -> str | None:
    """Returns None if the driver has answered with a message, and else the headers of its refusal."""
    headers = {":method": "POST", ":scheme": "http", ":path": f"/csi.v1.Node/{method}", ":authority": "localhost"}
    headers |= {"content-type": "application/grpc", "te": "trailers"}
    block = b"".join(bytes([0, len(name), *name.encode(), len(text), *text.encode()]) for name, text in headers.items())
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        connection.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + frame(SETTINGS, 0, 0)
            + frame(HEADERS, END_HEADERS, 1, block)
            + frame(DATA, END_STREAM, 1, struct.pack(">BI", 0, len(request)) + request)
        )
        answers, has_message = connection.makefile("rb"), False
        while head := answers.read(9):
            kind, flags, body = head[3], head[4], answers.read(int.from_bytes(head[:3]))
            has_message |= kind == DATA and len(body) > 0
            if kind == SETTINGS and not flags & ACK:
                connection.sendall(frame(SETTINGS, ACK, 0))
            elif kind == RESET or (kind == HEADERS and flags & END_STREAM):
                return None if has_message and kind == HEADERS else repr(body)
    return "the driver has closed the connection"


if __name__ == "__main__":
    sys.exit(call(sys.argv[1], sys.argv[2], bytes.fromhex(sys.argv[3])))
