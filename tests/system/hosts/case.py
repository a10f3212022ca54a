"""Hosts of cluster/hosts, and clients that check every byte, for the tests beside this file."""
import functools
import json
import os
import pathlib
import random
import shlex
import shutil
import subprocess
import tempfile
import threading
import time
import unittest

import boto3
import botocore.config

import kit
from kit import ROOT, until

run = functools.partial(kit.run, seconds=300)


def figure(what, seconds):
    print(f"\n  {what}: {seconds:.1f} s", end=" ", flush=True)


def end(process):
    """Also one that waits for an answer."""
    process.terminate()
    try:
        process.wait(30)
    finally:
        process.kill()


class HostsCase(unittest.TestCase):
    hypervisor = []  # a command that QEMU is started through
    data = None

    def make_folder(self) -> None:
        self.data = pathlib.Path(tempfile.mkdtemp(prefix="storage-hosts-", dir=os.environ.get("SOAK_DIR")))
        if "STORAGE_KEEP" not in os.environ:
            self.addCleanup(shutil.rmtree, self.data)

    def boot(self, *options):
        if self.data is None:
            self.make_folder()
        self.addCleanup(self.hosts, "down")
        self.hosts("up", "--osd-size", "1GiB", *options)

    def hosts(self, verb, *options):
        return run(ROOT / "cluster/hosts", verb, "--data", self.data, *options)

    def outside(self, line):
        return run(ROOT / "cluster/storage", "--data", self.data, *shlex.split(line))

    def enter(self, host, line):
        return [self.data / f"hosts/host{host}/enter", "sh", "-ec", f"cd {self.data}; {line}"]

    def on(self, host, line):
        return run(*self.enter(host, line))

    def ask(self, host, verb):
        return json.loads(self.on(host, f"storage {verb} --json"))

    def refused(self, host, line, why):
        self.assertRegex(run(*self.enter(host, line), fails=True), why)

    def spawn(self, host, line):
        """Starts a command that ends with its host at the latest."""
        with open(self.data / f"host{host}.log", "a") as log:
            return subprocess.Popen(self.enter(host, f"exec {line}"), stdout=log, stderr=log)

    def address(self, host):
        return (self.data / "hosts/network").read_text().strip() + str(10 + host)

    def state(self, host):
        return self.data / f"hosts/host{host}/state"

    def codes(self, host=1):
        return {check["code"] for check in self.ask(host, "status")["checks"]}

    def healthy(self, host=1, but=()):
        def is_well():
            done = subprocess.run(self.enter(host, "storage status --json"), capture_output=True, text=True)
            status = json.loads(done.stdout) if done.returncode == 0 else None
            if status and any(check["code"] == "DAEMON_CRASHING" for check in status["checks"]):
                self.on(host, "storage health crashes --acknowledge")  # the kills and power cuts are the tests' own
            return (
                status
                and {check["code"] for check in status["checks"]} <= set(but)
                and all(state["state"].startswith("active+clean") for state in status["pg_states"])
            )

        until("a healthy cluster", is_well, explain=lambda: self.on(host, "storage status 2>&1 || true"))

    def qemu(self, host, identity, export, command):
        """A line for qemu-io under TLS."""
        return (
            f"qemu-io --object tls-creds-x509,id=tls,endpoint=client,dir={identity} -c '{command}' "
            f"--image-opts driver=nbd,host={self.address(host)},port=10809,export={export},tls-creds=tls"
        )

    def attach(self, name, source):
        """A volume as a file, through QEMU's NBD client; and that client."""
        image = self.data / f"{name}.img"
        image.touch()
        export = f"type=fuse,id=file,node-name=disk,mountpoint={image},writable=on"
        client = subprocess.Popen([*self.hypervisor, "qemu-storage-daemon", *source, "--export", export])
        self.addCleanup(end, client)
        until("the volume", lambda: image.stat().st_size > 0)
        return image, client

    def mount(self, source):
        """A load on ext4 on a volume."""
        (image, _), folder = self.attach("volume", source), self.data / "mounted"
        folder.mkdir()
        run("mkfs.ext4", "-q", image)
        run("mount", "-o", "loop", image, folder)
        self.addCleanup(run, "umount", folder)

        def put(name, content):
            with open(folder / name, "wb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())

        def remount():
            run("umount", folder)
            # A mount namespace that was made meanwhile has a copy of the mount. Then umount succeeds and writes
            # nothing, and e2fsck would check a file system that is in use.
            until("the file system to be unmounted in all namespaces", lambda: not run("losetup", "-j", image))
            with open(image, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            run("e2fsck", "-fn", image)
            run("mount", "-o", "loop", image, folder)

        return Load(self, put, lambda name: (folder / name).read_bytes(), remount)

    def s3(self, host, keys):
        """A client over HTTPS; it repeats requests while a gateway restarts."""
        return boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=f"https://{self.address(host)}:10808",
            verify=str(self.state(host if host <= 16 else 1) / "ca-cert.pem"),
            aws_access_key_id=keys["access_key"],
            aws_secret_access_key=keys["secret_key"],
            config=botocore.config.Config(proxies={}, retries={"mode": "standard", "max_attempts": 10}),
        )

    def bucket(self, host, keys):
        """A load on a bucket."""
        client = self.s3(host, keys)
        client.create_bucket(Bucket="load")
        return Load(
            self,
            lambda name, content: client.put_object(Bucket="load", Key=name, Body=content),
            lambda name: client.get_object(Bucket="load", Key=name)["Body"].read(),
        )


class Load(threading.Thread):
    """Writes 200 things over and over; one failed write fails the test."""

    def __init__(self, case, put, get, forget=lambda: None):
        super().__init__(daemon=True)
        self.put, self.get, self.forget = put, get, forget
        self.model, self.count, self.longest, self.failure, self.ending = {}, 0, 0, None, threading.Event()
        case.addCleanup(self.end)
        self.start()

    def run(self):
        try:
            while not self.ending.wait(0.02):
                name, content, began = str(self.count % 200), random.randbytes(40_000), time.monotonic()
                self.put(name, content)
                self.longest = max(self.longest, time.monotonic() - began)
                self.model[name] = content
                self.count += 1
        except Exception as failure:  # raised again by take_longest
            self.failure = failure

    def take_longest(self):
        """Waits until writes go on; the longest since the last call, in seconds."""
        before = self.count
        until("more writes", lambda: self.failure or self.count > before + 20)
        if self.failure:
            raise self.failure
        longest, self.longest = self.longest, 0
        return longest

    def end(self):
        self.ending.set()
        self.join(90)

    def verify(self):
        self.take_longest()
        self.end()
        self.forget()
        wrong = [name for name, content in self.model.items() if self.get(name) != content]
        assert not wrong and not self.failure, f"not as written: {wrong}, {self.failure}"
