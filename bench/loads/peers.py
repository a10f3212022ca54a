"""Other storage systems, from the programs that are installed. Each runs on loopback in a folder of its own, and has
every write on three disks, or with parity on four, before it answers."""
import contextlib
import glob
import http.client
import json
import os
import re
import secrets
import shutil
import socket
import subprocess
import tempfile
import uuid
from collections.abc import Callable

from . import kit
from .clients import Fio
from .systems import OSD_GIB, VOLUME_GIB, System

PATIENCE = 120  # seconds


class Peer(System):
    """A system whose daemons are our children."""

    def __init__(self, port_base: int) -> None:
        self.port = port_base
        self.daemons: list[subprocess.Popen] = []
        self.folder = ""

    def is_installed(self) -> bool:
        raise NotImplementedError

    def set_up(self) -> None:
        raise NotImplementedError

    def start(self) -> None:
        self.folder = tempfile.mkdtemp(prefix="storage-bench-")
        self.set_up()

    def stop(self) -> None:
        for daemon in self.daemons:
            daemon.kill()
            daemon.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def processes(self) -> set[int]:
        return {daemon.pid for daemon in self.daemons}

    def run(self, *command: object) -> str:
        return kit.run(*command, seconds=PATIENCE)

    def spawn(self, *command: object, **environment: str) -> None:
        with open(f"{self.folder}/log", "a") as log:
            self.daemons.append(
                subprocess.Popen([*map(str, command)], stdout=log, stderr=log, env=os.environ | environment)
            )

    def wait_for(self, what: str, is_there: Callable[[], bool]) -> None:
        def log_end() -> str:
            with open(f"{self.folder}/log") as log:
                return f"Its log ends:\n{log.read()[-2000:]}"

        def has_come() -> bool:
            if is_there():
                return True
            if any(daemon.poll() is not None for daemon in self.daemons):
                raise SystemExit(f"{self.name}: no {what}. {log_end()}")
            return False

        kit.until(f"the {what} of {self.name}", has_come, PATIENCE, pause=0.2, explain=log_end)

    def wait_for_port(self, port: int) -> None:
        def listens() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        self.wait_for(f"listener on port {port}", listens)

    def new_disk(self, number: int) -> str:
        """A file that is written whole, so that the file system has nothing to allocate under load."""
        path = f"{self.folder}/disk{number}"
        self.run("dd", "if=/dev/zero", f"of={path}", "bs=8M", f"count={round(OSD_GIB * 128)}", "oflag=direct")
        return path


class Vitastor(Peer):
    """Three OSDs with checksums and synced writes, through Vitastor's engine for fio. It also needs etcd and Node.js.
    VITASTOR_PREFIX says where it is installed, if not in /usr."""

    name = "Vitastor"
    PGS = 64

    def __init__(self, port_base: int) -> None:
        super().__init__(port_base)
        self.prefix = os.environ.get("VITASTOR_PREFIX", "/usr")
        self.engines = glob.glob(f"{self.prefix}/lib/*/libfio_vitastor.so")

    def is_installed(self) -> bool:
        return bool(self.engines) and all(map(shutil.which, (f"{self.prefix}/bin/vitastor-osd", "etcd", "node")))

    def set_up(self) -> None:
        etcd, among_themselves = (f"http://127.0.0.1:{self.port + offset}" for offset in (0, 1))
        self.spawn(
            *("etcd", "--data-dir", f"{self.folder}/etcd", "--max-txn-ops", 100_000),
            *("--listen-client-urls", etcd, "--advertise-client-urls", etcd, "--listen-peer-urls", among_themselves),
        )
        self.wait_for_port(self.port)
        pool = {"name": "bench", "scheme": "replicated", "pg_size": 3, "pg_minsize": 2, "pg_count": self.PGS}
        pool |= {"failure_domain": "osd", "immediate_commit": "all"}
        etcdctl = ("etcdctl", "--endpoints", etcd)
        self.run(*etcdctl, "put", "/vitastor/config/pools", json.dumps({"1": pool}))
        self.run(*etcdctl, "put", "/vitastor/config/global", json.dumps({"immediate_commit": "all"}))
        settings = f"{self.folder}/vitastor.conf"
        with open(settings, "w") as file:
            common = {"etcd_address": [etcd], "osd_network": "127.0.0.0/8", "use_rdma": False}
            json.dump(common | {"immediate_commit": "all", "enable_prometheus": False}, file)
        self.spawn("node", f"{self.prefix}/lib/vitastor/mon/mon-main.js", "--config_path", settings)
        checksums = ("--data_csum_type", "crc32c")
        for number in (1, 2, 3):
            places = self.run(
                f"{self.prefix}/bin/vitastor-disk",
                *("simple-offsets", "--format", "options", *checksums, self.new_disk(number)),
            )
            self.spawn(
                *(f"{self.prefix}/bin/vitastor-osd", "--config_path", settings, "--osd_num", number),
                *("--bind_address", "127.0.0.1", "--bind_port", self.port + 10 + number, *checksums, *places.split()),
                *("--data_io", "directsync", "--disable_data_fsync", "true", "--immediate_commit", "all"),
            )
        states = (*etcdctl, "get", "--prefix", "/vitastor/pg/state/")
        self.wait_for("active pool", lambda: self.run(*states).count('["active"]') == self.PGS)
        client = (f"{self.prefix}/bin/vitastor-cli", "--config_path", settings)
        self.run(*client, "create", "-s", f"{VOLUME_GIB}G", "bench")
        engine = f"--ioengine={self.engines[0]}"
        self.volume = Fio(engine, "--thread", "--direct=1", f"--conf={settings}", "--image=bench")


