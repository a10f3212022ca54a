using Storage.Cluster;
using Storage.Contracts;
using Storage.Rpc.Admin;
using Storage.S3;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Services;

/// <summary>Runs S3's <see cref="LossAudit"/> off the loop, and names its findings. PGs do not know these losses: an
/// index shard that is gone leaves nothing in its PG.</summary>
/// <param name="context">What it takes from the process.</param>
internal sealed class BucketLosses(ServiceContext context)
{
    private static readonly S3Options s_options = new();

    private LossAudit Audit => new(context.SharedClient, s_options, TimeProvider.System);

    /// <summary>The pool of indexes; null if the cluster has no S3.</summary>
    public static PoolInfo? IndexOf(ClusterMap map) => map.FindPool(s_options.IndexPool);

    /// <summary>Audits the indexes and records, unless a PG of theirs would make that wait.</summary>
    /// <param name="isWanted">Whether a PG is of interest. Nothing is read if none of the index pool is.</param>
    /// <param name="bucket">Leaves all other buckets out; null for none.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<BucketAudit> AuditAsync(
        Func<string, bool> isWanted,
        string? bucket,
        CancellationToken cancellation
    )
    {
        ClusterMap map = await context.Client.WaitForMapAsync(Epoch.None, cancellation);
        var list = new LossList();
        if (IndexOf(map) is not { } index)
        {
            return new BucketAudit(list, []);
        }

        var request = new PgListRequest { Pool = index.Name };
        PgInfo[] groups = [.. (await context.Admin().PgListAsync(request, cancellationToken: cancellation)).Pgs];
        string[] wanted = [.. groups.Select(pg => pg.Pgid).Where(isWanted)];
        if (wanted.Length == 0)
        {
            return new BucketAudit(list, []);
        }

        string[] waiting = [.. groups.Where(MakesWait).Select(pg => pg.Pgid)];
        if (waiting.Length > 0 || await TryAuditAsync(bucket, cancellation) is not { } found)
        {
            list.IncompletePgs.Add(waiting.Any(isWanted) ? waiting.Where(isWanted) : wanted);
            return new BucketAudit(list, null);
        }

        list.Losses.Add(
            found.Losses.Select(one => Describe(one, index, PgOf(one.Name))).Where(one => isWanted(one.Pg))
        );
        list.IncompletePgs.Add(found.Unchecked.Select(PgOf).Distinct().Where(isWanted));
        return new BucketAudit(list, found.Unfinished);

        string PgOf(string name) => ClusterMap.GroupOf(map.DirectoryOf(index), Placement.HashName(name)).ToString();
    }

    /// <summary>See <see cref="LossAudit.AcceptAsync"/>.</summary>
    /// <exception cref="ServiceException">Nothing of that name is lost.</exception>
    public async Task AcceptAsync(string name, CancellationToken cancellation)
    {
        if (!await Task.Run(() => Audit.AcceptAsync(name, cancellation), cancellation))
        {
            throw new ServiceException(
                ErrorCode.NotFound,
                $"'{name}' has no loss to accept: 'storage lost ls' names the buckets and records that have one."
            );
        }
    }

    /// <summary>See <see cref="LossAudit.MarkOlderAsync"/>.</summary>
    public Task MarkOlderAsync(Func<string, bool> isAffected, CancellationToken cancellation) =>
        Task.Run(() => Audit.MarkOlderAsync(isAffected, cancellation), cancellation);

    /// <summary>See <see cref="LossAudit.DoubtWorkAsync"/>.</summary>
    public Task DoubtWorkAsync(Func<string, bool> isAffected, CancellationToken cancellation) =>
        Task.Run(() => Audit.DoubtWorkAsync(isAffected, cancellation), cancellation);

    private static bool MakesWait(PgInfo pg) =>
        pg.Unfound > 0 || !pg.State.StartsWith("active", StringComparison.Ordinal);

    private static Loss Describe(IndexLoss loss, PoolInfo pool, string pg) =>
        new()
        {
            Kind = loss.Keys is null ? LossText.S3Record : LossText.BucketIndex,
            State = loss.IsOlder ? "older" : "lost",
            Bucket = loss.Bucket,
            Pool = pool.Name,
            Pg = pg,
            Object = loss.Name,
            Keys = loss.Keys is { } keys
                ? new LostKeys
                {
                    From = keys.From,
                    To = keys.To,
                    Shards = keys.Shards,
                    Range = keys.Range,
                    Ranges = keys.Ranges,
                }
                : null,
        };

    private async Task<AuditFindings?> TryAuditAsync(string? bucket, CancellationToken cancellation)
    {
        try
        {
            return await Task.Run(() => Audit.RunAsync(cancellation, bucket), cancellation);
        }
        catch (S3Exception e) when (e.Error.Status == 503)
        {
            return null; // a PG has stopped answering, and the list says that it is incomplete
        }
    }
}

/// <summary>What an audit of S3's indexes and records has found.</summary>
/// <param name="List">The losses that no operator has accepted, and the PGs that could not be checked.</param>
/// <param name="Unfinished">The work that has begun and not ended; null if the audit could not run.</param>
public sealed record BucketAudit(LossList List, IReadOnlyList<UnfinishedWork>? Unfinished);
