"""etcd, an API server with RBAC, the controller manager and the scheduler; and a client of them."""

import json
import pathlib
import secrets
import ssl
import time
import urllib.error
import urllib.request
from typing import Any

from kit import run
from processes import judge, spawn, until
from sandbox import API_ADDRESS

Object = dict[str, Any]

# Where each kind that the test uses is served. The test's own objects are in the namespace 'default'.
PATHS = {
    "Node": "api/v1/nodes",
    "PersistentVolume": "api/v1/persistentvolumes",
    "PersistentVolumeClaim": "api/v1/namespaces/default/persistentvolumeclaims",
    "Pod": "api/v1/namespaces/default/pods",
    "ServiceAccount": "api/v1/namespaces/default/serviceaccounts",
    "StatefulSet": "apis/apps/v1/namespaces/default/statefulsets",
    "Lease": "apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
    "CSINode": "apis/storage.k8s.io/v1/csinodes",
    "StorageClass": "apis/storage.k8s.io/v1/storageclasses",
    "VolumeAttachment": "apis/storage.k8s.io/v1/volumeattachments",
    "VolumeSnapshot": "apis/snapshot.storage.k8s.io/v1/namespaces/default/volumesnapshots",
    "VolumeSnapshotContent": "apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents",
    "VolumeGroupSnapshot": "apis/groupsnapshot.storage.k8s.io/v1/namespaces/default/volumegroupsnapshots",
}


class ControlPlane:
    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.kubeconfig = folder / "kubeconfig"
        self.certificate = folder / "api.crt"
        self._token = secrets.token_hex(16)
        self._start_api_server()
        self._tls = ssl.create_default_context(cafile=self.certificate)
        until("the API server", self._is_ready)
        common = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        self._spawn("kube-scheduler", *common)

        # Binding a claim takes it several requests, so its default of 20 a second would hide the driver's speed.
        self._spawn(
            "kube-controller-manager",
            *common,
            f"--root-ca-file={self.certificate}",
            f"--flex-volume-plugin-dir={folder}/flex",
            "--kube-api-qps=200",
            "--kube-api-burst=400",
        )
        until("the controller manager", lambda: self.get("ServiceAccount", "default"))

    def kubectl(self, *words: object, text: str | None = None, fails: bool = False) -> str:
        own = [f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.folder}/cache"]
        return run(judge("KUBERNETES_BIN", "kubectl"), *own, *words, given=text, fails=fails)

    def call(self, method: str, path: str, body: Object | None = None) -> Object | None:
        """The answer to a request; None if the object is not there."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"https://{API_ADDRESS}/{path}", data, headers, method=method)
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self._tls)
        )
        try:
            with opener.open(request, timeout=120) as answer:
                return json.load(answer) if "json" in answer.headers["Content-Type"] else {}
        except urllib.error.HTTPError as error:
            assert error.code == 404 and method in ("GET", "DELETE"), f"{method} {path}: {error.read().decode()}"
            return None

    def get(self, kind: str, name: str) -> Object | None:
        return self.call("GET", f"{PATHS[kind]}/{name}")

    def field(self, kind: str, name: str, path: str) -> Any:
        """A field such as status.phase; None if it or its object is not there."""
        value = self.get(kind, name)
        for step in path.split("."):
            value = value and value.get(step)
        return value

    def all(self, kind: str) -> list[Object]:
        return (self.call("GET", PATHS[kind]) or {"items": []})["items"]

    def create(self, kind: str, name: str, labels: dict[str, str] | None = None, **fields: Any) -> None:
        version = PATHS[kind].removeprefix("apis/").removeprefix("api/").partition("v1/")[0] + "v1"
        metadata = {"name": name, "labels": labels or {}}
        self.call("POST", PATHS[kind], {"apiVersion": version, "kind": kind, "metadata": metadata, **fields})

    def patch(self, kind: str, name: str, **fields: Any) -> None:
        self.call("PATCH", f"{PATHS[kind]}/{name}", fields)

    def delete(self, kind: str, *names: str) -> None:
        """Deletes objects, and waits until they are gone."""
        for name in names:
            self.call("DELETE", f"{PATHS[kind]}/{name}")
        for name in names:
            until(f"the end of {kind} {name}", lambda name=name: not self.get(kind, name), pause=0.05)

    def refusals(self) -> set[str]:
        """What service accounts have asked for and were not allowed."""
        events = [json.loads(line) for line in (self.folder / "audit").read_text().split("\n")[:-1]]
        return {
            f"{event['user']['username']} {event['verb']} {event['requestURI'].partition('?')[0]}"
            for event in events
            if event.get("annotations", {}).get("authorization.k8s.io/decision") == "forbid"
        }

    def _spawn(self, program: str, *options: str) -> None:
        spawn(self.folder, program, judge("KUBERNETES_BIN", program), *options)

    def _is_ready(self) -> bool:
        try:
            return self.call("GET", "readyz") is not None
        except (OSError, AssertionError):
            time.sleep(0.5)
            return False

    def _start_api_server(self) -> None:
        folder, key = self.folder, self.folder / "api.key"
        names = ["-subj", "/CN=kubernetes", "-addext", f"subjectAltName=IP:{API_ADDRESS}"]
        run(
            "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *names, "-keyout", key, "-out", self.certificate
        )
        (folder / "tokens").write_text(f"{self._token},admin,admin,system:masters\n")
        rules = [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}]
        policy = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": rules}
        (folder / "audit-policy").write_text(json.dumps(policy))
        cluster = {"server": f"https://{API_ADDRESS}", "certificate-authority": str(self.certificate)}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
        self._spawn("etcd", f"--data-dir={folder}/etcd", "--unsafe-no-fsync", "--log-level=warn")
        self._spawn(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--bind-address={API_ADDRESS}",
            f"--advertise-address={API_ADDRESS}",
            "--secure-port=443",
            "--service-cluster-ip-range=10.96.0.0/24",
            f"--tls-cert-file={self.certificate}",
            f"--tls-private-key-file={key}",
            f"--token-auth-file={folder}/tokens",
            "--authorization-mode=RBAC",
            "--allow-privileged",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--kubelet-preferred-address-types=InternalIP",
            f"--audit-policy-file={folder}/audit-policy",
            f"--audit-log-path={folder}/audit",
        )
