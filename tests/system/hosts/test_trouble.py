"""Bad situations: each has a clear answer, and loses nothing."""
import json
import shutil
import subprocess
import time

from kit import until

from .case import HostsCase


class Trouble(HostsCase):
    def fill(self, *options):
        self.boot(*options)
        self.on(1, self.qemu(1, self.data, "demo", "write -P 5 0 200M"))

    def whole(self, host, but=()):
        self.healthy(host, but)
        self.on(host, self.qemu(host, self.data, "demo", "read -P 5 0 200M"))

    def test_joining(self):
        self.boot("--bare")
        join = self.on(1, f"storage cluster create --address {self.address(1)}").strip()
        brief = self.on(1, "storage token create --valid 1s")
        self.refused(1, f"storage cluster create --address {self.address(1)}", "belongs to a cluster already")
        self.refused(2, join[:-9], "no token, or not all of one")
        self.refused(2, f"faketime -f +1d {join}", "1440 minutes ahead")
        self.refused(2, f"faketime -f -1d {join}", "1440 minutes behind")
        self.refused(2, brief, "expired at")
        self.refused(2, f"unshare --uts sh -c 'hostname host1; {join}'", "host1 has joined already.*--name")
        self.refused(2, f"{join} --location shelf=3", "shelf")
        full = "mount -t tmpfs -o size=4k full /var/lib/storage"
        self.refused(2, f"unshare --mount sh -c '{full}; {join}'", "has 4 KiB left")

        other = self.spawn(2, "python3 -m http.server --directory /run 10809")
        until("the other server", lambda: ":10809" in self.on(2, "ss -ltn"))
        self.refused(2, join, "port 10809 is taken")
        other.kill()

        drop = "nft 'table inet wall {{ chain in {{ type filter hook input priority 0; {} drop; }}; }}'"
        for host, what, why in (
            (1, "iif eth0 tcp dport 10810", ":10810 does not answer: a firewall"),
            (2, "tcp dport 10820", "from a monitor, .*:10820 does not answer: a firewall"),
            (1, "iif eth0 tcp dport 10800", "mon.host1 at .*:10800 does not answer"),
            (2, "meta length > 1400", "MTU"),
        ):
            self.on(host, drop.format(what))
            self.refused(2, join, why)
            self.on(host, "nft delete table inet wall")
        self.on(2, f"echo {self.address(2)} two.example.org >>/etc/hosts; storage join --address two.example.org")
        self.on(2, "curl --noproxy '*' --cacert /var/lib/storage/ca-cert.pem https://two.example.org:10808")

        inner, outer = self.address(3), self.address(93)
        translate = "nft 'table ip nat {{ chain out {{ type nat hook output priority 0; ip daddr {} dnat to {}; }}; }}'"
        for host in 1, 2, 3:
            self.on(host, translate.format(outer, inner))
        self.refused(3, f"{join} --address {outer}", "behind NAT")
        self.on(3, f"{join} --address {outer} --bind {inner}")

        self.on(4, f"storage cluster create --address {self.address(4)}; storage osd add /dev/rda; storage node stop")
        self.refused(4, join, "this machine belongs to cluster")
        self.on(3, "mknod /dev/moved b " + self.on(4, "stat -c '%Hr %Lr' /dev/rda"))
        self.refused(3, "storage osd add /dev/moved", "an OSD of another cluster")

        adding = [self.spawn(host, "storage osd add --all-empty") for host in (1, 2, 3)]
        self.assertEqual([0, 0, 0], [command.wait() for command in adding])
        self.healthy()
        self.assertEqual(6, self.ask(1, "status")["osds"]["up"])

    def test_disks_over_ipv6(self):
        self.fill("--hosts", "3", "--ipv6", "--network-mode", "signed")
        self.refused(1, "storage osd add /dev/rda --wipe", "holds osd.0 of this cluster")
        self.refused(1, "storage osd remove 0", "Add an OSD first")
        self.refused(1, "storage osd replace 1 --device /dev/rdb", "osd.1 is on host2")
        self.on(1, "mkfs.ext4 -q /dev/rdb; mkdir /run/disk; mount /dev/rdb /run/disk")
        self.refused(1, "storage osd add /dev/rdb --wipe", "ext4 file system and is in use")
        self.refused(1, "umount /run/disk; storage osd add /dev/rdb", "ext4 file system.*--wipe")

        adding = self.spawn(1, "storage osd add /dev/rdb --wipe")
        while adding.poll() is None and not (self.state(1) / "osd.new/db").is_symlink():
            time.sleep(0.001)
        adding.kill()
        self.assertEqual(3, len(self.ask(1, "osd dump")["osds"]))
        self.on(1, "storage osd add /dev/rdb; storage osd remove 0")
        self.assertEqual([None, "osd.3"], [disk["content"] for disk in self.ask(1, "disk ls")])

        self.on(2, "storage node stop")
        self.assertRegex(self.on(1, "storage status"), r"restarting, \d+ s of grace left")
        self.hosts("reboot", "host2")
        self.assertEqual([None, "osd.1"], [disk["content"] for disk in self.ask(2, "disk ls")])
        self.healthy()

        self.on(3, "storage daemon kill osd.2; rm /dev/rda")
        self.refused(3, "storage node start", "no disk of this machine holds the store of osd.2")
        self.on(3, "storage osd replace 2 --device /dev/rdb")
        self.whole(3)

    def test_certificates_and_moves(self):
        self.fill()
        self.on(1, "storage auth create guest --allow 'volumes rw'; storage volume create vm --size 8MiB")
        line = self.qemu(2, "guest", "vm", "").replace("-c ''", "")
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, bufsize=1)
        with subprocess.Popen(self.enter(4, f"stdbuf -oL {line}"), **pipes) as guest:
            guest.stdin.write("write -P 1 0 4k\n")
            self.assertIn("wrote 4096", guest.stdout.readline())
            self.on(1, "storage auth rm guest")
            self.assertIn("write failed", guest.communicate("write -P 2 0 4k\n")[0])
        self.on(1, self.qemu(1, self.data, "vm", "read -P 1 0 4k"))

        self.on(4, "storage auth rotate node.host4; storage auth rotate node.host4 --finish")
        self.whole(4)

        # Weeks, in seconds: first one node is away for longer than its certificate lasts, then all are.
        def ends_within(host, seconds):
            check = ["openssl", "x509", "-checkend", str(seconds), "-in", self.state(host) / "identity.pem"]
            return subprocess.run(check, capture_output=True).returncode == 1

        for host in 1, 2, 3, 4:
            self.on(1, f"storage auth caps node.host{host} --valid 20s")
            until("a short certificate", lambda: ends_within(host, 30))
        self.on(4, "storage node stop")
        until("a warning", lambda: "CERTIFICATE_EXPIRING" in self.codes())
        until("an error", lambda: "CERTIFICATE_EXPIRED" in self.codes())
        self.on(4, "storage node start")
        self.whole(4)
        self.hosts("down")
        until("all to end", lambda: all(ends_within(host, 0) for host in (1, 2, 3, 4)))
        self.hosts("up", "--bare")
        for host in 1, 2, 3, 4:
            self.on(host, "storage node start")
        self.whole(1)

        self.on(2, f"hostname renamed; ip address flush dev eth0; ip address add {self.address(22)}/24 dev eth0")
        self.on(2, f"storage join --address {self.address(22)}")
        self.healthy(2)
        self.on(2, self.qemu(22, self.data, "demo", "read -P 5 0 200M"))

    def join_again(self, but=()):
        """Only OSDs learn of a rebuilt monitor. The other nodes' gateways miss it until those nodes join again."""
        self.whole(4, but=["MON_TOO_FEW", "GATEWAY_DOWN"])
        join = self.on(4, "storage token create")
        for host in 1, 2, 3:
            self.on(host, f"storage node stop; {join}")
        self.whole(1, but)

    def test_all_monitors_are_lost(self):
        self.fill()
        for host in 1, 2, 3:
            self.on(host, f"storage daemon kill mon.host{host}")
            shutil.rmtree(self.state(host) / f"mon.host{host}")
        rebuild = "storage mon rebuild --from-osds"
        self.refused(4, rebuild, "--recovery-file")
        self.on(2, "storage daemon kill osd.1")
        self.refused(4, f"{rebuild} --recovery-file recovery.pem", "no answer from osd.1")
        self.on(2, "storage daemon start osd.1")
        self.on(4, f"{rebuild} --recovery-file recovery.pem")
        self.refused(4, f"storage --data {self.data} status", "copy a node's list of monitors into a client's")
        client, node = (json.loads((folder / "cluster.json").read_text()) for folder in (self.data, self.state(4)))
        (self.data / "cluster.json").write_text(json.dumps({**client, "monitors": node["monitors"]}))
        self.outside("status")
        self.join_again()
        self.assertEqual(4, len(self.ask(1, "mon status")["quorum"]))

    def test_two_of_three_monitors_die_with_their_nodes(self) -> None:
        """The steps of docs/operate/lost-node.md."""
        self.fill("--hosts", "5")
        for host in "host2", "host3":
            self.hosts("reinstall", host)
        rebuild = "storage mon rebuild --from-osds"
        self.on(1, "storage daemon stop mon.host1")
        self.refused(1, rebuild, "no answer from osd.1")
        self.on(1, f"{rebuild} --yes-i-really-mean-it")
        until("the dead OSDs to be marked down", lambda: self.ask(1, "status")["osds"]["up"] == 3)
        self.on(1, "storage auth rm node.host2; storage auth rm node.host3")
        join = self.on(1, "storage token create")
        for host in 4, 5:
            self.on(host, f"storage node stop; {join}")
        for host in 4, 5:
            self.on(1, f"storage auth caps node.host{host} --allow monitor")
            self.on(host, "storage join")
        self.on(1, "storage osd out 1; storage osd out 2; storage node rm host2; storage node rm host3")
        self.whole(5)
        self.assertEqual(3, len(self.ask(1, "mon status")["quorum"]))

    def test_two_of_three_monitors_lose_only_their_system_disks(self) -> None:
        """The only OSD that can tell the map has one copy, which does not serve by itself."""
        self.fill("--hosts", "3")
        for host in "host2", "host3":
            self.hosts("reinstall", host)
        rebuild = "storage mon rebuild --from-osds"
        self.on(1, "storage daemon stop mon.host1")
        self.refused(1, rebuild, "keep their data disks as they are")
        self.on(1, f"{rebuild} --yes-i-really-mean-it")
        self.on(1, "storage osd set noout; storage auth rm node.host2; storage auth rm node.host3")
        join = self.on(1, "storage token create").strip()
        for host in 2, 3:
            self.on(host, f"{join}; storage osd activate --all")
        self.on(1, "storage osd unset noout")
        self.whole(3)
        self.assertEqual(3, len(self.ask(1, "mon status")["quorum"]))

    def test_an_export_is_imported_on_a_new_machine(self):
        self.boot("--bare")
        join = self.on(1, f"storage cluster create --address {self.address(1)} --mons 1").strip()
        self.on(1, "echo secret | storage cluster export state.bin --key-file -")
        for host in 1, 2, 3:
            self.on(host, f"{join}; storage osd add /dev/rda")
        self.on(1, "storage volume create demo --size 1GiB; storage auth create admin --allow admin --out .")
        self.on(1, self.qemu(1, self.data, "demo", "write -P 5 0 200M") + "; storage daemon kill mon.host1")
        line = f"printf secret | storage cluster import state.bin --key-file - --address {self.address(4)}"
        self.refused(4, line, "no answer from any OSD")
        self.on(4, f"{line} --osd {self.address(2)}:10820")
        self.join_again(but=["MON_TOO_FEW"])  # two of these nodes never had a monitor
