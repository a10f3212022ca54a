"""A webhook and a mail server that keep what they get."""

import email.policy
import json
import socket
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from aiosmtpd.controller import Controller


class Receivers:
    """Both listen at `address` until the test ends."""

    def __init__(self, case: unittest.TestCase, address: str) -> None:
        self.posts: list[dict[str, Any]] = []
        self.subjects: list[str] = []
        posts = self.posts

        class Hook(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                posts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response_only(204)
                self.end_headers()

        web = ThreadingHTTPServer((address, 0), Hook)
        threading.Thread(target=web.serve_forever, daemon=True).start()
        case.addCleanup(web.shutdown)
        with socket.create_server((address, 0)) as free:
            port = free.getsockname()[1]
        mail = Controller(self, hostname=address, port=port, server_hostname="mail.test", ready_timeout=60)
        mail.start()
        case.addCleanup(mail.stop)
        self.url, self.smtp = f"http://{address}:{web.server_port}/", f"{address}:{port}"

    async def handle_DATA(self, _server: object, _session: object, envelope: Any) -> str:
        self.subjects.append(email.message_from_bytes(envelope.content, policy=email.policy.default)["Subject"])
        return "250 OK"
