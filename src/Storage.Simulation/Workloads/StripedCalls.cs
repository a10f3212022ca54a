using Storage.Cluster;
using Storage.Messaging;
using Storage.Simulation.Histories;

namespace Storage.Simulation.Workloads;

/// <summary>Draws the writes that are hard for an erasure code: they begin and end at, just before and just behind the
/// borders of blocks, units and stripes, leave holes, and change one row twice in one call.</summary>
internal sealed class StripedCalls(StripeLayout layout, Random draws)
{
    private const int Block = StripeLayout.BlockBytes;

    private readonly int _stripe = layout.StripeBlocks * Block;
    private int _sequenceAt;

    /// <summary>Bytes within which calls stay: two and a half stripes, and at least six blocks.</summary>
    public int LongestObject => Math.Max(6 * Block, _stripe * 5 / 2);

    /// <summary>Draws one call that changes data.</summary>
    public ObjectCall DrawWrite() =>
        draws.Next(12) switch
        {
            0 or 1 or 2 => ObjectCall.Of(Write(LongestObject)),
            3 or 4 => ObjectCall.Of(Write(Block)),
            5 => ObjectCall.Of(new CallStep(OperationCode.WriteFull, Data: Data(Math.Max(1, Position())))),
            6 => ObjectCall.Of(Zero()),
            7 => ObjectCall.Of(Truncate()),
            8 => ObjectCall.Of(Truncate(), Truncate()), // what the first cuts off must not come back with the second
            _ => ObjectCall.Of(AnyStep(), AnyStep(), Write(2 * Block)),
        };

    /// <summary>Draws three small writes, each of which begins where the one before has ended.</summary>
    public ObjectCall[] DrawSequence()
    {
        var calls = new ObjectCall[3];
        int length = draws.Next(2) == 0 ? Block : draws.Next(1, 2 * Block);
        for (int i = 0; i < calls.Length; i++)
        {
            _sequenceAt = _sequenceAt + length > LongestObject ? 0 : _sequenceAt;
            calls[i] = ObjectCall.Of(new CallStep(OperationCode.Write, _sequenceAt, Data: Data(length)));
            _sequenceAt += length;
        }

        return calls;
    }

    /// <summary>Draws a read within one unit, which the client may send straight to that unit's shard.</summary>
    public ObjectCall DrawUnitRead()
    {
        int offset = Position();
        int length = draws.Next(layout.UnitBytes - (offset % layout.UnitBytes)) + 1;
        return ObjectCall.Of(new CallStep(OperationCode.Read, offset, length));
    }

    private CallStep AnyStep() =>
        draws.Next(3) switch
        {
            0 => Write(_stripe),
            1 => Zero(),
            _ => Truncate(),
        };

    private CallStep Write(int longest)
    {
        (int offset, int length) = Range();
        return new CallStep(OperationCode.Write, offset, Data: Data(Math.Min(length, longest)));
    }

    private CallStep Zero()
    {
        (int offset, int length) = Range();
        return new CallStep(OperationCode.Zero, offset, length);
    }

    private CallStep Truncate() => new(OperationCode.Truncate, Position());

    private (int Offset, int Length) Range()
    {
        (int one, int other) = (Position(), Position());
        return (Math.Min(one, other), Math.Max(1, Math.Abs(one - other)));
    }

    private int Position()
    {
        int grain = draws.Next(4) switch
        {
            0 => 1,
            1 => Block,
            2 => layout.UnitBytes,
            _ => _stripe,
        };
        int beside = draws.Next(4) == 0 ? draws.Next(-1, 2) : 0;
        return Math.Clamp((draws.Next(LongestObject + 1) / grain * grain) + beside, 0, LongestObject);
    }

    private byte[] Data(int length)
    {
        byte[] data = GC.AllocateUninitializedArray<byte>(length);
        Filler.Fill(data, draws);
        return data;
    }
}
