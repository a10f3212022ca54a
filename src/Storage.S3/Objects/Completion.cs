using System.Globalization;
using System.Xml.Linq;
using Microsoft.AspNetCore.Http;
using Storage.Coding;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Objects;

/// <summary>A part as the client lists it when it completes an upload.</summary>
/// <param name="Number">1 to <see cref="Multipart.MostParts"/>.</param>
/// <param name="ETag">The entity tag it got.</param>
/// <param name="Checksums">Algorithms and values that the client remembers of it.</param>
internal sealed record CompletedPart(
    int Number,
    string ETag,
    IReadOnlyList<(string Algorithm, string Value)> Checksums
);

/// <summary>What a client says of the object it completes: its parts, conditions, size and checksum ("Checking object
/// integrity" of the S3 user guide).</summary>
internal sealed class Completion
{
    internal const string Composite = "COMPOSITE";
    internal const string FullObject = "FULL_OBJECT";
    private readonly Func<Segment, string, CancellationToken, ValueTask<string>> _compute;
    private readonly (string Algorithm, string Value)? _checksum;
    private readonly string _type;
    private readonly string _size;

    /// <summary>Reads a request to complete an upload.</summary>
    /// <param name="request">Its headers.</param>
    /// <param name="document">Its body.</param>
    /// <param name="compute">Reads a segment back for its checksum.</param>
    internal Completion(
        HttpRequest request,
        XElement document,
        Func<Segment, string, CancellationToken, ValueTask<string>> compute
    )
    {
        _compute = compute;
        _checksum = ChecksumVerifier.Given(request);
        _type = request.Headers["x-amz-checksum-type"].ToString().ToUpperInvariant();
        _size = request.Headers["x-amz-mp-object-size"].ToString();
        Condition = WriteCondition.Of(request);

        // Of a part that is listed twice in a row, the later one is meant.
        CompletedPart[] listed = [.. S3Xml.Children(document, "Part").Select(PartOf)];
        Parts = [.. listed.Where((part, at) => at + 1 == listed.Length || listed[at + 1].Number != part.Number)];
        if (Parts.Count is 0 or > Multipart.MostParts)
        {
            throw new S3Exception(
                S3Error.MalformedXml,
                $"An upload is completed from 1 to {Multipart.MostParts} parts."
            );
        }
    }

    internal WriteCondition Condition { get; }

    internal IReadOnlyList<CompletedPart> Parts { get; }

    /// <summary>Which checksum of a multipart object an algorithm gives, unless the client says another.</summary>
    internal static string DefaultType(string algorithm) => algorithm == "CRC64NVME" ? FullObject : Composite;

    /// <summary>Whether an algorithm gives such a checksum: only a CRC of the whole comes of those of the parts, and
    /// CRC64NVME gives no other.</summary>
    internal static bool Allows(string algorithm, string type) =>
        type == FullObject ? ChecksumVerifier.CrcOf(algorithm) is not null : algorithm != "CRC64NVME";

