using Microsoft.Extensions.Logging.Abstractions;
using Storage.Contracts;
using Storage.Mirror;
using Storage.S3.Replication;
using Storage.S3.Users;

namespace Storage.Services;

/// <summary>Tells how old the copies at other sites are. Only operators may call it.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class MirrorReportService(ServiceContext context)
{
    // Longer than the wait for one monitor that does not answer.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(7);

    /// <summary>Reports on one mirror, on those of a pool, or on all mirrors and replicated buckets. A peer that does
    /// not answer is listed as a problem.</summary>
    /// <exception cref="ServiceException">No mirror or pool has the name.</exception>
    public async Task<MirrorReport> GetAsync(
        GetMirrorReportRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        MirrorReport report =
            session.HasSite || request.Name.Length > 0
                ? await ReadMirrorsAsync(session, request.Name, cancellation)
                : new MirrorReport();
        if (request.Name.Length == 0)
        {
            var buckets = new OperatorBuckets(context.SharedClient, TimeProvider.System, NullLogger.Instance);
            report.Buckets.Add(
                await Task.Run(async () => (await buckets.ListBacklogsAsync(cancellation)).ConvertAll(Describe))
            );
        }

        return report;
    }

    private static async Task<MirrorReport> ReadMirrorsAsync(
        MirrorSession session,
        string name,
        CancellationToken cancellation
    )
    {
        MirrorSite site = session.Site;
        SortedDictionary<string, string> problems = await site.Problems.ListAsync(cancellation);
        SortedDictionary<string, MirrorPeer> peers = await site.Peers.ListAsync(cancellation);
        SortedDictionary<string, MirrorRecord> before = await site.Mirrors.ListAsync(cancellation);
        Dictionary<Guid, SiteState?> heard = (
            await Task.WhenAll(peers.Values.Select(async peer => (peer.Site.Fsid, await TryAskAsync(peer))))
        ).ToDictionary();
        IEnumerable<MirrorRecord> after =
            name.Length == 0
                ? (await site.Mirrors.ListAsync(cancellation)).Values
                : (await session.FindMirrorsAsync(name, cancellation)).Mirrors;
        var report = new MirrorReport();
        foreach (MirrorRecord own in after)
        {
            // The peer has answered between the two reads of this site's records, so its answer fits one of them.
            var status = new MirrorStatus(own, heard.GetValueOrDefault(own.Plan.Peer), site.Time.GetUtcNow());
            if (status.IsSplit)
            {
                status = new MirrorStatus(before.GetValueOrDefault(own.Name, own), status.Site, status.Now);
            }

            report.Mirrors.Add(
                Describe(status, peers.GetValueOrDefault(own.Plan.Peer.ToString())?.Site.Name ?? "(removed)")
            );
            if (status.Advice is { } advice)
            {
                problems.TryAdd(own.Name, advice);
            }
        }

        report.Problems.Add(problems.Select(one => $"{one.Key}: {one.Value}"));
        return report;

        async Task<SiteState?> TryAskAsync(MirrorPeer peer)
        {
            using var timer = new CancellationTokenSource(s_patience, site.Time);
            using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timer.Token);
            try
            {
                return await site.AskAsync(peer, patience.Token);
            }
            catch (Exception e)
                when (!cancellation.IsCancellationRequested
                    && (e is OperationCanceledException || Failures.Describe(e) is not null)
                )
            {
                problems[$"peer {peer.Site.Name}"] = Failures.Describe(e) ?? "no answer in time";
                return null;
            }
        }
    }

    private static MirrorState Describe(MirrorStatus status, string peer) =>
        new()
        {
            Name = status.Own.Name,
            Kind = status.Own.IsGroup ? "group" : "volume",
            Volumes = { status.Own.Members },
            Role = status.Own.Role.ToString().ToLowerInvariant(),
            Peer = peer,
            State = status.State,
            Snapshot = status.Common?.Name,
            AgeSeconds = status.Age?.TotalSeconds,
            EverySeconds = status.Own.Plan.Every.TotalSeconds,
            PromiseSeconds = status.Own.Plan.Promise.TotalSeconds,
            BytesLeft = status.BytesLeft,
            CatchUpSeconds = status.SecondsLeft,
            LastChangedBytes = status.Cost?.Bytes,
            LastSentBytes = status.Cost?.SentBytes,
            LastSeconds = status.Cost?.Seconds,
        };

    private BucketReplicationState Describe(BucketBacklog bucket) =>
        new()
        {
            Name = bucket.Bucket,
            Destinations = { bucket.Destinations },
            VersionsLeft = bucket.Versions,
            AgeSeconds = bucket.Versions == 0 ? 0 : (context.Time.GetUtcNow() - bucket.Oldest)?.TotalSeconds,
        };
}
