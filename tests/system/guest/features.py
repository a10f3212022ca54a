"""Linux's initiators, nvme-cli and sg3-utils use each optional feature that a target announces, and check its effect.

Where a target lists its pages or features, the whole list is compared, so a new entry fails until it has a check here.
Keys, multipath and fencing are left to the other parts of failing-paths.
"""

from collections.abc import Callable

from guest.initiators import SOON, Target, host_id, host_name
from guest.linux import Linux

COMMON = """
set -E
trap 'echo "failed in line $LINENO: $BASH_COMMAND"' ERR
same() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; return 1; }; }
has() { tr -s ' \\t' ' ' </run/answer | grep -E -- "$1" >/dev/null || { cat /run/answer; echo "no '$1'"; return 1; }; }
says() { "${@:2}" >/run/answer 2>&1 || { cat /run/answer; return 1; }; has "$1"; }
refuses() { if "${@:2}" >/run/answer 2>&1; then echo "not refused: ${*:2}"; return 1; fi; has "$1"; }
fill() { head -c 2M /dev/urandom >/run/data; dd if=/run/data of=$disk bs=$1 count=$2 oflag=direct status=none; }
blocks() { dd if=$disk bs=$(($2 * 512)) skip=$(($1 * 512)) count=1 iflag=direct,skip_bytes status=none; }
holds() { blocks $1 $2 | cmp -n $(($2 * 512)) - $3; }
limits() { for name in "$@"; do cat /sys/block/${disk##*/}/queue/$name; done | xargs; }
transfers() { fill 4K 8; holds 0 64 /run/data; fill 2M 1; holds 0 4096 /run/data; }
discards() {
    blkdiscard -f --offset 1M --length 64K $disk; holds 2048 128 /dev/zero
    blkdiscard -f --offset 1536K --length 64K --zeroout $disk; holds 3072 128 /dev/zero
    holds 0 2048 /run/data
}
# The kernel makes these commands itself, as it does for blkpr, device mapper and pNFS. The numbers are linux/pr.h's.
reserves_by_kernel() {
    python3 - $disk <<'PYTHON'
import fcntl, os, struct, sys
REGISTER, RESERVE, RELEASE, CLEAR, IGNORE_KEY, CONFLICT = 200, 201, 202, 205, 1, 0x18
disk = os.open(sys.argv[1], os.O_RDWR)
for expected, number, *words in [
    (0, REGISTER, 7, 5, IGNORE_KEY), (0, REGISTER, 0, 5, IGNORE_KEY),
    (0, RESERVE, 5, 1), (CONFLICT, RESERVE, 5, 2), (0, RELEASE, 5, 1),
    (0, RESERVE, 5, 2), (0, REGISTER, 5, 0, 0), (CONFLICT, RESERVE, 5, 2),
    (0, REGISTER, 0, 6, 0), (0, CLEAR, 6, 0), (CONFLICT, RESERVE, 6, 1),
]:
    fields = bytearray(struct.pack(f"{len(words)}Q", *words))
    status = fcntl.ioctl(disk, 0x40007000 | len(fields) << 16 | number, fields)
    assert status == expected, f"ioctl {number} with {words} has the status {status}"
PYTHON
}
"""
NVME_DEVICES = """
soon "test -e $link"
disk=$(realpath $link)
ctrl=/dev/$(basename $(dirname $(grep -l $name /sys/class/nvme/*/subsysnqn)))
"""
NVME = """
transfers
discards
same "$(</sys/class/nvme/${ctrl##*/}/queue_count)" 4
same "$(limits max_hw_sectors_kb minimum_io_size optimal_io_size)" "1024 4096 1048576"
same "$(limits discard_max_bytes write_zeroes_max_bytes write_cache)" "268435456 16777216 write through"

says 'oncs : 0xbd$' nvme id-ctrl $ctrl; has 'fuses : 0x1$'; has 'oaes : 0x900$'; has 'lpa : 0x7$'; has 'oacs : 0$'
says 'rescap : 0xff$' nvme id-ns $disk
says "uuid : ${link##*.}" nvme ns-descs $disk
says ':0x1$' nvme list-ns $ctrl --csi=0
says 'vsl : 8$' nvme nvm-id-ctrl $ctrl
says 'pif:0 .*in use' nvme nvm-id-ns $disk
says 'nstat : 0x1$' nvme cmdset-ind-id-ns $disk
says 'Combination.0.:1$' nvme id-iocs $ctrl

same "$(nvme supported-log-pages $ctrl | awk '/^LID/ { print $2 }' | xargs)" "0 0x1 0x2 0x3 0x4 0x5 0xc 0x12 0x80"
says 'error_count : 0$' nvme error-log $ctrl
says 'host_write_commands : [1-9]' nvme smart-log $ctrl -n 1
says 'afi : 0x1$' nvme fw-log $ctrl
says 'state : optimized' nvme ana-log $ctrl
same "$(nvme effects-log $ctrl --csi=0 | grep -oE '^(A|IO)CS[0-9]+' | tr -d A-Z | xargs)" \\
    "2 6 8 9 10 12 24 0 1 2 5 8 9 12 13 14 17 21"
same "$(nvme fid-support-effects-log $ctrl | awk '/^FID.*->/ { print $2 }' | xargs)" \\
    "01 02 04 05 06 07 0a 0b 0f 81 82 83"
for setting in 1=3 2=0 4=350 5=20 6=0 10=1 15=9000 0x82=2 0x82=0 0x83=1; do
    nvme set-feature $ctrl -n 1 -f ${setting%=*} -V ${setting#*=}
    says "value:(0x)?0*$(printf %x ${setting#*=})$" nvme get-feature $ctrl -n 1 -f ${setting%=*}
done
says 'Default value:0x00000007$' nvme get-feature $ctrl -f 1 --sel=1
says 'value:0x00030003$' nvme get-feature $ctrl -f 7
says 'value:0x00000900$' nvme get-feature $ctrl -f 11
says '^0000: 00 00 00 00 00 00 40 00 80 00 00 00 00 00 00 61' nvme get-feature $ctrl -f 0x81 --cdw11=1

says 'Success' nvme compare $disk -s 0 -c 31 -z 16384 -d /run/data
refuses 'Compare Failure' nvme compare $disk -s 1 -c 31 -z 16384 -d /run/data
says 'Success' nvme verify $disk -s 0 -c 2047
nvme dsm $disk --ad --slbs=8,32 --blocks=8,8; holds 8 8 /dev/zero; holds 32 8 /dev/zero
nvme write-zeroes $disk -s 64 -c 7 --deac; holds 64 8 /dev/zero; holds 0 8 /run/data
says 'success' nvme flush $disk
says 'result: 0x00000001' nvme admin-passthru $ctrl --opcode=8 --cdw10=0x7fff0001 # no such command is aborted

reserves_by_kernel
nvme resv-register $disk --nrkey=9 --rrega=0
nvme resv-register $disk --nrkey=10 --rrega=2 --iekey
for type in 1 2 3 4 5 6; do
    nvme resv-acquire $disk --crkey=10 --rtype=$type --racqa=0
    says "rtype : $type$" nvme resv-report $disk --eds --numd=256
    nvme resv-release $disk --crkey=10 --rtype=$type --rrela=0
done
$connect_b
other=/dev/$(basename $(dirname $(grep -l ':b$' /sys/class/nvme/*/hostnqn)))
nvme resv-register $other -n 1 --nrkey=11 --rrega=0
nvme resv-acquire $other -n 1 --crkey=11 --prkey=10 --rtype=1 --racqa=1
says 'Registration Preempted' nvme resv-notif-log $ctrl
nvme resv-release $other -n 1 --crkey=11 --rrela=1
nvme disconnect -d $other

nvme reset $ctrl
says 'value:0x00000007$' nvme get-feature $ctrl -f 1
transfers
"""
ISCSI_LOGIN = """
iscsiadm -m node -T $name -p $portal -o new
for setting in $settings; do iscsiadm -m node -T $name -o update -n "node.${setting%=*}" -v "${setting#*=}"; done
iscsiadm -m node -T $name --login
session=$(dirname $(grep -l $name /sys/class/iscsi_session/*/targetname))
soon "ls -d $session/device/target*/*/block/*"
disk=/dev/$(basename $session/device/target*/*/block/*)
soon "test -b $disk && sg_raw $disk 00 00 00 00 00 00"
udevadm settle
same "$(cat $session/{initial_r2t,immediate_data,first_burst_len,max_burst_len} \\
    $session/device/connection*/iscsi_connection/*/{header_digest,data_digest,max_recv_dlength} | xargs)" "$agreed"
transfers
"""
# The hash of CHAP, what else open-iscsi is told, and what the kernel then has to use.
ISCSI_LOGINS = [
    (
        "SHA1",
        "session.iscsi.InitialR2T=Yes session.iscsi.ImmediateData=No session.iscsi.MaxBurstLength=65536 "
        "session.iscsi.FirstBurstLength=65536 conn[0].iscsi.HeaderDigest=CRC32C",
        "1 0 65536 65536 1 0 262144",
    ),
    (
        "SHA256",
        "session.iscsi.ImmediateData=No session.iscsi.FirstBurstLength=16384 conn[0].iscsi.DataDigest=CRC32C "
        "conn[0].iscsi.HeaderDigest=CRC32C conn[0].iscsi.MaxRecvDataSegmentLength=8192",
        "0 0 16384 4194304 1 1 8192",
    ),
    ("MD5", "", "0 1 65536 4194304 0 0 262144"),
]
SCSI = """
discards
same "$(limits minimum_io_size optimal_io_size discard_granularity write_cache)" "4096 1048576 4096 write through"
same "$(cat /sys/block/${disk##*/}/device/{scsi_disk/*/provisioning_mode,dh_state} | xargs)" "unmap alua"

same "$(sg_vpd --raw $disk | od -An -tx1 -j4 | xargs)" "00 80 83 85 86 87 88 b0 b1 b2"
says "serial number: $serial" sg_vpd -p sn $disk
says "0x$naa" sg_vpd -p di $disk; has 'Target port group: 0x'
says 'Management network addresses' sg_vpd -p mna $disk
says 'HEADSUP=1' sg_vpd -p ei $disk; has 'ORDSUP=1'
says 'per I_T nexus' sg_vpd -p mpp $disk
says "$name,t,0x0002" sg_vpd -p sp $disk
says 'Maximum compare and write length: 0x1$' sg_vpd -p bl $disk
says 'rotation rate is not reported' sg_vpd -p bdc $disk
says 'LBPU.*1' sg_vpd -p lbpv $disk

for six in '' --six; do
    same "$(sg_modes $six --all $disk | sed -n 's/^>> \\([^,]*\\),.*/\\1/p' | paste -sd,)" \\
        "Read-Write error recovery,Caching,Control,Informational exceptions control"
done
echo 'write through' | tee /sys/block/${disk##*/}/device/scsi_disk/*/cache_type
same "$(sg_logs --raw $disk | od -An -tx1 -j4 | xargs)" "00 2f"
says 'IE asc = 0x0' sg_logs -p ie $disk

same "$(sg_opcodes $disk | awk '/^ [0-9a-f][0-9a-f] / { print $1 }' | uniq | xargs)" "00 03 08 0a 12 15 \\
16 17 1a 1b 25 28 2a 2e 2f 34 35 37 41 42 4d 55 56 57 5a 5e 5f 83 84 88 89 8a 8b 8e 8f 90 91 93 9e a0 a3 a8 aa ae af b7"
says 'Logical unit reset' sg_opcodes --tmf $disk
says 'No Sense' sg_requests --verbose $disk
says '0000000000000000' sg_luns $disk
says 'active/optimized' sg_rtpg --decode --extended $disk; has 'active/non optimized'
sg_raw -s 512 -i /run/data $disk 0a 00 10 00 01 00; holds 4096 1 /run/data
sg_start --stop $disk; sg_sync $disk; sg_sync --16 $disk; holds 0 8 /run/data
sg_write_same --16 --ndob --lba=8 --num=8 $disk; holds 8 8 /dev/zero
sg_xcopy if=$disk of=$disk bs=512 skip=0 seek=8192 count=8 list_id=7 id_usage=hold; holds 8192 8 /run/data
says 'completed without errors' sg_copy_results --status --list_id=7 $disk
reserves_by_kernel
sg_raw $disk 56 00 00 00 00 00 00 00 00 00
refuses 'eservation conflict' sg_persist -n --out --register --param-sark=a $disk
sg_raw $disk 57 00 00 00 00 00 00 00 00 00
sg_persist -n --out --register --param-sark=a $disk
says "$host" sg_persist -n --read-full-status $disk
sg_persist -n --out --clear --param-rk=a $disk
for reset in device target; do
    sg_reset --no-esc --$reset $disk
    holds 0 8 /run/data
done

# The Control page is sent by hand, because the sg_wr_mode of sg3-utils 1.48 refuses its own arguments. Linux may make
# the block device read-only once it is protected, so the write goes through the generic device.
modprobe sg
generic=/dev/$(ls /sys/block/${disk##*/}/device/scsi_generic)
python3 -c "open('/run/page', 'wb').write(bytes(8) + bytes.fromhex('0a0a 2410 0840 0000 ffff 0000'))"
sg_raw -s 20 -i /run/page $generic 55 10 00 00 00 00 00 00 14 00
refuses 'Descriptor format' sg_raw -s 512 -i /run/data $generic 0a 00 10 00 01 00; has 'software write protected'
"""


