"""Brings up the clusters that are measured."""
import contextlib
import os
import shutil
import subprocess
import tempfile
import time

from . import kit, measure

VOLUME = "bench"
NETWORKS = ("plain", "signed", "secure")
WARM_UP = 4  # seconds


class Cluster(kit.Cluster):
    """A local cluster, ours to stop if we started it."""

    def __init__(self, args, data=None, osds=3, root=kit.ROOT, network=None, gateways=1, options=()):
        """With a network, one of NETWORKS, daemons talk over TCP as between machines."""
        self.own = data is None
        data = data or os.path.join(tempfile.mkdtemp(prefix="storage-bench-"), "cluster")
        self.installed = os.environ.get("STORAGE_PROGRAM") if str(root) == str(kit.ROOT) else None
        program = os.path.abspath(self.installed) if self.installed else "cluster/storage"
        super().__init__(data, root, program, seconds=None)
        self.binary = str(self.checkout / self.program)
        self.variables = {"STORAGE_UNIX_SOCKETS": "0"} if network else {}
        self.timings = {}
        self.snapshots = 0
        if self.own:
            words = ["--port-base", args.port_base, "--osd-size", args.osd_size]
            words += ["--single-process"] if args.single_process else []
            words += ["--gateways", str(gateways)] if gateways > 1 else []
            words += ["--osds", str(osds), *options] if osds else options
            if not self.installed:
                subprocess.run([self.checkout / "cluster/build"], check=True)
            start = time.time()
            try:
                self.up(*words, variables=self.variables)
                if network in NETWORKS[1:]:
                    self.storage("cluster", "secure", "--network-mode", network, "--recovery-file", self.data + ".pem")
                    self.storage("cluster", "down")  # connections that are open would stay encrypted
                    self.up(*words, variables=self.variables)
            except kit.Failure as failure:
                self.stop()
                raise SystemExit(f"the cluster did not come up: {failure}")
            self.timings["boot_s"] = time.time() - start
        self.nbd = self.endpoints["nbd"]
        self.uris = [f"{self.nbd}/{VOLUME}"]
        self.daemons = {d["name"]: d["pid"] for d in self.ask("daemons") if d.get("pid")}
        if len(set(self.daemons.values())) == 1:  # all of them in one process
            self.daemons = {"osd+all": next(iter(self.daemons.values()))}

    def _on_data(self, program: str) -> list[str]:
        if self.installed and program in ("cluster/up", "cluster/down"):
            return [*super()._on_data(self.program), *program.split("/")]
        return super()._on_data(program)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def fill(self, size):
        """Writes what the loads will use of every volume, so that nothing is read or overwritten that "
        "was never there."""
        existing = self.storage("volume", "ls", "--json")
        for uri in self.uris:
            name = uri.rsplit("/", 1)[1]
            if f'"{name}"' not in existing:
                self.storage("volume", "create", name, "--size", "4GiB")
        start = time.time()
        measure.fio(self.uris, size, ["--rw=write", "--bs=1m", "--iodepth=8"], [])
        self.timings["fill_s"] = time.time() - start
        # The daemons have just started: what runs often is compiled for speed by now.
        measure.fio(
            self.uris, size, ["--rw=randrw", "--bs=4k", "--iodepth=32"], ["--time_based", f"--runtime={WARM_UP}"]
        )

    def volumes(self, count, size):
        """The loads go to this many volumes at once from now on."""
        known = len(self.uris)
        self.uris = [f"{self.nbd}/{VOLUME}" + (f"-{i}" if i else "") for i in range(count)]
        if count > known:
            self.fill(size)

    def snapshot(self):
        self.snapshots += 1
        self.storage("volume", "snapshot", "create", f"{VOLUME}@bench-{os.getpid()}-{self.snapshots}")

    def drop_snapshots(self):
        for number in range(1, self.snapshots + 1):
            self.storage("volume", "snapshot", "rm", f"{VOLUME}@bench-{os.getpid()}-{number}")

    def stop(self):
        if self.own:
            with contextlib.suppress(kit.Failure):  # it has said why, and the folder is removed all the same
                self.down()
            shutil.rmtree(os.path.dirname(self.data), ignore_errors=True)
