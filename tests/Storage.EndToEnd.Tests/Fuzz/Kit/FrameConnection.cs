using Storage.Cluster;
using Storage.Coding;
using Storage.Fuzz.Tests.Input;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Wire;

namespace Storage.Fuzz.Tests.Kit;

/// <summary>A connection to a daemon's port for messages, with a valid greeting, sequence numbers and
/// checksums.</summary>
internal sealed class FrameConnection(RawConnection connection) : IDisposable
{
    private ulong _sent;

    public static async Task<FrameConnection> OpenAsync(int port, PeerIdentity self)
    {
        var frames = new FrameConnection(await RawConnection.OpenAsync(port));
        var hello = new WireWriter();
        new Hello(self, Guid.Empty).Encode(hello, 0);
        await frames.SendAsync(new PeerMessage((MessageType)FrameHeader.HelloType, hello.ToArray()));
        return frames;
    }

    /// <summary>Asks a monitor for the cluster map.</summary>
    public static async Task<ClusterMap> FetchMapAsync(int port)
    {
        using FrameConnection monitor = await OpenAsync(port, new PeerIdentity(EntityKind.Client, 1, 1));
        await monitor.SendAsync(PeerMessage.Of(MessageType.MapSubscribe, new MapSubscribe(Epoch.None).Encode));
        byte[] body = await monitor.ReceiveAsync(MessageType.MapUpdate) ?? throw new IOException("no map has come");
        return ClusterMap.Decode(MapUpdate.Decode(body).Full.Span);
    }

    /// <returns>False if the daemon has ended the connection.</returns>
    public Task<bool> SendAsync(PeerMessage message) => connection.SendAsync(Frame(message));

    /// <summary>Sends a message many times over, and takes no answer.</summary>
    public Task<bool> FloodAsync(PeerMessage message, int times) =>
        connection.OfferAsync(Enumerable.Range(0, times).SelectMany(_ => Frame(message)).ToArray());

    /// <summary>Announces a message of extreme lengths, and sends only its beginning.</summary>
    public Task<bool> StallAsync(MessageType type, Extremes random)
    {
        var start = new byte[FrameHeader.Size + random.Length(100)];
        int body = random.Pick(FrameHeader.BodyLimit((ushort)type), (int)random.Number());
        int data = random.Pick(0, FrameHeader.LongestData, (int)random.Number());
        new FrameHeader((ushort)type, body, data, ++_sent, 0, 0).Write(start);
        return connection.OfferAsync(start);
    }

    /// <returns>The body of the next message of a type; null if the daemon has ended the connection before.</returns>
    public async Task<byte[]?> ReceiveAsync(MessageType type)
    {
        while (await connection.ReceiveAsync(FrameHeader.Size) is { } start)
        {
            Assert.True(
                FrameHeader.TryRead(start, out FrameHeader header, out string error) == FrameStatus.Complete,
                error
            );
            byte[]? rest = await connection.ReceiveAsync(header.BodyLength + header.DataLength);
            if (rest is null || header.Type == (ushort)type)
            {
                return rest?[..header.BodyLength];
            }
        }

        return null;
    }

    public void Dispose() => connection.Dispose();

    private byte[] Frame(PeerMessage message)
    {
        (MessageType type, byte[] body, byte[] data) = (message.Type, message.Body, message.Data);
        byte[] frame = [.. new byte[FrameHeader.Size], .. body, .. data];
        new FrameHeader(
            (ushort)type,
            body.Length,
            data.Length,
            ++_sent,
            Crc32C.Compute(body),
            Crc32C.Compute(data)
        ).Write(frame);
        return frame;
    }
}
