using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using System.Text;
using System.Xml.Linq;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Buckets;

/// <summary>Makes S3 requests, enters them in the model, and holds their answers against it.</summary>
[SuppressMessage("Security", "CA5351", Justification = "Entity tags are MD5.")]
internal sealed class BucketClient(GatewayLink link, BucketModel model, Coverage coverage)
{
    private const string Hold = "x-amz-object-lock-legal-hold:ON";

    public Task PutAsync(KeyModel key, byte[] content, bool isHeld) =>
        WriteAsync(
            key,
            new KeyWrite(model.Now(), DigestOf(content)) { ETag = DigestOf(content), IsHeld = isHeld },
            () => link.SendAsync("PUT", key.Path, content, isHeld ? Hold : null)
        );

    public Task DeleteAsync(KeyModel key) =>
        WriteAsync(key, new KeyWrite(model.Now(), null), () => link.SendAsync("DELETE", key.Path));

    /// <summary>Uploads in parts: one that is replaced, one that is left out, and the content.</summary>
    public async Task UploadAsync(KeyModel key, byte[] content, bool aborts)
    {
        S3Answer begun = Judge(key, await link.SendAsync("POST", key.Path + "?uploads"));
        if (!begun.IsOk)
        {
            return;
        }

        string upload = "uploadId=" + begun.All("UploadId").Single().Value;
        foreach ((int number, byte[] part) in ((int, byte[])[])[(1, [1]), (2, [2]), (1, content)])
        {
            if (!Judge(key, await link.SendAsync("PUT", $"{key.Path}?partNumber={number}&{upload}", part)).IsOk)
            {
                return;
            }
        }

        if (aborts)
        {
            Judge(key, await link.SendAsync("DELETE", $"{key.Path}?{upload}"));
            return;
        }

        var parts = new XElement(
            "CompleteMultipartUpload",
            new XElement("Part", new XElement("PartNumber", 1), new XElement("ETag", DigestOf(content)))
        );
        await WriteAsync(
            key,
            new KeyWrite(model.Now(), DigestOf(content)) { ETag = DigestOf(MD5.HashData(content)) + "-1" },
            () => link.SendAsync("POST", $"{key.Path}?{upload}", Encoding.UTF8.GetBytes(parts.ToString()))
        );
        coverage.Count("s3.uploaded");
    }

    public async Task RemoveVersionAsync(KeyModel key, KeyWrite write)
    {
        write.RemovalBegun = write.IsHeld ? long.MaxValue : Math.Min(write.RemovalBegun, model.Now());
        S3Answer answer = (await link.SendAsync("DELETE", $"{key.Path}?versionId={write.Version}")).Expect(403);
        key.Expect(answer.IsUnknown || answer.IsOk != write.IsHeld, $"answers {answer.Status} to removing {write}");
        write.RemovalEnded = answer.IsOk ? Math.Min(write.RemovalEnded, model.Now()) : write.RemovalEnded;
        coverage.Count(write.IsHeld ? "s3.version_held" : "s3.version_removed");
    }

    public async Task GetAsync(KeyModel key)
    {
        long from = model.Now();
        S3Answer answer = await link.SendAsync("GET", key.Path);

        // The collector does not wait for ever for who reads what was replaced.
        bool wasOvertaken =
            answer.Status == 500
            && key.Writes.Exists(write =>
                write.Ended > from || (write.RemovalBegun < long.MaxValue && write.RemovalEnded > from)
            );
        if (!wasOvertaken && !answer.Expect(404).IsUnknown)
        {
            key.SeeObject(answer.IsOk ? DigestOf(answer.Body) : null, from, model.Now());
        }
    }

    public async Task GetVersionAsync(KeyModel key, KeyWrite write)
    {
        long from = model.Now();
        S3Answer answer = await link.SendAsync("GET", $"{key.Path}?versionId={write.Version}");
        bool isRight = answer.IsOk
            ? DigestOf(answer.Body) == write.Digest && write.RemovalEnded > from
            : answer.IsUnknown || write.RemovalBegun < long.MaxValue || write.Digest is null;
        key.Expect(isRight, $"answers {answer.Status} for {write}");
    }

    public async Task ListAsync(string bucket)
    {
        long from = model.Now();
        S3Answer answer = (await link.SendAsync("GET", $"/{bucket}/")).Expect(404);
        if (!answer.IsUnknown)
        {
            Dictionary<string, string?> listed = answer
                .All("Contents")
                .ToDictionary(one => S3Answer.TextOf(one, "Key")!, one => S3Answer.TextOf(one, "ETag"));
            Array.ForEach(model.KeysOf(bucket), key =>
                key.SeeObject(listed.GetValueOrDefault(key.Name), from, model.Now())
            );
        }
    }

    public async Task ListVersionsAsync()
    {
        long from = model.Now();
        S3Answer answer = (await link.SendAsync("GET", $"/{BucketModel.Versioned}/?versions")).Expect();
        if (answer.IsOk && answer.All("IsTruncated").Single().Value == "false")
        {
            ILookup<string?, (string, string?)> listed = answer
                .All("Version", "DeleteMarker")
                .ToLookup(
                    one => S3Answer.TextOf(one, "Key"),
                    one => (S3Answer.TextOf(one, "VersionId")!, S3Answer.TextOf(one, "ETag"))
                );
            Array.ForEach(model.KeysOf(BucketModel.Versioned), key =>
                key.SeeVersions([.. listed[key.Name]], from, model.Now())
            );
        }
    }

    /// <summary>Tries to remove the brief bucket, which tells that it was empty, and makes it again.</summary>
    public async Task RenewBucketAsync()
    {
        long from = model.Now();
        if ((await link.SendAsync("DELETE", $"/{BucketModel.Brief}/")).Expect(404, 409).IsOk)
        {
            Array.ForEach(model.KeysOf(BucketModel.Brief), key => key.SeeObject(null, from, model.Now()));
            coverage.Count("s3.bucket_removed");
        }

        (await link.SendAsync("PUT", $"/{BucketModel.Brief}/")).Expect(409);
    }

    private async Task WriteAsync(KeyModel key, KeyWrite write, Func<Task<S3Answer>> send)
    {
        key.Writes.Add(write);
        S3Answer answer = Judge(key, await send());
        if (answer.IsOk)
        {
            write.Ended = Math.Min(write.Ended, model.Now());
            key.Expect((write.Version ??= answer.Version) == answer.Version, $"has made two versions of {write}");
        }
        else if (!answer.IsUnknown && write.Ended == long.MaxValue)
        {
            key.Writes.Remove(write);
        }

        coverage.Count(
            answer.IsOk ? "s3.written"
            : answer.IsUnknown ? "s3.unanswered"
            : "s3.refused"
        );
    }

    private static S3Answer Judge(KeyModel key, S3Answer answer) =>
        answer.Expect(key.Bucket == BucketModel.Brief ? [404] : []);

    private static string DigestOf(byte[] content) => Convert.ToHexStringLower(MD5.HashData(content));
}
