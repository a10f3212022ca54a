"""Runs systemd within a Linux guest, with namespaces and a /run of its own, so that it can be booted again."""

from .linux import Job, Linux

INSIDE = "nsenter -a -t $(pgrep -xo systemd)"  # runs a command in the system that boot_systemd has started


def boot_systemd(guest: Linux) -> Job:
    """Returns when the system has booted. The job ends when it is switched off."""
    guest.run("""
        printf '[Unit]\\nWants=basic.target remote-fs.target\\n' \\
            >/etc/systemd/system/multi-user.target
        cd /etc/systemd/system
        for unit in getty.target systemd-firstboot.service systemd-remount-fs.service multipathd.service \\
            systemd-udev-trigger.service ldconfig.service systemd-journal-catalog-update.service \\
            rpcbind.service rpcbind.socket nfs-client.target \\
            iscsid.service open-iscsi.service nvmf-autoconnect.service tlshd.service; do ln -sf /dev/null $unit; done
        """)
    system = guest.start("""
        exec unshare --pid --fork --mount-proc --cgroup sh -c 'mount -t tmpfs none /run
            container=test exec /usr/lib/systemd/systemd --unit=multi-user.target'
        """)
    guest.run(f"until {INSIDE} systemctl is-active -q multi-user.target 2>/dev/null; do sleep 1; done", 600)
    return system
