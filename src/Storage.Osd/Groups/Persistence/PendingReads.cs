using Storage.Invariants;

namespace Storage.Osd;

/// <summary>Who waits for which of the store's reads.</summary>
internal sealed class PendingReads
{
    private readonly Dictionary<ulong, (IReadOwner Owner, int Index)> _reads = [];
    private ulong _last;

    /// <returns>The token for the store.</returns>
    public ulong Add(IReadOwner owner, int index)
    {
        _reads.Add(++_last, (owner, index));
        return _last;
    }

    public (IReadOwner Owner, int Index) Take(ulong token)
    {
        Invariant.Holds(_reads.Remove(token, out (IReadOwner Owner, int Index) read));
        return read;
    }
}
