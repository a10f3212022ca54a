"""Counts CPU time and the disks' bytes as the kernel charges them to processes. Its own threads are left out."""
import dataclasses
import resource
from collections.abc import Iterable
from pathlib import Path

from . import measure


@dataclasses.dataclass(frozen=True)
class Spent:
    cpu: float = 0  # seconds
    read: int = 0  # bytes
    written: int = 0

    def __add__(self, other: "Spent") -> "Spent":
        return Spent(self.cpu + other.cpu, self.read + other.read, self.written + other.written)

    def __sub__(self, other: "Spent") -> "Spent":
        return Spent(self.cpu - other.cpu, self.read - other.read, self.written - other.written)


def of_processes(pids: Iterable[int]) -> Spent:
    """Since their start."""
    spent = Spent()
    for pid in pids:
        user, system = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
        io = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
        spent += Spent((int(user) + int(system)) / measure.TICK, int(io["read_bytes"]), int(io["write_bytes"]))
    return spent


def of_ended_children() -> Spent:
    """With all their threads, which fio's own figures lack."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return Spent(usage.ru_utime + usage.ru_stime, usage.ru_inblock * 512, usage.ru_oublock * 512)
