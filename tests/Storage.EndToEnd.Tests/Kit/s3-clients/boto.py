"""boto3's main ways, and every checksum that it knows. See 'run'."""

import base64
import hashlib
import io
import os
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

import boto3
from botocore import httpchecksum
from botocore.config import Config
from botocore.exceptions import ClientError

BUCKET, CERTIFICATE = os.environ["BUCKET"], os.environ.get("CERTIFICATE")
BIG, SMALL = Path("in/big").read_bytes(), Path("in/small").read_bytes()
PARTS = [BIG[: 5 << 20], SMALL]
s3 = boto3.client(
    "s3", endpoint_url=os.environ["S3"], verify=CERTIFICATE or None, config=Config(retries={"total_max_attempts": 1})
)
sent: list[Any] = []
s3.meta.events.register("before-send.s3", lambda request, **_: sent.append(request.headers))


def at(key: str) -> dict[str, str]:
    return {"Bucket": BUCKET, "Key": key}


def get(key: str, **options: object) -> bytes:
    return s3.get_object(**at(key), **options)["Body"].read()


def main_ways() -> None:
    s3.create_bucket(Bucket=BUCKET)
    for key, content in (("empty", b""), ("a b+c ü", SMALL)):
        s3.put_object(**at(key), Body=content)
        assert CERTIFICATE or sent[-1]["X-Amz-Content-SHA256"].decode() == hashlib.sha256(content).hexdigest()
        assert get(key) == content
    s3.upload_file("in/big", BUCKET, "big")
    s3.copy(at("big"), BUCKET, "copy")
    s3.copy_object(**at("small"), CopySource=at("a b+c ü"))
    copy = io.BytesIO()
    s3.download_fileobj(BUCKET, "copy", copy)
    assert copy.getvalue() == get("big") == BIG
    assert get("big", Range="bytes=5000000-8999999") == BIG[5_000_000:9_000_000]
    assert get("big", PartNumber=2) == BIG[8 << 20 : 16 << 20]
    assert urllib.request.urlopen(s3.generate_presigned_url("get_object", at("small"))).read() == SMALL
    link = s3.generate_presigned_url("put_object", at("linked"))
    subprocess.run(["curl", "-fsS", "-T", "in/small", link], check=True)
    assert "<Code>BadDigest</Code>" in post(checksum_of("SHA256", BIG))
    assert post(checksum_of("SHA256", SMALL)) == ""
    assert get("linked") == get("posted") == SMALL


def post(checksum: str) -> str:
    """Uploads by a browser's form, and returns the text of the answer."""
    given = {"x-amz-checksum-sha256": checksum}
    form = s3.generate_presigned_post(**at("posted"), Fields=given, Conditions=[given])
    fields = [word for name, value in form["fields"].items() for word in ("--form-string", f"{name}={value}")]
    return subprocess.check_output(["curl", "-sS", *fields, "-F", "file=@in/small", form["url"]], text=True)


def checksum_of(algorithm: str, content: bytes) -> str:
    if algorithm == "MD5":  # boto3 sends this one, but does not compute it
        return base64.b64encode(hashlib.md5(content).digest()).decode()
    return httpchecksum._CHECKSUM_CLS[algorithm.lower()]().handle(content)


def send(operation: Any, algorithm: str, content: bytes, **options: object) -> dict[str, Any]:
    """Uploads with a checksum, which has to travel in a trailer under TLS, and else in a header."""
    field, header = f"Checksum{algorithm}", f"x-amz-checksum-{algorithm.lower()}"
    choice = {field: checksum_of(algorithm, content)} if algorithm == "MD5" else {"ChecksumAlgorithm": algorithm}
    answer = operation(Body=content, **choice, **options)
    if CERTIFICATE and algorithm != "MD5":
        way = (sent[-1]["X-Amz-Trailer"], sent[-1]["X-Amz-Content-SHA256"])
        assert way == (header.encode(), b"STREAMING-UNSIGNED-PAYLOAD-TRAILER"), sent[-1]
    else:
        assert header in sent[-1], sent[-1]
    assert answer[field] == checksum_of(algorithm, content), answer
    return answer


def whole_object(algorithm: str) -> None:
    field, value = f"Checksum{algorithm}", checksum_of(algorithm, SMALL)
    send(s3.put_object, algorithm, SMALL, **at(algorithm))
    answer = s3.get_object(**at(algorithm))
    assert (answer[field], answer["Body"].read()) == (value, SMALL)
    copy = s3.copy_object(**at("copy"), CopySource=at("small"), ChecksumAlgorithm=algorithm)
    assert copy["CopyObjectResult"][field] == value
    try:
        s3.put_object(**at(algorithm), Body=SMALL[1:], **{field: value})
        raise AssertionError(f"a wrong {algorithm} was taken")
    except ClientError as error:
        assert error.response["Error"]["Code"] == "BadDigest", error


def object_in_parts(algorithm: str, kind: str) -> None:
    field, place = f"Checksum{algorithm}", at(f"{algorithm}-{kind}")
    upload = place | {
        "UploadId": s3.create_multipart_upload(**place, ChecksumAlgorithm=algorithm, ChecksumType=kind)["UploadId"]
    }
    parts = []
    for number, content in enumerate(PARTS, 1):
        answer = send(s3.upload_part, algorithm, content, **upload, PartNumber=number)
        parts.append({"PartNumber": number, "ETag": answer["ETag"], field: answer[field]})
    if kind == "FULL_OBJECT":
        value = checksum_of(algorithm, b"".join(PARTS))
    else:
        value = checksum_of(algorithm, b"".join(base64.b64decode(part[field]) for part in parts)) + "-2"
    done = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, ChecksumType=kind, **{field: value})
    answer = s3.get_object(**place)
    assert (done[field], answer[field], answer["ChecksumType"]) == (value, value, kind), (done, answer)
    assert answer["Body"].read() == b"".join(PARTS)
    assert s3.get_object(**place, PartNumber=2)["Body"].read() == PARTS[1]
    assert s3.get_object_attributes(**place, ObjectAttributes=["Checksum"])["Checksum"][field] in (value, value[:-2])


main_ways()

# The list is the SDK's own, so an algorithm that S3 gains shows here.
for name in s3.meta.service_model.shape_for("ChecksumAlgorithm").enum:
    whole_object(name)
    if name.startswith("CRC"):
        object_in_parts(name, "FULL_OBJECT")
    if name != "CRC64NVME":
        object_in_parts(name, "COMPOSITE")

pages = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, PaginationConfig={"PageSize": 3})
others = [{"Key": key} for key in pages.search("Contents[].Key") if key != "big"]
assert len(s3.delete_objects(Bucket=BUCKET, Delete={"Objects": others})["Deleted"]) == len(others)
