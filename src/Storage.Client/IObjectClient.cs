using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>
/// Reads and writes objects, wherever the map says they live. Operations wait while their PG cannot serve them: there
/// is no timeout but the caller's cancellation. Operations on one object are carried out in the order they were issued,
/// each once. Only reads with no write between them may overtake each other, in erasure-coded pools and in stretched
/// clusters. On the objects of volumes, reads also overtake writes that wait for <c>min_size</c>.
/// </summary>
/// <remarks>
/// <see cref="ObjectClient"/> is to be called on its loop and continues there, inline; <see cref="LoopObjectClient"/>
/// may be called from any thread.
/// </remarks>
public interface IObjectClient
{
    /// <summary>The newest map, or null before the first one came.</summary>
    ClusterMap? Map { get; }

    /// <summary>Identifies this client to OSDs and in the blocklist.</summary>
    ulong ClientId { get; }

    /// <summary>As whom it appears to the cluster; null if it has no identity.</summary>
    [Experimental(NoPromise.Id)]
    public Principal? Identity => null;

    /// <summary>The time on which most monitors agree; null if this client has no monitors.</summary>
    [Experimental(NoPromise.Id)]
    public ClusterClock? Clock => null;

    /// <summary>Takes a copy of another client's map, unless it has a newer one. A client that does not follow the
    /// monitors by itself does nothing.</summary>
    /// <param name="map">A map of the same cluster.</param>
    [Experimental(NoPromise.Id)]
    public void Seed(ClusterMap map) { }

    /// <summary>Whether it knows that it or a lock's owner was fenced, or has missed maps that could have said so of
    /// the owner.</summary>
    /// <param name="lockOwner">The owner; 0 to ask only about the client.</param>
    /// <param name="since">An epoch up to which the caller knows that the owner was not fenced.</param>
    [Experimental(NoPromise.Id)]
    public bool MayBeFenced(ulong lockOwner, Epoch since) => false;

    /// <summary>Waits for a map.</summary>
    /// <param name="atLeast">Its epoch or a later one; <see cref="Epoch.None"/> takes the first that comes.</param>
    /// <param name="cancellation">Ends the waiting.</param>
    /// <returns>The newest map.</returns>
    ValueTask<ClusterMap> WaitForMapAsync(Epoch atLeast, CancellationToken cancellation = default);

    /// <summary>Waits for a map that holds every change which was committed before the call: the first map that a
    /// client gets may be older. For whoever is about to say that something does not exist. Waits while the monitors
    /// have no quorum.</summary>
    /// <param name="cancellation">Ends the waiting.</param>
    /// <returns>The newest map.</returns>
    ValueTask<ClusterMap> ConfirmMapAsync(CancellationToken cancellation = default);

    /// <summary>Carries out an operation on one object: all its steps or none.</summary>
    /// <param name="pool">The pool's id.</param>
    /// <param name="objectName">The object's name, 1 to <see cref="ObjectId.LongestName"/> bytes of UTF-8.</param>
    /// <param name="operation">At least one step. The caller's again, to be cleared or changed, when the task
    /// completes.</param>
    /// <param name="context">Snapshots, and how to treat the operation.</param>
    /// <param name="cancellation">Gives up; whether a write happened is then unknown.</param>
    /// <returns>The outcome, which the caller disposes of. What the cluster refuses is a result, not an exception;
    /// <see cref="ResultCode.Blocklisted"/> is final for this client, or for the lock's owner that the context
    /// names.</returns>
    /// <exception cref="ArgumentException">The name is empty or too long, or the operation is empty.</exception>
    /// <exception cref="OperationCanceledException">Cancelled.</exception>
    /// <exception cref="ObjectDisposedException">The client was closed.</exception>
    ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    );

    /// <summary>Lists live objects of one PG. To go through a whole pool use
    /// <see cref="ObjectClientExtensions.EnumerateObjectsAsync"/>, which also follows splits and conversions.</summary>
    /// <param name="pool">The pool's id.</param>
    /// <param name="groupSeed">The PG's number in the pool, below its pg_num. In a pool with tiers it numbers the PGs
    /// of <see cref="ClusterMap.DirectoryOf"/>, and the objects of all tiers are listed.</param>
    /// <param name="after">The last object of the page before, or null to start.</param>
    /// <param name="limit">The most objects wanted, 1 and up.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Objects in <see cref="ObjectId"/> order. <see cref="Map"/> is then at least as new as that of the OSD
    /// which answered, so it tells whether the PG was split before.</returns>
    /// <exception cref="ObjectOperationException">The pool or PG does not exist, or the PG's answer was a
    /// refusal.</exception>
    ValueTask<ObjectListing> ListObjectsAsync(
        long pool,
        uint groupSeed,
        ObjectId? after,
        int limit,
        CancellationToken cancellation = default
    );

    /// <summary>Lists what a pool's own PGs store in one stretch of their order;
    /// <see cref="StoredObjectExtensions.EnumerateStoredAsync"/> goes through all of it, in all tiers.</summary>
    /// <param name="pool">The id of a pool that has PGs, such as a tier.</param>
    /// <param name="query">What is of interest.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The objects up to where it stopped looking, at the latest at the end of a PG. <see cref="Map"/> is
    /// then at least as new as that of the OSD which answered.</returns>
    /// <exception cref="ObjectOperationException">There is no such pool, or the answer was a refusal: NotSupported if
    /// the OSD is too old.</exception>
    /// <exception cref="NotSupportedException">This client cannot do it.</exception>
    [Experimental(NoPromise.Id)]
    public ValueTask<StoredPage> ListStoredAsync(
        long pool,
        StoredQuery query,
        CancellationToken cancellation = default
    ) => throw new NotSupportedException("this client cannot list what is stored");
}

