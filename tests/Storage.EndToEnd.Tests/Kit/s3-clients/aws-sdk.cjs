// The main ways of AWS's SDK for JavaScript. See 'run'.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const sdk = require("@aws-sdk/client-s3");
const { Upload } = require("@aws-sdk/lib-storage");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

const Bucket = process.env.BUCKET;
const [big, small] = [fs.readFileSync("in/big"), fs.readFileSync("in/small")];
const client = new sdk.S3Client({ endpoint: process.env.S3, region: "us-east-1", maxAttempts: 1 });
const s3 = (name, input) => client.send(new sdk[`${name}Command`]({ Bucket, ...input }));
let sent;
client.middlewareStack.add((next) => (call) => ((sent = call.request.headers), next(call)), { step: "deserialize" });

async function expectObject(Key, wanted, options) {
    const answer = await s3("GetObject", { Key, ...options });
    assert.ok(wanted.equals(await answer.Body.transformToByteArray()), `${Key} differs`);
    return answer;
}

async function main() {
    await s3("CreateBucket");
    for (const [Key, Body] of [["empty", Buffer.alloc(0)], ["a b+c ü", small]]) {
        await s3("PutObject", { Key, Body });
        await expectObject(Key, Body);
    }

    // A stream has its checksum in an unsigned trailer, also without TLS.
    for (const ChecksumAlgorithm of [undefined, "CRC32C", "CRC64NVME", "SHA1", "SHA256"]) {
        const algorithm = ChecksumAlgorithm ?? "CRC32";
        await s3("PutObject", { Key: "small", Body: fs.createReadStream("in/small"), ChecksumAlgorithm });
        assert.equal(sent["x-amz-content-sha256"], "STREAMING-UNSIGNED-PAYLOAD-TRAILER");
        assert.equal(sent["x-amz-trailer"], `x-amz-checksum-${algorithm.toLowerCase()}`);
        assert.ok((await expectObject("small", small))[`Checksum${algorithm}`]);
    }

    await new Upload({ client, params: { Bucket, Key: "big", Body: fs.createReadStream("in/big") } }).done();
    await expectObject("big", big);
    await s3("CopyObject", { Key: "copy", CopySource: `${Bucket}/big` });
    await expectObject("copy", big);
    await expectObject("big", big.subarray(5000000, 9000000), { Range: "bytes=5000000-8999999" });

    const link = (name) => getSignedUrl(client, new sdk[`${name}Command`]({ Bucket, Key: "linked" }));
    assert.equal((await fetch(await link("PutObject"), { method: "PUT", body: small })).status, 200);
    assert.ok(small.equals(await (await fetch(await link("GetObject"))).bytes()));

    const keys = [];
    for await (const page of sdk.paginateListObjectsV2({ client, pageSize: 2 }, { Bucket })) {
        keys.push(...page.Contents.map((entry) => entry.Key));
    }
    assert.deepEqual(keys, ["a b+c ü", "big", "copy", "empty", "linked", "small"]);
    await s3("DeleteObjects", { Delete: { Objects: keys.filter((Key) => Key !== "big").map((Key) => ({ Key })) } });
}

main();
