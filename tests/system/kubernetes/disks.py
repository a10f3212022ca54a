"""Claims, the pods that use them, and the bytes that those write."""

import hashlib
import json
import pathlib
from typing import Any

from control_plane import Object
from kit import PROGRAM, run
from kubelet import SHELL_IMAGE
from processes import until
from world import DRIVER, World

MIB = 1 << 20
SNAPSHOTS = "snapshot.storage.k8s.io"


def claim_spec(size: str, storage_class: str = "storage", **more: Any) -> Object:
    wanted = {"requests": {"storage": size}}
    return {"storageClassName": storage_class, "accessModes": ["ReadWriteOnce"], "resources": wanted, **more}


def add_class(world: World, name: str, parameters: dict[str, str]) -> None:
    if not world.api.get("StorageClass", name):
        world.api.create("StorageClass", name, provisioner=DRIVER, allowVolumeExpansion=True, parameters=parameters)


def snapshot_source(name: str) -> Object:
    return {"apiGroup": SNAPSHOTS, "kind": "VolumeSnapshot", "name": name}


def maps() -> list[Object]:
    return json.loads(run(PROGRAM, "volume", "showmapped", "--json"))


def expect_nothing_left(world: World) -> None:
    until("the end of all persistent volumes", lambda: not world.api.all("PersistentVolume"), seconds=600, pause=1)
    until("the end of all snapshots", lambda: not world.api.all("VolumeSnapshotContent"))
    assert not world.api.all("VolumeAttachment")
    assert not (left := maps()), left
    assert not (left := [one for one in world.ask("volume", "ls") if one["name"] != "demo"]), left
    until("an empty trash", lambda: not world.ask("volume", "trash", "ls"), pause=2)
    assert not (left := world.ask("volume", "group", "ls")), left
    mounts = run("findmnt", "--raw", "--noheadings", "--output=TARGET")
    assert f"{world.sandbox.kubelet_folder}/" not in mounts, mounts


class Disk:
    """A claim, and at times a pod of the same name that has it at /data, or as a device."""

    def __init__(self, world: World, name: str, size: str = "512Mi", labels: Object | None = None, **more: Any) -> None:
        self.world, self.api, self.name = world, world.api, name
        self.pod = name
        self.is_block = more.get("volumeMode") == "Block"
        self.api.create("PersistentVolumeClaim", name, labels, spec=claim_spec(size, **more))

    def claim(self, path: str) -> Any:
        return self.api.field("PersistentVolumeClaim", self.name, path)

    def uuid(self) -> str:
        volume = until(f"a volume for {self.name}", lambda: self.claim("spec.volumeName"))
        return self.api.field("PersistentVolume", volume, "spec.csi.volumeHandle")

    def volume(self) -> str:
        """The volume's name in the cluster."""
        uuid = self.uuid()
        return next(one["name"] for one in self.world.ask("volume", "ls") if one["uuid"] == uuid)

    def attachment(self) -> Object | None:
        volume = self.claim("spec.volumeName")
        attachments = self.api.all("VolumeAttachment")
        return next((one for one in attachments if one["spec"]["source"]["persistentVolumeName"] == volume), None)

    def device(self) -> str:
        # In a user namespace, runc takes a device from the host's path of the same name.
        return f"/dev/disk/by-id/storage-{self.uuid()}"

    def pod_spec(self) -> Object:
        use: Object = {"volumeMounts": [{"name": "disk", "mountPath": "/data"}]}
        if self.is_block:
            use = {"volumeDevices": [{"name": "disk", "devicePath": self.device()}]}
        return {
            "hostNetwork": True,
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 1,
            "securityContext": {} if self.is_block else {"runAsUser": 1000, "fsGroup": 1000},
            "containers": [{"name": "shell", "image": SHELL_IMAGE, **use}],
            "volumes": [{"name": "disk", "persistentVolumeClaim": {"claimName": self.name}}],
        }

    def start(self) -> "Disk":
        self.api.create("Pod", self.pod, spec=self.pod_spec())
        until(f"the pod {self.name}", lambda: self.api.field("Pod", self.pod, "status.phase") == "Running")
        return self

    def stop(self) -> None:
        self.api.delete("Pod", self.pod)
        until(f"the detachment of {self.name}", lambda: not self.attachment())

    def delete(self) -> None:
        self.api.delete("Pod", self.pod)
        self.api.delete("PersistentVolumeClaim", self.name)

    def shell(self, line: str, fails: bool = False) -> str:
        return self.api.kubectl("exec", self.pod, "--", "/bin/busybox", "sh", "-ec", line, fails=fails)

    def write(self, file: str = "a", mebibytes: int = 8) -> str:
        """Writes random bytes durably, and returns their SHA-256 as it was before they reached the disk."""
        take = f"dd if=/dev/urandom of=/dev/shm/new bs=1M count={mebibytes} iflag=fullblock"
        put = f"dd if=/dev/shm/new of={self._path(file)} bs=1M conv=fsync"
        return self.shell(f"{take}; {put}; sha256sum /dev/shm/new").split()[0]

    def expect(self, digest: str, file: str = "a", mebibytes: int = 8) -> None:
        """Reads past the page cache."""
        found = self.shell(f"dd if={self._path(file)} bs=1M count={mebibytes} iflag=direct | sha256sum").split()[0]
        assert found == digest, f"{self.name} has other bytes in {self._path(file)}"

    def exported_digest(self, mebibytes: int = 8) -> str:
        """The SHA-256 of the volume's first bytes, as the cluster has them."""
        copy = pathlib.Path(self.world.folder, "exported")
        self.world.storage("volume", "export", self.volume(), copy)
        digest = hashlib.sha256(copy.read_bytes()[: mebibytes * MIB]).hexdigest()
        copy.unlink()
        return digest

    def file_system_mebibytes(self) -> int:
        return int(self.shell("df -Pm /data").splitlines()[1].split()[1])

    def grow(self, size: str) -> None:
        self.api.patch("PersistentVolumeClaim", self.name, spec={"resources": {"requests": {"storage": size}}})

    def _path(self, file: str) -> str:
        return self.device() if self.is_block else f"/data/{file}"
