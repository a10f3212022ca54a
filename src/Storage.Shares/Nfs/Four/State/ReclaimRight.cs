using System.Buffers.Binary;
using Storage.Files;

namespace Storage.Nfs;

/// <summary>What a client's record says. Its note has the verifier u64, the host's hash u64, and the lease in seconds
/// u32, all little-endian.</summary>
/// <param name="Marks">What the client may reclaim.</param>
/// <param name="Verifier">Differs for each start of the client.</param>
/// <param name="HostHash">Stands for the machine from which it came.</param>
/// <param name="Lease">The lease that it was told, by which it may stay silent.</param>
internal readonly record struct ReclaimRight(ClientMarks Marks, ulong Verifier, ulong HostHash, TimeSpan Lease)
{
    private const int NoteBytes = 20;
    private const uint MostSeconds = 600;

    public static ReclaimRight Read(ClientRecord record) =>
        record.Note is { Length: >= NoteBytes } note
            ? new(
                record.Marks,
                BinaryPrimitives.ReadUInt64LittleEndian(note),
                BinaryPrimitives.ReadUInt64LittleEndian(note.AsSpan(8)),
                TimeSpan.FromSeconds(Math.Min(BinaryPrimitives.ReadUInt32LittleEndian(note.AsSpan(16)), MostSeconds))
            )
            : new(record.Marks, 0, 0, TimeSpan.Zero);

    public byte[] ToNote()
    {
        var note = new byte[NoteBytes];
        BinaryPrimitives.WriteUInt64LittleEndian(note, Verifier);
        BinaryPrimitives.WriteUInt64LittleEndian(note.AsSpan(8), HostHash);
        BinaryPrimitives.WriteUInt32LittleEndian(note.AsSpan(16), (uint)Lease.TotalSeconds);
        return note;
    }
}
