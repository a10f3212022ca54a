using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Rpc.Admin;
using Storage.S3.Users;
using Storage.Volumes;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Services;

/// <summary>What a proof is about.</summary>
public enum ProofSubject
{
    /// <summary>The PGs that may hold a volume, its snapshots and its parents.</summary>
    Volume,

    /// <summary>The PGs that may hold a bucket, which are those of all pools of S3.</summary>
    Bucket,

    /// <summary>The PGs of a pool.</summary>
    Pool,
}

/// <summary>Tells since when all copies of something are known to be equal, or its shards to fit their parity. Only
/// operators may call it.</summary>
/// <param name="context">What it takes from the process.</param>
/// <param name="losses">Names what is lost.</param>
public sealed class ProofService(ServiceContext context, LossService losses)
{
    private static readonly JsonParser s_parser = new(JsonParser.Settings.Default.WithIgnoreUnknownFields(true));

    /// <summary>Sums up the receipts of the PGs that may hold something.</summary>
    /// <param name="subject">What kind of thing it is.</param>
    /// <param name="name">Its name.</param>
    /// <param name="renews">Have all copies read and compared first.</param>
    /// <param name="caller">Who asks.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<ProofReport> ProveAsync(
        ProofSubject subject,
        string name,
        bool renews,
        Caller caller,
        CancellationToken cancellation
    )
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        if (subject == ProofSubject.Volume)
        {
            // The old name of a moved volume leads to it, but its losses bear the new one.
            name = (await context.Store.OpenAsync(VolumeName.Parse(name), null, cancellation)).Info.Name.ToString();
        }

        var proofs = new PgProofs(
            context.Admin(),
            subject switch
            {
                ProofSubject.Volume => await FindPgsOfVolumeAsync(name, cancellation),
                ProofSubject.Bucket => await Task.Run(() => FindPgsOfBucketAsync(name, cancellation), cancellation),
                _ => await FindPgsOfPoolAsync(name, cancellation),
            }
        );
        if (renews)
        {
            await proofs.RenewAsync(caller.Progress, cancellation);
        }

        PgInfo[] pgs = await proofs.ListAsync(cancellation);
        ClusterMap map = await proofs.GetMapAsync(cancellation);

        // Copies agree on bytes that were given up, so the comparison alone would call them verified.
        LossList all = pgs.Any(pg => pg.Lost > 0) ? await losses.ListStoredAsync("", cancellation) : new LossList();
        HashSet<string> ids = [.. pgs.Select(pg => pg.Pgid)];

        // They also agree on an index shard that all of them lack.
        BucketAudit audit = await new BucketLosses(context).AuditAsync(
            ids.Contains,
            subject == ProofSubject.Bucket ? name : null,
            cancellation
        );
        DoubtUnknownLosses(pgs, [.. all.IncompletePgs, .. audit.List.IncompletePgs]);
        ProofReport report = Describe(pgs, map, proofs);
        report.Losses.Add(audit.List.Losses);
        report.Losses.Add(all.Losses.Where(loss => ids.Contains(loss.Pg) && IsOf(loss, subject, name)));
        report.Verified &= report.Losses.Count == 0;
        return report;
    }

    /// <summary>Asks a PG's primary for its newest receipts, oldest first.</summary>
    public async Task<IReadOnlyList<PgReceipt>> ListReceiptsAsync(
        string pg,
        Caller caller,
        CancellationToken cancellation
    )
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        PgQueryReply reply = await context
            .Admin()
            .PgQueryAsync(new PgQueryRequest { Pgid = pg }, cancellationToken: cancellation);
        return s_parser.Parse<PgReceipts>(reply.Json).Receipts;
    }

    // A loss that is not listed, or has no name, may be the subject's. A PG that went on without its log or from an
    // older copy does not know its losses yet, so it may report none.
    private static void DoubtUnknownLosses(PgInfo[] pgs, HashSet<string> incomplete)
    {
        foreach (PgInfo pg in pgs.Where(pg => pg.Proof.Unknown.Length == 0))
        {
            if (incomplete.Contains(pg.Pgid) || pg.AwaitsInventorySince != 0 || pg.MayBeOutdated)
            {
                pg.Proof.Unknown = "not all losses are known";
            }
        }
    }

    private static bool IsOf(Loss loss, ProofSubject subject, string name) =>
        subject switch
        {
            ProofSubject.Volume => loss is { Volume.Length: > 0, Removed: false }
                && VolumeName.Parse(loss.Volume) with
                {
                    Snapshot = null,
                } == VolumeName.Parse(name) with { Snapshot = null },
            ProofSubject.Bucket => loss.Bucket == name,
            _ => true,
        };

    private static ProofReport Describe(PgInfo[] pgs, ClusterMap map, PgProofs proofs)
    {
        ILookup<bool, PgInfo> byIsCoded = pgs.ToLookup(pg =>
            PgId.TryParse(pg.Pgid, out PgId id) && map.FindPool(id.Pool)?.Layout is not null
        );
        var sum = new ProofSummary();
        Array.ForEach(pgs, pg => sum.Add(pg.Proof));
        return new ProofReport
        {
            VerifiedPgs = sum.VerifiedPgs,
            UnknownPgs = { sum.UnknownPgs },
            SinceUnixMs = sum.SinceUnixMs,
            TimeUnixMs = sum.TimeUnixMs,
            Epoch = sum.Epoch,
            Verified = sum.UnknownPgs.Count == 0,
            Copies = byIsCoded[false].Select(pg => pg.Acting.Count).DefaultIfEmpty().Min(),
            CodedPgs = (ulong)byIsCoded[true].Count(),
            VerifiedCodedPgs = (ulong)byIsCoded[true].Count(pg => pg.Proof.Unknown.Length == 0),
            Damage =
            {
                pgs.Select(pg => new PgDamage
                    {
                        Pgid = pg.Pgid,
                        RepairedObjects = proofs.RepairedIn(pg.Pgid),
                        UnrepairedErrors = (long)pg.ScrubErrors,
                    })
                    .Where(pg => pg.RepairedObjects + pg.UnrepairedErrors > 0),
            },
            Unknown =
            {
                pgs.Where(pg => pg.Proof.Unknown.Length > 0)
                    .Select(pg => new UnverifiedPg
                    {
                        Pgid = pg.Pgid,
                        State = pg.State,
                        Why = pg.Proof.Unknown,
                        LastUnixMs = pg.Proof.TimeUnixMs,
                    }),
            },
        };
    }

    private static IEnumerable<string> PgsOf(VolumeInfo volume, PoolInfo pool)
    {
        long largest = volume.Snapshots.All.Select(snapshot => snapshot.Size).Append(volume.Size).Max();
        return Enumerable
            .Sequence(0, largest >> volume.ObjectOrder, 1)
            .Select(volume.DataObject)
            .Concat([volume.HeaderObject, ObjectMap.NameOf(volume.Id), VolumeObjects.Directory])
            .Select(name => ClusterMap.GroupOf(pool, Placement.HashName(name)))
            .Distinct()
            .Take(pool.PgCount)
            .Select(pg => pg.ToString());
    }

    private async Task<HashSet<string>> FindPgsOfVolumeAsync(string name, CancellationToken cancellation)
    {
        VolumeStore store = context.Store;
        VolumeInfo? volume = await store.GetAsync(VolumeName.Parse(name) with { Snapshot = null }, cancellation);
        var all = new HashSet<string>();
        while (volume is not null)
        {
            ClusterMap map = store.Client.Map!;
            foreach (PoolInfo tier in map.TiersOf(map.FindPool(volume.PoolId)!))
            {
                all.UnionWith(PgsOf(volume, tier));
            }

            volume = volume.Parent is { } parent
                ? await store.Headers.ReadHeaderAsync(parent.PoolId, volume.Name, parent.VolumeId, cancellation)
                : null;
        }

        return all;
    }

    private async Task<HashSet<string>> FindPgsOfBucketAsync(string name, CancellationToken cancellation)
    {
        var buckets = new OperatorBuckets(context.SharedClient, TimeProvider.System, NullLogger.Instance);
        await buckets.FindAsync(name, cancellation);
        return
        [
            .. buckets.Pools.SelectMany(pool =>
                Enumerable.Range(0, pool.PgCount).Select(seed => new PgId(pool.Id, (uint)seed).ToString())
            ),
        ];
    }

    private async Task<HashSet<string>> FindPgsOfPoolAsync(string name, CancellationToken cancellation)
    {
        PgListReply reply = await context
            .Admin()
            .PgListAsync(new PgListRequest { Pool = name }, cancellationToken: cancellation);
        return [.. reply.Pgs.Select(pg => pg.Pgid)];
    }
}