class Ceph(Peer):
    """One monitor and three BlueStore OSDs with their settings for flash, through librbd without its cache."""

    name = "Ceph"

    def is_installed(self) -> bool:
        return all(map(shutil.which, ("ceph", "ceph-mon", "ceph-osd", "rbd")))

    def set_up(self) -> None:
        settings, address = f"{self.folder}/ceph.conf", f"[v2:127.0.0.1:{self.port}]"
        fsid = uuid.uuid4()
        values = {
            "fsid": fsid,
            "mon_host": address,
            "public_addr": "127.0.0.1",
            "cluster_addr": "127.0.0.1",
            "osd_crush_chooseleaf_type": 0,
            "osd_pool_default_pg_autoscale_mode": "off",
            "osd_op_num_shards": 8,
            "osd_op_num_threads_per_shard": 2,
            "bluestore_debug_enforce_settings": "ssd",
            "mon_data_avail_crit": 1,
            "rbd_cache": "false",
            "admin_socket": '""',
            "log_file": f"{self.folder}/log",
            "mon_cluster_log_to_file": "false",
        }
        values |= {f"auth_{side}_required": "none" for side in ("cluster", "service", "client")}
        values |= {key: f"{self.folder}/$name" for key in ("mon_data", "osd_data", "run_dir", "crash_dir")}
        with open(settings, "w") as file:
            file.write("[global]\n" + "".join(f"{key} = {value}\n" for key, value in values.items()))
        monitors = f"{self.folder}/monmap"
        self.run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", address, monitors)
        self.run("ceph-mon", "-c", settings, "-i", "a", "--mkfs", "--monmap", monitors)
        self.spawn("ceph-mon", "-c", settings, "-i", "a", "-f")
        for number in range(3):
            identity = uuid.uuid4()
            self.run("ceph", "-c", settings, "osd", "new", identity, number)
            os.mkdir(f"{self.folder}/osd.{number}")
            os.symlink(self.new_disk(number), f"{self.folder}/osd.{number}/block")
            self.run("ceph-osd", "-c", settings, "-i", number, "--mkfs", "--osd-uuid", identity)
            self.spawn("ceph-osd", "-c", settings, "-i", number, "-f")
        self.run("ceph", "-c", settings, "osd", "pool", "create", "rbd", 64)
        self.run("rbd", "-c", settings, "create", "bench", "--size", f"{VOLUME_GIB}G")
        os.environ["CEPH_CONF"] = settings  # fio's engine has no option for it
        self.volume = Fio("--ioengine=rbd", "--pool=rbd", "--rbdname=bench")

    def limit_cache(self, is_limited: bool) -> None:
        setting = ("bluestore_default_buffered_read", "false" if is_limited else "true")
        self.run("ceph", "-c", f"{self.folder}/ceph.conf", "config", "set", "osd", *setting)