def check_nvme(guest: Linux, ask: Callable[[str], Target]) -> None:
    """Exports a volume by the given command, and leaves the guest disconnected from it."""
    ask("volume create nvme-features --size 16MiB")
    hosts = {host: f"-q {host_name('nvme', host)} -I {host_id(host)}" for host in "ab"}
    target = ask(f"target add nvme-features --nvme --host {host_name('nvme', 'a')} --host {host_name('nvme', 'b')}")
    address, port = target["paths"][0]["address"].split(":")
    connect = f"nvme connect -t tcp -a {address} -s {port} -n {target['name']}"
    start = f"{SOON}{COMMON}\nname={target['name']} link=/dev/disk/by-id/nvme-{target['wwid']}\n"
    # A queue for each kind of work gives this guest's one processor three I/O queues.
    guest.run(
        f"{start}connect_b='{connect} {hosts['b']}'\n"
        f"{connect} {hosts['a']} --nr-write-queues=1 --nr-poll-queues=1 --disable-sqflow\n{NVME_DEVICES}{NVME}"
    )

    # Linux reads the list of changed namespaces after their notice, and passes a discovery's notice on to udev.
    guest.run(
        f"{SOON}udevadm monitor --kernel --property >/run/events & echo $! >/run/monitor\n"
        "soon 'grep -q KERNEL /run/events'\n"
        f"nvme discover -t tcp -a {address} -s {int(port) + 1} {hosts['a']} --persistent"
    )
    ask("volume resize nvme-features --size 24MiB")
    ask("volume create nvme-news --size 16MiB")
    ask(f"target add nvme-news --nvme --host {host_name('nvme', 'a')}")
    guest.run(
        f"""{start}{NVME_DEVICES}
        soon '[ $(blockdev --getsize64 $disk) = {24 << 20} ]'
        says 'no ns changed' nvme changed-ns-list-log $ctrl
        soon 'grep -q NVME_AEN=0x70f002 /run/events'
        kill $(</run/monitor)
        nvme disconnect -n $name
        nvme disconnect -n nqn.2014-08.org.nvmexpress.discovery
        """
    )
    ask("target rm nvme-news")


def check_iscsi(guest: Linux, ask: Callable[[str], Target]) -> None:
    """Exports a volume by the given command, and leaves the guest logged out of it."""
    ask("volume create iscsi-features --size 16MiB")
    target = ask(f"target add iscsi-features --iscsi --host {host_name('iscsi', 'a')} --mutual")
    host = target["hosts"][0]
    chap = {
        "authmethod": "CHAP",
        "username": host["chap_user"],
        "password": host["secret"],
        "username_in": host["target_user"],
        "password_in": host["target_secret"],
    }
    for algorithm, settings, agreed in ISCSI_LOGINS:
        keys = " ".join(f"session.auth.{key}={value}" for key, value in (chap | {"chap_algs": algorithm}).items())
        guest.run(
            f"""{SOON}{COMMON}
            name={target["name"]} portal={target["paths"][0]["address"]} host={host["name"]}
            serial={target["serial"]} naa={target["wwid"].removeprefix("naa.")}
            settings='{keys} {settings}' agreed='{agreed}'
            {ISCSI_LOGIN}{"" if settings else SCSI}
            iscsiadm -m node -T $name --logout
            iscsiadm -m node -T $name -o delete
            """
        )
