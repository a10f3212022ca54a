using System.Diagnostics.CodeAnalysis;
using System.Numerics;
using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>Asks what a pool stores, from one place on in the order of <see cref="ObjectId"/>.</summary>
/// <param name="From">The first id of interest; <see cref="ObjectId.FirstAt"/> gives the first of a stretch.</param>
/// <param name="Last">The last <see cref="ObjectId.SortHash"/> of interest.</param>
/// <param name="Prefix">How the names begin that are of interest.</param>
/// <param name="LookAt">The most objects to look at, whatever their names, 1 and up; the OSD has a limit of its
/// own.</param>
/// <param name="Measure">Whether to say how large the objects are, which costs more. Without, objects are listed too
/// that were removed and of which only clones are left.</param>
[Experimental(NoPromise.Id)]
public readonly record struct StoredQuery(ObjectId From, uint Last, string Prefix, int LookAt, bool Measure)
{
    /// <summary>Asks for the counters that the first PG keeps of these volumes, in place of its objects.</summary>
    public VolumeRange? Sums { get; init; }

    /// <summary>Leaves removed objects out as <see cref="Measure"/> does, without the cost of measuring. Only for pools
    /// with tiers.</summary>
    internal bool OmitsRemoved { get; init; }
}

/// <summary>An object that a pool stores: a live one, or a clone that is kept for snapshots.</summary>
/// <param name="Id">Its id; a clone has its number there.</param>
/// <param name="Bytes">Bytes stored, holes left out; 0 if it was not measured, is yet to be recovered by the OSD
/// that answers, or was moving between tiers. See also <see cref="IsElsewhere"/>.</param>
/// <param name="OwnBytes">For a clone: those of them that changed since, which only older clones share. For a live
/// object all.</param>
[Experimental(NoPromise.Id)]
public readonly record struct StoredObject(ObjectId Id, long Bytes, long OwnBytes)
{
    /// <summary>The PG of a tier knows only the name: the object lies in another tier, or was removed there.
    /// <see cref="StoredObjectExtensions.EnumerateStoredAsync"/> returns no such entries.</summary>
    public bool IsElsewhere => Bytes == OperationStep.StoredElsewhere;
}

/// <summary>A stretch of what a pool stores.</summary>
/// <param name="Objects">The objects of interest, ascending. Of those that come or go meanwhile some; no name is
/// missing that was there before and still is, in whatever version.</param>
/// <param name="LookedAt">How many there were of any name.</param>
/// <param name="Next">Where the next stretch begins; null behind the last one.</param>
[Experimental(NoPromise.Id)]
public sealed record StoredPage(IReadOnlyList<StoredObject> Objects, int LookedAt, ObjectId? Next)
{
    /// <summary>The counters that were asked for; null if the PG has none yet.</summary>
    public VolumeSums? Sums { get; init; }

    /// <summary>Counters were asked for, and the OSD that answers has yet to recover objects of those volumes. Its
    /// counters and its listings lack what these objects have gained.</summary>
    public bool IsRecovering { get; init; }
}

/// <summary>Goes through all that a pool stores.</summary>
[Experimental(NoPromise.Id)]
public static class StoredObjectExtensions
{
    private const int LookAtFirst = 512; // a sample: the caller may find that there is too much
    private const int LookAt = 4096;
    private const int MostStrands = 16;

    /// <summary>Goes through the objects whose names begin with a prefix, clones included, several placement groups at
    /// a time. Misses nothing that was there before and after, also while groups are split and objects move between
    /// tiers. Clones outside of a tiered pool's directory may be left out unless they are measured.</summary>
    /// <param name="client">The client.</param>
    /// <param name="pool">The pool's id.</param>
    /// <param name="prefix">How the names begin.</param>
    /// <param name="measure">Whether to say how large the objects are.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Stretches in no particular order.</returns>
    /// <exception cref="ObjectOperationException">There is no such pool, or the cluster refuses: NotSupported if its
    /// OSDs are too old.</exception>
    /// <exception cref="NotSupportedException">The client cannot do it.</exception>
    public static async IAsyncEnumerable<StoredStretch> EnumerateStoredAsync(
        this IObjectClient client,
        long pool,
        string prefix,
        bool measure = false,
        [EnumeratorCancellation] CancellationToken cancellation = default
    )
    {
        ClusterMap map = await client.WaitForMapAsync(Epoch.None, cancellation);
        map = map.FindPool(pool) is null ? await client.ConfirmMapAsync(cancellation) : map;
        PoolInfo info = map.FindPool(pool)
            ?? throw new ObjectOperationException(ResultCode.NoSuchPool, $"no pool with id {pool}");

        // Strands of equal length: the hashes' order is also that of the groups.
        int count = Math.Min(MostStrands, (int)BitOperations.RoundUpToPowerOf2((uint)map.DirectoryOf(info).PgCount));
        var strands = new Queue<(StoredQuery Query, Task<StoredPage> Page)>();
        for (ulong i = 0; i < (ulong)count; i++)
        {
            Ask(
                new StoredQuery(
                    ObjectId.FirstAt((uint)((i << 32) / (ulong)count)),
                    (uint)(((i + 1 << 32) / (ulong)count) - 1),
                    prefix,
                    LookAtFirst,
                    measure
                )
            );
        }

        try
        {
            while (strands.TryPeek(out (StoredQuery Query, Task<StoredPage> Page) strand))
            {
                StoredPage page = await strand.Page;
                strands.Dequeue();
                uint begin = strand.Query.From.SortHash;
                bool goesOn = page.Next is { } next && next.SortHash <= strand.Query.Last;
                if (goesOn)
                {
                    Ask(strand.Query with { From = page.Next!, LookAt = LookAt });
                }

                double covered = (goesOn ? page.Next!.SortHash : (double)strand.Query.Last + 1) - begin;
                yield return new StoredStretch(page.Objects, page.LookedAt, covered / (1L << 32));
            }
        }
        finally
        {
            // Who has seen enough does not care what becomes of the rest, but it must not outlive the call.
            foreach ((_, Task<StoredPage> rest) in strands)
            {
                await ((Task)rest).ConfigureAwait(
                    ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
                );
            }
        }

        void Ask(StoredQuery query) =>
            strands.Enqueue((query, TieredListing.ListAsync(client, pool, query, cancellation).AsTask()));
    }

    /// <summary>Does <see cref="IObjectClient.ListStoredAsync"/> in a tier that may be drained and removed at any
    /// time.</summary>
    /// <returns>Null if the client's map says that the tier has no PGs any more.</returns>
    /// <exception cref="ObjectOperationException">The cluster refuses.</exception>
    public static async ValueTask<StoredPage?> TryListTierAsync(
        this IObjectClient client,
        long tier,
        StoredQuery query,
        CancellationToken cancellation
    )
    {
        try
        {
            return await client.ListStoredAsync(tier, query, cancellation);
        }
        catch (ObjectOperationException refusal)
            when (refusal.Result == ResultCode.NoSuchPool && client.Map!.FindPool(tier) is not { PgCount: > 0 })
        {
            return null;
        }
    }
}

/// <summary>A stretch of what a pool stores.</summary>
/// <param name="Objects">The objects of interest.</param>
/// <param name="LookedAt">How many there were of any name.</param>
/// <param name="Share">How much of the pool it is, 0 to 1.</param>
[Experimental(NoPromise.Id)]
public readonly record struct StoredStretch(IReadOnlyList<StoredObject> Objects, int LookedAt, double Share);
