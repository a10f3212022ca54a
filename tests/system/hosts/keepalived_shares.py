"""Two Linux guests use a share at an address that keepalived moves, as 'storage gateway keepalived' sets it up.

$STEPS picks some of the steps, separated by spaces. $LONG_BREAK gives the seconds of the longest break. A stall above
its goal fails the run at its end, unless $STALLS is 'report', which is for a machine that is busy with other work.
"""

import contextlib
import os
import signal
import time
from collections.abc import Iterator

from guest.linux import Linux
from guest.share_users import ShareUsers
from kit import say, until

from .case import HostsCase, run

WITH_OSD, WITHOUT_OSD = GATEWAYS = 3, 4  # The second has the higher IP address, by which VRRP breaks ties.
GOAL = 15  # seconds
LEASE = 30  # seconds
STEPS = (
    "killed frozen cut_off holder_apart standby_apart node_apart node_gone all_cut_off hung_disk "
    "short_break middle_break long_break"
)

CUT_FROM_OSDS = """nft -f - <<END
table inet cut {
    chain out { type filter hook output priority 0; tcp dport 10820-10899 drop; }
}
END"""

HOLD_AND_WRITE = """
exec 9<>/mnt/team/wanted
flock 9
touch /run/has-it
until [ -e /run/write ]; do sleep 1; done
echo one | dd conv=fsync status=none >&9
"""


