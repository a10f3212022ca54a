"""What OSDs and gateways have to do with only their own identities and users. $PACKAGE is a .deb file."""
import os

from kit import until

from .case import HostsCase, figure


class Identities(HostsCase):
    def move_to(self, wish: str, tier: str) -> None:
        def has_arrived() -> bool:
            tiers = self.ask(1, "volume info vms/disk")["tiers"]
            return {one["name"]: int(one["bytes"]) for one in tiers}.get(tier) == 32 << 20

        self.on(1, f"storage volume set vms/disk --tier {wish}")
        until(f"the volume to lie in {tier}", has_arrived, 180)
        self.on(4, self.qemu(4, self.data, "vms/disk", "read -P 7 0 32M"))

    def test_tiers_incidents_and_a_new_authority(self) -> None:
        self.boot("--package", os.environ["PACKAGE"])
        for host in 2, 3, 4:
            self.on(host, "storage osd add /dev/rdb --class hdd")
        owners = self.on(4, "cd /var/lib/storage; stat --format=%U identity.pem osd.3/identity.pem s3.0/identity.pem")
        self.assertEqual(["storage", "storage-osd", "storage-gateway"], owners.split())
        self.on(1, "storage config set global tier_time_scale 0.01")
        self.on(1, "storage pool create vms --tier ssd:3 --tier hdd:2+1")
        self.on(1, "storage volume create vms/disk --size 32MiB")
        self.on(1, self.qemu(1, self.data, "vms/disk", "write -P 7 0 32M"))
        self.move_to("slow", "hdd")
        self.move_to("fast", "ssd")

        # Another OSD of its node hands out the records of a dead one.
        self.on(4, "storage daemon kill osd.3")
        until("the warning", lambda: "OSD_DOWN" in self.codes())
        self.assertEqual([], self.ask(1, "incident save killed.incident")["missing"])
        self.assertRegex(self.on(1, "storage incident show killed.incident"), "osd.3 +leaves its last record")
        self.on(4, "storage node start")
        self.healthy()

        server = f"server.type=inet,server.host={self.address(4)},server.port=10809"
        self.on(1, "storage volume create vm --size 64MiB")
        disk = self.mount([
            "--object", f"tls-creds-x509,id=tls,endpoint=client,dir={self.data}",
            "--blockdev", f"driver=nbd,node-name=disk,{server},export=vm,tls-creds=tls",
        ])  # fmt: skip
        old = (self.state(4) / "ca-cert.pem").read_text()
        for step in "begin", "switch", "finish":
            self.on(1, f"storage authority {step}; storage auth renew --data .")
            self.on(4, "storage node refresh")
        self.assertNotIn(old, (self.state(4) / "ca-cert.pem").read_text())
        figure("authority replaced, longest write", disk.take_longest())
        disk.verify()
        self.hosts("reboot", "host2")
        self.healthy()
        self.move_to("slow", "hdd")
        self.bucket(4, self.ask(1, "s3 user create load")).verify()
        self.assertEqual([], self.ask(2, "incident save later.incident")["missing"])
