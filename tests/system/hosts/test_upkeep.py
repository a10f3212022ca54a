"""A cluster that Ansible has installed from $PACKAGE is looked after while clients check every byte."""

import json
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

from kit import ROOT, until

from .case import HostsCase, Load, end, figure, run
from .receivers import Receivers

HOSTS = 1, 2, 3, 4


class Upkeep(HostsCase):
    """Clients use host4, which has no monitor."""

    loads: list[Load]
    receivers: Receivers

    def make_repository(self) -> None:
        home = {"GNUPGHOME": str(self.data / "gnupg")}
        (self.data / "gnupg").mkdir(0o700)
        self.addCleanup(run, "gpgconf", "--kill", "all", variables=home)
        run("gpg", "--batch", "--passphrase=", "--quick-generate-key", "maker@example.org", variables=home)
        package = os.environ["PACKAGE"]
        run(ROOT / "packaging/repository", "maker@example.org", self.data / "repository", package, variables=home)

    def write_inventory(self) -> None:
        hosts = {}
        for host in HOSTS:
            python = self.data / f"python{host}"
            python.write_text(f'#!/bin/sh\nexec {self.data}/hosts/host{host}/enter /usr/bin/python3 "$@"\n')
            python.chmod(0o755)
            self.on(host, "rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")  # the hosts reach no mirror
            hosts[f"host{host}"] = {
                "ansible_python_interpreter": str(python),
                "storage_address": self.address(host),
                "storage_location": {"rack": f"r{host}"},
                "storage_package": os.environ["PACKAGE"] if host == 4 else "",
            }
        common = {
            "ansible_connection": "local",
            "ansible_become": False,
            "ansible_remote_tmp": str(self.data / "ansible"),
            "storage_repository": f"file:{self.data}/repository",
            "storage_repository_key": f"{self.data}/repository/storage.asc",
            "storage_join_options": ["--fault-injection"],
            "storage_disks": ["/dev/rda"],
            "storage_disk_options": ["--class", "ssd"],
        }
        (self.data / "inventory.json").write_text(json.dumps({"storage": {"hosts": hosts, "vars": common}}))

    def play(self, *options: str) -> list[int]:
        """Runs the playbook, and returns how many tasks have changed each host."""
        line = ["ansible-playbook", "-i", self.data / "inventory.json", *options, ROOT / "packaging/ansible/site.yml"]
        output = run(*line, seconds=900, variables={"LC_ALL": "C.UTF-8", "ANSIBLE_HOME": str(self.data / "ansible")})
        return [int(count) for count in re.findall(r" changed=(\d+) ", output)]

    def install(self) -> None:
        self.boot("--bare")
        self.data.chmod(0o711)  # apt reads the repository as a user of its own
        self.make_repository()
        self.write_inventory()
        self.assertNotIn(0, self.play("--limit", "host1,host2,host3"))
        self.assertNotIn(0, self.play("--limit", "host4"))
        self.assertEqual([0, 0, 0, 0], self.play())
        self.assertIn("PRIVATE KEY", (self.data / "storage-secrets/recovery.pem").read_text())
        self.assertRegex((self.data / "storage-secrets/dashboard-password").read_text(), r"^\S{12,}$")
        self.hosts("up")
        self.healthy()
        self.assertEqual(["host1", "host2", "host3"], sorted(self.ask(1, "mon status")["quorum"]))

    def add_second_network(self) -> None:
        """Its switch is a bridge in host4."""
        self.on(4, "ip link add eth1 type bridge")
        for host in 1, 2, 3:
            pid = (self.data / f"hosts/host{host}/pid").read_text().strip()
            self.on(4, f"ip link add port{host} up master eth1 type veth peer name eth1 netns {pid}")
        for host in HOSTS:
            self.on(host, f"ip address add 10.214.0.{host}/24 dev eth1; ip link set eth1 up")
        self.outside("config set global cluster_network 10.214.0.0/24")
        self.await_copies_on_second_network(2)

    def await_copies_on_second_network(self, host: int) -> None:
        def received() -> int:
            return json.loads(self.on(host, "ip -json -stats link show eth1"))[0]["stats64"]["rx"]["bytes"]

        before = received()
        until("copies on the second network", lambda: received() > before + (2 << 20))

    def longest_write(self) -> float:
        return max(load.take_longest() for load in self.loads)

    def await_message(self, count: int, event: str, words: str) -> None:
        """Both receivers have so many messages, and the last one is the expected one."""
        posts, subjects, began = self.receivers.posts, self.receivers.subjects, time.monotonic()
        until(f"a message about {words}", lambda: min(len(posts), len(subjects)) >= count, seconds=180)
        figure(f"'{posts[-1]['title']}' came after", time.monotonic() - began)
        self.assertEqual([post["title"] for post in posts], subjects)
        self.assertEqual((count, event), (len(posts), posts[-1]["event"]), subjects)
        self.assertRegex(posts[-1]["what"], words)

    def daemons_on(self, host: int) -> str:
        return self.on(host, "pgrep --ns $$ --nslist uts --exact storage || true")

    def maintain(self, host: int) -> None:
        self.longest_write()
        self.outside(f"node maintenance enter host{host}")
        figure(f"host{host} enters maintenance, longest write", self.longest_write())
        self.assertEqual("", self.daemons_on(host))
        self.assertRegex(self.ask(4, "status")["headline"], f"^host{host} is in maintenance")
        self.refused(host % 3 + 1, f"storage node maintenance enter host{host % 3 + 1}", "End the maintenance of")
        self.on(host, f"storage node maintenance exit host{host}")
        self.healthy()
        figure(f"host{host} is back, longest write", self.longest_write())

    def move_to_new_addresses(self) -> None:
        line = "cluster readdress " + " ".join(f"host{host}={self.address(100 + host)}" for host in HOSTS)
        self.refused(1, f"storage {line}", "does not have the address")
        self.on(1, f"ip address add {self.address(101)}/24 dev eth0")
        self.refused(1, f"storage {line}", "cluster shutdown")
        self.outside("cluster shutdown")
        for host in HOSTS:
            self.on(host, f"ip address flush eth0; ip address add {self.address(100 + host)}/24 dev eth0")
        self.refused(1, f"storage {line.replace('host3', 'hots3')}", "there is no node 'hots3'")
        self.refused(1, f"storage {line.replace(self.address(103), self.address(102))}", "cannot both have")
        for host in 4, 2:  # these find no quorum
            self.on(host, f"storage {line}")
        with ThreadPoolExecutor() as threads:  # whoever came late would be reported as down
            list(threads.map(lambda host: self.on(host, f"storage {line}"), (1, 3)))
        self.outside(line)
        self.healthy()

    def test_one_person_runs_it(self) -> None:
        self.install()
        self.receivers = Receivers(self, self.address(-9))
        self.outside(f"notify add hook --webhook {self.receivers.url}")
        self.outside(f"notify add mail --mail ops@example.org --smtp {self.receivers.smtp} --tls none")
        self.outside("volume create vm --size 256MiB")
        keys = self.ask(1, "s3 user create load")
        image, guest = self.attach("volume", self.source(4))
        disk, bucket = self.loads = [self.blocks(image), self.bucket(4, keys)]
        figure("no fault, longest write", self.longest_write())
        self.add_second_network()

        self.refused(1, "storage node maintenance enter host4", "guests have no path but through host4")
        leader = int(self.ask(1, "mon status")["leader"][-1])
        for host in leader, leader % 3 + 1:
            self.maintain(host)

        osd = next(one["id"] for one in self.ask(1, "osd dump")["osds"] if one["location"]["host"] == "host3")
        self.outside(f"fault hung-disk osd.{osd} --for 10m")
        self.await_message(1, "began", f"osd.{osd}")
        figure("a disk hangs, longest write", self.longest_write())
        self.outside("fault heal")
        self.on(3, "storage node start")
        self.await_message(2, "ended", f"osd.{osd}")
        self.healthy()

        self.longest_write()
        self.on(4, "ip link set port2 nomaster")
        self.await_message(3, "began", "the second network fails at host2")
        figure("the second network is cut, longest write", self.longest_write())
        self.assertEqual({"CLUSTER_NETWORK_DOWN"}, self.codes())
        self.refused(2, "storage node check >&2", "the second network fails at host2")
        self.on(4, "ip link set port2 master eth1")
        self.await_message(4, "ended", "the second network")
        self.await_copies_on_second_network(2)

        self.refused(1, "storage cluster shutdown", "guests still use the cluster")
        disk.verify()
        bucket.verify()
        end(guest)
        until("the guest to be gone", lambda: not self.ask(1, "volume info vm")["openers"])
        self.on(2, "storage cluster shutdown")
        with ThreadPoolExecutor() as threads:
            list(threads.map(lambda host: self.on(host, "storage node start"), HOSTS))
        self.healthy()
        self.move_to_new_addresses()

        self.outside("node rm host2")
        until("all daemons of host2 to end", lambda: not self.daemons_on(2), seconds=20)
        self.healthy(but=["MON_TOO_FEW", "MON_EVEN"])
        self.assertEqual(["host1", "host3", "host4"], [node["name"] for node in self.ask(1, "node ls")])
        moved, _ = self.attach("moved", self.source(104))
        with open(moved, "rb") as file:
            for name, content in disk.model.items():
                self.assertEqual(content, os.pread(file.fileno(), len(content), int(name) << 20))
        client = self.s3(104, keys)
        for name, content in bucket.model.items():
            self.assertEqual(content, client.get_object(Bucket="load", Key=name)["Body"].read())

        entries = self.ask(1, "audit ls --limit 0")["entries"]
        entries += [call for entry in entries for call in entry["calls"]]
        steps = {(entry["who"], entry["action"], entry["result"]) for entry in entries}
        for step in (
            ("node.host4", "OsdCreate", "ok"),
            ("admin", "NotifyAdd", "ok"),
            ("admin", "ConfigSet", "ok"),
            ("admin", "MaintenanceEnter", "ok"),
            (f"node.host{leader}", "MaintenanceExit", "ok"),
            ("node.host2", "ShutdownBegin", "ok"),
            ("admin", "NodeDrain", "ok"),
        ):
            self.assertIn(step, steps)
        self.assertTrue(steps & {(f"node.host{host}", "NodesReaddress", "ok") for host in (1, 3)})

        # Nodes come back one by one, so some are rightly reported as missing, and then as back. So is a drain that
        # outlasts the notifications' delay.
        def is_balanced() -> bool:
            events = [post["event"] for post in late()]
            return events.count("began") == events.count("ended") + events.count("replaced")

        def late() -> list[dict[str, str]]:
            return [post for post in self.receivers.posts[4:] if post["cause"] not in ("MON_TOO_FEW", "MON_EVEN")]

        until("an end for each of these messages", is_balanced, explain=late)
        for post in late():
            self.assertRegex(post["what"], "was stopped|is down|has no quorum|^host2 is being drained")

    def source(self, host: int) -> list[str]:
        server = f"server.type=inet,server.host={self.address(host)},server.port=10809"
        credentials = ["--object", f"tls-creds-x509,id=tls,endpoint=client,dir={self.data}"]
        return [*credentials, "--blockdev", f"driver=nbd,node-name=disk,{server},export=vm,tls-creds=tls"]

    def blocks(self, image: os.PathLike[str]) -> Load:
        """A load without a file system, so that each write's time is the cluster's."""

        def put(name: str, content: bytes) -> None:
            with open(image, "r+b", buffering=0) as file:
                os.pwrite(file.fileno(), content, int(name) << 20)
                os.fsync(file.fileno())

        def get(name: str) -> bytes:
            with open(image, "rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                return os.pread(file.fileno(), 40_000, int(name) << 20)

        return Load(self, put, get)
