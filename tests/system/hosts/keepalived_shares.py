"""Linux's NFS clients use a share at an address that keepalived moves, as 'storage gateway keepalived' sets it up."""

import itertools
import os
import signal
from collections.abc import Callable

from guest.linux import Linux
from guest.nfs_clients import NfsClients
from kit import say, until

from .case import HostsCase, run

GATEWAYS = 2, 3
ROUNDS = 2

# NFS 3 has no lease to renew, so it notices a moved address in other ways than the counting clients do.
WRITE_BY_NFS_3 = """
while [ ! -e /run/stop ]; do
    dd if=/proc/uptime of=/old/time conv=fsync status=none
    cut -d ' ' -f 1 /proc/uptime
    sleep 0.3
done
"""


class SharesAtASharedAddress(HostsCase):
    def healthy(self) -> None:
        super().healthy(but=["MON_TOO_FEW"])

    def holders(self) -> list[int]:
        return [host for host in GATEWAYS if f" {self.shared}/" in self.on(host, "ip address show eth0 up")]

    def holder(self) -> int:
        """Waits until one node has the address, and the other one is ready to take it."""

        def is_ready(host: int) -> bool:
            states = [line for line in (self.data / f"host{host}.log").read_text().splitlines() if "Entering" in line]
            return bool(states) and "FAULT" not in states[-1]

        until("keepalived on both nodes", lambda: all(map(is_ready, GATEWAYS)))
        return until("one holder of the address", lambda: len(found := self.holders()) == 1 and found[0])

    def outlast_old_connections(self, host: int) -> None:
        """NFS clients keep their source ports. If the address returned to a node that still has such a connection in
        TIME_WAIT, that node would not reset the client. docs/operate/networks.md names this limit."""
        until("the end of old connections", lambda: not self.on(host, f"ss -Htan src {self.shared}"), 180)

    def boot_guest(self) -> Linux:
        """Its network card is on the hosts' bridge, so its own ARP and TCP have to follow the address."""
        bridge = run("ip", "-brief", "address", "show", "to", f"{self.network}1").split()[0]
        tap = f"{bridge}-g"
        guest = self.enterContext(Linux(tap=tap))
        run("ip", "link", "set", tap, "master", bridge, "up")
        guest.run(f"ip address flush dev eth0; ip address add {self.address(80)}/24 dev eth0")
        return guest

    def measure(self, fault: str, begin: Callable[[], object]) -> None:
        def times() -> list[float]:
            return [float(line) for line in self.writer.output().split("\n")[:-1]]

        say(f"without a fault, the clients stood still for {self.clients.let_work():.1f} s")
        before = len(until("a write by NFS 3", times))
        self.clients.measure(fault, begin)
        after = len(times())
        until("more writes by NFS 3", lambda: len(times()) > after + 2)
        stall = max(end - start for start, end in itertools.pairwise(times()[before - 1 :]))
        say(f"{fault}: NFS 3 stood still for {stall:.1f} s")

    def fail_once(self) -> None:
        first = self.holder()
        self.outlast_old_connections(next(host for host in GATEWAYS if host != first))
        gateway = next(one for one in self.ask(first, "daemons") if one["name"].startswith("nbd"))
        self.measure("gateway killed", lambda: os.kill(gateway["pid"], signal.SIGKILL))
        self.on(first, "storage node start")
        self.healthy()
        second = self.holder()
        self.assertNotEqual(first, second)

        self.outlast_old_connections(first)
        self.measure("node gone", lambda: self.on(second, "ip link set eth0 down"))
        self.assertEqual([first], self.holders())
        self.on(second, "ip link set eth0 up")
        self.healthy()
        self.assertEqual(first, self.holder())

        self.measure("disk hung", lambda: self.outside("fault hung-disk osd.0 --for 40s"))
        self.outside("fault heal")
        self.healthy()

    def test_no_count_and_no_lock_is_lost(self) -> None:
        self.boot("--hosts", "3", "--mons", "1")
        self.network = (self.data / "hosts/network").read_text().strip()
        self.shared = self.address(90)
        for host in GATEWAYS:
            self.on(host, f"storage join --bind 0.0.0.0 --alias {self.shared}")
            self.on(host, f"storage gateway keepalived {self.shared} --for nbd >keepalived{host}.conf")
            self.spawn(host, f"keepalived --dont-fork --log-console --vrrp --use-file=$PWD/keepalived{host}.conf")
        self.healthy()
        share = self.ask(1, f"share create team --size 512MiB --allow {self.network}0/24")
        self.holder()

        guest = self.boot_guest()
        self.clients = NfsClients(guest, self.shared, share["port"], second=self.address(81))
        self.writer = guest.start(WRITE_BY_NFS_3)
        for _ in range(ROUNDS):
            self.fail_once()
        self.clients.finish()
        self.writer.check()
        self.on(1, "storage share check team --read-data")
        self.healthy()
