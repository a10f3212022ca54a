using System.Buffers.Binary;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor.Descriptors;

namespace Storage.Vhost;

/// <summary>The hypervisor has sent what vhost-user, or this server, does not allow.</summary>
internal sealed class VhostProtocolException(string message) : IOException(message);

/// <summary>A message of the vhost-user protocol: u32 request, u32 flags, u32 length, that many bytes, and perhaps
/// descriptors. Its members throw a <see cref="VhostProtocolException"/> for what it lacks.</summary>
internal sealed class VhostMessage : IDisposable
{
    public const uint Version = 1,
        IsReply = 4,
        NeedsReply = 8;

    private const int HeaderLength = 12;
    private const int LongestBody = 4096;

    private readonly List<SafeFileHandle> _descriptors = [];
    private byte[] _body = [];

    public VhostRequest Request { get; private set; }

    /// <summary>The sender waits for an answer even if the request has none of its own.</summary>
    public bool WantsAcknowledgement { get; private set; }

    public ReadOnlySpan<byte> Body => _body;

    /// <summary>Receives the next message; null at the connection's end.</summary>
    public static async Task<VhostMessage?> ReceiveAsync(DescriptorSocket socket)
    {
        var message = new VhostMessage();
        bool isWhole = false;
        try
        {
            byte[] header = new byte[HeaderLength];
            isWhole =
                await socket.ReceiveAsync(header, message._descriptors)
                && await socket.ReceiveAsync(message.ReadHeader(header), message._descriptors);
            return isWhole ? message : null;
        }
        finally
        {
            if (!isWhole)
            {
                message.Dispose();
            }
        }
    }

    public static byte[] Encode(uint request, uint flags, ReadOnlySpan<byte> body)
    {
        byte[] bytes = [.. new byte[HeaderLength], .. body];
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, request);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(4), Version | flags);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(8), body.Length);
        return bytes;
    }

    public uint UInt32At(int offset) => BinaryPrimitives.ReadUInt32LittleEndian(Field(offset, sizeof(uint)));

    public ulong UInt64At(int offset) => BinaryPrimitives.ReadUInt64LittleEndian(Field(offset, sizeof(ulong)));

    /// <summary>Gives the next descriptor to the caller.</summary>
    public SafeFileHandle TakeDescriptor()
    {
        SafeFileHandle first = _descriptors.FirstOrDefault()
            ?? throw new VhostProtocolException($"{Request} lacks a descriptor");
        _descriptors.RemoveAt(0);
        return first;
    }

    /// <summary>Maps a range of the next descriptor's file, which the fields at two offsets describe.</summary>
    public SharedMemory Map(int lengthField, int offsetField)
    {
        using SafeFileHandle file = TakeDescriptor();
        return new SharedMemory(file, UInt64At(offsetField), UInt64At(lengthField));
    }

    public void Dispose() => _descriptors.ForEach(descriptor => descriptor.Dispose());

    private byte[] ReadHeader(ReadOnlySpan<byte> header)
    {
        Request = (VhostRequest)BinaryPrimitives.ReadUInt32LittleEndian(header);
        uint flags = BinaryPrimitives.ReadUInt32LittleEndian(header[4..]);
        uint length = BinaryPrimitives.ReadUInt32LittleEndian(header[8..]);
        WantsAcknowledgement = (flags & NeedsReply) != 0;
        return _body =
            (flags & 3) == Version && length <= LongestBody
                ? new byte[length]
                : throw new VhostProtocolException("the client does not speak version 1 of vhost-user");
    }

    private ReadOnlySpan<byte> Field(int offset, int length) =>
        offset + length <= _body.Length
            ? _body.AsSpan(offset, length)
            : throw new VhostProtocolException($"{Request} is too short with {_body.Length} bytes");
}

/// <summary>The requests of a hypervisor that are served; the specification puts VHOST_USER_ before each.</summary>
internal enum VhostRequest : uint
{
    GetFeatures = 1,
    SetFeatures = 2,
    SetOwner = 3,
    ResetOwner = 4,
    SetMemTable = 5,
    SetLogBase = 6,
    SetLogFd = 7,
    SetVringNum = 8,
    SetVringAddr = 9,
    SetVringBase = 10,
    GetVringBase = 11,
    SetVringKick = 12,
    SetVringCall = 13,
    SetVringErr = 14,
    GetProtocolFeatures = 15,
    SetProtocolFeatures = 16,
    GetQueueNum = 17,
    SetVringEnable = 18,
    SetBackendReqFd = 21,
    GetConfig = 24,
    SetConfig = 25,
    GetInflightFd = 31,
    SetInflightFd = 32,
    GetMaxMemSlots = 36,
    AddMemReg = 37,
    RemMemReg = 38,
}
