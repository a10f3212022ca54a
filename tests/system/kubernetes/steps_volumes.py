"""What users do with claims."""

import json
import os
import signal

from disks import MIB, Disk, add_class, expect_nothing_left, snapshot_source
from kit import ROOT, run, say
from node_pod import KUBE_NAMESPACE
from processes import until
from world import World


def kill_controller(world: World) -> None:
    """The kubelet starts it again. Only this test's processes are in its PID namespace."""
    os.kill(int(run("pgrep", "--full", "csi run .*--role=controller")), signal.SIGKILL)


def take_snapshot(world: World, name: str, disk: Disk) -> None:
    world.api.create("VolumeSnapshot", name, spec={"source": {"persistentVolumeClaimName": disk.name}})
    until(f"the snapshot {name}", lambda: world.api.field("VolumeSnapshot", name, "status.readyToUse"))


def journey(world: World) -> None:
    api = world.api
    disk = Disk(world, "first").start()
    old = disk.write()

    say("a disk works while the node's driver and the gateway are dead")
    servers = [one["server_pid"] for one in world.ask("volume", "showmapped")]
    world.plugin.stop()
    world.storage("daemon", "kill", "nbd.0")
    meanwhile = disk.write("b")
    world.plugin.start()
    world.storage("daemon", "start", "nbd.0")
    assert [one["server_pid"] for one in world.ask("volume", "showmapped")] == servers
    disk.expect(old)

    say("a snapshot is restored and a claim is cloned, while the controller is killed")
    take_snapshot(world, "then", disk)
    new = disk.write()
    restored = Disk(world, "restored", "1Gi", dataSource=snapshot_source("then"))
    clone = Disk(world, "clone", dataSource={"kind": "PersistentVolumeClaim", "name": disk.name})
    kill_controller(world)
    restored.start().expect(old)
    restored.expect(meanwhile, "b")
    assert restored.file_system_mebibytes() > 900
    clone.start().expect(new)
    clone.write()
    disk.expect(new)

    say("limits change while the disk is in use")
    api.kubectl("apply", "-f", ROOT / "packaging/kubernetes/attribute-class.yaml")
    api.patch("PersistentVolumeClaim", disk.name, spec={"volumeAttributesClassName": "limited"})
    until("the limits", lambda: disk.claim("status.currentVolumeAttributesClassName") == "limited")
    limits = json.dumps(world.ask("volume", "qos", disk.volume()))
    assert ": 1000" in limits and f": {100 * MIB}" in limits, limits

    # Growing a mounted ext4 takes CAP_SYS_RESOURCE, which a container's root may lack. The step 'grow' has XFS.
    say("ext4 grows between two pods")
    disk.stop()
    disk.grow("1Gi")
    volume = disk.claim("spec.volumeName")
    until("a larger volume", lambda: api.field("PersistentVolume", volume, "spec.capacity.storage") == "1Gi")
    disk.start().expect(new)
    until("a larger claim", lambda: disk.claim("status.capacity.storage") == "1Gi")
    assert disk.file_system_mebibytes() > 900

    say("the source goes before its snapshot and its clones")
    disk.delete()
    api.delete("VolumeSnapshot", "then")
    restored.expect(old)
    clone.expect(meanwhile, "b")
    restored.delete()
    kill_controller(world)
    clone.delete()
    expect_nothing_left(world)


def grow(world: World) -> None:
    add_class(world, "xfs", {"csi.storage.k8s.io/fstype": "xfs"})
    disk = Disk(world, "growing", storage_class="xfs").start()
    digest = disk.write()
    disk.grow("2Gi")
    until("a larger claim", lambda: disk.claim("status.capacity.storage") == "2Gi")
    assert disk.file_system_mebibytes() > 1900
    disk.expect(digest)

    say("a clone of XFS is mounted beside its source")
    clone = Disk(
        world, "twin", "2Gi", storage_class="xfs", dataSource={"kind": "PersistentVolumeClaim", "name": "growing"}
    )
    clone.start().expect(digest)
    disk.delete()
    clone.delete()
    expect_nothing_left(world)


def encrypted(world: World) -> None:
    world.in_namespace("create", "secret", "generic", "storage-passphrase", "--from-literal=passphrase=only a test")
    parameters = {"encrypted": "true"}
    for use in ("provisioner", "node-stage"):
        parameters[f"csi.storage.k8s.io/{use}-secret-name"] = "storage-passphrase"
        parameters[f"csi.storage.k8s.io/{use}-secret-namespace"] = KUBE_NAMESPACE
    add_class(world, "encrypted", parameters)
    disk = Disk(world, "secret", storage_class="encrypted").start()
    digest = disk.write()
    assert world.ask("volume", "info", disk.volume())["encrypted"]
    take_snapshot(world, "sealed", disk)
    restored = Disk(world, "unsealed", storage_class="encrypted", dataSource=snapshot_source("sealed"))
    restored.start().expect(digest)
    for one in (disk, restored):
        one.delete()
    world.api.delete("VolumeSnapshot", "sealed")
    expect_nothing_left(world)


def block(world: World) -> None:
    disk = Disk(world, "raw", "64Mi", volumeMode="Block").start()
    digest = disk.write()
    assert disk.exported_digest() == digest
    disk.grow("128Mi")
    until("a larger claim", lambda: disk.claim("status.capacity.storage") == "128Mi")
    assert int(disk.shell(f"blockdev --getsize64 {disk.device()}")) == 128 * MIB
    disk.stop()
    disk.start().expect(digest)
    disk.delete()
    expect_nothing_left(world)


def group(world: World) -> None:
    api, label = world.api, {"app": "shop"}
    disks = [Disk(world, name, labels=label) for name in ("data", "journal")]
    digests = {disk.name: disk.start().write() for disk in disks}
    api.create("VolumeGroupSnapshot", "shop", spec={"source": {"selector": {"matchLabels": label}}})
    until("the group snapshot", lambda: api.field("VolumeGroupSnapshot", "shop", "status.readyToUse"))
    until(
        "its members", lambda: [one.get("status", {}).get("readyToUse") for one in api.all("VolumeSnapshot")] == [1, 1]
    )
    for disk in disks:
        disk.write()
    for snapshot in api.all("VolumeSnapshot"):
        source = snapshot["spec"]["source"]["persistentVolumeClaimName"]
        disks.append(Disk(world, f"old-{source}", dataSource=snapshot_source(snapshot["metadata"]["name"])))
        disks[-1].start().expect(digests.pop(source))
    assert not digests
    api.delete("VolumeGroupSnapshot", "shop")
    for disk in disks:
        disk.delete()
    expect_nothing_left(world)
