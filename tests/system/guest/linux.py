#!/usr/bin/env python3
"""Boots the Linux guest that build-linux makes, and runs shell scripts in it.

    with Linux(ports={"10.0.2.100:4420": 10815}) as guest:
        print(guest.run("modprobe nvme-tcp; nvme discover -t tcp -a 10.0.2.100 -s 4420"))

As a program, it runs one script and exits with the script's status:

    tests/system/guest/linux.py --port 10.0.2.100:4420=10815 --share /opt/storage=out/storage SCRIPT

The guest is emulated, and its changes to its own disk are thrown away. Its address is 10.0.2.15. It reaches only the
named ports of this machine's loopback address. $STORAGE_LINUX_GUEST names the folder that holds the image; the default
is artifacts/linux. It needs qemu-system-x86 and socat.
"""

import argparse
import itertools
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import Self

HERE = Path(__file__).resolve().parent
BOOT_SECONDS = 900
KERNEL_OPTIONS = "console=ttyS0 loglevel=5 panic=-1 mitigations=off net.ifnames=0 cryptomgr.notests"


class GuestError(Exception):
    """The guest has ended, or a script has failed or has not ended in time."""


@dataclass(frozen=True)
class Result:
    """How a script has ended. `output` holds its standard output and standard error."""

    status: int
    output: str


@dataclass(frozen=True)
class Job:
    """A script that runs in the guest."""

    script: str
    output_file: Path
    status: Future[int]

    def output(self) -> str:
        """What the script has written so far."""
        return self.output_file.read_text(errors="replace") if self.output_file.exists() else ""

    def wait(self, seconds: float = 300) -> Result:
        """Waits for the script's end, whatever its status is."""
        try:
            return Result(self.status.result(seconds), self.output())
        except TimeoutError:
            raise GuestError(f"not done after {seconds} s: {self.script}\n{self.output()[-3000:]}") from None

    def check(self, seconds: float = 300) -> str:
        """Waits for the script's end and returns its output; raises GuestError if the script has failed."""
        result = self.wait(seconds)
        if result.status != 0:
            raise GuestError(f"status {result.status}: {self.script}\n{result.output[-3000:]}")
        return result.output


