using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Contracts;
using Storage.Mirror;
using Storage.S3.Replication;
using Storage.S3.Users;
using Storage.Volumes;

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

    /// <summary>Describes what lacks its mirror.</summary>
    internal static LeftOut Describe(MirrorVerdict verdict) =>
        new()
        {
            Name = verdict.Name.ToString(),
            Kind = verdict.IsGroup ? "group" : "volume",
            Volumes = { verdict.Volumes.Select(volume => volume.ToString()) },
            State = verdict.Standing >= MirrorStanding.Excused ? "left-out" : "waiting",
            AskedBy = verdict.AskedBy ?? "",
            Reason = verdict.Reason,
            Text = verdict.Text,
        };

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
        ICollection<MirrorRecord> after = (await site.Mirrors.ListAsync(cancellation)).Values;
        var report = new MirrorReport();
        using var round = new PoolRound(site.Volumes);
        MirrorVerdict[] leftOut =
        [
            .. (await LeftOutReader.ReadAsync(round, after, null, cancellation)).Select(one => one.Verdict),
        ];
        report.Problems.Add(round.Unread.Select(PoolRound.LeftOut));
        string? pool = null;
        if (name.Length > 0)
        {
            VolumeName? wanted = name.EndsWith('/') ? null : VolumeName.Parse(name);
            MirrorVerdict[] named = Array.FindAll(leftOut, one =>
                one.Name == wanted || one.Volumes.Any(volume => volume == wanted)
            );
            (MirrorRecord[] Mirrors, string? Pool) found =
                named.Length > 0
                    ? ([.. after.Where(one => one.Name == wanted!.ToString())], null)
                    : await session.FindMirrorsAsync(name, cancellation);
            (after, pool) = (found.Mirrors, found.Pool);
            leftOut = found.Pool is null
                ? named
                : Array.FindAll(leftOut, one => one.Volumes.Prepend(one.Name).Any(part => part.Pool == found.Pool));
        }

        report.LeftOut.Add(leftOut.Select(one => Describe(one)));
        report.Pools.Add(
            (await ListWishesAsync(site, peers, before.Values, cancellation)).Where(one =>
                name.Length == 0 || one.Name == pool
            )
        );
        MirrorStatus[] statuses = [.. after.Select(StatusOf)];

        // Nothing fails over to an orphan, and the peer no longer tells what its volume is used for.
        Dictionary<string, string[]> needs = await FailoverNeeds.FindAsync(
            site,
            statuses.Where(status => !status.IsOrphaned).Select(status => status.Own),
            cancellation
        );
        foreach (MirrorStatus status in statuses)
        {
            MirrorState state = Describe(
                status,
                peers.GetValueOrDefault(status.Own.Plan.Peer.ToString())?.Site.Name ?? "(removed)"
            );
            state.Needs.Add(needs.GetValueOrDefault(status.Own.Name, []));
            report.Mirrors.Add(state);
            if (status.Advice is { } advice)
            {
                problems.TryAdd(status.Own.Name, advice);
            }
        }

        report.Problems.Add(problems.Select(one => $"{one.Key}: {one.Value}"));
        return report;

        // The peer has answered between the two reads of this site's records, so its answer fits one of them.
        MirrorStatus StatusOf(MirrorRecord own)
        {
            var status = new MirrorStatus(own, heard.GetValueOrDefault(own.Plan.Peer), site.Time.GetUtcNow());
            return status.IsSplit ? new(before.GetValueOrDefault(own.Name, own), status.Site, status.Now) : status;
        }

        async Task<SiteState?> TryAskAsync(MirrorPeer peer)
        {
            PeerAnswer answer = await PeerAnswer.AskAsync(site, peer, s_patience, cancellation);
            if (answer.Problem is { } problem)
            {
                problems[$"peer {peer.Site.Name}"] = problem;
            }

            return answer.State;
        }
    }

    private static async Task<List<MirroredPool>> ListWishesAsync(
        MirrorSite site,
        SortedDictionary<string, MirrorPeer> peers,
        IEnumerable<MirrorRecord> mirrors,
        CancellationToken cancellation
    )
    {
        var wishes = new PoolWishes(site, cancellation);
        PoolWish[] own = [.. (await wishes.ListAsync()).Values.Where(IsInForce)];
        PoolWish[] heard = [.. (await wishes.ListHeardAsync()).Where(IsInForce)];
        HashSet<(string Pool, Guid Peer, bool IsSent)> flows =
        [
            .. mirrors.Select(one => (VolumeName.Parse(one.Name).Pool, one.Plan.Peer, one.Role == MirrorRole.Primary)),
        ];
        return
        [
            .. own.Where(wish => !IsReversed(wish, heard, isSent: true))
                .Select(wish => Of(wish, wish.TakenOver is null ? "own" : "taken-over")),
            .. heard.Where(wish => !IsReversed(wish, own, isSent: false)).Select(wish => Of(wish, "peer")),
        ];

        bool IsInForce(PoolWish wish) => !wish.IsGivenBack && peers.ContainsKey(wish.Plan.Peer.ToString());

        // After a switch both sites have the wish, and the roles of the pool's mirrors tell which one applies.
        bool IsReversed(PoolWish wish, PoolWish[] opposite, bool isSent) =>
            Array.Exists(opposite, other => other.Pool == wish.Pool && other.Plan.Peer == wish.Plan.Peer)
            && flows.Contains((wish.Pool, wish.Plan.Peer, !isSent))
            && !flows.Contains((wish.Pool, wish.Plan.Peer, isSent));

        MirroredPool Of(PoolWish wish, string origin) =>
            new()
            {
                Name = wish.Pool,
                Origin = origin,
                Peer = peers[wish.Plan.Peer.ToString()].Site.Name,
                EverySeconds = wish.Plan.Every.TotalSeconds,
                PromiseSeconds = wish.Plan.Promise.TotalSeconds,
            };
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
