"""Debian 13's libvirt runs a guest on a node, with the XML of 'volume attach-line' and the lines of the manual."""

import os
import random
import re
import shlex
import shutil
import signal
import socket

from guest.container import Container
from kit import ROOT, Failure, until

from .case import HostsCase, run

PACKAGES = "libvirt-daemon libvirt-daemon-driver-qemu libvirt-daemon-log libvirt-clients qemu-system-x86 qemu-utils"
PATIENCE = 300  # seconds
IDENTITY = "/etc/pki/qemu/storage"
SOCKETS = "/var/lib/storage/sockets"
DOMAIN = """
<domain type='qemu'>
  <name>GUEST</name>
  <memory unit='MiB'>256</memory>
  {memory}
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
    <kernel>/srv/kernel</kernel>
    <initrd>/srv/initrd</initrd>
    <cmdline>console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests</cmdline>
  </os>
  <features><acpi/></features>
  <on_reboot>destroy</on_reboot>
  <devices>
    <serial type='unix'><source mode='bind' path='/srv/keyboard'/><log file='/srv/console' append='off'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
"""


def manual(page: str, pattern: str) -> str:
    """The one place of a page that matches."""
    (found,) = re.findall(pattern, (ROOT / "docs" / page).read_text(), re.MULTILINE)
    return found


