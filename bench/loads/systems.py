"""The systems that bench/run compares: our clusters and the bare disk. peers.py has the others."""
import argparse
import tempfile
import time
import typing

from . import clusters, kit, spending
from .clients import Client, Fio, RingLoad

OSD_GIB = 4.5
VOLUME_GIB = 2


class System:
    """Something that stores data. It runs inside a 'with' block, and leaves nothing behind."""

    name = ""
    has_volume = True
    has_bucket = False
    write_back = 2  # seconds after a write within which it does the work that it has put off
    volume: Client  # once it runs
    bucket: dict[str, str]  # its S3 gateway, with the keys of 'storage endpoints --json'

    def start(self) -> None:
        raise NotImplementedError

    def stop(self) -> None:
        """Also called after a start that has failed."""
        raise NotImplementedError

    def processes(self) -> set[int]:
        """Its daemons."""
        return set()

    def spent(self) -> spending.Spent:
        """By its daemons, since their start."""
        return spending.of_processes(self.processes())

    def limit_cache(self, is_limited: bool) -> None:
        """Makes it keep as little as it can of the data that is read, or as much as usual again."""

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
    write_back = 11  # a store makes a checkpoint after 10 seconds
    LAYOUTS = {"copies": [], "erasure": ["--redundancy", "4+2"], "tiers": ["--classes", "ssd:3,hdd:3"]}

    def __init__(
        self,
        name: str,
        port_base: int,
        layout: str,
        root: str = str(kit.ROOT),
        network: str | None = "plain",
        single_process: bool = False,
    ) -> None:
        self.name = name
        self.layout = layout
        self.root = root
        self.network = network
        self.cluster: clusters.Cluster | None = None
        self.osd_gib = OSD_GIB if layout == "copies" else 4
        self.volume_name = "tiered/bench" if layout == "tiers" else "bench"
        self.is_cache_limited = False
        self.settings = argparse.Namespace(port_base=port_base, single_process=single_process)

    def start(self) -> None:
        self.settings.osd_size = f"{round(self.osd_gib * 1024)}MiB"
        self.cluster = clusters.Cluster(
            self.settings,
            osds=None if self.layout == "tiers" else 6 if self.layout == "erasure" else 3,
            root=self.root,
            network=self.network,
            options=self.LAYOUTS[self.layout],
        )
        if self.layout == "tiers":
            self.cluster.storage("pool create tiered --tier ssd:3 --tier hdd:3 --application block")
        self.cluster.storage("volume", "create", self.volume_name, "--size", f"{VOLUME_GIB}GiB")
        self.volume = Fio("--ioengine=nbd", f"--uri={self.cluster.nbd}/{self.volume_name}")
        self.bucket = self.cluster.endpoints

    def stop(self) -> None:
        if self.cluster:
            self.cluster.stop()

    def processes(self) -> set[int]:
        return set(self.cluster.daemons.values())

    def limit_cache(self, is_limited: bool) -> None:
        if is_limited == self.is_cache_limited:
            return
        self.is_cache_limited = is_limited
        if is_limited:
            self.cluster.storage("config set osd osd_memory_target 256MiB")
        else:
            self.cluster.storage("config rm osd osd_memory_target")
        time.sleep(2)  # a store sizes its caches once a second

    def restart(self) -> None:
        """Stops all daemons, and returns when the cluster is healthy again."""
        self.cluster.storage("cluster", "down")
        self.cluster.up(variables=self.cluster.variables)
        self.cluster.daemons = {one["name"]: one["pid"] for one in self.cluster.ask("daemons")}


class Ring(System):
    """The volume of a cluster that already runs, through vhost-user-blk."""

    write_back = Ours.write_back

    def __init__(self, owner: Ours) -> None:
        self.name = f"{owner.name} ring"
        self.owner = owner

    def start(self) -> None:
        line = self.owner.cluster.ask("volume attach-line", self.owner.volume_name, "--qemu", "--vhost")
        self.volume = RingLoad(line["socket"])

    def stop(self) -> None:
        """The socket goes with the cluster."""

    def processes(self) -> set[int]:
        return self.owner.processes()

    def limit_cache(self, is_limited: bool) -> None:
        self.owner.limit_cache(is_limited)


class BareDisk(System):
    """One file, without the page cache. A write ends when it is durable."""

    name = "bare disk"
    write_back = 0

    def start(self) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="storage-bench-")
        self.volume = Fio("--ioengine=libaio", "--direct=1", "--sync=dsync", f"--filename={self.folder.name}/disk")

    def stop(self) -> None:
        self.folder.cleanup()
