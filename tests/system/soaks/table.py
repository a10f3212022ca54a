"""Declares each soak once. The usage text, the modes of tests/soak, 'release' and 'all' are made from this."""

from kit import ROOT

from .needs import debian, device, disk, history, module, program, root, variable
from .parts import Run, Soak

BOTO3 = module("boto3", "python3-boto3")
LOOP = device("/dev/loop-control", "loop")
FUSE = device("/dev/fuse", "fuse")
QEMU_IO = debian("qemu-io:qemu-utils")
QEMU = debian("qemu-system-x86_64:qemu-system-x86", "cpio", "mke2fs:e2fsprogs")
SMALL_GUEST = [*QEMU, *QEMU_IO, program("apt-get", "run it on Debian, whose kernel the guest boots")]
LINUX_GUEST = [root(), *QEMU, *debian("debootstrap", "socat")]
S3_CLIENTS = [*debian("aws:awscli", "rclone", "restic"), BOTO3]
HOSTS = [root(), LOOP, FUSE, BOTO3, *QEMU_IO, *debian("ip:iproute2", "nft:nftables", "sfdisk:fdisk")]
PACKAGING = debian("dpkg-deb:dpkg", "strip:binutils", "gcc")
SIGNING = debian("gpg:gnupg", "apt-ftparchive:apt-utils")
(ARM_BINUTILS,) = debian("aarch64-linux-gnu-strip:binutils-aarch64-linux-gnu")
FUZZED_PORTS = "nbd nvme s3 admin api web osd monitor".split()
FUZZED_PORTS += "osd-core osd-peers osd-shards osd-shard-peers osd-mover monitor-core".split()


