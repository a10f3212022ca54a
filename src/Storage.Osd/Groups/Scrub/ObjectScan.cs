using System.Buffers.Binary;
using System.Text;
using Storage.Cluster;
using Storage.Coding;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Makes the <see cref="ScrubEntry"/> of one object from what the <see cref="ScrubMapBuilder"/> reads: the
/// attributes, and in a deep scrub the omap and then the data in ascending order.</summary>
/// <param name="id">The object.</param>
/// <param name="storedBytes">Its length in the store.</param>
internal abstract class ObjectScan(ObjectId id, long storedBytes)
{
    protected const int ReadBytes = 512 << 10;

    public ObjectId Object => id;

    /// <summary>The length in the store. Of a shard it is less than the entry's size.</summary>
    public long StoredBytes => storedBytes;

    /// <summary>Where the data goes on.</summary>
    public long Offset { get; protected set; }

    /// <summary>Whether there is more data, and nothing has proven the object bad as a whole.</summary>
    public bool WantsData => Offset < storedBytes && Entry.IsReadable;

    /// <summary>The most that the next read may take.</summary>
    public virtual int PieceBytes => ReadBytes;

    /// <summary>What has been found so far.</summary>
    protected ScrubEntry Entry { get; set; } = new(id, PgVersion.Zero, storedBytes, 0, 0, 0, ScrubEntryFlags.NoVersion);

    public void AddAttribute(string name, ReadOnlyMemory<byte> value)
    {
        if (name == GroupStore.VersionAttribute)
        {
            if (TryReadVersion(value.Span, out PgVersion version))
            {
                Entry = Entry with { Version = version, Flags = Entry.Flags & ~ScrubEntryFlags.NoVersion };
            }

            return;
        }

        if (name == SnapSet.Attribute && id.Snapshot == ObjectId.NoSnapshot && SaysTombstone(value))
        {
            Flag(ScrubEntryFlags.Tombstone);
        }

        uint digest = Crc32C.Compute(Encoding.UTF8.GetBytes(name), Entry.Attributes);
        digest = DigestLengths(digest, name.Length, value.Length);
        digest = Crc32C.Compute(TakeOwnPart(name, value.Span), digest);
        Entry = Entry with { Attributes = digest };
    }

    public void AddOmapEntry(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        uint digest = DigestLengths(Entry.Omap, key.Length, value.Length);
        Entry = Entry with { Omap = Crc32C.Compute(value, Crc32C.Compute(key, digest)) };
    }

    /// <summary>Passes the hole from <see cref="Offset"/> to an end, or as much of it as fits into one turn.</summary>
    public abstract void AddHole(long end);

    /// <summary>Takes the data at <see cref="Offset"/>, and moves behind it.</summary>
    public abstract void AddData(ReadOnlySpan<byte> data);

    /// <summary>Notes that the read at <see cref="Offset"/> has failed.</summary>
    public abstract void AddReadError();

    /// <summary>The entry, once all has been added.</summary>
    public virtual ScrubEntry Finish() => Entry;

    /// <summary>Checks the part of an attribute that differs between members.</summary>
    /// <returns>The rest, which has to be the same on all of them.</returns>
    protected virtual ReadOnlySpan<byte> TakeOwnPart(string name, ReadOnlySpan<byte> value) => value;

    protected void Flag(ScrubEntryFlags flags) => Entry = Entry with { Flags = Entry.Flags | flags };

    private static bool SaysTombstone(ReadOnlyMemory<byte> packed)
    {
        try
        {
            return SnapSet.Peek(packed).IsTombstone;
        }
        catch (MalformedDataException)
        {
            return false; // the comparison tells
        }
    }

    private static bool TryReadVersion(ReadOnlySpan<byte> value, out PgVersion version)
    {
        version = PgVersion.Zero;
        if (value.Length != 13 || value[0] != 1)
        {
            return false;
        }

        var reader = new WireReader(value[1..]);
        version = reader.ReadPgVersion();
        return version != PgVersion.Zero;
    }

    private static uint DigestLengths(uint digest, int first, int second)
    {
        Span<byte> lengths = stackalloc byte[8];
        BinaryPrimitives.WriteInt32LittleEndian(lengths, first);
        BinaryPrimitives.WriteInt32LittleEndian(lengths[4..], second);
        return Crc32C.Compute(lengths, digest);
    }
}
