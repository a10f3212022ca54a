using System.Buffers;
using System.Buffers.Binary;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using Storage.Mirror;
using Storage.Security;
using Storage.Wire;
using ZstdNet;

namespace Storage.MirrorTransport;

/// <summary>Calls the <see cref="PeerEndpoint"/> of any monitor of a peer. Only that cluster's authority is
/// trusted.</summary>
public sealed class PeerLink(SiteContact site, string secret) : IPeerLink, IDisposable
{
    /// <summary>The path on a monitor's web port at which peers are served.</summary>
    public const string Route = "/mirror";

    private const int LongestState = 64 << 20;

    private static readonly TimeSpan s_connecting = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_answering = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_silence = TimeSpan.FromSeconds(30);

    private readonly HttpClient _http = new(
        new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = false,
            ConnectTimeout = s_connecting,
            MaxResponseDrainSize = 0,
            SslOptions = site.Root.Length > 0 ? new Trust(site.Root).ToMonitors(null) : new(),
        }
    )
    {
        Timeout = s_answering,
    };

    private int _last;

    /// <inheritdoc/>
    public async Task<SiteState> AskAsync(string mirror, CancellationToken cancellation)
    {
        using HttpResponseMessage answer = await CallAsync("state", MirrorJson.Encode(mirror), cancellation);
        byte[] state = answer.Content.Headers.ContentLength is <= LongestState and long length
            ? new byte[length]
            : throw new MalformedDataException($"peer {site.Name} answers with more than {LongestState >> 20} MiB");
        await ReadAsync(await answer.Content.ReadAsStreamAsync(cancellation), state, cancellation);
        SiteState told = MirrorJson.Decode<SiteState>(state);
        try
        {
            _ = told.Roots is { } roots ? new Trust(roots) : null; // stored, they would break every later link
        }
        catch (CryptographicException e)
        {
            throw new MalformedDataException($"peer {site.Name} tells of an authority that cannot be read", e);
        }

        return told;
    }

    /// <summary>Uses a token: tells its maker who we are.</summary>
    internal async Task JoinAsync(MirrorPeer self, CancellationToken cancellation) =>
        (await CallAsync("join", MirrorJson.Encode(self), cancellation)).Dispose();

    /// <inheritdoc/>
    public async Task PullAsync(
        ChangesRequest request,
        Func<ReadOnlyMemory<byte>, int, Task<bool>> take,
        CancellationToken cancellation
    )
    {
        using HttpResponseMessage answer = await CallAsync("changes", MirrorJson.Encode(request), cancellation);
        using IMemoryOwner<byte> packed = MemoryPool<byte>.Shared.Rent(ChangeFrame.Longest),
            frame = MemoryPool<byte>.Shared.Rent(ChangeFrame.Longest);
        using var zstd = new Decompressor();
        Stream body = await answer.Content.ReadAsStreamAsync(cancellation);
        for (bool goesOn = true; goesOn; )
        {
            await ReadAsync(body, packed.Memory[..sizeof(int)], cancellation);
            int head = BinaryPrimitives.ReadInt32LittleEndian(packed.Memory.Span);
            Memory<byte> block =
                Math.Abs((long)head) <= ChangeFrame.Longest
                    ? packed.Memory[..Math.Abs(head)]
                    : throw new MalformedDataException($"peer {site.Name} sends a block of {head} bytes");
            await ReadAsync(body, block, cancellation);
            goesOn =
                head < 0
                    ? throw Refusal(block.Span)
                    : head > 0
                        && await take(frame.Memory[..Unpack(zstd, block.Span, frame.Memory.Span)], sizeof(int) + head);
        }

        // With its end read, the connection and its window serve the next transfer.
        await (
            BinaryPrimitives.ReadInt32LittleEndian(packed.Memory.Span) == 0
                ? ReadSomeAsync(body, packed.Memory, cancellation)
                : Task.CompletedTask
        );
    }

    /// <inheritdoc/>
    public void Dispose() => _http.Dispose();

    private static int Unpack(Decompressor zstd, ReadOnlySpan<byte> packed, Span<byte> frame)
    {
        try
        {
            return zstd.Unwrap(packed, frame, bufferSizePrecheck: false);
        }
        catch (ZstdException e)
        {
            throw new MalformedDataException($"the peer's changes cannot be decompressed: {e.Message}");
        }
    }

    private IOException Refusal(ReadOnlySpan<byte> text) =>
        new(
            $"peer {site.Name} says: "
                + $"{string.Concat(Encoding.UTF8.GetString(text).Where(c => !char.IsControl(c)).Take(500))}"
        );

    private async Task ReadAsync(Stream body, Memory<byte> to, CancellationToken cancellation)
    {
        while (!to.IsEmpty)
        {
            to = await ReadSomeAsync(body, to, cancellation) is > 0 and int count
                ? to[count..]
                : throw new EndOfStreamException($"the answer of peer {site.Name} ends too early");
        }
    }

    private async Task<int> ReadSomeAsync(Stream body, Memory<byte> to, CancellationToken cancellation)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_silence);
        try
        {
            return await body.ReadAsync(to, patience.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new IOException($"peer {site.Name} has sent nothing for {s_silence.TotalSeconds} s");
        }
    }

    private async Task<HttpResponseMessage> CallAsync(string what, byte[] body, CancellationToken cancellation)
    {
        string why = "it has no address";
        for (int first = _last, next = first; next < first + site.Addresses.Length; next++)
        {
            string address = site.Addresses[_last = next % site.Addresses.Length];
            using var request = new HttpRequestMessage(
                HttpMethod.Post,
                $"{(site.Root.Length > 0 ? "https" : "http")}://{address}{Route}/{what}"
            )
            {
                Content = new ByteArrayContent(body),
            };
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", secret);
            request.Headers.Host = "0.0.0.0"; // who names a host is shown the operator's certificate, not the cluster's
            try
            {
                return await ExpectSuccessAsync(
                    await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation),
                    cancellation
                );
            }
            catch (Exception e)
                when (e is HttpRequestException or OperationCanceledException && !cancellation.IsCancellationRequested)
            {
                why = $"{address}: {(e is HttpRequestException ? e.GetBaseException().Message : "no answer in time")}";
            }
        }

        throw new PeerUnreachableException($"no monitor of peer {site.Name} is reached ({why})");
    }

    private async Task<HttpResponseMessage> ExpectSuccessAsync(
        HttpResponseMessage answer,
        CancellationToken cancellation
    )
    {
        if (answer.IsSuccessStatusCode)
        {
            return answer;
        }

        using (answer)
        {
            byte[] text = new byte[500];
            int length = await ReadSomeAsync(await answer.Content.ReadAsStreamAsync(cancellation), text, cancellation);
            throw Refusal(text.AsSpan(0, length));
        }
    }
}

/// <summary>No monitor of a peer answers.</summary>
public sealed class PeerUnreachableException(string message) : IOException(message);
