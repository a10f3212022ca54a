using System.Globalization;
using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Net.Http.Headers;
using Storage.Cluster;
using Storage.S3.Protocol;

namespace Storage.S3.Authentication;

/// <summary>
/// An upload by a browser's form ("Browser-based uploads using POST" of the S3 API reference). The fields before the
/// file say what a PUT says in its address and headers; fields after it count for nothing.
/// </summary>
internal sealed class PostForm
{
    /// <summary>The token beside temporary credentials.</summary>
    internal const string TokenField = "x-amz-security-token";

    private const int MostFields = 100;
    private const int LargestFields = 256 << 10;
    private const string FileName = "${filename}";

    private PostForm(Dictionary<string, string> fields, Stream file)
    {
        Fields = fields;
        File = file;
    }

    /// <summary>Values by names in lower case.</summary>
    internal Dictionary<string, string> Fields { get; }

    /// <summary>The file's content, as it arrives.</summary>
    internal Stream File { get; }

    internal static bool Is(HttpRequest request) =>
        HttpMethods.IsPost(request.Method)
        && request.ContentType?.StartsWith("multipart/form-data", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>Reads a form up to its file.</summary>
    /// <exception cref="S3Exception">It is malformed, or has no key or file.</exception>
    internal static async ValueTask<PostForm> ReadAsync(HttpRequest request, CancellationToken cancellation)
    {
        string boundary = MediaTypeHeaderValue.TryParse(request.ContentType, out MediaTypeHeaderValue? type)
            ? HeaderUtilities.RemoveQuotes(type.Boundary).ToString()
            : "";
        if (boundary.Length is 0 or > 200)
        {
            throw Malformed();
        }

        var fields = new Dictionary<string, string>(StringComparer.Ordinal);
        var reader = new MultipartReader(boundary, request.Body) { BodyLengthLimit = null };
        long size = 0;
        try
        {
            while (await reader.ReadNextSectionAsync(cancellation) is { } section)
            {
                if (
                    !ContentDispositionHeaderValue.TryParse(
                        section.ContentDisposition,
                        out ContentDispositionHeaderValue? disposition
                    )
                )
                {
                    throw Malformed();
                }

                string name = HeaderUtilities.RemoveQuotes(disposition.Name).ToString().ToLowerInvariant();
                if (name == "file")
                {
                    return Complete(fields, disposition, section);
                }

                string value = await ReadTextAsync(section.Body, cancellation);
                size += name.Length + value.Length;
                if (fields.Count >= MostFields || size > LargestFields)
                {
                    throw new S3Exception(S3Error.MaxPostPreDataLengthExceeded);
                }

                fields[name] = value;
            }
        }
        catch (Exception error) when (error is InvalidDataException or IOException)
        {
            throw Malformed();
        }

        throw new S3Exception(S3Error.InvalidArgument, "POST requires exactly one file upload per request.");
    }

    private static PostForm Complete(
        Dictionary<string, string> fields,
        ContentDispositionHeaderValue disposition,
        MultipartSection section
    )
    {
        if (!fields.TryGetValue("key", out string? key) || key.Length == 0)
        {
            throw new S3Exception(
                S3Error.InvalidArgument,
                "Bucket POST must contain a field named 'key'. If it is specified, please check the order of the "
                    + "fields."
            );
        }

        string fileName = HeaderUtilities.RemoveQuotes(disposition.FileName).ToString();
        fields["key"] = key.Replace(
            FileName,
            fileName[(fileName.LastIndexOfAny(['/', '\\']) + 1)..],
            StringComparison.Ordinal
        );
        return new PostForm(fields, section.Body);
    }

    private static async ValueTask<string> ReadTextAsync(Stream body, CancellationToken cancellation)
    {
        using var text = new MemoryStream();
        var buffer = new byte[4096];
        int count;
        while ((count = await body.ReadAsync(buffer, cancellation)) > 0)
        {
            text.Write(buffer, 0, count);
            if (text.Length > LargestFields)
            {
                throw new S3Exception(S3Error.MaxPostPreDataLengthExceeded);
            }
        }

        return Encoding.UTF8.GetString(text.GetBuffer(), 0, (int)text.Length);
    }

    /// <summary>The refusal of a body that is no form.</summary>
    internal static S3Exception Malformed() =>
        new(S3Error.MalformedPostRequest, "The body of your POST request is not well-formed multipart/form-data.");
}

/// <summary>Checks who signed a form, by Signature Version 4 or 2.</summary>
/// <param name="region">The region that credentials name.</param>
/// <param name="time">The clock.</param>
/// <param name="findSecret">Finds an access key's secret, or null.</param>
internal sealed class PostSignature(
    GatewayRegion region,
    TimeProvider time,
    Func<string, string, CancellationToken, ValueTask<string?>> findSecret
)
{
    /// <summary>Checks a form's signature and its policy.</summary>
    /// <param name="form">The form.</param>
    /// <param name="bucket">The bucket that it is sent to.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The access key, null if the form is not signed; and how long the file may be.</returns>
    /// <exception cref="S3Exception">It is wrongly signed, too old, or not what was signed.</exception>
    internal async ValueTask<(string? AccessKey, (long Least, long Most) Length)> CheckAsync(
        PostForm form,
        string bucket,
        CancellationToken cancellation
    )
    {
        Dictionary<string, string> fields = form.Fields;
        bool isNew = IsNew(fields);
        if (!isNew && !fields.ContainsKey("signature") && !fields.ContainsKey("awsaccesskeyid"))
        {
            return fields.ContainsKey("policy")
                ? throw new S3Exception(S3Error.InvalidArgument, "A form with a policy has to be signed.")
                : (null, (0, long.MaxValue));
        }

        string policy = Need(fields, "policy");
        string accessKey = isNew
            ? await CheckNewAsync(fields, policy, cancellation)
            : await CheckOldAsync(fields, policy, cancellation);
        var json = new byte[policy.Length];
        if (!Convert.TryFromBase64String(policy, json, out int length))
        {
            throw new S3Exception(S3Error.InvalidPolicyDocument, "The form's policy is not in base64.");
        }

        PostPolicy read = PostPolicy.Parse(json.AsMemory(0, length));
        if (read.Expires < time.GetCheckedWallTime())
        {
            throw new S3Exception(S3Error.AccessDenied, "Invalid according to Policy: Policy expired.");
        }

        read.Check(new Dictionary<string, string>(fields) { ["bucket"] = bucket });
        return (accessKey, read.Length);
    }

    /// <summary>What conditions of policies may ask about the signature of a form that was checked; empty values where
    /// it does not say.</summary>
    internal Dictionary<string, string> FactsOf(PostForm form)
    {
        bool isSigned = form.Fields.ContainsKey("policy");
        bool isNew = isSigned && IsNew(form.Fields);
        string age =
            isNew
            && DateTimeOffset.TryParseExact(
                form.Fields["x-amz-date"],
                SignatureV4.TimeFormat,
                CultureInfo.InvariantCulture,
                DateTimeStyles.AssumeUniversal,
                out DateTimeOffset signed
            )
                ? ((long)(time.GetCheckedWallTime() - signed).TotalMilliseconds).ToString(CultureInfo.InvariantCulture)
            : isSigned && !isNew ? SignatureV2.Age
            : "";
        return new Dictionary<string, string>
        {
            ["s3:authtype"] = isSigned ? "POST" : "",
            ["s3:signatureversion"] =
                isNew ? "AWS4-HMAC-SHA256"
                : isSigned ? "AWS"
                : "",
            ["s3:signatureage"] = age,
        };
    }

    private static bool IsNew(Dictionary<string, string> fields) =>
        fields.ContainsKey("x-amz-signature") || fields.ContainsKey("x-amz-algorithm");

    private async ValueTask<string> CheckOldAsync(
        Dictionary<string, string> fields,
        string policy,
        CancellationToken cancellation
    )
    {
        string accessKey = Need(fields, "awsaccesskeyid");
        string signature = Need(fields, "signature");
        string secret = await SecretOfAsync(fields, accessKey, cancellation);
        return SignatureV4.SignaturesEqual(SignatureV2.Sign(secret, policy), signature)
            ? accessKey
            : throw new S3Exception(S3Error.SignatureDoesNotMatch);
    }

    private async ValueTask<string> CheckNewAsync(
        Dictionary<string, string> fields,
        string policy,
        CancellationToken cancellation
    )
    {
        string[] scope = Need(fields, "x-amz-credential").Split('/');
        if (
            Need(fields, "x-amz-algorithm") != "AWS4-HMAC-SHA256"
            || scope.Length < 5
            || !region.Takes(scope[^3])
            || scope[^2] != "s3"
            || scope[^1] != "aws4_request"
            || !Need(fields, "x-amz-date").StartsWith(scope[^4], StringComparison.Ordinal)
        )
        {
            throw new S3Exception(
                S3Error.InvalidArgument,
                $"x-amz-credential must be KEY/DATE/{region.Name}/s3/aws4_request, with the date of x-amz-date."
            );
        }

        string accessKey = string.Join('/', scope[..^4]);
        byte[] key = SignatureV4.KeyOf(
            await SecretOfAsync(fields, accessKey, cancellation),
            scope[^4],
            scope[^3],
            "s3"
        );
        return SignatureV4.SignaturesEqual(SignatureV4.Sign(key, policy), Need(fields, "x-amz-signature"))
            ? accessKey
            : throw new S3Exception(S3Error.SignatureDoesNotMatch);
    }

    private async ValueTask<string> SecretOfAsync(
        Dictionary<string, string> fields,
        string accessKey,
        CancellationToken cancellation
    ) =>
        await findSecret(accessKey, fields.GetValueOrDefault(PostForm.TokenField, ""), cancellation)
        ?? throw new S3Exception(S3Error.InvalidAccessKeyId);

    private static string Need(Dictionary<string, string> fields, string name) =>
        fields.TryGetValue(name, out string? value) && value.Length > 0
            ? value
            : throw new S3Exception(
                S3Error.InvalidArgument,
                string.Create(CultureInfo.InvariantCulture, $"Bucket POST must contain a field named '{name}'.")
            );
}
