"""A disk carries its whole OSD. $PACKAGE is a .deb file, and $RELEASE_1_3 is the program of that release."""
import json
import os
import random
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Any

from kit import until

from .case import HostsCase, end, figure, run

# Stands in for a program that changes disks. The command that has called it for the $LAST-th time is killed after it.
CUTTER = """#!/bin/sh
PATH=${PATH#*:} "$(basename "$0")" "$@" || exit
case "$*" in *iflag=direct,skip_bytes*) exit ;; esac
grep -qzE '^(add|convert|replace-fast)$' /proc/$PPID/cmdline || exit 0
echo >>/run/steps
[ "$(wc -l </run/steps)" != "$LAST" ] || kill -9 $PPID
"""

# The four objects that fio writes, and those in which volumes and gateways keep their own state.
CHANGING_OBJECTS = 12


class Disks(HostsCase):
    def boot(self, *options: str) -> None:
        """Only with the package's users do OSDs run without root."""
        super().boot("--package", os.environ["PACKAGE"], *options)

    def fill(self, megabytes: int = 200) -> None:
        self.on(1, self.qemu(1, self.data, "demo", f"write -P 5 0 {megabytes}M"))

    def whole(self, host: int = 1, but: tuple[str, ...] = ()) -> None:
        self.healthy(host, but)
        self.on(host, self.qemu(host, self.data, "demo", "read -P 5 0 200M"))

    def osds(self) -> dict[int, dict[str, Any]]:
        return {osd["id"]: osd for osd in self.ask(1, "osd dump")["osds"]}

    def contents(self, host: int) -> list[str | None]:
        return [disk["content"] for disk in self.ask(host, "disk ls --no-measure")]

    def more_disks(self, host: int, *sizes: str) -> None:
        """Before the boot: disks after /dev/rda and /dev/rdb."""
        folder = self.data / f"hosts/host{host}/disks"
        folder.mkdir(parents=True, exist_ok=True)
        for number, size in enumerate(sizes, 2):
            run("truncate", "-s", size, folder / f"{number}.img")

    def copies_during(self, action: Callable[[], object]) -> int:
        """Objects that OSDs send to each other until the cluster is healthy again."""

        def counted() -> dict[tuple[int, int], int]:
            time.sleep(3)  # OSDs report every second
            return {(osd["id"], osd["up_from"]): int(osd["recovery_objects"]) for osd in self.osds().values()}

        before = counted()
        action()
        until("all OSDs", lambda: all(osd["up"] for osd in self.osds().values()))
        time.sleep(3)
        self.healthy()
        return sum(count - before.get(life, 0) for life, count in counted().items())

    def places(self) -> dict[str, list[int]]:
        return {group["pgid"]: group["up"] for group in self.ask(1, "pg ls")["pgs"]}

    def objects_on(self, *osds: int) -> int:
        groups = self.ask(1, "pg ls")["pgs"]
        return sum(int(group["objects"]) for group in groups if set(osds) <= set(group["up"]))

    def cut_at_each_step(self, host: int, line: str) -> None:
        """Repeats a command, which is killed a step later each time, until it gets to its end."""
        folder = self.data / "cutters"
        folder.mkdir(exist_ok=True)
        for program in "sfdisk", "partx", "mkfs.ext4", "mount", "umount", "cp", "dd":
            (folder / program).write_text(CUTTER)
            (folder / program).chmod(0o755)
        for last in range(1, 40):
            cut = f"rm -f /run/steps; LAST={last} PATH={folder}:$PATH exec {line}"
            done = subprocess.run(self.enter(host, cut), capture_output=True, text=True, timeout=300)
            if done.returncode != -signal.SIGKILL:
                self.assertEqual((0, True), (done.returncode, last > 3), f"at step {last}: {done.stderr}")
                return
        self.fail(f"{line} never ends")

    def start_fio(self, host: int) -> Callable[[], None]:
        """Writes and verifies in 16 MiB of a volume; the result ends that, and checks it."""
        self.on(1, "storage volume create vm --size 16MiB")
        server = f"server.type=inet,server.host={self.address(host)},server.port=10809"
        image, _ = self.attach("vm", [
            "--object", f"tls-creds-x509,id=tls,endpoint=client,dir={self.data}",
            "--blockdev", f"driver=nbd,node-name=disk,{server},export=vm,tls-creds=tls",
        ])  # fmt: skip
        report = self.data / "fio.json"
        fio = subprocess.Popen([
            "fio", "--name=guest", f"--filename={image}", "--size=16M", "--direct=1", "--rw=randwrite", "--bs=16k",
            "--verify=crc32c", "--verify_backlog=64", "--verify_fatal=1", "--verify_state_save=0", "--rate_iops=50",
            "--time_based", "--runtime=1h", "--output-format=json", f"--output={report}",
        ])  # fmt: skip
        self.addCleanup(end, fio)

        def finish() -> None:
            self.assertIsNone(fio.poll(), report.read_text())
            fio.send_signal(signal.SIGINT)
            fio.wait(60)
            text = report.read_text()
            job = json.loads(text[text.index("{") :])["jobs"][0]
            self.assertEqual(0, job["error"])
            self.assertGreater(job["read"]["total_ios"], 500)
            figure(f"{job['write']['total_ios']} writes, the longest", job["write"]["clat_ns"]["max"] / 1e9)

        return finish

    def test_system_disks_are_lost_and_filled_and_a_data_disk_moves(self) -> None:
        self.make_folder()
        small, state = self.data / "system.img", self.state(3)
        state.mkdir(parents=True)
        run("truncate", "-s", "600M", small)
        run("mkfs.ext4", "-q", "-m0", small)
        run("mount", "-o", "loop", small, state)
        self.addCleanup(run, "umount", state)
        self.boot()
        # Up to ten seconds after the fill, the autoscaler would double the pool's PGs, and move half of its objects.
        self.on(1, "storage pool set volumes pg_autoscale_mode off")
        self.fill(400)
        finish_fio = self.start_fio(4)
        self.healthy()

        def reinstall() -> None:
            self.hosts("reinstall", "host2")
            self.on(2, "dpkg --status storage")
            join = self.on(1, "storage token create").strip() + " --location rack=rack1 2>&1"
            self.refused(2, join, "'storage mon rm host2' and 'storage auth rm node.host2'")
            self.on(1, "storage mon rm host2; storage auth rm node.host2")
            self.assertIn("/dev/rdb holds osd.1 with its data: 'storage osd activate --all'", self.on(2, join))
            self.refused(2, "storage osd add /dev/rdb --wipe", "'storage osd activate /dev/rdb' starts it")
            self.assertEqual([dict(osd=1, device="/dev/rdb")], self.ask(2, "osd activate --all"))

        places, held, copied = self.places(), self.objects_on(1), self.copies_during(reinstall)
        print(f"\n  lost system disk: {copied} of {held} objects copied", end=" ")
        self.assertEqual(places, self.places())
        self.assertLessEqual(copied, CHANGING_OBJECTS)

        # The monitor of host3 waits when it cannot write. Its OSD and gateways go on, and even start again.
        self.on(3, "cat /dev/zero >/var/lib/storage/log/runaway || true")
        for daemon in "osd.2", "nbd.0":
            self.on(3, f"storage daemon stop {daemon}; cat /dev/zero >>/var/lib/storage/log/runaway || true")
            self.on(3, f"storage daemon start {daemon}")
        self.healthy(but=["MON_DOWN", "MON_DISK_FULL"])
        self.on(3, self.qemu(3, self.data, "demo", "write -P 6 400M 40M"))
        self.assertIn("MON_DISK_FULL", self.codes())
        self.assertLessEqual(self.codes(), {"MON_DOWN", "MON_DISK_FULL"})
        self.on(3, "storage daemon stop osd.2; rm /var/lib/storage/log/runaway; storage node start")
        self.healthy()

        def move() -> None:
            self.on(4, "storage osd deactivate 3")
            self.hosts("move", "host4", "/dev/rda", "host1")
            self.assertIn("holds osd.3 with its data", self.on(1, "storage node start 2>&1"))
            self.on(1, "storage osd activate --all")

        # Only PGs that have a copy on host1 already need another place.
        held, doubled, copied = self.objects_on(3), self.objects_on(3, 0), self.copies_during(move)
        print(f"\n  moved disk: {copied} of {held} objects copied, {doubled} had to be", end=" ")
        self.assertLessEqual(copied, doubled + 10)
        self.assertLess(copied, held)
        self.assertEqual("host1", self.osds()[3]["location"]["host"])
        self.assertEqual(0, self.objects_on(3, 0))
        finish_fio()
        self.whole(2)

    def test_a_fast_device_serves_hot_blocks_and_never_old_ones(self) -> None:
        self.make_folder()
        self.more_disks(1, "2G", "3G")
        self.boot("--bare", "--hosts", "3")
        self.found("storage")
        self.on(1, "storage config set osd osd_memory_target 256MiB")
        self.on(1, "storage osd add /dev/rdc --fast /dev/rdd --db-size 1500MiB --class cached")
        for host in 2, 3:
            self.on(host, "storage osd add /dev/rda")
        self.on(1, "storage pool create one --size 1 --device-class cached --application block --yes-i-really-mean-it")
        self.on(1, "storage volume create one/demo --size 1GiB; storage auth create admin --allow admin --out .")
        self.on(1, self.qemu(1, self.data, "one/demo", "write -P 5 0 32M"))

        def hits() -> int:
            return int(self.ask(1, "osd perf osd.0")["osds"][0]["metrics"]["counters"]["read_cache_hits"])

        def read_at_random(pattern: int, seed: int) -> None:
            blocks = random.Random(seed).sample(range(8192), 1000)
            reads = "' -c '".join(f"read -q -P {pattern} {block * 4}k 4k" for block in blocks)
            self.on(1, self.qemu(1, self.data, "one/demo", reads))

        # Memory answers what was just written, so the OSD begins anew before each round.
        for pattern in 5, 6:
            self.on(1, "storage daemon kill osd.0; storage daemon start osd.0")
            for seed in range(4):
                read_at_random(pattern, seed)
                time.sleep(1.1)  # the cache takes new blocks of a line for one scan until a second passes between them
            until("hits", lambda: hits() > 100)
            self.on(1, self.qemu(1, self.data, "one/demo", f"write -P {pattern + 1} 0 32M"))
            read_at_random(pattern + 1, 9)

    def test_fast_and_split_devices(self) -> None:
        self.make_folder()
        self.more_disks(1, "1G", "700M", "700M", "700M", "400M")
        self.more_disks(2, "2100M", "2100M")
        self.boot("--bare", "--hosts", "3")
        self.found("storage")
        self.on(3, "storage osd add /dev/rda")

        self.refused(1, "storage osd add /dev/rda /dev/rdb --fast /dev/rdg", "for /dev/rda.*smaller --db-size")
        self.refused(1, "storage osd add /dev/rda --fast /dev/rda", "its own fast device")
        self.assertEqual([None] * 7, self.contents(1))
        self.cut_at_each_step(1, "storage osd add /dev/rda --fast /dev/rdd")
        self.on(1, "storage osd add /dev/rda /dev/rdb --fast /dev/rdd")
        self.assertEqual(["osd.1", "osd.2", None, "journals and databases of osd.1, osd.2"], self.contents(1)[:4])
        self.refused(1, "storage osd add /dev/rdd --wipe", "is the fast device of osd.1, osd.2")

        self.refused(2, "storage osd add /dev/rdc --split 16", "needs at least")
        self.on(2, "storage osd add /dev/rdc --split 2")
        self.refused(2, "storage osd add /dev/rdc --split 2", "holds osd.3, osd.4 already")
        self.on(1, "storage pool create spread --failure-domain osd --pg-num 16 --application block")
        self.on(1, "storage volume create demo --size 1GiB; storage auth create admin --allow admin --out .")
        self.healthy()
        self.fill()
        for group in self.ask(1, "pg ls")["pgs"]:
            self.assertEqual([0, 1, 2], sorted((osd + 1) // 2 for osd in group["up"]))

        # While other copies are away, a refusal neither advises a refill nor tells of one.
        self.assertIn("/dev/rdc still serves osd.4:", self.on(2, "storage osd deactivate 3 2>&1"))
        for option in "", "--refill":
            refusal = run(*self.enter(1, f"storage osd replace-fast --device /dev/rde {option}"), fails=True)
            self.assertIn("must not stop now", refusal)
            self.assertNotRegex(refusal, "--refill|filled again|database")
        self.on(2, "storage osd activate --all")
        self.whole()

        # A fast device that still works is copied; one that is lost takes its OSDs along.
        stores = [osd["uuid"] for osd in self.osds().values()]
        self.cut_at_each_step(1, "storage osd replace-fast --device /dev/rde --yes-i-really-mean-it")
        self.assertEqual(stores, [osd["uuid"] for osd in self.osds().values()])
        self.assertIsNone(self.contents(1)[3])
        self.whole()
        self.refused(1, "rm /dev/rde; storage osd replace-fast --device /dev/rdf", "osd.1 is up, but")
        self.on(1, "storage daemon kill osd.1; storage daemon kill osd.2")
        until("the check", lambda: "FAST_DEVICE_DOWN" in self.codes())
        self.assertIn("databases of osd.1, osd.2", self.on(1, "storage health --detail || true"))
        self.refused(1, "storage node start", "osd replace-fast")
        self.on(1, "storage osd replace-fast --device /dev/rdf")
        self.whole()

        self.on(1, "storage osd replace 1 --device /dev/rdc")
        self.whole()
        self.assertEqual([3, 4], self.ask(2, "osd replace 3 --device /dev/rdd")["osds"])
        self.whole()
        self.on(1, "storage osd remove 2")
        self.assertEqual([None, "osd.1", None, "journals and databases of osd.1"], self.contents(1)[1:5])
        self.hosts("reboot", "host2")
        self.whole(2)
        self.assertIn("clean", self.on(1, "storage node stop; storage store fsck --data /var/lib/storage/osd.1"))

    def test_disks_of_release_1_3(self) -> None:
        old = os.environ["RELEASE_1_3"]
        self.boot("--bare")
        self.found(old, hosts=4)
        for host in 1, 2, 3:
            self.on(host, f"{old} osd add /dev/rda")
        self.on(1, f"{old} volume create demo --size 1GiB; {old} auth create admin --allow admin --out .")
        self.healthy()
        self.fill()

        # Until the upgrade is finished, new disks are such as the old release can start.
        for host in 1, 2, 3, 4:
            self.on(host, "storage daemon stop nbd.0; storage daemon start nbd.0")  # it would renew from its own path
            self.on(host, "storage upgrade next")
        self.refused(1, "storage osd convert 0", "upgrade finish")
        self.refused(4, "storage osd add /dev/rda --fast /dev/rdb", "upgrade finish")
        self.on(4, f"storage osd add /dev/rda; storage daemon stop osd.3; {old} daemon start osd.3")
        self.healthy()
        self.on(4, "storage upgrade next")
        until("the end of the upgrade", lambda: subprocess.run(self.enter(1, "storage upgrade finish")).returncode == 0)
        self.assertIn("DAEMON_NODE_RIGHTS", self.codes())
        for host in 1, 2, 3, 4:
            self.assertEqual(f"host{host}", self.ask(host, "upgrade status")["next_node"])
            self.on(host, "storage upgrade next")
        self.assertEqual(["osd.0", "osd.1", "osd.2", "osd.3"], self.ask(1, "upgrade status")["unconverted_osds"])
        old_disks = ("OSD_NOT_CONVERTED",)

        store = self.osds()[0]["uuid"]
        self.cut_at_each_step(1, "storage osd convert 0 --fast /dev/rdb --yes-i-really-mean-it")
        self.assertEqual(store, self.osds()[0]["uuid"])
        self.whole(but=old_disks)
        self.refused(2, "storage osd convert 1 --drain --db-size 1MiB", "--db-size")
        self.assertTrue(self.osds()[1]["in"])
        self.cut_at_each_step(2, "storage osd convert 1")
        self.assertFalse(self.ask(2, "osd convert 1")["changed"])
        for host, osd in (1, 0), (2, 1):
            self.on(host, f"storage osd deactivate {osd}; rm -rf /var/lib/storage/removed; storage osd activate --all")
            self.whole(but=old_disks)

        # The folder of an old disk is lost.
        self.on(3, "storage osd deactivate 2; rm -r /var/lib/storage/removed")
        way_out = "storage osd replace 2 --device /dev/rda --wipe"
        self.refused(3, "storage osd activate --all", way_out)
        self.refused(3, "storage osd add /dev/rda --wipe", way_out)
        self.on(3, way_out)
        self.whole(3, old_disks)

        # An old disk is pulled out, and moves with its folder.
        self.on(4, "storage node stop")
        self.hosts("move", "host4", "/dev/rda", "host3")
        run("cp", "-a", self.state(4) / "osd.3", self.state(3))
        self.on(3, "storage osd activate /dev/rdc")
        self.assertIn("osd.3 has moved to host3", self.on(4, "storage node start 2>&1"))
        self.on(3, "storage osd convert 3 --drain")
        self.whole(4)

    def test_disks_that_are_not_to_be_taken_in(self) -> None:
        self.make_folder()
        self.more_disks(1, "1200M")
        self.boot("--bare")
        self.found("storage")
        self.on(4, f"storage cluster create --address {self.address(4)}; storage osd add /dev/rda; storage node stop")
        self.hosts("move", "host4", "/dev/rda", "host2")
        self.refused(2, "storage osd activate /dev/rdc", "an OSD of another cluster, and is left as it is")

        # The kernel has no partitions within a partition.
        self.on(1, "mknod /dev/loop-control c 10 237; echo , | sfdisk -q /dev/rdc; partx --update /dev/rdc")
        self.on(1, "mknod /dev/rdc1 b $(cat /sys/dev/block/$(stat -c %Hr:%Lr /dev/rdc)/*p1/dev | tr : ' ')")
        self.on(1, "storage osd add /dev/rdc1")
        self.refused(1, "storage osd add /dev/rdc --wipe", "holds osd.0 of this cluster")
        self.refused(1, "storage osd replace 0 --device /dev/rdc --wipe", "lies on /dev/rdc1, a partition of")
        self.on(1, "storage node stop; storage node start")
        for host in 2, 3:
            self.on(host, "storage osd add /dev/rda")
        self.healthy()

        self.on(2, "mknod /dev/shared b " + self.on(3, "stat -c '%Hr %Lr' /dev/rda"))
        self.refused(2, "storage osd activate /dev/shared", "osd.2 is up at .* on host3")
        self.on(3, "storage osd deactivate 2")
        self.refused(2, "storage osd activate /dev/shared", "2 of the 3 places")
        self.on(2, "rm /dev/shared")

        size = int(self.osds()[2]["total_bytes"])
        run("truncate", "-s", "+1G", self.data / "hosts/host3/disks/0.img")
        self.on(3, "losetup --set-capacity /dev/rda; storage osd activate --all; storage daemon stop osd.2")
        told = self.on(3, "storage store grow --data /var/lib/storage/osd.2 2>&1; storage node start")
        until("the new size", lambda: int(self.osds()[2]["total_bytes"]) == size + (1 << 30))
        self.assertIn("run 'storage crush reweight OSD WEIGHT' with its size in TiB", told)
        weight = (size + (1 << 30)) / (1 << 40)
        self.on(3, f"storage crush reweight osd.2 {weight:.6f}")
        self.assertAlmostEqual(weight, self.osds()[2]["crush_weight"], places=4)

        self.on(3, "storage osd deactivate 2")
        self.on(3, "rm -r /var/lib/storage/removed")
        self.on(1, "storage osd purge 2 --yes-i-really-mean-it")
        self.refused(3, "storage osd activate /dev/rda", "an OSD that this cluster has purged")
        self.on(3, "storage osd add /dev/rda --wipe")
        self.healthy()

    def found(self, program: str, hosts: int = 3) -> None:
        """A cluster without OSDs."""
        join = self.on(1, f"{program} cluster create --address {self.address(1)}").split()[-1]
        for host in range(2, hosts + 1):
            self.on(host, f"{program} join {join}")
