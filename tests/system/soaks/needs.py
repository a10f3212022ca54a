"""What a soak can need of the machine, how to tell whether that is there, and how to get it."""

import os
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from kit import ROOT


@dataclass(frozen=True)
class Need:
    what: str
    remedy: str
    is_met: Callable[[], bool]


def soak_folder() -> str:
    """Where clusters and stores are made."""
    return os.path.abspath(os.environ.get("SOAK_DIR") or "/tmp")


def results_folder(mode: str) -> Path:
    """Where 'tests/soak MODE' keeps its results and logs."""
    if os.environ.get("SOAK_DIR"):
        return Path(soak_folder(), f"storage-soak-{mode}")
    return ROOT / ("out/soak" if mode == "all" else f"out/soak-{mode}")


def root() -> Need:
    return Need("root", "run it as root", lambda: os.geteuid() == 0)


def program(name: str, remedy: str) -> Need:
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    return Need(name, remedy, lambda: shutil.which(name, path=path) is not None)


def debian(*programs: str) -> list[Need]:
    """Programs of Debian, each given as PROGRAM, or as PROGRAM:PACKAGE if its package has another name."""
    return [program(one.partition(":")[0], f"apt-get install {one.rpartition(':')[2]}") for one in programs]


def module(name: str, package: str) -> Need:
    """A module of the system's Python, which is the one that the soaks with such needs run under."""
    return Need(package, f"apt-get install {package}", lambda: _succeeds("/usr/bin/python3", "-c", f"import {name}"))


def variable(name: str, explained_by: str) -> Need:
    return Need(f"${name}", f"see {explained_by}", lambda: bool(os.environ.get(name)))


def device(path: str, kernel_module: str) -> Need:
    return Need(path, f"modprobe {kernel_module}", lambda: os.path.exists(path))


def disk(gibibytes: int) -> Need:
    def has_room() -> bool:
        return shutil.disk_usage(soak_folder()).free >= gibibytes << 30

    return Need(f"{gibibytes} GiB of disk", "make room, or set $SOAK_DIR", has_room)


def history() -> Need:
    """The commits from which earlier releases are built."""

    def is_whole() -> bool:
        return _succeeds("sh", "-c", 'test "$(git rev-parse --is-shallow-repository)" = false')

    return Need("Git's history", "git fetch --unshallow", is_whole)


def _succeeds(*command: str) -> bool:
    is_there = shutil.which(command[0]) is not None
    return is_there and subprocess.run(command, capture_output=True, cwd=ROOT).returncode == 0
