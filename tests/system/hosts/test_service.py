"""Clients go on through all that operators do. $PACKAGE and $NEXT_PACKAGE are two .deb files, $OLD_PROGRAM is 1.1."""
import json
import os
import time
import uuid

from kit import until

from .case import HostsCase, figure


class Service(HostsCase):
    def source(self, tls=""):
        server = f"server.type=inet,server.host={self.address(1)},server.port=10809"
        return ["--blockdev", f"driver=nbd,node-name=disk,{server},export=vm,reconnect-delay=120{tls}"]

    def test_four_hosts_from_the_package(self):
        self.boot("--bare", "--package", os.environ["PACKAGE"])
        join = self.on(1, f"storage cluster create --address {self.address(1)} --location rack=r1").strip()
        for host in 2, 3, 4:
            began = time.monotonic()
            self.on(host, f"{join} --location rack=r{host}")
            figure(f"join of host{host}", time.monotonic() - began)
        for host in 1, 2, 3, 4:
            self.on(host, "storage osd add /dev/rda")
        self.healthy()
        self.on(1, "storage volume create vm --size 256MiB; storage auth create admin --allow admin --out .")
        self.on(1, "storage auth create vm-host --allow 'profile rbd pool=volumes'")
        credentials = ["--object", f"tls-creds-x509,id=tls,endpoint=client,dir={self.data}/vm-host"]
        disk = self.mount(credentials + self.source(",tls-creds=tls"))
        bucket = self.bucket(1, self.ask(1, "s3 user create load"))

        def stalls(what):
            self.healthy()
            figure(f"{what}, longest write to the volume", disk.take_longest())
            figure(f"{what}, to the bucket", bucket.take_longest())

        stalls("no fault")
        for cut in "host2 --from-all", "r4 --from-all", "host3 --from-all --one-way":
            self.outside(f"fault cut {cut} --for 2m")
            until("an OSD to be down", lambda: "OSD_DOWN" in self.codes())
            figure(f"cut {cut}, longest write", max(disk.take_longest(), bucket.take_longest()))
            self.outside("fault heal")
            self.healthy()
        stalls("healing")

        places = [group["up"] for group in self.ask(1, "pg ls")["pgs"]]
        self.on(4, "storage osd replace 3 --device /dev/rdb")
        stalls("disk replaced")
        self.assertEqual(places, [group["up"] for group in self.ask(1, "pg ls")["pgs"]])

        for host in 1, 2, 3, 4:
            self.on(host, f"dpkg --install {os.environ['NEXT_PACKAGE']}")
            self.assertEqual(f"host{host}", self.ask(host, "upgrade status")["next_node"])
            self.on(host, "storage upgrade next")
        self.assertIsNone(self.ask(1, "upgrade status")["next_node"])
        stalls("upgrade")

        self.on(4, f"dpkg --purge storage; dpkg --install {os.environ['NEXT_PACKAGE']}; storage node start")
        stalls("package purged and installed again")
        disk.verify()
        bucket.verify()

    def test_an_old_cluster_is_upgraded_and_secured(self):
        self.boot("--bare")
        old, daemons = os.environ["OLD_PROGRAM"], {}

        def start(host, role, program):
            if (host, role) in daemons:
                daemons[host, role].terminate()
                self.assertEqual(0, daemons[host, role].wait())
            line = f"{program} {role} run --insecure-network --data /var/lib/storage/{role}"
            daemons[host, role] = self.spawn(host, line)

        def restart(host, program="storage"):
            for role in [role for at, role in daemons if at == host]:
                start(host, role, program)
                self.healthy(but=["NETWORK_INSECURE"])

        self.make_by_hand(old, start)
        disk = self.mount(self.source())
        restart(1)
        restart(2)
        self.refused(1, "storage cluster secure", "upgrade finish")
        restart(2, old)
        for host in 2, 3, 4:
            restart(host)
        self.assertEqual((2, None), tuple(map(self.ask(1, "upgrade status").get, ("format_level", "next_node"))))
        self.on(1, "storage upgrade finish")
        self.assertEqual(7, self.ask(1, "upgrade status")["format_level"])
        figure("daemons and formats upgraded, longest write", disk.take_longest())

        line = self.on(1, "storage cluster secure")
        for host in 2, 3:
            self.on(host, line)
        self.refused(1, "storage cluster secure --finish", "not secure yet: osd.3 on host4")
        self.on(4, line)
        self.on(1, "storage cluster secure --finish")
        self.on(1, "storage volume snapshot create vm@secure")
        figure("secured, longest write", disk.take_longest())
        detail = self.on(1, "storage health --detail || true")
        self.assertIn("nbd on host1 serves plain text", detail)
        self.assertNotIn("takes plain text", detail)
        self.refused(4, f"{old} status --data /var/lib/storage", "no monitor serves")
        disk.verify()

    def make_by_hand(self, old, start):
        fsid = str(uuid.uuid4())
        monitors = [
            dict(id=n, name=f"m{n}", address=f"{self.address(n)}:6789", admin_address=f"{self.address(n)}:6790")
            for n in (1, 2, 3)
        ]
        named = " ".join("--monitor {name}={address},{admin_address}".format(**monitor) for monitor in monitors)
        program = f"STORAGE_CLUSTER=/var/lib/storage {old}"

        def make(host, role, options):
            (self.state(host) / "cluster.json").write_text(json.dumps(dict(version=1, fsid=fsid, monitors=monitors)))
            self.on(host, f"{program} {role} mkfs --insecure-network --data /var/lib/storage/{role} {options}")
            start(host, role, old)

        for host in 1, 2, 3:
            make(host, "mon", f"--fsid {fsid} --name m{host} {named}")
        self.healthy()
        for host in 1, 2, 3, 4:
            make(host, "osd", f"--size 1GiB --listen {self.address(host)}:6800")
        self.on(1, f"{program} pool create volumes --application block")
        make(1, "nbd", f"--listen {self.address(1)}:10809")
        self.on(1, f"{program} volume create vm --size 256MiB")
        until("the gateway", lambda: ":10809" in self.on(1, "ss -ltn"))
