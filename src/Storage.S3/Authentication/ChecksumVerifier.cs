using System.Buffers.Binary;
using System.IO.Hashing;
using System.Security.Cryptography;
using Microsoft.AspNetCore.Http;
using Storage.Coding;
using Storage.S3.Protocol;

namespace Storage.S3.Authentication;

/// <summary>An additional checksum of a body ("Checking object integrity" of the S3 user guide), by header or trailer,
/// or for our own record.</summary>
public sealed class ChecksumVerifier : IDisposable
{
    internal const string Prefix = "x-amz-checksum-";
    private readonly IncrementalHash? _hash;
    private readonly NonCryptographicHashAlgorithm? _xxHash;
    private readonly ReflectedCrc? _crc;
    private ulong _value;

    private ChecksumVerifier(string algorithm, string? expected)
    {
        Algorithm = algorithm;
        Expected = expected;
        _crc = CrcOf(algorithm);
        _xxHash = algorithm switch
        {
            "XXHASH64" => new XxHash64(),
            "XXHASH3" => new XxHash3(),
            "XXHASH128" => new XxHash128(),
            _ => null,
        };
        _hash =
            _crc is not null || _xxHash is not null
                ? null
                : IncrementalHash.CreateHash(new HashAlgorithmName(algorithm));
    }

    /// <summary>Algorithms that are checked, by their names in S3's documents.</summary>
    public static IReadOnlyList<string> Algorithms { get; } =
    ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256", "SHA512", "MD5", "XXHASH64", "XXHASH3", "XXHASH128"];

    // Every request is searched for all of them.
    private static readonly (string Algorithm, string Header)[] s_headers =
    [
        .. Algorithms.Select(algorithm => (algorithm, HeaderOf(algorithm))),
    ];

    /// <summary>One of <see cref="Algorithms"/>.</summary>
    public string Algorithm { get; }

    /// <summary>The header's name in lower case.</summary>
    public string HeaderName => HeaderOf(Algorithm);

    /// <summary>The value the client promised, base64; empty until the trailer came; null if it promised
    /// none.</summary>
    public string? Expected { get; set; }

    /// <summary>The checksum of the data, base64; empty before <see cref="Verify"/>.</summary>
    public string Value { get; private set; } = "";

    /// <summary>Begins a checksum that the client has not asked for.</summary>
    /// <param name="algorithm">One of <see cref="Algorithms"/>.</param>
    /// <returns>The checksum, of no data yet.</returns>
    public static ChecksumVerifier Begin(string algorithm) => new(algorithm, null);

    /// <summary>The header that carries a checksum, in lower case.</summary>
    /// <param name="algorithm">One of <see cref="Algorithms"/>.</param>
    /// <returns>Its name.</returns>
    public static string HeaderOf(string algorithm) => Prefix + algorithm.ToLowerInvariant();

    /// <summary>Checks the name of an algorithm that a client asks for.</summary>
    /// <param name="name">The name, in any case; empty for none.</param>
    /// <returns>One of <see cref="Algorithms"/>, or null for none.</returns>
    /// <exception cref="S3Exception">It is not among them.</exception>
    public static string? Known(string name) =>
        name.Length == 0
            ? null
            : Algorithms.FirstOrDefault(known => known.Equals(name, StringComparison.OrdinalIgnoreCase))
                ?? throw new S3Exception(
                    S3Error.NotImplemented,
                    $"The checksum algorithm {name} is not implemented. Use one of {string.Join(", ", Algorithms)}."
                );

    /// <summary>Finds the checksum that a request's headers give.</summary>
    /// <param name="request">The request.</param>
    /// <returns>The algorithm and the value, or null if none is given.</returns>
    /// <exception cref="S3Exception">There is more than one.</exception>
    public static (string Algorithm, string Value)? Given(HttpRequest request)
    {
        (string, string)? found = null;
        foreach ((string algorithm, string header) in s_headers)
        {
            string value = request.Headers[header].ToString();
            if (value.Length == 0)
            {
                continue;
            }

            found = found is null
                ? (algorithm, value)
                : throw new S3Exception(S3Error.InvalidRequest, "Expecting a single x-amz-checksum- header.");
        }

        return found;
    }

    /// <summary>Finds the checksum that a request announces of its body.</summary>
    /// <param name="request">The request.</param>
    /// <returns>Its verifier, or null if none is announced.</returns>
    /// <exception cref="S3Exception">More than one, or one that cannot be checked.</exception>
    public static ChecksumVerifier? FromRequest(HttpRequest request)
    {
        (string Algorithm, string Value)? header = Given(request);
        string[] trailers = request
            .Headers["x-amz-trailer"]
            .ToString()
            .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        string? announced = trailers.FirstOrDefault(name =>
            name.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase)
        );
        if (announced is null)
        {
            return header is { } given ? new ChecksumVerifier(given.Algorithm, given.Value) : null;
        }

        string algorithm = Known(announced[Prefix.Length..])
            ?? throw new S3Exception(S3Error.InvalidRequest, "x-amz-trailer names no checksum algorithm.");
        return header is null
            ? new ChecksumVerifier(algorithm, "")
            : throw new S3Exception(S3Error.InvalidRequest, "Expecting a single x-amz-checksum- header.");
    }

    /// <summary>Adds data.</summary>
    /// <param name="data">The next bytes of the body.</param>
    public void Append(ReadOnlySpan<byte> data)
    {
        if (_crc is null)
        {
            _hash?.AppendData(data);
            _xxHash?.Append(data);
            return;
        }

        _value = ReferenceEquals(_crc, ReflectedCrc.Crc32C)
            ? Crc32C.Compute(data, (uint)_value)
            : _crc.Compute(data, _value);
    }

    /// <summary>Ends the checksum, and compares it with what the client promised.</summary>
    /// <exception cref="S3Exception">They differ, or the promised trailer did not come.</exception>
    public void Verify()
    {
        Value = _crc is null
            ? Convert.ToBase64String(_hash?.GetHashAndReset() ?? _xxHash!.GetHashAndReset())
            : Text(_crc, _value);
        if (Expected is not null && Value != Expected)
        {
            throw new S3Exception(
                S3Error.BadDigest,
                $"The {Algorithm} you specified did not match the calculated checksum."
            );
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _hash?.Dispose();

    internal static ReflectedCrc? CrcOf(string algorithm) =>
        algorithm switch
        {
            "CRC32" => ReflectedCrc.Crc32,
            "CRC32C" => ReflectedCrc.Crc32C,
            "CRC64NVME" => ReflectedCrc.Crc64Nvme,
            _ => null,
        };

    internal static string Text(ReflectedCrc crc, ulong value)
    {
        Span<byte> bytes = stackalloc byte[8];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, value);
        return Convert.ToBase64String(bytes[^crc.Bytes..]);
    }
}