    /// <summary>Compares the assembled object with what the client said, and adds its checksum.</summary>
    /// <exception cref="S3Exception">Size or a checksum differs.</exception>
    internal async ValueTask<ObjectEntry> CheckAsync(
        UploadRecord upload,
        ObjectEntry entry,
        Dictionary<int, PartRecord> parts,
        CancellationToken cancellation
    )
    {
        if (_size.Length > 0 && _size != entry.Size.ToString(CultureInfo.InvariantCulture))
        {
            throw new S3Exception(
                S3Error.InvalidRequest,
                $"x-amz-mp-object-size is {_size}, but the parts have {entry.Size} bytes."
            );
        }

        PartRecord[] used = [.. Parts.Select(part => parts[part.Number])];
        string? algorithm = upload.ChecksumAlgorithm ?? _checksum?.Algorithm ?? Common(used);
        if (algorithm is null)
        {
            return entry;
        }

        string type = upload.ChecksumType ?? (_type.Length > 0 ? _type : DefaultType(algorithm));
        if ((_type.Length > 0 && _type != type) || (_checksum is { } other && other.Algorithm != algorithm))
        {
            throw new S3Exception(
                S3Error.InvalidRequest,
                $"The upload was begun with a checksum {algorithm} of type {type}."
            );
        }

        if (type is not (Composite or FullObject) || !Allows(algorithm, type))
        {
            throw new S3Exception(S3Error.InvalidRequest, $"The {type} checksum type cannot be used with {algorithm}.");
        }

        var checksums = new byte[used.Length][];
        for (int i = 0; i < used.Length; i++)
        {
            string value =
                used[i].ChecksumAlgorithm == algorithm
                    ? used[i].Checksum!
                    : await _compute(used[i].Data, algorithm, cancellation);
            foreach ((string Algorithm, string Value) known in Parts[i].Checksums)
            {
                if (known.Algorithm == algorithm && known.Value != value)
                {
                    throw new S3Exception(
                        S3Error.InvalidPart,
                        $"The {algorithm} of part {Parts[i].Number} is {value}, not {known.Value}."
                    );
                }
            }

            checksums[i] = Convert.FromBase64String(value);
        }

        string checksum =
            type == FullObject
                ? JoinParts(algorithm, checksums, used)
                : $"{HashOf(algorithm, checksums)}-{used.Length}";
        if (
            _checksum is { } expected
            && expected.Value != checksum
            && !(type == Composite && checksum.StartsWith(expected.Value + "-", StringComparison.Ordinal))
        )
        {
            throw new S3Exception(
                S3Error.BadDigest,
                $"The {algorithm} you specified did not match the calculated checksum."
            );
        }

        return entry with
        {
            ChecksumAlgorithm = algorithm,
            Checksum = checksum,
            Segments =
            [
                .. entry.Segments.Select((part, at) => part with { Checksum = Convert.ToBase64String(checksums[at]) }),
            ],
            ChecksumType = type,
        };
    }

    private static string? Common(PartRecord[] parts) =>
        parts.All(part => part.ChecksumAlgorithm == parts[0].ChecksumAlgorithm) ? parts[0].ChecksumAlgorithm : null;

    private static string JoinParts(string algorithm, byte[][] checksums, PartRecord[] parts)
    {
        ReflectedCrc crc = ChecksumVerifier.CrcOf(algorithm)
            ?? throw new S3Exception(
                S3Error.InvalidRequest,
                $"The checksum type {FullObject} cannot be used with {algorithm}."
            );
        ulong whole = 0;
        for (int i = 0; i < parts.Length; i++)
        {
            ulong part = checksums[i].Aggregate(0UL, (value, next) => (value << 8) | next);
            whole = crc.Join(whole, part, parts[i].Data.Size);
        }

        return ChecksumVerifier.Text(crc, whole);
    }

    private static string HashOf(string algorithm, byte[][] checksums)
    {
        using var hash = ChecksumVerifier.Begin(algorithm);
        foreach (byte[] checksum in checksums)
        {
            hash.Append(checksum);
        }

        hash.Verify();
        return hash.Value;
    }

    private static CompletedPart PartOf(XElement part)
    {
        if (
            !int.TryParse(
                S3Xml.Child(part, "PartNumber"),
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out int number
            ) || S3Xml.Child(part, "ETag") is not { } etag
        )
        {
            throw new S3Exception(S3Error.MalformedXml);
        }

        S3Xml.ExpectOnly(
            part,
            ["PartNumber", "ETag", .. ChecksumVerifier.Algorithms.Select(algorithm => "Checksum" + algorithm)]
        );
        var checksums = new List<(string, string)>();
        foreach (string algorithm in ChecksumVerifier.Algorithms)
        {
            if (S3Xml.Child(part, "Checksum" + algorithm) is { Length: > 0 } value)
            {
                checksums.Add((algorithm, value));
            }
        }

        return new CompletedPart(number, etag, checksums);
    }
}