class Minio(Peer):
    """One process on four folders, with two parity shards."""

    name = "MinIO"
    has_volume = False
    has_bucket = True

    def is_installed(self) -> bool:
        return shutil.which("minio") is not None

    def set_up(self) -> None:
        secret = secrets.token_hex(16)
        self.spawn(
            *("minio", "server", "--address", f"127.0.0.1:{self.port}", self.folder + "/disk{1...4}"),
            *("--certs-dir", f"{self.folder}/certificates"),
            MINIO_ROOT_USER="bench",
            MINIO_ROOT_PASSWORD=secret,
            MINIO_CI_CD="1",  # it takes folders of the system disk only so
            MINIO_BROWSER="off",
            MINIO_UPDATE="off",
        )

        def is_ready() -> bool:
            with open(f"{self.folder}/log") as log:
                return "API: " in log.read()

        self.wait_for("API", is_ready)
        self.bucket = {"s3": f"http://127.0.0.1:{self.port}", "s3_region": "us-east-1"}
        self.bucket |= {"s3_access_key": "bench", "s3_secret_key": secret}


class Seaweed(Peer):
    """A master, three volume servers that each get every write, and a filer with its S3 gateway. Its buckets ask for
    fsync. Each server also takes the port that is 10 000 above its own."""

    name = "SeaweedFS"
    has_volume = False
    has_bucket = True

    def is_installed(self) -> bool:
        return shutil.which("weed") is not None

    def set_up(self) -> None:
        master, filer, gateway = self.port, self.port + 4, self.port + 5
        self.serve("master", master, "-mdir", "-peers=none", "-telemetry=false", "-volumeSizeLimitMB=1024")
        for port in range(master + 1, master + 4):
            self.serve("volume", port, "-dir", f"-master={self.address(master)}", "-max=100")
        secret = secrets.token_hex(16)
        user = {"name": "bench", "credentials": [{"accessKey": "bench", "secretKey": secret}]}
        with open(f"{self.folder}/s3.json", "w") as file:
            json.dump({"identities": [user | {"actions": ["Admin", "Read", "Write", "List"]}]}, file)
        self.serve(
            *("filer", filer, "-defaultStoreDir", f"-master={self.address(master)}", "-defaultReplicaPlacement=002"),
            *("-s3", f"-s3.config={self.folder}/s3.json", "-s3.ip.bind=127.0.0.1", "-s3.port.iceberg=0"),
            *(f"-s3.port={gateway}", f"-localSocket={self.folder}/filer.sock"),
            f"-s3.localSocket={self.folder}/s3.sock",
        )
        self.wait_for_port(gateway)
        self.wait_for("first volumes", lambda: self.can_grow(master))
        rule = self.shell("fs.configure -locationPrefix=/buckets/ -replication=002 -fsync -apply", master, filer)
        if not re.search(r'"fsync":\s+true', rule):
            raise SystemExit(f"{self.name} has not taken the rule for its buckets:\n{rule}")
        self.bucket = {"s3": f"http://127.0.0.1:{gateway}", "s3_region": "us-east-1"}
        self.bucket |= {"s3_access_key": "bench", "s3_secret_key": secret}

    def address(self, port: int) -> str:
        return f"127.0.0.1:{port}"

    def can_grow(self, master: int) -> bool:
        """A young master waits for seconds before it makes a volume, and the first PUTs of a bucket would fail."""
        with contextlib.closing(http.client.HTTPConnection(self.address(master), timeout=PATIENCE)) as connection:
            connection.request("GET", "/vol/grow?count=2&replication=002")
            return connection.getresponse().status == http.HTTPStatus.OK

    def serve(self, role: str, port: int, folder_option: str, *options: str) -> None:
        folder = f"{self.folder}/{role}{port}"
        os.mkdir(folder)
        self.spawn(
            *("weed", "-logtostderr", role, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"{folder_option}={folder}"),
            *(f"-port={port}", *options),
        )
        self.wait_for_port(port)

    def shell(self, line: str, master: int, filer: int) -> str:
        command = ["weed", "shell", f"-master={self.address(master)}", f"-filer={self.address(filer)}"]
        return subprocess.run(command, input=line, capture_output=True, text=True, timeout=PATIENCE, check=True).stdout


ALL = (Vitastor, Ceph, Minio, Seaweed)