def in_shares(pattern: str, most: int, minutes: float) -> list[Run]:
    """Runs that share the names of these files evenly, at most `most` in each. One name takes `minutes`."""
    names = sorted(file.stem for file in ROOT.glob(pattern))
    count = -(-len(names) // most)
    return [Run(round(len(share) * minutes), share) for share in (names[first::count] for first in range(count))]


def soaks(seed: int) -> list[Soak]:
    """All soaks, with the arguments that they get in a run whose first seed is `seed`."""

    def seed_ranges(parts: int, count: int, minutes: float) -> list[Run]:
        return [Run(minutes, [count, seed + part * count]) for part in range(parts)]

    def quarters(parts: int) -> list[Run]:
        """Runs of 15 minutes. Their seeds lie far apart, since a run may count upwards from its own."""
        return [Run(16, [15, seed + part * 1000]) for part in range(parts)]

    return [
        Soak(
            "standard",
            "",
            "Runs the simulator's standard seeds, and checks that they reach every named rare case.",
            [Run(30)],
        ),
        Soak(
            "seeds",
            "[COUNT] [FIRST] [SCENARIO…]",
            "Runs seeds of each broad mix: by default 5000, from the clock, with all kinds of faults.",
            seed_ranges(10, 100, minutes=25),
            is_search=True,
        ),
        Soak(
            "narrow-mixes",
            "[COUNT] [FIRST]",
            "Runs seeds of the mixes that 'seeds' leaves out, and of the example files: by default 1000, from the "
            "clock.",
            seed_ranges(1, 100, minutes=15),
            is_search=True,
        ),
        Soak(
            "damage",
            "[COUNT] [FIRST]",
            "Runs seeds of each short scenario that is dense in faults of disks, on copies, 2+1 and tiers: by default "
            "1500, from the clock.",
            seed_ranges(2, 750, minutes=16),
            debian("jq"),
            is_search=True,
        ),
        Soak(
            "erasure",
            "[COUNT] [FIRST]",
            "Runs seeds of the mix erasure: by default 50000, from 1.",
            seed_ranges(5, 10000, minutes=10),
            is_search=True,
        ),
        Soak(
            "coded-mixes",
            "[COUNT] [FIRST] [CODE…]",
            "Runs seeds of the other mixes at their full length on erasure codes: by default 10, from 1, on 2+1, 4+2 "
            "and 8+3.",
            seed_ranges(5, 2, minutes=7),
            is_search=True,
        ),
        Soak(
            "tiering",
            "[COUNT] [FIRST]",
            "Runs seeds of the mix tiering: by default 20000, from 1.",
            seed_ranges(2, 10000, minutes=30),
            is_search=True,
        ),
        Soak(
            "mutations",
            "[BUG…]",
            "Plants the bugs of tests/mutations one at a time, and checks that the simulator finds each.",
            in_shares("tests/mutations/*.patch", most=16, minutes=0.45),
        ),
        Soak(
            "long",
            "[SEED]",
            "Runs all C# tests with every step and with fresh seeds: by default from $STORAGE_TEST_SEED or the clock.",
            [Run(60, [seed])],
            [
                root(),
                LOOP,
                FUSE,
                *SMALL_GUEST,
                *S3_CLIENTS,
                *debian("fio", "iscsi-test-cu:libiscsi-bin", "npm"),
                disk(25),
            ],
            is_search=True,
        ),
        Soak(
            "models",
            "[MINUTES] [SEED] [volumes|buckets]",
            "Holds all features together against a model, with races and kills: by default for 60 minutes.",
            [Run(62, [60, seed])],
            [disk(10)],
            is_search=True,
        ),
        Soak(
            "fuzz",
            "[MINUTES] [SEED] [PORT…]",
            "Sends extreme sessions to nbd, nvme, s3, admin, api, web, osd and monitor, and within one process to "
            "osd-core, osd-peers, osd-shards, osd-shard-peers, osd-mover and monitor-core: by default for 10 minutes "
            "each, and as many at once as there are cores.",
            [Run(25, [3, seed])],
            [disk(10)],
            is_search=True,
        ),
        Soak(
            "upgrade",
            "[1.5|1.4|1.3]",
            "Upgrades a release daemon by daemon, and takes it back.",
            [Run(8, [release], label=release) for release in ("1.3", "1.4", "1.5")],
            [history(), BOTO3, *QEMU_IO, *debian("nbdcopy:libnbd-bin", "nfs-cp:libnfs-utils"), disk(4)],
        ),
        Soak(
            "upgraded-mirrors",
            "",
            "Mirrors of release 1.5 go on without a full copy, and are switched, while one site after the other is "
            "upgraded.",
            [Run(15)],
            [history(), *QEMU_IO, *debian("nfs-cp:libnfs-utils"), disk(4)],
        ),
        Soak(
            "library", "", "Checks that the library has every public member of the last release.", [Run(3)], [history()]
        ),
        Soak(
            "upgraded-guest",
            "[SEED]",
            "A guest with ten snapshots works while release 1.4 is upgraded, and while a disk hangs and is replaced.",
            [Run(5, [seed])],
            [history(), *SMALL_GUEST, disk(4)],
        ),
        Soak(
            "upgraded-in-use",
            "",
            "Release 1.5 is upgraded, taken back, upgraded again and finished under a Linux guest with an encrypted "
            "vhost-user disk and a share, an S3 client, and logins through OpenLDAP.",
            [Run(12)],
            [history(), *LINUX_GUEST, BOTO3, *debian("slapd", "ldapadd:ldap-utils", "nbdcopy:libnbd-bin"), disk(5)],
        ),
        Soak(
            "hanging-disk",
            "[--fast]",
            "A block device hangs in the kernel, and is replaced. With --fast, the journal is on another device.",
            [Run(3, label="plain"), Run(3, ["--fast"], label="fast")],
            [root(), LOOP, FUSE, *QEMU_IO, *debian("nbdkit", "nbdfuse:libnbd-bin", "ip:iproute2", "sfdisk:fdisk")],
        ),
        Soak(
            "year",
            "[SEED] [SECONDS]",
            "Runs 365 days of 9 seconds with guests, snapshots, backups, buckets and new disks, in which nothing may "
            "grow.",
            [Run(60, [seed])],
            [BOTO3, module("nbd", "python3-libnbd"), disk(5)],
        ),
        Soak(
            "rehearsals",
            "[PART…]",
            "Rehearses changes, makes them on real OSDs, and compares forecast and fact.",
            [Run(15)],
            [*debian("fio"), disk(10)],
        ),
        Soak(
            "faults",
            "[MINUTES] [SEED]",
            "Puts a real cluster under 'storage fault run chaos': by default for 30 minutes.",
            quarters(2),
            [disk(13)],
            is_search=True,
        ),
        Soak(
            "incidents",
            "[BUG…]",
            "Planted bugs meet faults in a real cluster, and 'simulate --incident' finds them.",
            [Run(15)],
            [disk(4)],
        ),
        Soak(
            "alerts",
            "[SCENARIO…]",
            "Checks that each fault raises its alerts in Prometheus, and no other.",
            in_shares("cluster/faults/*.json", most=16, minutes=0.85),
            [*debian("prometheus"), disk(10)],
        ),
        Soak(
            "guests",
            "[COUNT] [SEED]",
            "Clones are written, backed up and restored while daemons are killed: by default 100.",
            [Run(10, [100, seed])],
            [*QEMU_IO, *debian("aws:awscli"), disk(10)],
        ),
        Soak(
            "mc",
            "[SEED] [FILES]",
            "MinIO's client mirrors, watches and probes through two S3 gateways, one of which is cut off and killed.",
            [Run(5, [seed])],
            [program("mc", "install minio-client from conda-forge"), disk(4)],
        ),
        Soak(
            "codes",
            "[SEED]",
            "A guest and S3 clients work on eight OSDs with 4+2, while one disk flips bits and two others die in turn.",
            [Run(5, [seed])],
            [*SMALL_GUEST, *S3_CLIENTS, disk(9)],
        ),
        Soak(
            "moves",
            "[ROUNDS] [SEED]",
            "A guest's disk goes up and down the tiers while OSDs are killed, by default in 3 rounds. Then its file "
            "system is checked.",
            [Run(10, [3, seed])],
            [*SMALL_GUEST, disk(8)],
        ),
        Soak(
            "map",
            "[CHECK…]",
            "A Linux guest maps volumes by ublk, NVMe/TCP and NBD while their servers are killed, mounts one at "
            "boot, uses a share by each version of NFS, and shuts down under the CSI driver's disks. "
            "tests/system/mapped-volumes has the checks.",
            [Run(27)],
            [*LINUX_GUEST, disk(7)],
        ),
        Soak(
            "vault",
            "[objects|disks]",
            "Keeps the keys of S3 objects, or of a disk in a Linux guest, in a real Vault by the manual. Vault is "
            "sealed and stopped, and revokes the credential.",
            [Run(5, ["objects"], "objects", [BOTO3]), Run(30, ["disks"], "disks", LINUX_GUEST)],
            [program("vault", "install vault from conda-forge"), *debian("curl", "jq", "openssl"), disk(5)],
        ),
        Soak(
            "crypt",
            "[disks|boot|upgrade]",
            "A node with encrypted disks, in a Linux guest, gets other disks, and loses its power and its monitor. Or "
            "it boots under systemd, and a disk hangs. Or it is upgraded from release 1.5 and taken back.",
            [
                Run(55, ["disks"], label="disks"),
                Run(80, ["boot"], label="boot"),
                Run(60, ["upgrade"], label="upgrade", needs=[history()]),
            ],
            [*LINUX_GUEST, *PACKAGING, disk(5)],
        ),
        Soak(
            "protections",
            "",
            "A node and its libvirt, in a Linux guest, run with SELinux enforcing, lose their power, and come back "
            "with AppArmor and firewalls.",
            [Run(80)],
            [*LINUX_GUEST, *PACKAGING, *debian("qemu-img:qemu-utils"), disk(7)],
        ),
        Soak(
            "packages",
            "",
            "Builds .deb and .rpm for both processors, and tries their signed repository with apt, dnf and rpm.",
            [Run(25)],
            [
                *HOSTS,
                *PACKAGING,
                *SIGNING,
                ARM_BINUTILS,
                *debian("rpmbuild:rpm", "createrepo_c:createrepo-c", "dnf", "lintian"),
                disk(4),
            ],
        ),
        Soak(
            "native-command",
            "",
            "Compares a package's native command with its full program on a real cluster.",
            [Run(25)],
            [*PACKAGING, disk(5)],
        ),
        Soak(
            "arm64",
            "",
            "An emulated ARM64 guest and this machine read what the other has stored, erasure-coded and encrypted.",
            [Run(20)],
            [
                root(),
                *PACKAGING,
                ARM_BINUTILS,
                *debian("qemu-system-aarch64:qemu-system-arm", "mmdebstrap", "cpio", "depmod:kmod", "mke2fs:e2fsprogs"),
                *debian("nbdcopy:libnbd-bin"),
                disk(6),
            ],
        ),
        Soak(
            "targets",
            "[ROUNDS] [SEED] [nvme|iscsi] [features|keys|fencing|load]",
            "Linux's initiators work through two gateways while these and OSDs are killed: by default in 2 rounds.",
            [Run(12, [2, seed])],
            [*LINUX_GUEST, disk(7)],
        ),
        Soak(
            "shares",
            "[ROUNDS]",
            "Two NFS clients of Linux count under a lock while gateways fail and a disk hangs: by default in 2 rounds.",
            [Run(6, [2])],
            [*LINUX_GUEST, disk(6)],
        ),
        Soak(
            "portmapper",
            "",
            "Linux's tools and libnfs find shares through a gateway's own portmapper, and through rpcbind.",
            [Run(3)],
            [root(), *debian("rpcbind", "showmount:nfs-common", "nfs-cp:libnfs-utils", "ip:iproute2")],
        ),
        Soak(
            "vhost",
            "[ROUNDS] [SEED]",
            "A guest verifies its vhost-user disk while its gateway is killed, the volume grows and moves, and the "
            "guest migrates: by default in 3 rounds.",
            [
                Run(5, [3, seed], "debian-12"),
                Run(
                    6,
                    [3, seed],
                    "debian-13",
                    needs=[root(), *debian("debootstrap")],
                    variables={"STORAGE_TEST_CLIENTS": "debian-13"},
                ),
            ],
            [*SMALL_GUEST, *debian("fio"), disk(4)],
        ),
        Soak(
            "keepalived",
            "",
            "Two Linux guests run SQLite and count under a lock at an address that keepalived moves, while gateways "
            "die, freeze and are cut off, and while a guest's network breaks for up to 10 minutes.",
            [Run(30)],
            [*HOSTS, *LINUX_GUEST, device("/dev/net/tun", "tun"), *debian("keepalived"), disk(7)],
        ),
        Soak(
            "libvirt",
            "[-k NAME]",
            "Debian 13's libvirt runs a guest by the manual, by NBD under TLS and by vhost-user, while its gateway is "
            "killed and its volume grows.",
            [Run(7)],
            [*HOSTS, *SMALL_GUEST, *debian("debootstrap", "pgrep:procps"), disk(5)],
        ),
        Soak(
            "libvirt-freeze",
            "",
            "A guest is frozen through Debian 13's libvirt, and is thawed after kills, a migration and a hung cluster.",
            [Run(8)],
            [*HOSTS, *SMALL_GUEST, *debian("debootstrap", "pgrep:procps"), disk(5)],
        ),
        Soak(
            "libvirt-hook",
            "[-k NAME]",
            "Debian 13's libvirt drives the volumes: a guest is backed up frozen, migrates, outlasts a power cut of "
            "all hosts and is restored in place, and second starts are refused.",
            [Run(15)],
            [*HOSTS, *SMALL_GUEST, *debian("debootstrap", "pgrep:procps"), disk(6)],
        ),
        Soak(
            "receivers",
            "[-k NAME]",
            "Debian 13's OpenSMTPD, Alertmanager, ntfy and rsyslog take notifications and the audit log, and its nginx "
            "is a proxy for S3.",
            [Run(6)],
            [*HOSTS, *debian("debootstrap", "openssl", "pgrep:procps"), disk(5)],
        ),
        Soak(
            "smart",
            "",
            "Judges a guest's NVMe, SATA, SCSI and virtio disks by what smartctl says of them.",
            [Run(2)],
            [*LINUX_GUEST, disk(3)],
        ),
        Soak(
            "kubernetes",
            "[STEP…]",
            "Runs the CSI driver with a real control plane, kubelet and sidecars.",
            [Run(25)],
            [
                root(),
                LOOP,
                *(
                    variable(name, "tests/system/kubernetes/run --help")
                    for name in ("KUBERNETES_BIN", "CSI_SIDECARS", "SNAPSHOT_CRDS")
                ),
                *debian("containerd", "runc", "busybox:busybox-static", "strip:binutils"),
                module("yaml", "python3-yaml"),
                disk(6),
            ],
        ),
        Soak(
            "nbd-guest",
            "",
            "Debian 13's QEMU copies a disk image while an OSD is killed. Its guest makes file systems and verifies "
            "them by NBD: plain, with TLS, and with each form of the Proxmox plugin's options.",
            [Run(6, variables={"STORAGE_TEST_CLIENTS": "debian-13"})],
            [*LINUX_GUEST, *debian("perl"), disk(9)],
        ),
        Soak(
            "counts",
            "[ROUNDS]",
            "Two NVMe/TCP hosts count by compare-and-write through two gateways, which are killed and stopped: by "
            "default in 6 rounds.",
            [Run(4)],
            [disk(7)],
        ),
        Soak(
            "stores",
            "[minio] [seaweedfs] [radosgw]",
            "Checks import, backup, restore and replication with other real S3 stores.",
            [
                Run(5, ["minio"], "minio", [program("minio", "install minio-server from conda-forge")]),
                Run(5, ["seaweedfs"], "seaweedfs", [program("weed", "install seaweedfs from conda-forge")]),
                Run(5, ["radosgw"], "radosgw", debian("radosgw", "ceph-mon", "ceph-osd")),
            ],
            [BOTO3, disk(10)],
        ),
        Soak(
            "minio",
            "[SEED]",
            "Moves a real MinIO by the manual, and compares its objects and what its keys may do there and here.",
            [Run(15, [seed])],
            [
                BOTO3,
                program("minio", "install minio-server from conda-forge"),
                program("mc", "install minio-client from conda-forge"),
                *debian("slapd", "ldapadd:ldap-utils"),
                disk(5),
            ],
        ),
        Soak(
            "proxmox",
            "[TEST…]",
            "Runs the Proxmox plugin under Proxmox's own libraries, with guests.",
            [Run(15)],
            [
                root(),
                variable("PROXMOX_SOURCES", "tests/system/proxmox/soak"),
                *SMALL_GUEST,
                *debian("strace"),
                disk(7),
            ],
        ),
        Soak(
            "hosts",
            "[-k NAME]",
            "Installs packages on four hosts, and tries joins, cuts, disks, upgrades, upkeep, Ansible and systemd.",
            [Run(70)],
            [
                *SIGNING,
                *debian("ansible-playbook:ansible-core"),
                module("aiosmtpd", "python3-aiosmtpd"),
                module("apt", "python3-apt"),
                *HOSTS,
                *PACKAGING,
                *debian("faketime", "curl", "keepalived", "lintian", "debootstrap", "systemd-nspawn:systemd-container"),
                *debian("nfs-cp:libnfs-utils", "showmount:nfs-common", "rpcinfo:rpcbind"),
                history(),
                disk(15),
            ],
        ),
        Soak(
            "manual",
            "[-k NAME]",
            "Runs the manual's first pages as they are written, on four machines.",
            [Run(17)],
            [root(), LOOP, *PACKAGING, *QEMU_IO, *debian("ip:iproute2", "sfdisk:fdisk", "aws:awscli"), disk(10)],
        ),
        Soak(
            "sites",
            "[-k NAME]",
            "Mirrored and stretched clusters lose sites and have bad links, and figures are measured. A link is cut "
            "for $CUT_SECONDS (45).",
            [Run(20)],
            [*HOSTS, device("/dev/net/tun", "tun"), *debian("fio"), disk(10)],
        ),
        Soak(
            "disaster",
            "",
            "A Linux guest with two disks and a share loses its site, runs at a second one, and moves to a new third "
            "one and back, by the manual. The links are slow and lose packets.",
            [Run(15)],
            [*HOSTS, *LINUX_GUEST, device("/dev/net/tun", "tun"), disk(10)],
        ),
        Soak(
            "disk",
            "[MINUTES] [SEED]",
            "One disk store is killed and mounted again, and held against a model that takes 4 GiB of memory: by "
            "default for 60 minutes.",
            quarters(4),
            [disk(9)],
            is_search=True,
        ),
    ]
