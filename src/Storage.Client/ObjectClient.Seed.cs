using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

// A further client of a process begins with the map of the first, so it works also while no monitor answers.
public sealed partial class ObjectClient
{
    /// <summary>Takes a copy of another client's map, unless it has a newer one.</summary>
    /// <param name="map">A map of the same cluster.</param>
    [Experimental(NoPromise.Id)]
    public void Seed(ClusterMap map) => OnMapUpdate(new MapUpdate(map.Encode(), []));

    /// <inheritdoc/>
    bool IObjectClient.MayBeFenced(ulong lockOwner, Epoch since) =>
        _fenced || !_owners.TryUse(lockOwner) || (lockOwner != 0 && since < _owners.MissedUpTo);
}
