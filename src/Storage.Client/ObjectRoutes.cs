using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>Chooses the tier for each operation on a tiered pool, and keeps the routes of the objects that have
/// operations under way.</summary>
internal sealed class ObjectRoutes
{
    private readonly Dictionary<(long Pool, uint Hash), ObjectRoute> _routes = [];
    private readonly Stack<ObjectRoute> _spares = new();
    private readonly Queue<ObjectRoute> _stirred = new();
    private readonly PlaceHints _hints = new();

    /// <summary>The pool to send an operation to; null while it has to wait for others on its object.</summary>
    /// <param name="operation">An operation that has no PG, and for which <see cref="PendingOperation.IsRouted"/>
    /// holds.</param>
    /// <param name="pool">The pool that it names, with tiers.</param>
    /// <param name="map">The client's.</param>
    public PoolInfo? Choose(PendingOperation operation, PoolInfo pool, ClusterMap map)
    {
        PoolTiering tiering = pool.Tiering!;
        if (operation.Route is null)
        {
            if (!tiering.HasSeveral && (_routes.Count == 0 || !_routes.ContainsKey((pool.OwnerId, operation.Hash))))
            {
                return map.DirectoryOf(pool);
            }

            RouteOf(operation, pool).Join(operation);
        }

        if (operation.Place is null && !operation.Route!.TryDepart(operation, map.Epoch))
        {
            return null;
        }

        // The directory refuses a generation that it does not know, so a hint that has outlived its tier does no harm.
        long tier = operation.Place!.Value.Pool;
        return tiering.IndexOf(tier) >= 0 ? map.FindPool(tier) : map.DirectoryOf(pool);
    }

    /// <summary>A pool has got a second tier while an operation was under way.</summary>
    public void Adopt(PendingOperation operation, PoolInfo pool) =>
        RouteOf(operation, pool).Adopt(operation, operation.Lane!.Group.Pool);

    /// <summary>An operation has ended.</summary>
    public void Leave(PendingOperation operation)
    {
        ObjectRoute route = operation.Route!;
        route.Leave(operation);
        if (!route.IsEmpty)
        {
            Stir(route);
            return;
        }

        _hints.Keep(route.Key, route.Place);
        _routes.Remove(route.Key);
        if (!route.IsPaused) // else a timer still has it
        {
            _spares.Push(route);
        }
    }

    /// <summary>Operations of a route may be able to go now.</summary>
    public void Stir(ObjectRoute route)
    {
        if (route.FirstWaiting is not null)
        {
            _stirred.Enqueue(route);
        }
    }

    public ObjectRoute? TakeStirred() => _stirred.TryDequeue(out ObjectRoute? route) ? route : null;

    private ObjectRoute RouteOf(PendingOperation operation, PoolInfo pool)
    {
        (long, uint) key = (pool.OwnerId, operation.Hash);
        if (!_routes.TryGetValue(key, out ObjectRoute? route))
        {
            route = _spares.TryPop(out ObjectRoute? spare) ? spare : new ObjectRoute();
            route.Reset(key, _hints.Find(key));
            _routes.Add(key, route);
        }

        return route;
    }
}
