using Storage.Block;
using Storage.Invariants;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// The gateways that have a volume open. Attribute <c>openers</c> of the header object, missing or empty for none:
/// version u8, count i32, and per gateway a length-prefixed record: gateway (string), instance u64, session u64,
/// snapshot u64, since i64, flags u8 (1: writes; above it <see cref="ClientKinds"/>, which release 1.5 ignores),
/// clients i32, count i32 and that many addresses (strings), absent clients i32. Records of release 1.3 end there.
/// Newer ones go on: lock owner u64, unlisted names u8, and for each address a count i32 and that many names (strings);
/// then, if there are unlisted names, a count i32 and that many hashes u64 of unlisted hosts. What a later build adds
/// to a record is kept. Immutable.
/// </summary>
public sealed class VolumeOpeners
{
    /// <summary>The most gateways that may have one volume open, its snapshots included.</summary>
    internal const int Most = 256;

    internal const string Attribute = "openers";
    private const byte FormatVersion = 1;
    private const byte WritesFlag = 1;

    private readonly byte[][] _records;

    private VolumeOpeners(VolumeOpener[] all, byte[][] records, byte[] packed)
    {
        All = all;
        _records = records;
        Packed = packed;
    }

    /// <summary>Nobody.</summary>
    internal static VolumeOpeners None { get; } = new([], [], []);

    /// <summary>The gateways, in the order in which they came.</summary>
    public IReadOnlyList<VolumeOpener> All { get; }

    /// <summary>Guests on different machines, or behind different gateways, may write to the volume by turns. The
    /// hosts of a target and the machines of a share count as one guest, since both are meant for several.</summary>
    public bool HaveSeveralWriters =>
        All.Where(opener => opener.Writes)
            .SelectMany(opener =>
                opener.Clients.Select(
                    (client, i) =>
                        opener.Kinds == ClientKinds.Share
                        || opener.ClientNames.ElementAtOrDefault(i)?.Any(HostNames.IsOfHost) == true
                            ? default
                            : (opener.Gateway, VolumeOpener.HostOf(client))
                )
            )
            .Distinct()
            .Skip(1)
            .Any();

    /// <summary>The attribute as it was read, or is to be written.</summary>
    internal byte[] Packed { get; }

    /// <summary>Whether the gateway's session is among them.</summary>
    public bool Contains(ulong session) => All.Any(opener => opener.Session == session);

    /// <summary>Puts an opener in place of the one with the same session, or behind the others.</summary>
    /// <param name="opener">The opener.</param>
    /// <returns>The new list.</returns>
    internal VolumeOpeners With(VolumeOpener opener)
    {
        VolumeOpener[] all = [.. All];
        byte[][] records = [.. _records];
        int at = Array.FindIndex(all, known => known.Session == opener.Session);
        if (at < 0)
        {
            return Pack([.. all, opener], [.. records, Encode(opener)]);
        }

        (all[at], records[at]) = (opener, Encode(opener));
        return Pack(all, records);
    }

    /// <summary>Leaves some out.</summary>
    /// <param name="leaves">Whom.</param>
    /// <returns>The new list, or this one if nobody is left out.</returns>
    internal VolumeOpeners Without(Func<VolumeOpener, bool> leaves)
    {
        int[] stay = [.. Enumerable.Range(0, All.Count).Where(index => !leaves(All[index]))];
        return stay.Length == All.Count
            ? this
            : Pack([.. stay.Select(index => All[index])], [.. stay.Select(index => _records[index])]);
    }

    /// <summary>Reads the attribute.</summary>
    /// <param name="volume">For messages.</param>
    /// <param name="packed">Its value; null or empty for nobody.</param>
    /// <returns>The list.</returns>
    /// <exception cref="MalformedDataException">It is damaged, or of a later version.</exception>
    internal static VolumeOpeners Decode(VolumeName volume, byte[]? packed)
    {
        if (packed is null or [])
        {
            return None;
        }

        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"openers of volume {volume}");
        var records = new byte[reader.ReadCount(4)][];
        var all = new VolumeOpener[records.Length];
        for (int i = 0; i < all.Length; i++)
        {
            records[i] = reader.ReadBytes().ToArray();
            all[i] = DecodeRecord(records[i]);
        }