class SharesAtASharedAddress(HostsCase):
    def healthy(self) -> None:
        super().healthy(but=["MON_TOO_FEW"])

    def holders(self) -> list[int]:
        return [host for host in GATEWAYS if f" {self.shared}/" in self.on(host, "ip address show eth0 up")]

    def log(self, host: int) -> list[str]:
        return (self.data / f"host{host}.log").read_text().splitlines()

    def holder(self) -> int:
        """Waits until one node has had the address for a while, and the other one is ready to take it."""

        def priority(host: int) -> int:
            states = [line for line in self.log(host) if "Entering" in line]
            changes = [line for line in self.log(host) if "Changing effective priority" in line]
            return 0 if not states or "FAULT" in states[-1] else int(changes[-1].split()[-1]) if changes else 100

        until(
            "keepalived on both nodes",
            lambda: sorted(map(priority, GATEWAYS)) == [100, 110],
            explain=lambda: "\n".join(line for host in GATEWAYS for line in self.log(host)[-15:]),
        )
        return until("one holder of the address", lambda: len(found := self.holders()) == 1 and found[0])

    def gateway(self, host: int) -> int:
        return next(one for one in self.ask(host, "daemons") if one["name"].startswith("nbd"))["pid"]

    def boot_guest(self, name: str, number: int, mount: str) -> Linux:
        """Its network card is on the hosts' bridge, so its own ARP and TCP have to follow the address."""
        guest = self.enterContext(Linux(tap=f"{self.bridge}-{name}", memory_mib=768))
        guest.run(f"""
            echo {name} >/proc/sys/kernel/hostname
            ip link set eth0 address 02:53:00:00:01:{number}
            ip address flush dev eth0
            ip address add {self.address(number)}/24 dev eth0
            """)
        run("ip", "link", "set", f"{self.bridge}-{name}", "master", self.bridge, "up")
        guest.run(f"mkdir -p /mnt/team /old; {mount}")
        return guest

    @contextlib.contextmanager
    def apart(self, machine: int | str) -> Iterator[None]:
        """The packets of a host or a guest are lost, while its link stays up."""
        run("ip", "link", "set", f"{self.bridge}-{machine}", "nomaster")
        try:
            yield
        finally:
            run("ip", "link", "set", f"{self.bridge}-{machine}", "master", self.bridge)

    @contextlib.contextmanager
    def measured(self, fault: str, goal: float | None = GOAL) -> Iterator[None]:
        mark = self.users.mark()
        say(f"{fault}: begins")
        yield
        self.users.let_work()
        stalls = self.users.stalls_since(mark)
        figures = ", ".join(f"{kind} {stall} s" for kind, stall in stalls.items())
        say(f"{fault}: {figures}; load {os.getloadavg()[0]:.0f}")
        if goal and max(stalls.values()) > goal:
            self.slow.append(f"{fault}: {max(stalls.values())} s")
        self.users.expect_held_locks()

    @contextlib.contextmanager
    def undisturbed(self, fault: str, holder: int) -> Iterator[None]:
        seen = len(self.log(holder))
        with self.measured(fault):
            yield
            self.healthy()
            self.assertEqual(holder, self.holder())
        self.assertEqual([], [line for line in self.log(holder)[seen:] if "Entering" in line])

    def kill_holder(self) -> None:
        first = self.holder()
        gateway = self.gateway(first)
        with self.measured("gateway killed"):
            os.kill(gateway, signal.SIGKILL)
        self.on(first, "storage node start")
        self.healthy()
        self.assertNotEqual(first, self.holder())

    def move_to(self, host: int) -> None:
        """Afterwards the host has both the address and the share, which is the worst case for its failure."""
        if self.holder() != host:
            self.kill_holder()

    def step_killed(self) -> None:
        """The address returns within a minute, while the kernel would still know the clients' old connections."""
        self.kill_holder()
        self.kill_holder()

    def step_frozen(self) -> None:
        first = self.holder()
        (other,) = set(GATEWAYS) - {first}
        gateway = self.gateway(first)
        try:
            with self.measured("gateway frozen"):
                os.kill(gateway, signal.SIGSTOP)
            self.assertEqual([other], self.holders())
        finally:
            os.kill(gateway, signal.SIGCONT)
        with self.undisturbed("gateway thawed", other):
            pass

    def step_cut_off(self) -> None:
        self.move_to(WITHOUT_OSD)
        with self.measured("gateway cut off from the OSDs"):
            self.on(WITHOUT_OSD, CUT_FROM_OSDS)
        with self.undisturbed("it reaches them again", WITH_OSD):
            self.on(WITHOUT_OSD, "nft delete table inet cut")

    def part_holder(self, host: int, other: int, fault: str, goal: float | None) -> None:
        self.move_to(host)
        with contextlib.ExitStack() as partition:
            with self.measured(fault, goal):
                partition.enter_context(self.apart(host))
            self.assertEqual(list(GATEWAYS), self.holders())
            with self.undisturbed("it returns", other):
                partition.close()

    def step_holder_apart(self) -> None:
        self.part_holder(WITHOUT_OSD, WITH_OSD, "holder in a partition", GOAL)

    def step_node_apart(self) -> None:
        self.part_holder(WITH_OSD, WITHOUT_OSD, "holder in a partition, with an OSD", GOAL)

    def step_standby_apart(self) -> None:
        self.move_to(WITH_OSD)
        for seconds in 2, 8, 20:
            with self.undisturbed(f"standby in a partition for {seconds} s", WITH_OSD), self.apart(WITHOUT_OSD):
                time.sleep(seconds)

    def step_node_gone(self) -> None:
        self.move_to(WITHOUT_OSD)
        with self.measured("link down"):
            self.on(WITHOUT_OSD, "ip link set eth0 down")
        self.assertEqual([WITH_OSD], self.holders())
        with self.undisturbed("link up", WITH_OSD):
            self.on(WITHOUT_OSD, "ip link set eth0 up")

    def step_all_cut_off(self) -> None:
        """No gateway is fit, and one of them has the address all the same."""

        def is_unfit(host: int) -> bool:
            return "failed" in [line for line in self.log(host) if "VRRP_Script" in line and "_gateways" in line][-1]

        osds = [one["pid"] for host in (1, 2, 3) for one in self.ask(host, "daemons") if one["name"].startswith("osd")]
        with self.measured("all OSDs frozen", goal=None):
            try:
                for osd in osds:
                    os.kill(osd, signal.SIGSTOP)
                until("two unfit gateways", lambda: all(map(is_unfit, GATEWAYS)))
                until("one holder of the address", lambda: len(self.holders()) == 1, 5)
            finally:
                for osd in osds:
                    os.kill(osd, signal.SIGCONT)
        self.healthy()

    def step_hung_disk(self) -> None:
        with self.measured("disk hung", goal=None):
            self.outside("fault hung-disk osd.0 --for 40s")
        self.outside("fault heal")
        self.healthy()

    def break_network(self, seconds: int) -> None:
        """Beyond the lease, the other guest leaves the common files alone, so that nothing excuses an error."""
        if seconds >= LEASE:
            self.users.two.rest()
        with self.measured(f"break of {seconds} s", goal=None):
            with self.apart("one"):
                time.sleep(seconds)
            if seconds >= LEASE:
                self.users.let_work([self.users.one])
                self.users.two.go_on()

    def step_short_break(self) -> None:
        self.break_network(10)

    def step_middle_break(self) -> None:
        self.break_network(60)

    def step_long_break(self) -> None:
        self.break_network(int(os.environ.get("LONG_BREAK", 600)))

    def lose_a_wanted_lock(self) -> None:
        """The one error that is right: the other guest has taken the lock meanwhile."""
        one, two = self.users.one.guest, self.users.two.guest
        writer = one.start(HOLD_AND_WRITE)
        one.run("until [ -e /run/has-it ]; do sleep 0.2; done")
        with self.apart("one"):
            two.run("exec 9<>/mnt/team/wanted; until flock -n 9; do sleep 1; done; echo two >&9", 3 * LEASE)
        one.run("touch /run/write")
        self.assertIn("Input/output error", writer.wait().output)
        self.assertEqual("two\n", two.run("cat /mnt/team/wanted"))
        say("a lock that the other guest has wanted is lost, and its holder is told")

    def test_no_count_and_no_lock_is_lost(self) -> None:
        steps = [getattr(self, f"step_{name}") for name in os.environ.get("STEPS", STEPS).split()]
        self.boot("--hosts", "4", "--osds", "3", "--mons", "1")
        network = (self.data / "hosts/network").read_text().strip()
        self.bridge = run("ip", "-brief", "address", "show", "to", f"{network}1").split()[0]
        self.shared = self.address(90)
        self.slow: list[str] = []
        for host in GATEWAYS:
            self.on(host, f"storage join --bind 0.0.0.0 --alias {self.shared}")
            self.on(host, f"storage gateway keepalived {self.shared} --for nbd --for s3 >keepalived{host}.conf")
            self.spawn(host, f"keepalived --dont-fork --log-console --vrrp --use-file=$PWD/keepalived{host}.conf")
        self.healthy()
        self.holder()
        share = self.ask(1, f"share create team --size 256MiB --allow {network}0/24")
        self.assertEqual(self.shared, share["hosts"][0])
        self.assertIn(f" {self.shared}:/", share["mount"])

        by_nfs_3 = f"mount -t nfs -o vers=3,nolock,tcp,timeo=50,port=2049,mountport=2049 {self.shared}:/team /old"
        self.users = ShareUsers(
            self.boot_guest("one", 80, f"mount -t nfs {self.shared}:/team /mnt/team"),
            self.boot_guest("two", 81, f"{share['mount'].removeprefix('sudo ')}; {by_nfs_3}"),
        )
        self.users.let_work()
        with self.measured("no fault", goal=None):
            pass
        for step in steps:
            step()
        self.users.finish()
        self.lose_a_wanted_lock()
        self.users.one.guest.run("umount /mnt/team")
        self.users.two.guest.run("umount /mnt/team /old")
        self.on(1, "storage share check team --read-data")
        self.healthy()
        if os.environ.get("STALLS") != "report":
            self.assertEqual([], self.slow, f"stalls of more than {GOAL} s")