class Linux:
    """A running guest. Scripts run as root under `bash -e -o pipefail`, and several may run at once.

    `ports` maps "ADDRESS:PORT" as the guest sees it, with an address from 10.0.2.100 to 10.0.2.254, to a port of this
    machine's loopback address. `shares` maps a folder of the guest to a folder of this machine, which the guest can
    only read. The guest can write to /control, which is the folder `control` here until the guest is closed. With
    `counts_time` its clock follows its instructions, so that daemons meet their time limits on a busy machine too.
    With `tap`, its network card is that device of this machine, in place of `ports`. `devices` are further arguments
    of QEMU, and `kernel_options` of Linux. `image` is another folder that build-linux has filled. `disk` is a qcow2
    file over that image's root.img, which keeps the guest's changes for its next boot. `processor` is the value of
    QEMU's -cpu. Its default has only x86-64-v2, the least that the package needs.
    """

    def __init__(
        self,
        ports: Mapping[str, int] | None = None,
        shares: Mapping[str, Path] | None = None,
        memory_mib: int = 2048,
        cpus: int = 1,
        counts_time: bool = False,
        tap: str | None = None,
        devices: Sequence[str] = (),
        kernel_options: str = "",
        image: Path | None = None,
        disk: Path | None = None,
        processor: str = "Westmere",
    ) -> None:
        image = image or self.image()
        self._work = Path(tempfile.mkdtemp(prefix="storage-linux-"))
        self.control = self._work / "control"
        self.control.mkdir()
        self._numbers = itertools.count(1)
        self._statuses: dict[int, Future[int]] = {0: Future()}
        self._channel, theirs = socket.socketpair()
        shares = shares or {}
        command = ["qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", processor, "-smp", str(cpus)]
        command += ["-icount", "shift=0"] if counts_time else []
        command += ["-m", f"{memory_mib}M", "-nodefaults", "-display", "none", "-no-reboot"]
        command += ["-kernel", str(image / "kernel"), "-initrd", str(image / "initrd")]
        command += ["-append", f"{KERNEL_OPTIONS} {kernel_options}"]
        root = f"{disk},format=qcow2,cache=unsafe" if disk else f"{image / 'root.img'},format=raw,snapshot=on"
        command += ["-drive", f"file={root},if=none,id=root"]
        command += ["-device", "virtio-blk-pci,drive=root"]  # the first disk is /dev/vda
        command += ["-serial", f"file:{self._work / 'console'}", "-device", "virtio-rng-pci"]
        command += ["-chardev", f"socket,id=commands,fd={theirs.fileno()}", "-device", "virtio-serial-pci"]
        command += ["-device", "virtserialport,chardev=commands"]
        network = f"tap,id=net,ifname={tap},script=no,downscript=no" if tap else _network(ports or {})
        command += ["-netdev", network, "-device", "virtio-net-pci,netdev=net,romfile=", *devices]
        command += ["-virtfs", f"local,path={self.control},mount_tag=control,security_model=none"]
        for number, folder in enumerate(shares.values()):
            command += ["-virtfs", f"local,path={folder},mount_tag=share{number},security_model=none,readonly=on"]
        with theirs:
            self._qemu = subprocess.Popen(command, stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
        threading.Thread(target=self._read_statuses, daemon=True).start()
        try:
            Job("the boot", self._work / "console", self._statuses[0]).wait(BOOT_SECONDS)
            for number, place in enumerate(shares):
                self.run(f"mount --mkdir -t 9p -o trans=virtio,msize=512000,cache=loose share{number} {place}")
        except BaseException:
            self.close()
            raise

    @staticmethod
    def image() -> Path:
        """The folder that build-linux has filled."""
        image = Path(os.environ.get("STORAGE_LINUX_GUEST", HERE.parents[2] / "artifacts/linux"))
        if "STORAGE_LINUX_GUEST" not in os.environ or not (image / "version").exists():
            subprocess.run([HERE / "build-linux", image], check=True)
        return image

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self, script: str) -> Job:
        """Starts a script and returns at once."""
        number = next(self._numbers)
        (self.control / f"{number}.sh").write_text(script)
        self._statuses[number] = Future()
        self._channel.sendall(f"{number}\n".encode())
        return Job(script, self.control / f"{number}.out", self._statuses[number])

    def run(self, script: str, seconds: float = 300) -> str:
        """Runs a script and returns its output; raises GuestError if the script fails."""
        return self.start(script).check(seconds)

    def console(self) -> str:
        """What the kernel has written to its console, which takes warnings and worse. `dmesg` has the rest."""
        return (self._work / "console").read_text(errors="replace")

    def wait_until_off(self, seconds: float) -> None:
        """Waits until the guest has switched itself off."""
        self._qemu.wait(seconds)

    def close(self) -> None:
        """Cuts the guest's power."""
        self._qemu.kill()
        self._qemu.wait()
        self._channel.close()
        shutil.rmtree(self._work)

    def _read_statuses(self) -> None:
        with self._channel.makefile() as lines:
            for line in lines:
                number, status = (0, 0) if line == "ready\n" else map(int, line.split())
                self._statuses[number].set_result(status)
        try:
            last_words = self.console()[-3000:]
        except FileNotFoundError:
            last_words = ""  # The guest was closed, or qemu did not start.
        for waiting in list(self._statuses.values()):
            if not waiting.done():
                waiting.set_exception(GuestError(f"the guest has ended:\n{last_words}"))


def _network(ports: Mapping[str, int]) -> str:
    # The form with a command starts one relay for each connection; NVMe/TCP has a connection for each queue.
    # qemu gives the relay's standard error to the guest too, where a refused connection would read as the answer.
    # Without shut-down, the guest would learn half a second late that a server has closed its connection.
    relay = "socat -lf /dev/null STDIO,,shut-down TCP:127.0.0.1"
    relays = (f"guestfwd=tcp:{seen}-cmd:{relay}:{port},,nodelay" for seen, port in ports.items())
    return ",".join(["user,id=net,restrict=on,ipv6=off", *relays])


def _pairs(texts: Sequence[str]) -> list[tuple[str, str]]:
    return [(left, right) for left, _, right in (text.partition("=") for text in texts)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--port", action="append", default=[], metavar="ADDRESS:PORT=LOOPBACK_PORT")
    parser.add_argument("--share", action="append", default=[], metavar="GUEST_FOLDER=FOLDER")
    parser.add_argument("--seconds", type=float, default=600, help="time limit of the script")
    parser.add_argument("--cpus", type=int, default=1)
    parser.add_argument("script", type=Path)
    options = parser.parse_args()
    ports = {seen: int(port) for seen, port in _pairs(options.port)}
    shares = {place: Path(folder).resolve() for place, folder in _pairs(options.share)}
    with Linux(ports, shares, cpus=options.cpus) as guest:
        job = guest.start(options.script.read_text())
        deadline = time.monotonic() + options.seconds
        shown = 0
        while True:
            is_last = job.status.done() or time.monotonic() > deadline
            output = job.output()
            print(output[shown:], end="", flush=True)
            shown = len(output)
            if is_last:
                return job.wait(0).status
            time.sleep(0.2)


if __name__ == "__main__":
    sys.exit(main())
