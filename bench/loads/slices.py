"""Lets two programs run by turns that are shorter than a shared machine's changes of speed."""
import contextlib
import os
import signal
import subprocess
import time

TURN = 0.25  # seconds


def send(pid, number):
    """To a program and then its children: each job of fio has a session of its own."""
    os.kill(pid, number)
    with open(f"/proc/{pid}/task/{pid}/children") as f:
        for child in f.read().split():
            with contextlib.suppress(ProcessLookupError):  # it has just ended
                os.kill(int(child), number)


def run(command, turn):
    """Runs a command in every other turn of the clock, the even (0) or the odd ones (1), and stops it in between."""
    # In a session of its own: the kernel hangs up on a stopped program when the shell that began its group ends.
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, start_new_session=True, **pipes) as process:
        try:
            while True:
                number, gone = divmod(time.monotonic(), TURN)
                send(process.pid, signal.SIGCONT if number % 2 == turn else signal.SIGSTOP)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    out, errors = process.communicate(timeout=TURN - gone)
                    return subprocess.CompletedProcess(command, process.returncode, out, errors)
        finally:
            if process.returncode is None:
                send(process.pid, signal.SIGCONT)
