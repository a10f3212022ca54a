using System.Globalization;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Remote;

namespace Storage.S3.Replication;

/// <summary>Sends the data of one version to another store, in the parts that it has here. Each body is read twice:
/// first for its <c>Content-MD5</c>, by which the store checks what arrives.</summary>
/// <param name="bucket">The bucket there.</param>
/// <param name="key">The version's key.</param>
/// <param name="entry">The version with all its segments.</param>
/// <param name="reader">Reads its data.</param>
/// <param name="memory">What the reader's buffers are taken from.</param>
internal sealed class RemoteUpload(
    RemoteBucket bucket,
    string key,
    ObjectEntry entry,
    ObjectReader reader,
    MemoryBudget memory
)
{
    private static readonly (string, string) s_replica = (RemoteReplicas.StatusHeader, RemoteReplicas.Replica);

    // An imported version may be one run of data that is larger than any store takes at once.
    private readonly long[] _parts =
        entry.Parts == 0 && entry.Size <= ObjectWriter.LargestPut
            ? []
            : [.. entry.Segments.SelectMany(part => Split(part.Size))];

    /// <summary>In how many parts the data is sent; 0 for a single request.</summary>
    internal int Parts => _parts.Length;

    /// <summary>The lengths in bytes of the parts in which so many bytes are sent.</summary>
    internal static IEnumerable<long> Split(long length)
    {
        for (
            long count = Math.Max(1, (length + ObjectWriter.LargestPut - 1) / ObjectWriter.LargestPut);
            count > 0;
            count--
        )
        {
            long part = length / count;
            length -= part;
            yield return part;
        }
    }

    /// <summary>Sends a request with an XML document, and the checksum that stores with object lock want.</summary>
    /// <exception cref="S3Exception">The store refuses it.</exception>
    internal static ValueTask<(HttpResponseHeaders Headers, byte[] Text)> SendAsync(
        RemoteBucket bucket,
        HttpMethod method,
        string key,
        (string, string)[] query,
        (string, string)[] headers,
        XElement document,
        CancellationToken cancellation
    )
    {
        byte[] body = Encoding.UTF8.GetBytes(Settings.StoredXml.Write(document));
        using var md5 = IncrementalHash.CreateHash(HashAlgorithmName.MD5);
        md5.AppendData(body);
        (string, string)[] all = [.. headers, s_replica, ChecksumOf(md5.GetHashAndReset())];
        return bucket.ChangeAsync(method, key, query, all, () => new ByteArrayContent(body), cancellation);
    }

    /// <summary>Makes the copy.</summary>
    /// <param name="headers">What is said of it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The headers of the last answer.</returns>
    /// <exception cref="S3Exception">The store refuses it.</exception>
    internal async ValueTask<HttpResponseHeaders> RunAsync((string, string)[] headers, CancellationToken cancellation)
    {
        if (Parts == 0)
        {
            return await PutAsync([], [.. headers, s_replica], 0, entry.Size, cancellation);
        }

        (_, byte[] begun) = await bucket.ChangeAsync(
            HttpMethod.Post,
            key,
            [("uploads", "")],
            [.. headers, s_replica],
            () => new ByteArrayContent([]),
            cancellation
        );
        string upload = S3Xml.Child(S3Xml.Parse(begun), "UploadId") is { Length: > 0 } id
            ? id
            : throw new S3Exception(S3Error.ServiceUnavailable, $"{bucket.Address} gave the upload no id.");
        try
        {
            return await PutPartsAsync(upload, cancellation);
        }
        catch (Exception) when (!cancellation.IsCancellationRequested)
        {
            // If this fails too, the first failure is the one to report.
            await (
                (Task)
                    bucket.ChangeAsync(HttpMethod.Delete, key, [("uploadId", upload)], [], null, cancellation).AsTask()
            ).Ended();
            throw;
        }
    }

    /// <summary>Reads the data for the entity tag that S3 gives it.</summary>
    internal async ValueTask<string> ComputeETagAsync(CancellationToken cancellation)
    {
        if (Parts == 0)
        {
            return Convert.ToHexStringLower(await HashAsync(0, entry.Size, cancellation));
        }

        using var whole = IncrementalHash.CreateHash(HashAlgorithmName.MD5);
        long offset = 0;
        foreach (long length in _parts)
        {
            whole.AppendData(await HashAsync(offset, length, cancellation));
            offset += length;
        }

        return $"{Convert.ToHexStringLower(whole.GetHashAndReset())}-{Parts}";
    }

    private static (string, string) ChecksumOf(byte[] md5) => ("Content-MD5", Convert.ToBase64String(md5));

    private async ValueTask<byte[]> HashAsync(long offset, long length, CancellationToken cancellation)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.MD5);
        await reader.ReadAsync(entry.Segments, offset, length, new HashSink(hash), cancellation);
        return hash.GetHashAndReset();
    }

    private async ValueTask<HttpResponseHeaders> PutPartsAsync(string upload, CancellationToken cancellation)
    {
        XElement parts = S3Xml.Element("CompleteMultipartUpload");
        long offset = 0;
        for (int i = 0; i < Parts; i++)
        {
            string number = (i + 1).ToString(CultureInfo.InvariantCulture);
            (string, string)[] query = [("partNumber", number), ("uploadId", upload)];
            HttpResponseHeaders answer = await PutAsync(query, [], offset, _parts[i], cancellation);

            // Not by the header's parser, which drops a tag without quotes.
            string etag = answer.NonValidated.TryGetValues("ETag", out HeaderStringValues tag) ? tag.ToString() : "";
            parts.Add(S3Xml.Element("Part", S3Xml.Element("PartNumber", number), S3Xml.Element("ETag", etag)));
            offset += _parts[i];
        }

        (HttpResponseHeaders headers, byte[] done) = await SendAsync(
            bucket,
            HttpMethod.Post,
            key,
            [("uploadId", upload)],
            [],
            parts,
            cancellation
        );

        // It may answer well, and say only then that it failed.
        return S3Xml.Parse(done) is { Name.LocalName: "Error" } error
            ? throw new S3Exception(S3Error.ServiceUnavailable, S3Xml.Child(error, "Message"))
            : headers;
    }

    private async ValueTask<HttpResponseHeaders> PutAsync(
        (string, string)[] query,
        (string, string)[] headers,
        long offset,
        long length,
        CancellationToken cancellation
    )
    {
        byte[] md5 = await HashAsync(offset, length, cancellation);
        (HttpResponseHeaders answer, _) = await bucket.ChangeAsync(
            HttpMethod.Put,
            key,
            query,
            [.. headers, ChecksumOf(md5)],
            () => new ObjectContent(reader, memory, entry.Segments, offset, length),
            cancellation
        );
        return answer;
    }

    private sealed class ObjectContent(
        ObjectReader reader,
        MemoryBudget memory,
        Segment[] segments,
        long offset,
        long length
    ) : HttpContent
    {
        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            SerializeToStreamAsync(stream, context, CancellationToken.None);

        protected override async Task SerializeToStreamAsync(
            Stream stream,
            TransportContext? context,
            CancellationToken cancellationToken
        )
        {
            var sink = new StreamSink(stream, memory);
            await reader.ReadAsync(segments, offset, length, sink, cancellationToken);
            await sink.ReadyAsync(cancellationToken);
        }

        protected override bool TryComputeLength(out long computed)
        {
            computed = length;
            return true;
        }
    }

    private sealed class HashSink(IncrementalHash hash) : IByteSink
    {
        public ValueTask ReadyAsync(CancellationToken cancellation) => default;

        public ValueTask<int> TakeAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation)
        {
            hash.AppendData(bytes.Span);
            return new ValueTask<int>(bytes.Length);
        }
    }
}
