"""The namespaces that keep the test from this machine.

The test has mount and PID namespaces of its own, so its mounts and processes end with it. The kubelet and containerd
run one level deeper, in a user namespace from which they can change neither sysctls nor cgroups. All processes share
the network namespace of that level, which has only a loopback device.
"""

import ctypes
import os
import pathlib
import signal
import subprocess
import sys

from kit import run
from processes import child_of, until

API_ADDRESS = "10.96.0.1"  # pods look for the API server at the first address of the services' range
NODE_ADDRESS = "10.97.0.1"
CLONE_NEWNET = 0x40000000

HIDE_THE_MACHINE = """
    mount -t proc proc /proc
    mount -o bind,ro /proc/sys /proc/sys
    for group in $(findmnt -rn -t cgroup,cgroup2 -o TARGET); do mount -o remount,bind,ro "$group"; done
    for folder in /run /var/lib /var/log; do mount -t tmpfs tmpfs "$folder"; done
    mount --make-rshared /
"""


def isolate() -> None:
    """Starts this program again in mount and PID namespaces of its own, below a shell that reaps orphans."""
    if os.geteuid() != 0:
        raise SystemExit("this test needs root")
    if os.getppid() != 1 or "STORAGE_ISOLATED" not in os.environ:
        os.environ["STORAGE_ISOLATED"] = "1"
        unshare = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
        os.execvp("unshare", [*unshare, "bash", "-c", '"$@"; exit', "-", sys.executable, "-B", *sys.argv])


class Sandbox:
    """Makes the kubelet's namespaces, and moves this process into their network."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.kubelet_folder = folder / "kubelet"
        self.kubelet_folder.mkdir()
        run("mount", "-t", "tmpfs", "tmpfs", "/run")

        # Mounts of the node plugin below this folder reach the kubelet, and none come back.
        run("mount", "--bind", "--make-shared", self.kubelet_folder, self.kubelet_folder)

        # The shell gets its capabilities when it is started again, after its ids have been mapped.
        namespaces = ["--user", "--net", "--mount", "--pid", "--uts", "--ipc", "--propagation=unchanged"]
        wait = ["sh", "-c", 'read -r _ && exec bash -c "while sleep 3600; do :; done"']
        self.holder = subprocess.Popen(["unshare", *namespaces, "--fork", "--kill-child", *wait], stdin=subprocess.PIPE)
        self.pid = child_of(self.holder)
        for ids in ("uid_map", "gid_map"):
            pathlib.Path(f"/proc/{self.pid}/{ids}").write_text("0 0 65536")
        assert self.holder.stdin
        self.holder.stdin.write(b"\n")
        self.holder.stdin.close()
        until("the kubelet's namespaces", lambda: pathlib.Path(f"/proc/{self.pid}/comm").read_text() == "bash\n")
        run(*self.enter, "sh", "-ec", HIDE_THE_MACHINE)

        with open(f"/proc/{self.pid}/ns/net") as network:
            if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "cannot enter the network namespace")
        run("ip", "link", "set", "lo", "up")
        for address in (API_ADDRESS, NODE_ADDRESS):
            run("ip", "address", "add", f"{address}/32", "dev", "lo")

    @property
    def enter(self) -> list[str]:
        """Goes before a command that is to run in the kubelet's namespaces."""
        return ["nsenter", f"--target={self.pid}", "--user", "--net", "--mount", "--pid", "--uts", "--ipc"]

    def close(self) -> None:
        """Ends the kubelet, containerd and all pods."""
        os.kill(self.pid, signal.SIGKILL)  # unshare then waits until the whole PID namespace is empty
        self.holder.wait(120)
