using System.Net;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging.Tcp;

/// <summary>First frame of each direction: who speaks, and in which cluster. Later releases may add to its
/// end.</summary>
/// <param name="Identity">Who it is.</param>
/// <param name="Fsid">Its cluster; empty if it does not know yet.</param>
/// <param name="Label">What a daemon says of itself; null for other programs.</param>
internal readonly record struct Hello(PeerIdentity Identity, Guid Fsid, DaemonLabel? Label = null)
{
    public const int LongestBody = 256;
    private const byte WithoutLevel = 1;
    private const byte WithLevel = 2;
    private const byte WithLabel = 3;
    private const int LongestWord = 64;
    private const int LongestName = 48; // so that all fits into LongestBody

    /// <summary>Writes the greeting.</summary>
    /// <param name="writer">Where to.</param>
    /// <param name="reader">The peer's level, or 0 before it is known: the first releases take no other greeting than
    /// their own.</param>
    public void Encode(WireWriter writer, byte reader)
    {
        bool isOld = reader == FormatLevel.First;
        writer.WriteByte(
            isOld ? WithoutLevel
            : Label is null ? WithLevel
            : WithLabel
        );
        writer.WriteByte((byte)Identity.Kind);
        writer.WriteUInt64(Identity.Id);
        writer.WriteUInt64(Identity.Instance);
        Fsid.TryWriteBytes(writer.Reserve(16));
        if (!isOld)
        {
            writer.WriteByte(Identity.Level);
        }

        if (!isOld && Label is { } label)
        {
            writer.WriteString(Word(label.Name, LongestName));
            writer.WriteString(Word(label.Host));
            writer.WriteString(Word(label.Build));
            writer.WriteBoolean(label.IsExposed);
            writer.WriteBytes(label.Metrics?.Address.GetAddressBytes());
            writer.WriteUInt16((ushort)(label.Metrics?.Port ?? 0));
        }
    }

    public static Hello Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        byte version = reader.ReadVersion(byte.MaxValue, "hello");
        var kind = (EntityKind)reader.ReadByte();
        if (kind is not (EntityKind.Monitor or EntityKind.Osd or EntityKind.Client))
        {
            throw new MalformedDataException($"hello names entity kind {(int)kind}, which does not exist");
        }

        ulong id = reader.ReadUInt64();
        ulong instance = reader.ReadUInt64();
        var fsid = new Guid(reader.ReadRaw(16));
        byte level = version > WithoutLevel ? reader.ReadByte() : FormatLevel.First;
        if (version <= WithoutLevel)
        {
            reader.ExpectEnd();
        }

        DaemonLabel? label =
            version < WithLabel
                ? null
                : new(
                    Word(reader.ReadString()),
                    Word(reader.ReadString()),
                    Word(reader.ReadString()),
                    reader.ReadBoolean()
                )
                {
                    Metrics = reader.Remaining > 0 ? ReadAddress(ref reader) : null,
                };
        return level > 0
            ? new Hello(new PeerIdentity(kind, id, instance) { Level = level }, fsid, label)
            : throw new MalformedDataException("hello names no format level");
    }

    private static string Word(string text, int longest = LongestWord) =>
        string.Concat(text.Take(longest).Select(c => c is > ' ' and <= '~' ? c : '?'));

    private static IPEndPoint? ReadAddress(ref WireReader reader)
    {
        ReadOnlySpan<byte> address = reader.ReadBytes();
        ushort port = reader.ReadUInt16();
        return address.Length is 4 or 16 ? new IPEndPoint(new IPAddress(address), port) : null;
    }
}
