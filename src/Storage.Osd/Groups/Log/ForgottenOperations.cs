using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What a PG still knows of the writes whose ids have left its log: the highest sequence of each client. A write that
/// is sent again and lies above that was never carried out. Any other one may have been, and must not run again.
/// </summary>
/// <remarks>The clients whose writes are the oldest make room for new ones. Of those only an epoch stays: none of their
/// writes was sent by a later map. No clock takes part, so the answer also holds for a frozen client.</remarks>
internal sealed class ForgottenOperations
{
    /// <summary>How many clients are told apart.</summary>
    public const int MostClients = 1024;

    private const byte FormatVersion = 1;

    private readonly Dictionary<ulong, Newest> _clients = [];
    private Epoch _othersUpTo;

    // The epoch is None until the next call of Stamp.
    private record struct Newest(ulong Sequence, Epoch Epoch);

    public int Count => _clients.Count;

    /// <summary>The id of a write leaves the log.</summary>
    public void Add(OperationId operation)
    {
        ref Newest newest = ref CollectionsMarshal.GetValueRefOrAddDefault(_clients, operation.Client, out _);
        newest = new Newest(Math.Max(newest.Sequence, operation.Sequence), Epoch.None);
    }

    /// <summary>Whether a write that the log does not name may have been carried out all the same.</summary>
    /// <param name="operation">The write.</param>
    /// <param name="firstSentBy">The map of its first sending; None if its client does not tell that.</param>
    public bool MayInclude(OperationId operation, Epoch firstSentBy) =>
        (_clients.TryGetValue(operation.Client, out Newest newest) && operation.Sequence <= newest.Sequence)
        || (firstSentBy != Epoch.None && firstSentBy <= _othersUpTo);

    /// <summary>Dates what was added since the last call, and drops the oldest clients if there are too many.</summary>
    /// <param name="now">At least the epoch of each map by which a write in the log was sent.</param>
    public void Stamp(Epoch now)
    {
        foreach (ulong client in _clients.Keys)
        {
            ref Newest newest = ref CollectionsMarshal.GetValueRefOrNullRef(_clients, client);
            newest.Epoch = newest.Epoch == Epoch.None ? now : newest.Epoch;
        }

        if (_clients.Count <= MostClients)
        {
            return;
        }

        foreach (
            (ulong client, Newest newest) in _clients
                .OrderBy(known => (known.Value.Epoch.Value, known.Key))
                .Take(_clients.Count - MostClients)
                .ToArray()
        )
        {
            _clients.Remove(client);
            _othersUpTo = newest.Epoch > _othersUpTo ? newest.Epoch : _othersUpTo;
        }
    }

    /// <summary>Adds all that another set knows.</summary>
    public void Include(ForgottenOperations other)
    {
        foreach ((ulong client, Newest newest) in other._clients)
        {
            Include(client, newest);
        }

        _othersUpTo = other._othersUpTo > _othersUpTo ? other._othersUpTo : _othersUpTo;
    }

    /// <summary>Adds what <see cref="Encode"/> has written.</summary>
    /// <exception cref="MalformedDataException">The bytes are no such set.</exception>
    public void Include(ref WireReader reader)
    {
        reader.ReadVersion(FormatVersion, "set of forgotten operations");
        Epoch others = reader.ReadEpoch();
        _othersUpTo = others > _othersUpTo ? others : _othersUpTo;
        for (int i = reader.ReadCount(20); i > 0; i--)
        {
            Include(reader.ReadUInt64(), new Newest(reader.ReadUInt64(), reader.ReadEpoch()));
        }
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteUInt32(_othersUpTo.Value);
        writer.WriteInt32(_clients.Count);
        foreach ((ulong client, Newest newest) in _clients)
        {
            writer.WriteUInt64(client);
            writer.WriteUInt64(newest.Sequence);
            writer.WriteUInt32(newest.Epoch.Value);
        }
    }

    private void Include(ulong client, Newest told)
    {
        ref Newest known = ref CollectionsMarshal.GetValueRefOrAddDefault(_clients, client, out bool exists);
        bool isUndated = told.Epoch == Epoch.None || (exists && known.Epoch == Epoch.None);
        known = new Newest(
            Math.Max(known.Sequence, told.Sequence),
            isUndated ? Epoch.None
                : told.Epoch > known.Epoch ? told.Epoch
                : known.Epoch
        );
    }
}
