"""Measures what a cluster takes each day, and tells what has grown."""
import contextlib
import ctypes
import json
import re
import statistics
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .cluster import Cluster

MOST_GROWTH = 0.10
KIB = 1024


def folder_bytes(folder: Path) -> int:
    """An OSD's block file is left out: its fixed size would hide the rest."""
    total = 0
    for file in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a compaction has just removed it
            total += file.stat().st_blocks * 512 if file.name != "block" else 0
    return total


def process_figure(pid: int, file: str, name: str) -> int:
    lines = Path(f"/proc/{pid}/{file}").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))


def processor_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise SystemExit(f"the daemon with the process id {pid} has ended")
    return time.clock_gettime(clock.value)


class Figures:
    """Each figure's values by day. They are also written to a file, for plotting."""

    def __init__(self, cluster: Cluster, file: Path) -> None:
        self.cluster, self.file = cluster, file
        self.values: dict[str, dict[int, float]] = defaultdict(dict)
        self.daemons: list[Any] = []
        self.find_daemons()

    def find_daemons(self) -> None:
        """To be called when the operator has started or ended a daemon. Any other end of a daemon fails the run."""
        self.daemons = [daemon for daemon in self.cluster.ask("daemons") if Path(daemon["data"]).exists()]
        if ended := [daemon["name"] for daemon in self.daemons if not daemon["running"]]:
            raise SystemExit(f"daemons have ended: {ended}")

    def measure_requests(self, day: int, kind: str, make_requests: Callable[[], int]) -> None:
        def spent() -> tuple[float, int]:
            pids = [daemon["pid"] for daemon in self.daemons if daemon["role"] in ("osd", "nbd")]
            return sum(map(processor_seconds, pids)), sum(process_figure(pid, "io", "write_bytes") for pid in pids)

        before, count, after = spent(), make_requests(), spent()
        self.values[f"request to {kind}: processor time, µs"][day] = (after[0] - before[0]) * 1e6 / count
        self.values[f"request to {kind}: written to disks, bytes"][day] = (after[1] - before[1]) / count

    def measure_daemons(self, day: int) -> None:
        for daemon in self.daemons:
            name, pid, folder = daemon["name"], daemon["pid"], Path(daemon["data"])
            self.values[f"{name}: memory, KiB"][day] = process_figure(pid, "status", "VmRSS")
            self.values[f"{name}: open files"][day] = len(list(Path(f"/proc/{pid}/fd").iterdir()))
            self.values[f"{name}: folder, KiB"][day] = folder_bytes(folder) / KIB
            if database := {"osd": "db", "mon": "raft"}.get(daemon["role"]):
                self.values[f"{name}: database, KiB"][day] = folder_bytes(folder / database) / KIB
        self.file.write_text(json.dumps(self.values))

    def measure_cluster(self, day: int) -> None:
        self.values["cluster: used space, KiB"][day] = sum(self.cluster.used_bytes().values()) / KIB
        self.values["cluster: map as JSON, bytes"][day] = len(json.dumps(self.cluster.ask("mon dump")))
        for pool in self.cluster.ask("pool ls")["pools"]:
            self.values[f"pool {pool['name']}: used space, KiB"][day] = pool["used_bytes"] / KIB
            self.values[f"pool {pool['name']}: objects"][day] = pool["objects"]

    def report(self, early: range, late: range) -> list[str]:
        """Prints each figure's level in both spans of days, and returns the figures that have grown too much."""
        grown = []
        print(f"{'':56}{f'days {early[0]}-{early[-1]}':>14}{f'days {late[0]}-{late[-1]}':>14}")
        for name, values in sorted(self.values.items()):
            # About every 170 days a monitor's log takes a second file of 4 MiB, until the next snapshot frees the
            # first. That doubles a mean, so what is left after trimming is compared.
            level = min if re.match(r"mon\.\w+: (database|folder)", name) else statistics.mean
            before, after = (level(values[day] for day in span if day in values) for span in (early, late))
            if after > before * (1 + MOST_GROWTH):
                grown.append(name)
            print(f"{name:56}{before:14.0f}{after:14.0f}{'  GROWN' if name in grown else ''}")
        return grown
