"""The systems that bench/run compares: our clusters and the bare disk. peers.py has the others."""
import argparse
import json
import subprocess
import tempfile
import types
import typing

from . import clusters, kit, measure

OSD_GIB = 5
VOLUME_GIB = 2
SIZE = f"{VOLUME_GIB}g"


class System:
    """Something that stores data. It runs inside a 'with' block, and leaves nothing behind."""

    name = ""
    has_volume = True
    has_bucket = False
    volume: list[str]  # once it runs: fio's options for its volume
    bucket: dict[str, str]  # its S3 gateway, with the keys of 'storage endpoints --json'

    def start(self) -> None:
        raise NotImplementedError

    def stop(self) -> None:
        """Also called after a start that has failed."""
        raise NotImplementedError

    def processes(self) -> set[int]:
        """Its daemons."""
        return set()

    def cpu_seconds(self) -> float:
        """What its daemons have spent since their start."""
        return sum(spent["user"] + spent["system"] for spent in map(measure.usage, self.processes()))

    def __enter__(self) -> typing.Self:
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


class Ours(System):
    """A local cluster with one volume, through its NBD and S3 gateways."""

    has_bucket = True
    LAYOUTS = {"copies": [], "erasure": ["--redundancy", "4+2"], "tiers": ["--classes", "ssd:3,hdd:3"]}

    def __init__(
        self,
        name: str,
        port_base: int,
        layout: str,
        root: str = str(kit.ROOT),
        network: str | None = None,
        single_process: bool = False,
    ) -> None:
        self.name = name
        self.layout = layout
        self.root = root
        self.network = network
        self.cluster: clusters.Cluster | None = None
        self.osd_gib = OSD_GIB if layout == "copies" else OSD_GIB - 1
        self.settings = argparse.Namespace(port_base=port_base, single_process=single_process)

    def start(self) -> None:
        self.settings.osd_size = f"{self.osd_gib}GiB"
        self.cluster = clusters.Cluster(
            self.settings,
            osds=None if self.layout == "tiers" else 6 if self.layout == "erasure" else 3,
            root=self.root,
            network=self.network,
            options=self.LAYOUTS[self.layout],
        )
        if self.layout == "tiers":
            self.cluster.storage("pool create tiered --tier ssd:3 --tier hdd:3 --application block")
        volume = "tiered/bench" if self.layout == "tiers" else "bench"
        self.cluster.storage("volume", "create", volume, "--size", f"{VOLUME_GIB}GiB")
        self.volume = ["--ioengine=nbd", f"--uri={self.cluster.nbd}/{volume}"]
        self.bucket = self.cluster.endpoints

    def stop(self) -> None:
        if self.cluster:
            self.cluster.stop()

    def processes(self) -> set[int]:
        return set(self.cluster.daemons.values())

    def restart(self) -> None:
        """Stops all daemons, and returns when the cluster is healthy again."""
        self.cluster.storage("cluster", "down")
        self.cluster.up(variables=self.cluster.variables)
        self.cluster.daemons = {one["name"]: one["pid"] for one in self.cluster.ask("daemons")}


class BareDisk(System):
    """One file, without the page cache. A write ends when it is durable."""

    name = "bare disk"

    def start(self) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="storage-bench-")
        self.volume = ["--ioengine=libaio", "--direct=1", "--sync=dsync", f"--filename={self.folder.name}/disk"]

    def stop(self) -> None:
        self.folder.cleanup()


def start_fio(system: System, *options: str) -> subprocess.Popen:
    """Starts a load on a system's volume; finish_fio gives its figures."""
    command = ["fio", "--name=load", "--output-format=json", f"--size={SIZE}", "--randrepeat=0", "--norandommap"]
    command += ["--percentile_list=99", *system.volume, *options]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def finish_fio(fio: subprocess.Popen) -> types.SimpleNamespace:
    """Waits for a load that only reads or only writes."""
    out, errors = fio.communicate()
    if fio.returncode:
        raise SystemExit(f"fio failed: {errors.strip() or out.strip()}")
    job = json.JSONDecoder().raw_decode(out, out.index('{\n  "fio version"'))[0]["jobs"][0]
    side = job["read"] if job["read"]["total_ios"] else job["write"]
    return types.SimpleNamespace(
        operations=side["total_ios"],
        rate=side["iops"],
        mb_s=side["bw_bytes"] / 1e6,
        p99_ms=side["clat_ns"]["percentile"]["99.000000"] / 1e6,
    )


def fio(system: System, *options: str) -> types.SimpleNamespace:
    return finish_fio(start_fio(system, *options))
