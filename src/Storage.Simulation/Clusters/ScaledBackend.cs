using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Reactor;

namespace Storage.Simulation.Clusters;

/// <summary>
/// Each member stores the content multiplied by a number of its own in GF(2^8), as the parts of an erasure code are:
/// whatever copies one member's bytes to another, or compares them, past <see cref="IObjectBackend"/> is found out.
/// </summary>
internal sealed class ScaledBackend : IObjectBackend
{
    private const int Polynomial = 0x11D;

    private readonly IStoreReads _reads;
    private readonly byte[] _restore;

    /// <param name="self">This member.</param>
    /// <param name="reads">Reads what it stores.</param>
    public ScaledBackend(OsdId self, IStoreReads reads)
    {
        _reads = reads;
        _restore = RestoreTable(self);
    }

    public bool IsSameForAll => false;

    // Restores content on its way to whoever reads.
    private sealed class Restoring(ScaledBackend backend, IReadOwner owner, int index) : IReadOwner
    {
        public void OnRead(int _, ReadStatus status, BufferSegment data) =>
            owner.OnRead(index, status, Map(data, backend._restore));
    }

    /// <summary>Turns what a member stores into content.</summary>
    public static void Restore(OsdId member, Span<byte> stored) => Map(stored, stored, RestoreTable(member));

    public void Read(IReadOwner owner, int index, ObjectId id, long offset, int length) =>
        _reads.Start(new Restoring(this, owner, index), 0, id, offset, length);

    public void Write(Transaction write, OsdId member, Transaction to)
    {
        byte[] scale = ScaleTable(member);
        foreach (ref readonly TransactionStep step in write.Steps)
        {
            step.Data.Buffer?.Retain();
            BufferSegment stored = Map(step.Data, scale);
            to.Append(in step, stored);
            stored.Buffer?.Release();
        }
    }

    public BufferSegment Recover(BufferSegment content, OsdId member) => Map(content, ScaleTable(member));

    public uint Describe(BufferSegment stored, uint digest)
    {
        byte[] content = new byte[stored.Length];
        Map(stored.Span, content, _restore);
        return Crc32C.Compute(content, digest);
    }

    public bool TryRollBack(ObjectId id, PgVersion to, Transaction steps) => false;

    // Takes the bytes' reference over; the result has one.
    private static BufferSegment Map(BufferSegment bytes, byte[] table)
    {
        if (bytes.IsEmpty)
        {
            return bytes;
        }

        BufferSegment mapped = BufferPool.Shared.Rent(bytes.Length).Slice(0, bytes.Length);
        Map(bytes.Span, mapped.Span, table);
        bytes.Buffer!.Release();
        return mapped;
    }

    private static void Map(ReadOnlySpan<byte> from, Span<byte> to, byte[] table)
    {
        for (int i = 0; i < from.Length; i++)
        {
            to[i] = table[from[i]];
        }
    }

    // Never by 0 or 1.
    private static byte[] ScaleTable(OsdId member) =>
        [.. Enumerable.Range(0, 256).Select(value => Multiply(value, 2 + (member.Value % 254)))];

    private static byte[] RestoreTable(OsdId member)
    {
        byte[] scale = ScaleTable(member);
        byte[] restore = new byte[256];
        for (int value = 0; value < 256; value++)
        {
            restore[scale[value]] = (byte)value;
        }

        return restore;
    }

    private static byte Multiply(int left, int right)
    {
        int product = 0;
        for (; right > 0; right >>= 1, left = left << 1 ^ ((left & 0x80) != 0 ? Polynomial : 0))
        {
            product ^= (right & 1) != 0 ? left : 0;
        }

        return (byte)product;
    }
}
