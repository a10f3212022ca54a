using System.Security.Cryptography;
using System.Text;
using Storage.Fuzz.Tests.Kit;

namespace Storage.Fuzz.Tests.Input;

/// <summary>The ways in which an object's bytes come to S3: plain, in signed chunks, in chunks with a trailer, and in a
/// browser's form.</summary>
internal sealed class S3Bodies(Extremes random, S3Account account)
{
    /// <summary>Gives a request some content, and signs it.</summary>
    public HttpCall Upload(HttpCall call)
    {
        byte[] content = Content();
        string checksum = random.Mostly(Convert.ToBase64String(SHA256.HashData(content)), 10);
        S3Signer signer = account.Signer();
        if (random.OneIn(2))
        {
            call.Body = content;
            call = random.OneIn(2) ? call.With("x-amz-checksum-sha256", checksum) : call;
            return signer.Sign(call, random.OneIn(2) ? "UNSIGNED-PAYLOAD" : null);
        }

        bool isSigned = random.OneIn(2);
        call.With("content-encoding", "aws-chunked")
            .With("x-amz-decoded-content-length", random.Mostly($"{content.Length}"));
        call = isSigned ? call : call.With("x-amz-trailer", random.Mostly("x-amz-checksum-sha256", 10));
        signer.Sign(call, isSigned ? $"STREAMING-{S3Signer.Algorithm}-PAYLOAD" : "STREAMING-UNSIGNED-PAYLOAD-TRAILER");
        byte[][] chunks = [.. content.Chunk(1 + random.Length(1 << 16)), []];
        int spoiled = random.OneIn(4) ? random.Next(chunks.Length) : -1;
        using var body = new MemoryStream();
        foreach ((int index, byte[] chunk) in chunks.Index())
        {
            string length = index == spoiled ? random.Pick($"{random.Number():x}", random.Text()) : $"{chunk.Length:x}";
            string signature = isSigned ? $";chunk-signature={signer.SignChunk(chunk)}" : "";
            string trailer = chunk.Length == 0 && !isSigned ? $"x-amz-checksum-sha256:{checksum}\r\n" : "";
            body.Write([.. Utf8($"{length}{signature}\r\n"), .. chunk, .. Utf8($"{trailer}\r\n")]);
        }

        call.Body = body.ToArray();
        return call;
    }

    /// <summary>An upload by a form with a signed policy.</summary>
    public HttpCall Form(string bucket, string key)
    {
        S3Signer signer = account.Signer();
        string policy = Convert.ToBase64String(
            Utf8(
                new Documents(random).Spoil(
                    $$"""
                    {"expiration":"2100-01-01T00:00:00Z",
                    "conditions":[{"bucket":"{{bucket}}"},["starts-with","$key",""],
                    ["content-length-range",0,1000000],["starts-with","$success_action_status",""],
                    ["starts-with","$x-amz-meta-a",""],["starts-with","$content-type",""],
                    {"x-amz-algorithm":"{{S3Signer.Algorithm}}"},{"x-amz-credential":"{{signer.Credential}}"},
                    ["eq","$x-amz-date","{{signer.Time}}"]]}
                    """
                )
            )
        );
        (string Name, string Value)[] fields =
        [
            ("key", random.OneIn(4) ? key + "${filename}" : key),
            ("success_action_status", random.Mostly("201")),
            ("x-amz-meta-a", random.Mostly("a")),
            ("content-type", random.Mostly("a")),
            ("x-amz-algorithm", S3Signer.Algorithm),
            ("x-amz-credential", random.Mostly(signer.Credential, 20)),
            ("x-amz-date", random.Mostly(signer.Time, 20)),
            ("policy", random.Mostly(policy, 20)),
            ("x-amz-signature", signer.SignText(policy)),
            .. Enumerable
                .Range(0, random.OneIn(10) ? random.Length(5000) : 0)
                .Select(i => (random.Mostly($"x-ignore-{i}", 50), "")),
        ];
        const string Part = "--edge\r\nContent-Disposition: form-data; name=";
        byte[] body =
        [
            .. Utf8(string.Concat(fields.Select(field => $"{Part}\"{field.Name}\"\r\n\r\n{field.Value}\r\n"))),
            .. Utf8($"{Part}\"file\"; filename=\"{random.Mostly("a")}\"\r\n\r\n"),
            .. Content(),
            .. "\r\n--edge--\r\n"u8,
        ];
        return new HttpCall(account.Port, "POST", $"/{bucket}")
        {
            Body = random.OneIn(10) ? random.Damage(body) : body,
        }.With("content-type", $"multipart/form-data; boundary={random.Mostly("edge", 20)}");
    }

    private static byte[] Utf8(string text) => Encoding.UTF8.GetBytes(text);

    // Small, because what sessions store adds up.
    private byte[] Content() => random.Bytes(random.Length(random.OneIn(100) ? 1 << 20 : 20_000));
}
