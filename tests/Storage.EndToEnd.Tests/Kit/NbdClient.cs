using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>A plain NBD client written from the protocol's text alone, one request at a time, simple replies.</summary>
public sealed class NbdClient : IDisposable
{
    private const ulong OptionMagic = 0x49484156454F5054;
    private const uint RequestMagic = 0x25609513;
    private readonly TcpClient _tcp;
    private readonly NetworkStream _stream;
    private ulong _cookie;

    private NbdClient(TcpClient tcp)
    {
        _tcp = tcp;
        _stream = tcp.GetStream();
    }

    public ulong Size { get; private set; }

    /// <summary>Hears the bytes that each successful request has sent and received.</summary>
    public Action<int, int>? Transferred { get; set; }

    public static async Task<NbdClient> ConnectAsync(int port, string export)
    {
        NbdClient client = await AskAsync(port, 1, Encoding.UTF8.GetBytes(export)); // NBD_OPT_EXPORT_NAME
        client.Size = BinaryPrimitives.ReadUInt64BigEndian(await client.ReadAsync(10));
        return client;
    }

    /// <summary>The words with which the server refuses an export; fails if it does not refuse.</summary>
    public static async Task<string> RefusalAsync(int port, string export)
    {
        byte[] name = Encoding.UTF8.GetBytes(export);
        byte[] go = [0, 0, 0, 0, .. name, 0, 0];
        BinaryPrimitives.WriteInt32BigEndian(go, name.Length);
        using NbdClient client = await AskAsync(port, 7, go); // NBD_OPT_GO, because the other has no error reply
        byte[] reply = await client.ReadAsync(20);
        Assert.True(BinaryPrimitives.ReadInt32BigEndian(reply.AsSpan(12)) < 0, $"{export} was not refused");
        return Encoding.UTF8.GetString(await client.ReadAsync(BinaryPrimitives.ReadInt32BigEndian(reply.AsSpan(16))));
    }

    public Task WriteAsync(long offset, byte[] data) => RequestAsync(1, offset, data.Length, data);

    public Task FlushAsync() => RequestAsync(3, 0, 0, null);

    public Task TrimAsync(long offset, int length) => RequestAsync(4, offset, length, null);

    public Task WriteZeroesAsync(long offset, int length) => RequestAsync(6, offset, length, null);

    /// <summary>Leaves in order, and waits until the server has closed the connection.</summary>
    public async Task DisconnectAsync()
    {
        await SendAsync(2, 0, 0, null);
        Assert.Equal(0, await _stream.ReadAsync(new byte[1]));
    }

    public async Task<byte[]> ReadAsync(long offset, int length)
    {
        await RequestAsync(0, offset, length, null);
        return await ReadAsync(length);
    }

    public void Dispose() => _tcp.Dispose();

    private static async Task<NbdClient> AskAsync(int port, uint option, byte[] data)
    {
        var tcp = new TcpClient { NoDelay = true };
        await tcp.ConnectAsync("127.0.0.1", port);
        var client = new NbdClient(tcp);
        byte[] greeting = await client.ReadAsync(18);
        Assert.Equal("NBDMAGICIHAVEOPT", Encoding.ASCII.GetString(greeting, 0, 16));
        byte[] hello = new byte[4 + 16 + data.Length];
        BinaryPrimitives.WriteUInt32BigEndian(hello, 3); // fixed newstyle, no zeroes
        BinaryPrimitives.WriteUInt64BigEndian(hello.AsSpan(4), OptionMagic);
        BinaryPrimitives.WriteUInt32BigEndian(hello.AsSpan(12), option);
        BinaryPrimitives.WriteUInt32BigEndian(hello.AsSpan(16), (uint)data.Length);
        data.CopyTo(hello, 20);
        await client._stream.WriteAsync(hello);
        return client;
    }

    private async Task SendAsync(ushort command, long offset, int length, byte[]? data)
    {
        byte[] request = new byte[28 + (data?.Length ?? 0)];
        BinaryPrimitives.WriteUInt32BigEndian(request, RequestMagic);
        BinaryPrimitives.WriteUInt16BigEndian(request.AsSpan(6), command);
        BinaryPrimitives.WriteUInt64BigEndian(request.AsSpan(8), ++_cookie);
        BinaryPrimitives.WriteInt64BigEndian(request.AsSpan(16), offset);
        BinaryPrimitives.WriteInt32BigEndian(request.AsSpan(24), length);
        data?.CopyTo(request, 28);
        await _stream.WriteAsync(request);
    }

    private async Task RequestAsync(ushort command, long offset, int length, byte[]? data)
    {
        await SendAsync(command, offset, length, data);
        byte[] reply = await ReadAsync(16);
        uint error = BinaryPrimitives.ReadUInt32BigEndian(reply.AsSpan(4));
        if (error != 0)
        {
            throw new IOException($"NBD error {error} for command {command} at {offset}+{length}");
        }

        Transferred?.Invoke(data?.Length ?? 0, command == 0 ? length : 0);
    }

    private async Task<byte[]> ReadAsync(int length)
    {
        byte[] bytes = new byte[length];
        await _stream.ReadExactlyAsync(bytes);
        return bytes;
    }
}
