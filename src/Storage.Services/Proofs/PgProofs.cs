using System.Text.Json.Nodes;
using Grpc.Core;
using Storage.Cluster;
using Storage.Rpc.Admin;
using MonitorClient = Storage.Rpc.Admin.Monitor.MonitorClient;

namespace Storage.Services;

/// <summary>The receipts of some PGs, and how to get new ones.</summary>
internal sealed class PgProofs(MonitorClient admin, HashSet<string> groups)
{
    private const int AtOnce = 64;
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(500);

    // Reports of primaries take a moment, and a repair that has begun shows as damage.
    private const int PollsOfTrouble = 10;

    // A tier that keeps receiving objects always has some that are not compared yet.
    private const int PollsOfArrivals = 60;

    private Dictionary<string, Renewal> _renewals = [];

    /// <summary>How many objects of a PG were repaired during <see cref="RenewAsync"/>.</summary>
    public long RepairedIn(string group) => _renewals.GetValueOrDefault(group)?.Repaired ?? 0;

    public async Task<PgInfo[]> ListAsync(CancellationToken cancellation) =>
        [
            .. (await admin.PgListAsync(new PgListRequest(), cancellationToken: cancellation))
                .Pgs.Where(group => groups.Contains(group.Pgid))
                .Select(group => group.Proof is null ? throw TooOld() : group),
        ];

    public async Task<ClusterMap> GetMapAsync(CancellationToken cancellation)
    {
        MapGetReply map = await admin.MapGetAsync(
            new MapGetRequest { Level = FormatLevel.Newest },
            cancellationToken: cancellation
        );
        return ClusterMap.Decode(map.Map.Span).WithoutTrash;
    }

    /// <summary>Has each PG compared anew, and waits until it has a receipt for that, or cannot get one.</summary>
    public async Task RenewAsync(Action<double> progress, CancellationToken cancellation)
    {
        if ((await GetMapAsync(cancellation)).Level < FormatLevel.Receipts)
        {
            throw TooOld();
        }

        _renewals = (await ListAsync(cancellation)).ToDictionary(
            group => group.Pgid,
            group => new Renewal(group.Proof.SinceUnixMs)
        );
        var stores = new StoreProofs(admin, groups);
        await stores.BeginAsync(cancellation);
        var open = new Dictionary<string, Renewal>(_renewals);
        while (open.Count > 0)
        {
            PgInfo[] next =
            [
                .. (await ListAsync(cancellation)).Where(group => open.ContainsKey(group.Pgid)).Take(AtOnce),
            ];
            if (next.Length == 0)
            {
                throw new ServiceException(ErrorCode.NotFound, "the pool was removed meanwhile.");
            }

            foreach (PgInfo group in next)
            {
                if (await IsOverAsync(group, open[group.Pgid], cancellation))
                {
                    open.Remove(group.Pgid);
                }
            }

            progress(1 - ((double)open.Count / groups.Count));
            await Task.Delay(s_pollInterval, cancellation);
        }

        await stores.AwaitAsync(cancellation);
        for (
            int polls = 0;
            polls < PollsOfArrivals && Array.Exists(await ListAsync(cancellation), IsComparing);
            polls++
        )
        {
            await Task.Delay(s_pollInterval, cancellation);
        }
    }

    private static bool IsComparing(PgInfo group) => group.Proof.Unknown == Proof.Comparing;

    private static ServiceException TooOld() =>
        new(ErrorCode.Refused, "receipts begin when the upgrade is over: run 'storage upgrade finish'.");

    private async Task<bool> IsOverAsync(PgInfo group, Renewal renewal, CancellationToken cancellation)
    {
        if (!group.State.StartsWith("active+clean", StringComparison.Ordinal))
        {
            return ++renewal.Troubled > PollsOfTrouble;
        }

        try
        {
            PgQueryReply state = await admin.PgListInconsistentAsync(
                new PgQueryRequest { Pgid = group.Pgid },
                cancellationToken: cancellation
            );
            JsonNode answer = JsonNode.Parse(state.Json)!;
            renewal.CountRepairs(group.Acting.FirstOrDefault(), (long?)answer["repaired_objects"] ?? 0);
            bool isPending = (bool)answer["scrub_pending"]!,
                wasPending = renewal.IsPending;
            renewal.IsPending = isPending;
            if (renewal.WasOrdered && (isPending || wasPending))
            {
                return false;
            }

            if (renewal.WasOrdered && group.ScrubErrors > 0)
            {
                return ++renewal.Troubled > PollsOfTrouble;
            }

            if (
                renewal.WasOrdered
                && (group.Proof.Unknown is "" or Proof.Forked || IsComparing(group) || StoreProofs.IsDamaged(group))
                && group.Proof.SinceUnixMs != renewal.Before
            )
            {
                return true;
            }

            // Also again: an order dies with its primary.
            await admin.PgScrubAsync(
                new PgScrubRequest { Pgids = { group.Pgid }, Kind = ScrubKind.Deep },
                cancellationToken: cancellation
            );
            renewal.WasOrdered = renewal.IsPending = true;
            return false;
        }
        catch (RpcException e)
            when (e.StatusCode is StatusCode.FailedPrecondition or StatusCode.Unavailable
                && ++renewal.Troubled <= PollsOfTrouble
            )
        {
            return false; // its primary changes
        }
    }

    private sealed record Renewal(long Before)
    {
        private (int Primary, long Total)? _last;

        public bool WasOrdered { get; set; }
        public bool IsPending { get; set; }
        public int Troubled { get; set; }
        public long Repaired { get; private set; }

        // Each primary counts from its own start.
        public void CountRepairs(int primary, long total)
        {
            Repaired += _last is { } last && last.Primary == primary ? Math.Max(0, total - last.Total) : 0;
            _last = (primary, total);
        }
    }
}
