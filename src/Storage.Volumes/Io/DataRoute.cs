using System.Text;
using Storage.Client;
using Storage.Crush;

namespace Storage.Volumes;

/// <summary>The way from an open volume to its data objects: its own client, or a relay to the clients of several
/// loops.</summary>
/// <param name="client">The client of the volume's loop.</param>
/// <param name="relay">That loop's relay; null if the volume does not use one.</param>
/// <param name="volume">The volume's id.</param>
internal sealed class DataRoute(IObjectClient client, ObjectRelay? relay, string volume)
{
    // A guest that waits for each answer begins each operation while none is under way. One that sends in bursts does
    // that too, but not several times in a row.
    private const int AloneInARow = 3;

    // A volume and its snapshots have the same keys, also when they are opened again.
    private readonly int _firstKey = relay is null ? 0 : (int)CrushHash.StringHash(Encoding.UTF8.GetBytes(volume));
    private int _underWay;
    private int _alone = AloneInARow;

    public bool HasHelpers => relay is not null;

    /// <summary>Carries out an operation on the data object of an index; <see cref="End"/> follows. Without a relay,
    /// another client may be named for it.</summary>
    public ValueTask<OperationResult> ExecuteAsync(
        long index,
        in ObjectRequest request,
        CancellationToken cancellation,
        IObjectClient? other = null
    )
    {
        if (relay is null)
        {
            return request.SendAsync(other ?? client, cancellation);
        }

        _alone = _underWay++ > 0 ? 0 : Math.Min(_alone + 1, AloneInARow);
        return relay.ExecuteAsync(KeyOf(index), _alone == AloneInARow, in request, cancellation);
    }

    /// <summary>An operation's task has completed.</summary>
    public void End(long index)
    {
        if (relay is not null)
        {
            _underWay--;
            relay.End(KeyOf(index));
        }
    }

    private int KeyOf(long index) => unchecked(_firstKey + (int)index);
}
