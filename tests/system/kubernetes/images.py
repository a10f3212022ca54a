"""Images in the OCI format: ours is unpacked, and Kubernetes' programs are packed."""

import hashlib
import io
import json
import pathlib
import tarfile
from dataclasses import dataclass
from typing import Any

from kit import run


@dataclass
class Image:
    archive: pathlib.Path
    root: pathlib.Path
    config: dict[str, Any]

    @staticmethod
    def unpack(archive: pathlib.Path, root: pathlib.Path) -> "Image":
        layout = root.with_name(root.name + ".layout")
        for folder in (layout, root):
            folder.mkdir(parents=True)
        run("tar", "-xf", archive, "-C", layout)

        def blob(reference: dict[str, Any]) -> pathlib.Path:
            return layout / "blobs" / reference["digest"].replace(":", "/")

        manifest = json.loads(blob(json.loads((layout / "index.json").read_text())["manifests"][0]).read_text())
        for layer in manifest["layers"]:
            run("tar", "-xf", blob(layer), "-C", root)
        return Image(archive, root, json.loads(blob(manifest["config"]).read_text())["config"])


def pack(archive: pathlib.Path, name: str, program: pathlib.Path, *arguments: str) -> None:
    """Writes an image that has one static program."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as files:
        files.add(program, f"bin/{program.name}")

    with tarfile.open(archive, "w") as image:

        def add(path: str, content: bytes) -> None:
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            image.addfile(entry, io.BytesIO(content))

        def blob(kind: str, content: bytes) -> dict[str, Any]:
            digest = hashlib.sha256(content).hexdigest()
            add(f"blobs/sha256/{digest}", content)
            media = f"application/vnd.oci.image.{kind}"
            return {"mediaType": media, "digest": f"sha256:{digest}", "size": len(content)}

        files_blob = blob("layer.v1.tar", layer.getvalue())
        config = {
            "architecture": "amd64",
            "os": "linux",
            "config": {"Entrypoint": [f"/bin/{program.name}", *arguments], "Env": ["PATH=/bin"]},
            "rootfs": {"type": "layers", "diff_ids": [files_blob["digest"]]},
        }
        config_blob = blob("config.v1+json", json.dumps(config).encode())
        manifest = {"schemaVersion": 2, "config": config_blob, "layers": [files_blob]}
        named = blob("manifest.v1+json", json.dumps(manifest).encode())
        named["annotations"] = {"io.containerd.image.name": name}
        add("index.json", json.dumps({"schemaVersion": 2, "manifests": [named]}).encode())
        add("oci-layout", b'{"imageLayoutVersion":"1.0.0"}')
