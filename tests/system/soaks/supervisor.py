"""Runs one part, and ends all that the part has started."""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

from kit import ROOT, run, until

from .needs import soak_folder
from .parts import Part

PR_SET_CHILD_SUBREAPER = 36
GRACE_SECONDS = 30  # for a part's own cleanup after SIGINT
DOWN_SECONDS = 120


@dataclass(frozen=True)
class Ending:
    """`code` is None if the part had to be ended. `kept` is its folder, if something is left there to look at."""

    code: int | None
    seconds: float
    kept: Path | None


class Supervisor:
    """Takes over this process's signals and children. `stop_signal` is the signal that has asked for an end, or 0.

    Daemons leave the session of the script that starts them, so no signal to a group reaches them. This process
    therefore adopts its orphans: whatever a part has started is then a descendant, and nothing else is.
    """

    def __init__(self) -> None:
        self.stop_signal = 0
        if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
            raise OSError(ctypes.get_errno(), "cannot adopt the daemons of the soaks")
        signal.signal(signal.SIGINT, self._note_signal)
        signal.signal(signal.SIGTERM, self._note_signal)
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup has asked to go on
            signal.signal(signal.SIGHUP, self._note_signal)

    def run(self, part: Part, log: TextIO) -> Ending:
        """Raises Failure or OSError if the part cannot be started, or if something of it cannot be removed."""
        # The name is short because the paths of Unix sockets are. Daemons of other users write here, as to /tmp.
        folder = Path(tempfile.mkdtemp(prefix="soak-", dir=soak_folder()))
        folder.chmod(0o1777)
        began = time.monotonic()
        try:
            process = _start(list(part.command), log, SOAK_DIR=str(folder), TMPDIR=str(folder))
            _wait(process, part.limit * 60, lambda: self.stop_signal != 0)
            code, seconds = process.returncode, round(time.monotonic() - began, 1)
            if code is None:
                os.killpg(process.pid, signal.SIGINT)
                _wait(process, GRACE_SECONDS)
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                _wait(process, GRACE_SECONDS)
            _stop_hosts(folder, log)
        finally:
            until("the end of the part's processes", _kill_descendants, pause=0.05, explain=_descendants)
        _unmount_below(folder)
        if code == 0 or self.stop_signal or not any(folder.iterdir()):
            shutil.rmtree(folder)
        return Ending(code, seconds, folder if folder.exists() else None)

    def _note_signal(self, number: int, _frame: object) -> None:
        self.stop_signal = number


def _start(command: list[str], log: TextIO, **variables: str) -> subprocess.Popen[bytes]:
    streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
    return subprocess.Popen(command, cwd=ROOT, env=os.environ | variables, start_new_session=True, **streams)


def _wait(process: subprocess.Popen[bytes], seconds: float, gives_up: Callable[[], bool] = lambda: False) -> None:
    """Also reaps adopted daemons as they end, since a test that has killed one waits until it is gone."""
    end = time.monotonic() + seconds
    while process.poll() is None and time.monotonic() < end and not gives_up():
        ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        if ended is None:
            time.sleep(0.02)
        elif ended.si_pid != process.pid:
            os.waitpid(ended.si_pid, 0)


def _stop_hosts(folder: Path, log: TextIO) -> None:
    """Imitated hosts have bridges and loop devices, which would outlive their processes."""
    for network in folder.glob("*/hosts/network"):
        _wait(_start(["cluster/hosts", "down", "--data", str(network.parents[1])], log), DOWN_SECONDS)


def _descendants() -> list[int]:
    children = defaultdict(list)
    for file in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has ended meanwhile
            parent = int(file.read_bytes().rpartition(b")")[2].split()[1])
            children[parent].append(int(file.parent.name))
    found = children.pop(os.getpid(), [])
    for pid in found:  # the list grows while it is walked
        found += children.pop(pid, [])
    return found


def _kill_descendants() -> bool:
    """Returns whether none was left."""
    found = _descendants()
    for pid in found:
        with contextlib.suppress(ProcessLookupError, ChildProcessError):  # it has ended, or is not yet adopted
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, os.WNOHANG)
    return not found


def _unmount_below(folder: Path) -> None:
    """A test that was ended has not unmounted its volumes."""
    for line in reversed(Path("/proc/self/mounts").read_text().splitlines()):
        target = Path(line.split()[1].replace("\\040", " "))
        if target.is_relative_to(folder.resolve()):
            run("umount", "--lazy", target)
