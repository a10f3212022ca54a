"""The chart, the manifests, and the identity's way into the pods."""

import base64
import filecmp
import json
import shutil
import ssl
import subprocess

import yaml
from disks import Disk, expect_nothing_left
from kit import ROOT, run, say
from node_pod import KUBE_NAMESPACE
from processes import judge, until
from world import DRIVER, World

CHART = ROOT / "packaging/helm"


def helm(verb: str, *options: object, name: str = "storage-csi", fails: bool = False) -> str:
    release = [name] if verb == "template" else []
    return run(judge("KUBERNETES_BIN", "helm"), verb, *release, CHART, "--kube-version=1.34.0", *options, fails=fails)


def objects(text: str) -> dict[tuple[str, str], object]:
    return {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(text) if one}


def chart(world: World) -> None:
    helm("lint", "--strict")
    assert "kubeletDirectory" in helm("template", "--set=kubeletDirectory=/srv", fails=True)
    assert "topology" in helm("template", "--set=capacity.enabled=true", fails=True)
    assert "after" in helm("template", "--set=failover.after=5s", fails=True)
    rendered = world.folder / "rendered"
    rendered.mkdir()
    run("env", f"PATH={judge('KUBERNETES_BIN', '.')}:/usr/bin:/bin", ROOT / "packaging/render-manifests", rendered)
    both = filecmp.dircmp(rendered, ROOT / "packaging/kubernetes")
    assert both.same_files == both.left_list == both.right_list, "run packaging/render-manifests"

    say("'csi setup' prints what the chart makes of the same values")
    world.storage("volume", "namespace", "create", "shop")
    tenant = ["--name=shop", "--namespace=shop", "--kube-namespace=disks"]
    own = ["--image=example.org/storage:2", "--kubelet-dir=/srv/kubelet", "--snapshot-classes", "--group-snapshots"]
    printed = world.ask("csi", "setup", *tenant, *own)
    secret = world.storage("csi", "setup", *tenant, "--secret-only")
    values = {"image": "example.org/storage:2", "kubeletDir": "/srv/kubelet", "volumeNamespace": "shop"}
    values |= {"snapshots": {"classes": True, "groups": True}, "secret": {"revision": printed["revision"]}}
    file = world.folder / "values.json"
    file.write_text(json.dumps(values))
    assert objects(printed["manifests"]) == objects(secret + helm("template", "--namespace=disks", "--values", file))

    say("a repeated 'csi setup' replaces neither the key nor the rights")
    assert world.storage("csi", "setup", *tenant, "--secret-only") == secret
    assert "auth caps shop" in world.storage("csi", "setup", "--name=shop", "--secret-only", fails=True)
    elsewhere = [*tenant, "--secret-only", "--out", world.folder / "elsewhere"]
    assert "auth rotate shop" in world.storage("csi", "setup", *elsewhere, fails=True)
    world.storage("auth", "rotate", "shop", "--out", world.folder / "elsewhere")
    assert world.storage("csi", "setup", *elsewhere) != secret
    assert [one["allow"] for one in world.ask("auth", "ls")["identities"] if one["name"] == "shop"] == [
        ["volumes rw pool=volumes namespace=shop"]
    ]

    say("the API server takes the chart with every option, and with none")
    world.api.kubectl("apply", "-f", "-", text=secret)
    values |= {
        "topology": {"topology.storage.cluster/site": "north"},
        "capacity": {"enabled": True},
        "passphraseSecrets": [{"namespace": "default"}, {"name": "one"}],
        "imagePullSecrets": [{"name": "registry"}],
        "storageClasses": {"fast": {"default": True, "mountOptions": ["discard"], "parameters": {"tier": "fast"}}},
        "attributeClasses": {"slow": {"iopsLimit": "10"}},
        "snapshots": {"classes": True, "metadata": {"enabled": True, "tlsSecret": "tls", "caCert": "PEM"}},
    }
    least = {"snapshots": {"enabled": False}, "failover": {"after": ""}, "passphraseSecrets": []}
    for chosen in (values, least | {"controller": {"metrics": {"address": "[::]"}}}):
        # Other names than those of the installed driver, whose classes cannot be changed.
        file.write_text(json.dumps(chosen | {"driverName": "other.storage.cluster"}))
        options = ["--namespace=disks", "--values", file, "--set=storageClasses.storage=null"]
        made = objects(helm("template", *options, name="other"))
        made.pop(("SnapshotMetadataService", "other.storage.cluster"), None)  # its CRD is another project's
        text = yaml.safe_dump_all(made.values())
        world.api.kubectl(
            "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "-", text=text
        )
    world.storage("auth", "rm", "shop")
    world.storage("volume", "namespace", "rm", "shop")


def has_ended(world: World) -> bool:
    """Whether the certificate in the Secret is no longer valid."""
    pem = base64.b64decode(world.in_namespace("get", "secret/storage-csi", "-o", r"jsonpath={.data.identity\.pem}"))
    assert pem.startswith(ssl.PEM_HEADER.encode())
    return subprocess.run(["openssl", "x509", "-checkend", "0"], input=pem, capture_output=True).returncode == 1


def restart_driver(world: World) -> None:
    world.plugin.stop()
    world.in_namespace("delete", "pods", "--selector=app.kubernetes.io/component=controller")
    world.plugin.start()
    world.await_controller()


def identity(world: World) -> None:
    say("a node that has restarted, and a new controller, begin with a certificate that has ended")
    until("the end of the Secret's certificate", lambda: has_ended(world), pause=2)
    world.plugin.stop()
    world.mapper.stop()
    shutil.rmtree(f"/run/storage-csi/{DRIVER}")
    world.mapper.start()
    restart_driver(world)
    disk = Disk(world, "late").start()
    digest = disk.write()

    say("the key is replaced under a mounted disk")
    world.storage("auth", "rotate", "kubernetes", "--out", world.folder / "cluster/clients/kubernetes")
    world.api.kubectl("apply", "-f", "-", text=world.setup("--secret-only", "--kube-namespace", KUBE_NAMESPACE))
    restart_driver(world)
    world.storage("auth", "rotate", "kubernetes", "--finish")
    later = disk.write("b")
    disk.expect(digest)
    disk.stop()
    disk.start().expect(later, "b")
    disk.delete()
    expect_nothing_left(world)
