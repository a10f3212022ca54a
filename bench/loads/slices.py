"""Lets two programs run by turns."""
import contextlib
import os
import signal
import subprocess
import time
import typing


class Turn(typing.NamedTuple):
    """Every other stretch of the clock: the even ones (0) or the odd ones (1)."""

    parity: int
    seconds: float


def send(pid, number):
    """To a program and then its children: each job of fio has a session of its own."""
    os.kill(pid, number)
    with open(f"/proc/{pid}/task/{pid}/children") as f:
        for child in f.read().split():
            with contextlib.suppress(ProcessLookupError):  # it has just ended
                os.kill(int(child), number)


def run(command, turn):
    """Runs a command in its turns, and stops it in between."""
    # In a session of its own: the kernel hangs up on a stopped program when the shell that began its group ends.
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, start_new_session=True, **pipes) as process:
        try:
            while True:
                number, gone = divmod(time.monotonic(), turn.seconds)
                send(process.pid, signal.SIGCONT if number % 2 == turn.parity else signal.SIGSTOP)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    out, errors = process.communicate(timeout=turn.seconds - gone)
                    return subprocess.CompletedProcess(command, process.returncode, out, errors)
        finally:
            if process.returncode is None:
                send(process.pid, signal.SIGCONT)
