using System.Globalization;
using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Sites;

/// <summary>The admin API's methods that stretch a cluster over two sites.</summary>
internal sealed class StretchVerbs(MapLeader leader, Connectivity links, Func<TimeSpan> clock)
{
    private const double UsualMilliseconds = 10;
    private const double TiebreakerMilliseconds = 100;

    private static readonly TimeSpan s_measuring = TimeSpan.FromSeconds(2);

    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<StretchEnableRequest>("StretchEnable", (request, reply) =>
            Change(reply, (draft, isTrial) => Enable(draft, request, isTrial))
        );
        verbs.Change<StretchDisableRequest>("StretchDisable", (request, reply) =>
            Change(reply, (draft, _) => Disable(draft, request.Confirmed))
        );
        verbs.Query<StatusRequest>("StretchStatus", _ => Describe(leader.Map!));
    }

    private static string MonitorNamed(ClusterMap map, string name) =>
        map.Monitors.Select(monitor => monitor.Name)
            .Where(own => name == own || name == "mon." + own || name == "mon-" + own)
            .MaxBy(own => own.Length)
        ?? throw new RefusedException(
            RefusalReason.NotFound,
            $"there is no monitor '{name}'; see 'storage mon status'"
        );

    private static void Disable(MapDraft draft, bool confirmed)
    {
        RefusedException.ThrowUnless(draft.Base.Stretch is not null, "the cluster is not stretched");
        RefusedException.ThrowUnless(
            confirmed,
            "pools would have three copies on any hosts, and the loss of a site could lose data; confirm "
                + "(--yes-i-really-mean-it)"
        );
        foreach (
            string key in draft.Base.Configuration.Keys.Where(key =>
                key.StartsWith(Stretch.Section, StringComparison.Ordinal)
            )
        )
        {
            draft.SetConfiguration(key, key == Stretch.StateKey ? "Off" : null);
        }

        foreach (PoolInfo pool in draft.Base.Pools)
        {
            string? kind = StretchLayout.RootOf(draft.Crush, pool).Class;
            string rule = CrushPlan.RuleName("host", kind ?? "");
            draft.SetCrush(
                draft.Crush.FindRule(rule) < 0
                    ? draft.Crush.WithReplicatedRule(rule, CrushPlan.Root, "host", kind)
                    : draft.Crush
            );
            draft.Set(pool with { Size = 3, RuleId = draft.Crush.FindRule(rule) });
        }

        // Or PGs would be placed on them, and lack members.
        foreach (Cluster.OsdInfo osd in draft.Base.Osds.Where(osd => osd.IsIn && draft.Base.Stretch!.LeavesOut(osd.Id)))
        {
            draft.Set(osd with { Weight = 0, AutoOut = true });
        }

        draft.Log(EventLevel.Warn, draft.Author, "the cluster is stretched no more");
    }

    private static bool CanStretch(Crush.CrushMap crush, PoolInfo pool) =>
        pool.Size > 1 && StretchLayout.RootOf(crush, pool).Name == CrushPlan.Root;

    private static Stretch Settle(MapDraft draft, StretchEnableRequest request)
    {
        ClusterMap map = draft.Base;
        RefusedException.ThrowUnless(
            map.Level >= FormatLevel.Sites,
            "the cluster still writes the formats of an older release: run 'storage upgrade finish' first"
        );
        string? tiered = draft.Pools.FirstOrDefault(pool => pool is { TierOf: 0, Tiering.HasSeveral: true })?.Name;
        RefusedException.ThrowUnless(
            tiered is null,
            $"pool '{tiered}' has several tiers, and a stretched cluster cannot have tiers: keep one tier of copies, "
                + "and remove the others with 'storage pool tier drain'"
        );
        string? coded = draft.Pools.FirstOrDefault(pool => pool.Layout is not null)?.Name;
        RefusedException.ThrowUnless(
            coded is null,
            $"pool '{coded}' is erasure-coded, and a stretched cluster keeps whole copies at each site: run 'storage "
                + $"pool set {coded} redundancy 3' and wait for its end, or use 'storage mirror' instead"
        );
        RefusedException.ThrowUnless(
            request.Sites is [var one, var other] && one != other,
            "name two sites, as in --sites dc1,dc2"
        );
        RefusedException.ThrowUnless(
            request.OnSiteLoss is "" or "pause" or "protect",
            "--on-site-loss is pause or protect"
        );
        RefusedException.ThrowUnless(
            map.Stretch?.Sites.Order().SequenceEqual(request.Sites.Order()) != false,
            "the cluster is stretched over other sites: disable that first"
        );
        foreach (string site in request.Sites)
        {
            RefusedException.ThrowUnless(
                map.Crush.TryGetItemId(site, out int id) && id < 0,
                $"there is no site '{site}' in 'storage osd tree': give nodes --location datacenter={site}"
            );
        }

        foreach ((string monitor, string site) in request.MonitorSites)
        {
            RefusedException.ThrowUnless(request.Sites.Contains(site), $"'{site}' is not one of the sites");
            draft.SetConfiguration($"{Stretch.Section}mon.{MonitorNamed(map, monitor)}", site);
        }

        draft.SetConfiguration(Stretch.Section + "sites", string.Join(',', request.Sites));
        draft.SetConfiguration(Stretch.Section + "tiebreaker", MonitorNamed(map, request.Tiebreaker));
        draft.SetConfiguration(
            Stretch.Section + "on_site_loss",
            request.OnSiteLoss.Length > 0 ? request.OnSiteLoss
                : map.Stretch is { Protects: true } ? "protect"
                : "pause"
        );
        StretchLayout.Enter(draft, map.Stretch?.State ?? StretchState.Filling, map.Stretch?.Ahead);
        return StretchLayout.Of(draft)!;
    }

    private void Enable(MapDraft draft, StretchEnableRequest request, bool isTrial)
    {
        ClusterMap map = draft.Base;
        Pools.PoolTrash.PurgeUnfit(
            draft,
            pool =>
                map.Stretch is null
                && (pool is { Layout: not null } or { Tiering.HasSeveral: true } || !CanStretch(draft.Crush, pool)),
            "a stretched cluster cannot keep such a pool"
        );
        Stretch stretch = Settle(draft, request);
        string[] flaws =
        [
            .. SiteHealth.FindFlaws(map, stretch).Except(map.Stretch is { } old ? SiteHealth.FindFlaws(map, old) : []),
        ];
        RefusedException.ThrowUnless(flaws.Length == 0, string.Join("; ", flaws.Take(5)));
        draft.Log(
            EventLevel.Info,
            draft.Author,
            $"stretched over {string.Join(" and ", stretch.Sites)}, tiebreaker mon.{stretch.Tiebreaker}"
        );
        if (map.Stretch is not null)
        {
            return;
        }

        foreach (PoolInfo before in map.Pools.Where(pool => draft.FindPool(pool.Id) is not null))
        {
            PoolInfo pool = draft.FindPool(before.Id)! with { MinSize = StretchLayout.MinSize };
            RefusedException.ThrowUnless(
                CanStretch(map.Crush, before),
                $"pool '{pool.Name}' has one copy, or a root of its own: all pools are stretched, so change or "
                    + "remove it"
            );
            string? shortage = PlacementRoom.Judge(draft, null, pool, draft.Crush)?.Text;
            RefusedException.ThrowUnless(shortage is null, shortage!);
            draft.Set(pool);
        }

        foreach (PgId group in map.UpmapItems.Keys)
        {
            draft.SetUpmap(group, []); // they know nothing of sites
        }

        if (isTrial)
        {
            JudgeLinks(map, stretch, request.MaxRoundTripMs > 0 ? request.MaxRoundTripMs : UsualMilliseconds);
        }
    }

    private void JudgeLinks(ClusterMap map, Stretch stretch, double limit)
    {
        RefusedException.ThrowUnless(
            limit <= TiebreakerMilliseconds,
            $"sites may be {TiebreakerMilliseconds} ms apart at most; beyond that, use 'storage mirror'"
        );
        if (links.Measure() < s_measuring)
        {
            throw new RefusedException(RefusalReason.Unavailable, "the round trip is being measured");
        }

        Judge(stretch.Sites[0], stretch.Sites[1], limit, ": each write waits for it (--max-round-trip allows more)");
        Judge(stretch.Sites[0], null, TiebreakerMilliseconds, "");
        Judge(stretch.Sites[1], null, TiebreakerMilliseconds, "");

        void Judge(string from, string? to, double most, string advice)
        {
            double? measured = links.RoundTrip(map, stretch, from, to)?.TotalMilliseconds;
            to ??= "the tiebreaker";
            RefusedException.ThrowUnless(measured is not null, $"no monitor of {from} reaches {to} well");
            RefusedException.ThrowUnless(
                measured <= most,
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"the round trip from {from} to {to} takes {measured:0.0} ms, more than {most} ms{advice}"
                )
            );
        }
    }

    // Tried on a draft of its own first, so that a refusal leaves nothing behind.
    private void Change(AdminReplyTo reply, Action<MapDraft, bool> edit) =>
        leader.Change(
            (draft, change) =>
            {
                if (!draft.IsEmpty)
                {
                    return Verdict.Again;
                }

                var trial = new MapDraft(draft.Base, draft.UnixMilliseconds, draft.ClockMilliseconds);
                try
                {
                    edit(trial, true);
                }
                catch (Exception e) when (e is RefusedException or ArgumentException or CrushFormatException)
                {
                    return change.Refuse((e as RefusedException)?.Reason ?? RefusalReason.InvalidRequest, e.Message);
                }

                edit(draft, false);
                return Verdict.Drafted;
            },
            reply
        );

    private StretchStatusReply Describe(ClusterMap map) =>
        map.Stretch is not { } stretch
            ? new StretchStatusReply { State = "off" }
            : new StretchStatusReply
            {
                State = stretch.State.ToString().ToLowerInvariant(),
                Ahead = stretch.Ahead ?? "",
                Tiebreaker = Tiebreakers.NameOf(map, stretch),
                OnSiteLoss = stretch.Protects ? "protect" : "pause",
                PoolsAtOneSite = { Pools.SiteRoom.FindStranded(map) },
                PgsDown = (uint)
                    leader
                        .Statistics.Views(map.WithoutTrash, clock(), leader.Policy.StaleAfter)
                        .Count(view => view.Is("down") || view.Is("incomplete")),
                RoundTripMs = links.RoundTrip(map, stretch, stretch.Sites[0], stretch.Sites[1])?.TotalMilliseconds ?? 0,
                Sites =
                {
                    stretch.Sites.Select(site => new StretchSite
                    {
                        Name = site,
                        Copies = (uint)stretch.CopiesAt(site),
                        Osds = (uint)map.Osds.Count(osd => stretch.SiteOf(osd.Id) == site),
                        OsdsUp = (uint)map.Osds.Count(osd => osd.IsUp && stretch.SiteOf(osd.Id) == site),
                        Monitors =
                        {
                            map
                                .Monitors.Where(monitor => stretch.SiteOf(monitor) == site)
                                .Select(monitor => monitor.Name),
                        },
                        TiebreakerRoundTripMs = links.RoundTrip(map, stretch, site, null)?.TotalMilliseconds ?? 0,
                    }),
                },
            };
}
