"""A cluster of cluster/up, and what its operator does to it."""
import json
import shutil
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import kit

WEB = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Cluster(kit.Cluster):
    """Adds calls of the API, and the work on disks."""

    data: Path

    def call(self, route: str, **fields: object) -> Any:
        """Calls the gateway's API: a POST if there are fields, and otherwise a GET."""
        body = json.dumps(fields).encode() if fields else None
        try:
            with WEB.open(f"{self.endpoints['api']}/v1/{route}", body, self.seconds) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            raise SystemExit(f"{route} {fields}: {error.read().decode()}") from None

    def run_job(self, route: str, **fields: object) -> None:
        poll = f"jobs/get?id={self.call(route, **fields)['id']}"
        self.wait(f"the end of {route}", lambda: self.call(poll)["done"], pause=0.1)
        if (job := self.call(poll))["state"] != "succeeded":
            raise SystemExit(f"{route} {fields}: {job}")

    def wait_until_healthy(self) -> None:
        self.wait_until_clean()
        self.wait("a healthy cluster", lambda: not self.health_codes())

    def wait_until_clean(self, without: int | None = None) -> None:
        def is_clean(pg: Any) -> bool:
            return "clean" in pg["state"].split("+") and pg["up"] == pg["acting"] and without not in pg["acting"]

        self.wait("clean PGs", lambda: all(map(is_clean, self.ask("pg ls")["pgs"])))

    def used_bytes(self) -> dict[int, int]:
        return {osd["id"]: osd["used_bytes"] for osd in self.ask("osd df")["osds"]}

    def pull_disk(self, osd: int) -> None:
        """Destroys an OSD with all that it holds."""
        self.storage(f"daemon kill osd.{osd}")
        self.storage(f"osd down {osd}")
        self.storage(f"osd purge {osd} --yes-i-really-mean-it")
        shutil.rmtree(self.data / f"osd.{osd}")

    def add_disk(self, osd: int, device_class: str) -> None:
        """Makes a new OSD of the others' size, under the number and the address of one that was pulled."""
        address = next(daemon["address"] for daemon in self.ask("daemons") if daemon["name"] == f"osd.{osd}")
        size = next(self.data.glob("osd.*/block")).stat().st_size
        options = f"--osd-id {osd} --listen {address} --host localhost --device-class {device_class} --size {size}"
        folders = "--data", self.data / f"osd.{osd}", "--cluster", self.data
        kit.run(self.checkout / "cluster/storage", "osd", "mkfs", *folders, *options.split())
        self.storage(f"daemon start osd.{osd}")