class LibvirtGuests(HostsCase):
    """The guest and the commands run on host 1. The guest waits for its disk, and then verifies files on it."""

    def setUp(self) -> None:
        self.boot("--hosts", "3", "--mons", "1")
        self.healthy(but=["MON_TOO_FEW"])
        self.shared = self.data / "shared"
        run(ROOT / "tests/system/guest/build", ROOT / "artifacts/guest")
        shutil.copytree(ROOT / "artifacts/guest", self.shared)
        self.shared.chmod(0o777)
        self.on(1, f"mkdir -p {SOCKETS}")
        shares = {"/srv": self.shared, SOCKETS: SOCKETS}
        host = [self.data / "hosts/host1/enter"]
        self.libvirt = Container("libvirt", PACKAGES.split(), self.data / "libvirt", shares, host)
        self.addCleanup(self.libvirt.close)

        # The node's virsh is that of the container, also when 'attach-line' asks it for its release.
        virsh = shlex.join([*self.libvirt.enter, "env", "-C", "/srv", "virsh"])
        (self.data / "virsh").write_text(f'#!/bin/sh\nexec {virsh} "$@"\n')
        self.on(1, "install virsh /usr/bin/virsh")

        self.type("storage auth create vm-host-1 --allow 'volumes rw'")
        self.libvirt.run(f"mkdir -p /etc/pki/qemu; cp -r /srv/vm-host-1 {IDENTITY}")
        self.libvirt.run(manual("operate/security.md", r"^chown .*libvirt-qemu.*"))
        setting = manual("operate/security.md", r"`(nbd_tls_x509_cert_dir = .*?)`")
        self.libvirt.run("cat >>/etc/libvirt/qemu.conf", given=f"{setting}\ncgroup_controllers = []\n")

        self.kept = random.randbytes(8 << 20)
        (self.shared / "tree").mkdir()
        (self.shared / "tree/kept").write_bytes(self.kept)
        self.type("mke2fs -q -t ext4 -d tree image 64M; storage volume import image vm1")

    def type(self, lines: str) -> str:
        return self.on(1, f"cd shared\n{lines}")

    def start_guest(self, memory: str = "") -> None:
        self.libvirt.start("virtlogd")
        self.libvirt.start("libvirtd")
        until("libvirt", lambda: self.libvirt.run("virsh version", fails=None), PATIENCE, explain=self.libvirt.logs)
        print("\n  " + ", ".join(self.type("virsh version").strip().splitlines()[-2:]), end=" ", flush=True)
        (self.shared / "guest.xml").write_text(DOMAIN.format(memory=memory))
        self.type("virsh define --validate guest.xml; virsh start GUEST")

    def attach_disk(self) -> None:
        self.type(manual("use/volumes.md", r"^virsh attach-device .*"))
        self.work("its disk was attached", 64 << 20)

    def console(self) -> str:
        text = (self.shared / "console").read_text(errors="replace")
        if "GUEST BROKEN" in text or "I/O error" in text:
            raise Failure(f"the guest has failed:\n{text[-4000:]}")
        return text

    def explain(self) -> str:
        state = self.libvirt.run("virsh domstate GUEST --reason; tail -n 8 /var/log/libvirt/qemu/GUEST.log")
        return f"{state}\n{self.console()[-2000:]}\n{self.libvirt.logs()}"

    def work(self, after: str, size: int) -> None:
        """Waits for three rounds on a disk of that size. The last one reads what was written after this call."""
        seen = len(self.console())
        until(
            f"the guest works after {after}",
            lambda: len(re.findall(rf"SIZE {size}\s", self.console()[seen:])) >= 3,
            PATIENCE,
            explain=self.explain,
        )

    def kill_gateway(self) -> None:
        os.kill(next(one["pid"] for one in self.ask(1, "daemons") if one["name"] == "nbd.0"), signal.SIGKILL)

    def lose_gateway(self, size: int) -> None:
        self.kill_gateway()
        self.on(1, "storage node start")
        self.work("its gateway was killed", size)
        self.on(1, "storage daemon restart nbd.0")
        self.work("its gateway was restarted", size)

    def shut_down(self) -> None:
        with socket.socket(socket.AF_UNIX) as keyboard:
            keyboard.connect(str(self.shared / "keyboard"))
            keyboard.sendall(b"stop\n")
            until("the guest's end", lambda: "shut off" in self.type("virsh domstate GUEST"), explain=self.explain)
        self.assertIn("GUEST DONE", self.console())

    def boot_again_and_check(self, size: int) -> None:
        """The disk is a part of the guest's stored definition now."""
        self.shut_down()
        self.type("virsh start GUEST")
        self.work("a boot with its disk", size)
        self.shut_down()
        self.type("storage volume export vm1 last; e2fsck -f -n last; debugfs -R 'dump kept kept' last")
        self.assertTrue((self.shared / "kept").read_bytes() == self.kept, "a file that nobody wrote has changed")

    def test_nbd_under_tls(self) -> None:
        self.start_guest()
        self.type(manual("use/volumes.md", r"^storage volume attach-line vm1 --libvirt .*"))
        self.assertRegex((self.shared / "disk.xml").read_text(), r"(?s)tls='yes'.*<reconnect ")
        self.attach_disk()
        self.lose_gateway(64 << 20)

        self.type(manual("use/volumes.md", r"^storage volume resize vm1 .*\nstorage volume reconnect .*"))
        self.work("it has connected again", 64 << 20)
        self.type(manual("use/volumes.md", r"^virsh blockresize .*"))
        self.work("the resize", 4 << 30)
        self.boot_again_and_check(4 << 30)

    def test_a_guest_without_a_reconnect_delay_pauses_until_it_is_resumed(self) -> None:
        self.start_guest()
        self.type("storage volume attach-line vm1 --libvirt --libvirt-version 9.0.0 --target vdb >disk.xml")
        self.attach_disk()
        self.kill_gateway()

        def is_paused() -> bool:
            return "paused (I/O error)" in self.type("virsh domstate GUEST --reason")

        until("the guest to pause", is_paused, explain=self.explain)
        self.on(1, "storage node start")
        self.healthy(but=["MON_TOO_FEW"])
        seen = len(self.console())
        for _ in range(2):  # the manual allows for that many
            self.type("virsh resume GUEST")
            until("a round or a pause", lambda: is_paused() or "ROUND" in self.console()[seen:], PATIENCE)
            if not is_paused():
                break
        self.work("it was resumed", 64 << 20)
        self.boot_again_and_check(64 << 20)

    def test_vhost(self) -> None:
        # The package makes the group 'storage'. Without it, the sockets have the gateway's own group.
        self.libvirt.run(f"usermod --append --groups $(stat -c %G {SOCKETS}) libvirt-qemu")
        self.start_guest(manual("use/vhost.md", r"`(<memoryBacking>.*)`"))
        self.type(manual("use/vhost.md", r"^storage volume attach-line vm1 --libvirt .*"))
        self.attach_disk()
        self.lose_gateway(64 << 20)

        self.type("storage volume resize vm1 --size 128MiB")
        self.work("the resize", 128 << 20)
        self.boot_again_and_check(128 << 20)