        reader.ExpectEnd();
        return new VolumeOpeners(all, records, packed);
    }

    private static VolumeOpeners Pack(VolumeOpener[] all, byte[][] records)
    {
        if (all.Length == 0)
        {
            return None;
        }

        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(records.Length);
        foreach (byte[] record in records)
        {
            writer.WriteBytes(record);
        }

        return new VolumeOpeners(all, records, writer.ToArray());
    }

    private static byte[] Encode(VolumeOpener opener)
    {
        Invariant.Holds(opener.Clients.Count <= VolumeOpener.MostClients);
        var writer = new WireWriter();
        writer.WriteString(opener.Gateway);
        writer.WriteUInt64(opener.Instance);
        writer.WriteUInt64(opener.Session);
        writer.WriteUInt64(opener.Snapshot);
        writer.WriteInt64(opener.SinceUnixMilliseconds);
        writer.WriteByte((byte)((opener.Writes ? WritesFlag : 0) | ((int)opener.Kinds << 1)));
        writer.WriteInt32(opener.ClientCount);
        writer.WriteInt32(opener.Clients.Count);
        foreach (string client in opener.Clients)
        {
            writer.WriteString(client);
        }

        writer.WriteInt32(opener.AbsentCount);
        writer.WriteUInt64(opener.LockOwner);
        writer.WriteByte(opener.HasUnlistedNames ? (byte)1 : (byte)0);
        foreach (IReadOnlyList<string> names in opener.ClientNames)
        {
            writer.WriteInt32(names.Count);
            foreach (string name in names)
            {
                writer.WriteString(name);
            }
        }

        if (opener.HasUnlistedNames)
        {
            writer.WriteInt32(opener.UnlistedHosts.Count);
            foreach (ulong host in opener.UnlistedHosts)
            {
                writer.WriteUInt64(host);
            }
        }

        return writer.ToArray();
    }

    private static VolumeOpener DecodeRecord(ReadOnlySpan<byte> record)
    {
        var reader = new WireReader(record);
        string gateway = reader.ReadString();
        ulong instance = reader.ReadUInt64();
        ulong session = reader.ReadUInt64();
        ulong snapshot = reader.ReadUInt64();
        long since = reader.ReadInt64();
        byte flags = reader.ReadByte();
        bool writes = (flags & WritesFlag) != 0;
        int count = reader.ReadInt32();
        string[] clients = ReadStrings(ref reader);
        var opener = new VolumeOpener(gateway, instance, session, snapshot, since, writes, count, clients)
        {
            AbsentCount = reader.ReadInt32(),
            Kinds = (ClientKinds)(flags >> 1),
        };
        if (reader.Remaining == 0)
        {
            return opener;
        }

        opener = opener with { LockOwner = reader.ReadUInt64(), HasUnlistedNames = reader.ReadByte() != 0 };
        var names = new string[clients.Length][];
        for (int i = 0; i < names.Length; i++)
        {
            names[i] = ReadStrings(ref reader);
        }

        ulong[] hosts = new ulong[opener.HasUnlistedNames ? reader.ReadCount(sizeof(ulong)) : 0];
        for (int i = 0; i < hosts.Length; i++)
        {
            hosts[i] = reader.ReadUInt64();
        }

        return opener with
        {
            ClientNames = names,
            UnlistedHosts = hosts.Length == 0 ? opener.UnlistedHosts : hosts,
        };
    }

    private static string[] ReadStrings(ref WireReader reader)
    {
        var strings = new string[reader.ReadCount(4)];
        for (int i = 0; i < strings.Length; i++)
        {
            strings[i] = reader.ReadString();
        }

        return strings;
    }
}
