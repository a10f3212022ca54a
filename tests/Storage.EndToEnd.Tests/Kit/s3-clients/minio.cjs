// The main ways of MinIO's SDK for JavaScript. See 'run'.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { buffer } = require("node:stream/consumers");
const minio = require("minio");

const bucket = process.env.BUCKET;
const address = new URL(process.env.S3);
const [big, small] = [fs.readFileSync("in/big"), fs.readFileSync("in/small")];
const client = new minio.Client({
    endPoint: address.hostname,
    port: Number(address.port),
    useSSL: address.protocol === "https:",
    accessKey: process.env.AWS_ACCESS_KEY_ID,
    secretKey: process.env.AWS_SECRET_ACCESS_KEY,
    partSize: 5 << 20, // by default, only objects of over 64 MiB have parts
});

async function expectObject(key, wanted) {
    assert.ok(wanted.equals(await buffer(await client.getObject(bucket, key))), `${key} differs`);
}

async function main() {
    await client.makeBucket(bucket);
    for (const [key, content] of [["empty", Buffer.alloc(0)], ["a b+c ü", small]]) {
        await client.putObject(bucket, key, content);
        await expectObject(key, content);
    }

    await client.fPutObject(bucket, "big", "in/big");
    await client.copyObject(bucket, "copy", `/${bucket}/big`);
    await client.fGetObject(bucket, "copy", "copy");
    assert.ok(big.equals(fs.readFileSync("copy")));
    const range = await buffer(await client.getPartialObject(bucket, "big", 5000000, 4000000));
    assert.ok(range.equals(big.subarray(5000000, 9000000)));

    const sources = ["big", "copy"].map((key) => new minio.CopySourceOptions({ Bucket: bucket, Object: key }));
    await client.composeObject(new minio.CopyDestinationOptions({ Bucket: bucket, Object: "joined" }), sources);
    await expectObject("joined", Buffer.concat([big, big]));

    const link = await client.presignedPutObject(bucket, "linked");
    assert.equal((await fetch(link, { method: "PUT", body: small })).status, 200);
    assert.ok(small.equals(await (await fetch(await client.presignedGetObject(bucket, "linked"))).bytes()));

    const namesOf = async (listing) => (await listing.toArray()).map((entry) => entry.name);
    const keys = ["a b+c ü", "big", "copy", "empty", "joined", "linked"];
    assert.deepEqual(await namesOf(client.listObjects(bucket, "", true)), keys);
    assert.deepEqual(await namesOf(client.listObjectsV2(bucket, "", true)), keys);
    await client.removeObjects(bucket, keys.filter((key) => key !== "big"));
}

main();
