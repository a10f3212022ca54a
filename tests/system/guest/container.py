"""Runs servers of Debian 13 on this machine, at full speed, and keeps them from changing it. It needs root."""

import shlex
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import kit

# The kernel's settings can only be read, and there are neither cgroups nor disks. The first process reaps orphans.
BOOT = """
mkdir -p changes work root
mount -t overlay -o "lowerdir=$0,upperdir=changes,workdir=work" system root
cd root
mount -t proc none proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro none sys
mount -t tmpfs -o mode=755 none run
mount -t tmpfs -o mode=755 none dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/fd /dev/stdin /dev/stdout /dev/stderr dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 none dev/pts
ln -s pts/ptmx dev/ptmx
echo "127.0.0.1 localhost $(hostname)" >etc/hosts
while [ $# -gt 0 ]; do mount --mkdir --bind "$2" ".$1"; shift 2; done
exec chroot . bash -c 'touch /run/booted; sleep infinity & wait'
"""


class Container:
    """A system with `packages`, which is installed once into artifacts/debian/`name`. Its changes go to `folder`,
    from which it can boot again.

    `shares` maps its folders to those of this machine. It has the network of the command `outer`, which enters a host,
    or else that of this machine.
    """

    def __init__(
        self,
        name: str,
        packages: Sequence[str],
        folder: Path,
        shares: Mapping[object, object],
        outer: Sequence[object] = (),
    ) -> None:
        system = kit.ROOT / "artifacts/debian" / name
        kit.run(kit.ROOT / "tests/system/guest/install-debian", system, *packages, seconds=1800)
        folder.mkdir(exist_ok=True)
        self.folder = folder
        self._servers: list[subprocess.Popen[bytes]] = []
        words = [*outer, "unshare", "--mount", "--pid", "--ipc", "--uts", "--kill-child", "sh", "-ec", BOOT, system]
        words += [word for pair in shares.items() for word in pair]
        self._parent = subprocess.Popen([str(word) for word in words], cwd=folder, stdin=subprocess.DEVNULL)
        first = kit.until(f"the container {name}", self._first_process, pause=0.05)
        self.root = Path(f"/proc/{first}/root")
        self.enter = ["nsenter", "--target", first, "--mount", "--pid", "--ipc", "--uts", "--net", "--root", "--wd"]
        self.enter += ["/usr/bin/env", "-i", "PATH=/usr/sbin:/usr/bin", "HOME=/root"]

    def run(self, script: str, **options: Any) -> str:
        """Runs a script with the options of kit.run_for_bytes, and returns its output."""
        return kit.run(*self.enter, "sh", "-ec", script, **options)

    def start(self, command: str) -> subprocess.Popen[bytes]:
        """Starts a server, which ends with the container."""
        words = shlex.split(command)
        with open(self.folder / f"{words[0]}.log", "a") as log:
            server = subprocess.Popen([*self.enter, *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._servers.append(server)
        return server

    def logs(self) -> str:
        """The last lines that each server has printed."""
        return "\n".join(f"{log.name}:\n{log.read_text(errors='replace')[-2000:]}" for log in self.folder.glob("*.log"))

    def close(self) -> None:
        """Ends all of its processes."""
        self._parent.kill()
        for process in self._parent, *self._servers:
            process.wait(60)

    def _first_process(self) -> str | None:
        if self._parent.poll() is not None:
            raise kit.Failure(f"the container in {self.folder} has ended with {self._parent.returncode}")
        child = kit.run("pgrep", "--parent", self._parent.pid, "--exact", "bash", fails=None).strip()
        return child if child and Path(f"/proc/{child}/root/run/booted").exists() else None