/// <summary>What most callers want.</summary>
public static class ObjectClientExtensions
{
    /// <summary>Returns a clock that shows the cluster's time.</summary>
    /// <param name="client">The client, whose monitors tell the time.</param>
    /// <param name="machine">Gives the timers, and this machine's wall clock. It is returned as it is if it shows the
    /// cluster's time already, or if the client has no monitors.</param>
    /// <returns>The clock.</returns>
    [Experimental(NoPromise.Id)]
    public static TimeProvider TimeOn(this IObjectClient client, TimeProvider machine) =>
        client.Clock?.On(machine) ?? machine;

    /// <summary>Carries out an operation on the live object, outside of snapshots.</summary>
    /// <param name="client">The client.</param>
    /// <param name="pool">The pool's id.</param>
    /// <param name="objectName">The object's name.</param>
    /// <param name="operation">The steps; the caller's again when the task completes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome; see <see cref="IObjectClient.ExecuteAsync"/>.</returns>
    public static ValueTask<OperationResult> ExecuteAsync(
        this IObjectClient client,
        long pool,
        string objectName,
        ObjectOperation operation,
        CancellationToken cancellation = default
    ) => client.ExecuteAsync(pool, objectName, operation, default, cancellation);

    /// <summary>Goes through all live objects of a pool in <see cref="ObjectId"/> order, also while its PGs split,
    /// its objects move between tiers, or it is converted.</summary>
    /// <param name="client">The client.</param>
    /// <param name="pool">The pool's id.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The objects, each once; those created or removed meanwhile may or may not be among them.</returns>
    /// <exception cref="ObjectOperationException">There is no such pool.</exception>
    public static async IAsyncEnumerable<ObjectId> EnumerateObjectsAsync(
        this IObjectClient client,
        long pool,
        [System.Runtime.CompilerServices.EnumeratorCancellation] CancellationToken cancellation = default
    )
    {
        const int Page = 1000;
        ClusterMap map = await client.WaitForMapAsync(Epoch.None, cancellation);
        map = map.FindPool(pool) is null ? await client.ConfirmMapAsync(cancellation) : map;
        ObjectId? last = null;

        // Each PG holds one run of the order, and a split divides its run: going on by place and not by PG number
        // misses nothing.
        for (ulong place = 0; place <= uint.MaxValue; )
        {
            if (TieredListing.HasTiers(map, pool))
            {
                await foreach (
                    ObjectId id in TieredListing.EnumerateLiveAsync(
                        client,
                        pool,
                        (uint)place,
                        uint.MaxValue,
                        last,
                        cancellation
                    )
                )
                {
                    yield return id;
                }

                yield break;
            }

            (uint seed, uint start, _) = PgSplit.RunAt((uint)place, PgCountOf(map, pool));
            ObjectListing listing = await client.ListObjectsAsync(
                pool,
                seed,
                last?.SortHash >= start ? last : null,
                Page,
                cancellation
            );

            // If the pool has got tiers meanwhile, the seed may have meant another stretch.
            foreach (ObjectId id in TieredListing.HasTiers(client.Map!, pool) ? [] : listing.Objects)
            {
                yield return id;
                last = id;
            }

            // The map is now at least as new as that of the OSD which answered: where a split has cut the PG short,
            // its run ends earlier.
            map = client.Map!;
            ulong end =
                listing.More || TieredListing.HasTiers(map, pool)
                    ? 0
                    : PgSplit.RunAt((uint)place, PgCountOf(map, pool)).End;
            place = Math.Max(end, Math.Max(place, last?.SortHash ?? 0));
        }
    }

    private static int PgCountOf(ClusterMap map, long pool) =>
        map.FindPool(pool)?.PgCount
        ?? throw new ObjectOperationException(ResultCode.NoSuchPool, $"no pool with id {pool}");
}

/// <summary>A page of a PG's objects.</summary>
/// <param name="Objects">In <see cref="ObjectId"/> order.</param>
/// <param name="More">Whether there may be more after the last of these.</param>
public sealed record ObjectListing(IReadOnlyList<ObjectId> Objects, bool More);
