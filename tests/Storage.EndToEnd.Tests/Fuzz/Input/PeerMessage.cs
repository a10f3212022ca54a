using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Fuzz.Tests.Input;

/// <summary>A message to a daemon, for a real connection or a virtual one.</summary>
internal sealed record PeerMessage(MessageType Type, byte[] Body)
{
    public byte[] Data { get; init; } = [];

    /// <summary>What it holds, for reports.</summary>
    public string Note { get; init; } = "";

    public static PeerMessage Of(MessageType type, Action<WireWriter> encode)
    {
        var writer = new WireWriter();
        encode(writer);
        return new PeerMessage(type, writer.ToArray());
    }

    public void SendOn(IConnection connection)
    {
        PageBuffer? buffer = Data.Length == 0 ? null : BufferPool.Shared.Rent(Data.Length);
        Data.CopyTo(buffer is null ? default : buffer.Span);

        // No frame carries more. The fuzzers of real ports try frames that announce more.
        int length = Math.Min(Body.Length, FrameHeader.BodyLimit((ushort)Type));
        connection.Send(Type, Body.AsSpan(0, length), buffer?.Slice(0, Data.Length) ?? default(BufferSegment));
        buffer?.Release();
    }

    public override string ToString() =>
        $"{Type} of {Body.Length}+{Data.Length} bytes {Note} "
        + Convert.ToHexString(Body, 0, Math.Min(Body.Length, 100));
}
