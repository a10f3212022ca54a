"""A virtual machine that works on the file system of a volume, and the check of that file system afterwards."""
import random
import subprocess
import threading
from functools import partial
from pathlib import Path

import kit


class Guest:
    """Imports a file system as `volume`, takes the snapshot `first`, and boots a machine on the volume."""

    def __init__(self, cluster: kit.Cluster, volume: str, work: Path, seed: int, reconnect_seconds: int = 0) -> None:
        self.run = run = partial(kit.run, seconds=cluster.seconds)
        self.storage = storage = cluster.storage
        self.volume, self.work, self.disk = volume, work, f"{cluster.endpoints['nbd']}/{volume}"
        parts = kit.ROOT / "artifacts/guest"
        run(kit.ROOT / "tests/system/guest/build", parts)
        (work / "tree").mkdir(parents=True)
        (work / "tree/kept").write_bytes(random.Random(seed).randbytes(32 << 20))
        run("/sbin/mke2fs", "-q", "-t", "ext4", "-d", work / "tree", work / "image", "96M")
        storage(f"volume import {work / 'image'} {volume}")
        storage(f"volume snapshot create {volume}@first")
        machine = "qemu-system-x86_64 -M q35 -cpu max -m 256M -nographic -no-reboot -nic none".split()
        machine += ["-kernel", str(parts / "kernel"), "-initrd", str(parts / "initrd")]
        machine += ["-append", "console=ttyS0 quiet panic=-1"]
        machine += ["-drive", f"file={self.disk},file.reconnect-delay={reconnect_seconds},format=raw,if=virtio"]
        self.qemu = subprocess.Popen(
            machine, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, errors="replace"
        )

    def watch(self, rounds: dict[str, int], ending: threading.Event) -> None:
        """Counts the machine's rounds under "guest", and shuts it down once `ending` is set."""
        assert self.qemu.stdin and self.qemu.stdout
        console = ""
        for line in self.qemu.stdout:
            console += line
            if "GUEST ROUND" in line:
                rounds["guest"] += 1
                if ending.is_set():
                    print("stop", file=self.qemu.stdin, flush=True)
        if "GUEST DONE" not in console or "GUEST BROKEN" in console:
            raise SystemExit(f"the guest broke:\n{console[-3000:]}")

    def check(self) -> None:
        """The snapshot is the image, the file system is clean, and the file that was not touched is unchanged."""
        work = self.work
        self.storage(f"volume export {self.volume}@first {work / 'first'}")
        self.run("cmp", work / "image", work / "first")
        self.run("qemu-img", "convert", "-O", "raw", self.disk, work / "last")
        self.run("/sbin/e2fsck", "-f", "-n", work / "last")
        self.run("/sbin/debugfs", "-R", f"dump kept {work / 'kept'}", work / "last")
        self.run("cmp", work / "tree/kept", work / "kept")
