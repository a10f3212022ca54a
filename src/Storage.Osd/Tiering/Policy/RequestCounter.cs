using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Turns the operations that this OSD has served into heat. Of a busy pool without tiers it counts a sample. A member
/// that has served a direct read tells the primary with its next tick; such notes may be lost.
/// </summary>
/// <param name="state">The OSD's.</param>
/// <param name="groups">The PGs on this disk.</param>
/// <param name="peers">Carries notes to other primaries.</param>
/// <param name="meter">Keeps the heat.</param>
/// <param name="promotions">Is told of objects that may be worth moving up.</param>
internal sealed class RequestCounter(
    OsdState state,
    HostedGroups groups,
    PeerTable peers,
    HeatMeter meter,
    Promotions promotions
)
{
    private const byte NotesVersion = 1;
    private const int MostNoteBytes = 32 << 10;

    private readonly Dictionary<OsdId, WireWriter> _notes = [];

    /// <summary>A client's operation has succeeded.</summary>
    /// <param name="operation">The operation.</param>
    /// <param name="pool">The pool or tier that has served it.</param>
    /// <param name="bytes">Of its data, and of that of its answer.</param>
    public void OnServed(ClientOperation operation, PoolInfo pool, int bytes)
    {
        PoolHeat sums = meter.Of(pool.Id);
        sums.OnServed(bytes);
        int weight = pool.Tiering is { HasSeveral: true } ? 1 : sums.Stride;
        if ((operation.Flags & OperationFlags.Stream) != 0 || (weight > 1 && bytes > 0 && !sums.TakeSample()))
        {
            return;
        }

        // Operations without data are not sampled: a removal has to free its counter.
        if (OffsetOf(operation) is not { } offset)
        {
            meter.Forget(HeatTable.KeyOf(pool.Id, operation.Object.Hash));
        }
        else if (bytes > 0 || weight == 1 || sums.TakeSample())
        {
            Count(operation, pool, sums, new DataAccess(offset, bytes, 0), weight);
        }
    }

    /// <summary>Sends the notes that have gathered.</summary>
    public void Tick()
    {
        foreach ((OsdId primary, WireWriter notes) in _notes)
        {
            Send(primary, notes);
        }
    }

    /// <summary>Takes another OSD's <see cref="OsdMessageType.DirectReadNotes"/>.</summary>
    /// <exception cref="MalformedDataException">The message is damaged.</exception>
    public void HandleNotes(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(NotesVersion, "notes of direct reads");
        while (reader.Remaining > 0)
        {
            (long poolId, ObjectId id) = (reader.ReadInt64(), ObjectId.Decode(ref reader));
            var access = new DataAccess(
                Whole(reader.ReadInt32()),
                Whole(reader.ReadInt32()),
                Whole(reader.ReadInt32())
            );
            int weight = Math.Max(1, (int)reader.ReadByte());
            if (state.Map?.FindPool(poolId) is { } pool && GroupOf(pool, id) is { IsPrimary: true })
            {
                Count(pool, meter.Of(poolId), id, access, weight);
            }
        }
    }

    private static int Whole(long number) => (int)Math.Clamp(number, 0, int.MaxValue);

    // Of the first read or write; null if the operation removes its object.
    private static int? OffsetOf(ClientOperation operation)
    {
        var reader = new WireReader(operation.Steps);
        bool removes = false;
        for (int i = 0; i < operation.StepCount; i++)
        {
            OperationStep step = OperationStep.Decode(ref reader);
            if (step.Code is OperationCode.Read or OperationCode.Write or OperationCode.WriteFull)
            {
                return Whole(step.Offset);
            }

            removes |= step.Code == OperationCode.Remove;
        }

        return removes ? null : 0;
    }

    private PlacementGroup? GroupOf(PoolInfo pool, ObjectId id) =>
        pool.PgCount > 0 ? groups.Find(ClusterMap.GroupOf(pool, id.Hash)) : null;

    private void Count(ClientOperation operation, PoolInfo pool, PoolHeat sums, DataAccess access, int weight)
    {
        ObjectId id = operation.Object;
        bool isDirect = (operation.Flags & OperationFlags.Direct) != 0;
        ref HeatCounter known = ref isDirect
            ? ref Unsafe.NullRef<HeatCounter>()
            : ref meter.Table.Find(HeatTable.KeyOf(pool.Id, id.Hash));
        if (!Unsafe.IsNullRef(ref known))
        {
            int end = access.Length > 0 ? Whole((long)access.Offset + access.Length) : 0;
            Count(pool, sums, id, access with { Size = Math.Max(known.Size, end) }, weight);
        }
        else if (GroupOf(pool, id) is { } group)
        {
            // The operation has just brought the object's metadata into memory.
            long size = group.State.EstimateSize(operation.Target);
            if (group.IsPrimary)
            {
                Count(pool, sums, id, access with { Size = Whole(size) }, weight);
            }
            else
            {
                Note(group.Primary, pool, id, access with { Size = Whole(size) }, weight);
            }
        }
    }

    private void Count(PoolInfo pool, PoolHeat sums, ObjectId id, DataAccess access, int weight)
    {
        // Each member of a coded PG sees only its own part of a sequential read.
        int gap = pool.Layout is { } layout ? layout.UnitBytes * layout.DataShards : 0;
        ref HeatCounter counter = ref meter.Count(sums, HeatTable.KeyOf(pool.Id, id.Hash), access, weight, gap);
        if (TierChoice.HasFaster(pool))
        {
            promotions.Nominate(pool.Id, sums, id, in counter);
        }
    }

    private void Note(OsdId primary, PoolInfo pool, ObjectId id, DataAccess access, int weight)
    {
        if (state.Map!.Level < FormatLevel.Tiers || !primary.IsSome)
        {
            return;
        }

        if (!_notes.TryGetValue(primary, out WireWriter? notes))
        {
            _notes.Add(primary, notes = new WireWriter(256));
        }

        if (notes.Length == 0)
        {
            notes.WriteByte(NotesVersion);
        }

        notes.WriteInt64(pool.Id);
        id.Encode(notes);
        notes.WriteInt32(access.Offset);
        notes.WriteInt32(access.Length);
        notes.WriteInt32(access.Size);
        notes.WriteByte((byte)weight);
        if (notes.Length >= MostNoteBytes)
        {
            Send(primary, notes);
        }
    }

    private void Send(OsdId primary, WireWriter notes)
    {
        if (notes.Length > 0)
        {
            peers.Send(primary, OsdMessageType.DirectReadNotes, notes.WrittenSpan, default);
            notes.Clear();
        }
    }
}
