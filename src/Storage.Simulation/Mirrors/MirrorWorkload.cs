using Storage.Block;
using Storage.Mirror;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Volumes;

namespace Storage.Simulation.Mirrors;

/// <summary>Two operators who do not talk to each other promote, demote and resync one group. A site may show only a
/// state that the guest was in; without force, only the latest; and what it gives up stays in a snapshot.</summary>
internal sealed class MirrorWorkload(ClientNode node, SiteDates dates, Action<Exception> failed)
    : TwoSiteWorkload(node, dates, failed)
{
    private static readonly VolumeName s_latecomer = new(SimulatedCluster.PoolName, "latecomer");

    private readonly MirroredGuest _guest = new();
    private bool _usesForce;
    private bool _hasGrown;

    protected override async Task LaneAsync()
    {
        _usesForce = Draws.Next(3) > 0;
        await PrepareAsync();
        bool isOver = false;
        Task agents = Task.WhenAll(Sites.Select(site => site.RunAgentsAsync(() => isOver)));
        Task[] operators = Array.ConvertAll(Sites, OperateAsync);
        Array.ForEach(operators, each => Watch(each, Failed));
        await Task.WhenAll(operators);
        Array.ForEach(Sites, site => site.IsCalm = true);
        await ReconcileAsync();
        isOver = true;
        await agents;
        await Task.WhenAll(Sites.Select(RemoveAsync));
    }

    private static Task<MirrorRecord?> RecordOfAsync(SimulatedSite site) =>
        site.Steady.Mirrors.FindAsync(Group, default);

    private async Task PrepareAsync()
    {
        await PairAsync();
        VolumeStore store = Sites[0].Steady.Volumes;
        foreach (VolumeName name in MirroredGuest.Volumes.Append(s_latecomer))
        {
            await store.CreateAsync(name, MirroredGuest.Size, MirroredGuest.ObjectOrder);
        }

        await store.Groups.CreateGroupAsync(VolumeName.Parse(Group), MirroredGuest.Volumes);
        await InsistAsync(Sites[0], "enable", admin =>
            admin.EnableAsync(
                Group,
                true,
                new MirrorPlan(Sites[1].Fsid, TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(30))
            )
        );
    }

    private async Task OperateAsync(SimulatedSite site)
    {
        while (!IsStopped)
        {
            await PauseAsync(TimeSpan.FromSeconds(0.3));
            await ExpectHonestAgeAsync(site);
            site.CutUntil = Draws.Next(50) == 0 ? Loop.TrueNow + TimeSpan.FromSeconds(Draws.Next(5)) : site.CutUntil;
            await (
                ((await RecordOfAsync(site))?.Role, Draws.Next(20)) switch
                {
                    (MirrorRole.Primary, < 2) => site.TryAsync("demote", admin => admin.DemoteAsync(Group)),
                    (MirrorRole.Primary, 2) when site == Sites[0] && !_hasGrown => GrowAsync(site),
                    (MirrorRole.Primary, _) => WriteAsync(site),
                    (MirrorRole.Secondary, < 5) => PromoteAsync(site, force: false),
                    (MirrorRole.Secondary, 5) => PromoteAsync(site, _usesForce),
                    (MirrorRole.Secondary, < 9) => site.TryAsync("resync", admin => admin.ResyncAsync(Group)),
                    (MirrorRole.Secondary, 9) => RehearseAsync(site),
                    _ => Task.CompletedTask,
                }
            );
        }
    }

    // A copy that was dated during a leap of all clocks may be of any age once the leap is undone.
    private async Task ExpectHonestAgeAsync(SimulatedSite site)
    {
        if (
            await RecordOfAsync(site) is { } own
            && new MirrorStatus(own, null, site.Steady.Time.GetUtcNow()) is { Age.TotalDays: < -1 or > 1 } status
        )
        {
            Expect(status.IsLate, $"{site.Name} takes a copy for fresh that is {status.Age} old");
            Cluster.Coverage.Count("mirror.copy_misdated");
        }
    }

    private async Task GrowAsync(SimulatedSite site)
    {
        _hasGrown = true;
        await site.Steady.Volumes.Groups.ChangeGroupAsync(VolumeName.Parse(Group), [s_latecomer], []);
    }

    private async Task WriteAsync(SimulatedSite site)
    {
        GuestState state = await LookAsync(site);
        for (int left = Draws.Next(8); left > 0; left--)
        {
            state = await _guest.ChangeAsync(site.Steady.Volumes, state, Draws);
            site.Seen.Add((Dates.Read(), state));
        }
    }

    private async Task<GuestState> LookAsync(SimulatedSite site)
    {
        GuestState state = await _guest.ReadAsync(site.Steady.Volumes);
        Expect(
            _usesForce || state == _guest.Latest,
            $"nobody used force, and {site.Name} shows {state}, not {_guest.Latest}"
        );
        Expect(
            _usesForce || (await RecordOfAsync(site.Other))?.Role != MirrorRole.Primary,
            "nobody used force, and both sites are primary"
        );
        await ExpectKeptAsync(site, DateTimeOffset.MaxValue, state);
        site.Seen.Add((Dates.Read(), state));
        return state;
    }

    // What a site had at some time is in a state, or in a snapshot that a resync has kept.
    private async Task ExpectKeptAsync(SimulatedSite site, DateTimeOffset time, GuestState state)
    {
        if (site.Seen.LastOrDefault(seen => seen.At < time).State is not { } had || state.Includes(had))
        {
            return;
        }

        foreach (SimulatedSite keeper in Sites)
        {
            await UntilAsync("a resync ends", async () => (await RecordOfAsync(keeper))?.Diverged is null);
            foreach (
                VolumeSnapshot snapshot in (
                    await keeper.Steady.Volumes.ListSnapshotsAsync(MirroredGuest.Volumes[^1])
                ).Reverse()
            )
            {
                if (
                    snapshot.Name.StartsWith("diverged.", StringComparison.Ordinal)
                    && (await _guest.ReadAsync(keeper.Steady.Volumes, "@" + snapshot.Name)).Includes(had)
                )
                {
                    Cluster.Coverage.Count("mirror.diverged_kept");
                    return;
                }
            }
        }

        throw new SimulationFailedException($"{site.Name} had {had}, which is lost: there is {state}");
    }

    private async Task PromoteAsync(SimulatedSite site, bool force)
    {
        DateTimeOffset began = Dates.Read();
        Moment? shown = null;
        if (
            await site.TryAsync(force ? "promote_forced" : "promote", async admin =>
                shown = await admin.PromoteAsync(Group, force)
            )
        )
        {
            GuestState state = await LookAsync(site);
            await ExpectKeptAsync(
                Sites.Single(taker => taker.Fsid == shown!.Site),
                Dates.WithoutSteps(shown!.Taken),
                state
            );
            await (force ? Task.CompletedTask : ExpectKeptAsync(site.Other, began, state));
        }
    }

    private async Task RehearseAsync(SimulatedSite site)
    {
        if (await site.TryAsync("test_failover", admin => admin.TestAsync(Group)))
        {
            await PauseAsync(TimeSpan.FromSeconds(1));
            await _guest.ReadAsync(site.Steady.Volumes, "-test");
        }

        MirrorRecord mirror = (await RecordOfAsync(site))!;
        await InsistAsync(site, "test_end", admin => admin.EndTestAsync(mirror));
    }

    // Whatever has happened, an operator gets both sites to the same state, and the agents keep them there.
    private async Task ReconcileAsync()
    {
        (SimulatedSite home, SimulatedSite away) = (Sites[0], Sites[1]);
        await InsistAsync(away, "demote", async admin =>
            await (await RecordOfAsync(away) is null ? Task.CompletedTask : admin.DemoteAsync(Group))
        );
        await InsistAsync(home, "promote", admin => admin.PromoteAsync(Group, _usesForce));
        await InsistAsync(away, "resync", admin => admin.ResyncAsync(Group));
        await Dates.MakeUpAsync();
        await WriteAsync(home);
        await UntilAsync("the copy catches up", async () =>
            (await RecordOfAsync(away))!.Newest is { } newest && Dates.WithoutSteps(newest.Taken) > home.Seen[^1].At
        );
        await ExpectSameIdentifiersAsync(MirroredGuest.Volumes);
        await InsistAsync(away, "disable", admin => admin.DisableAsync(Group, force: true));
        GuestState copy = await _guest.ReadAsync(away.Steady.Volumes);
        Expect(copy == home.Seen[^1].State, $"the copy ends with {copy}, not {home.Seen[^1].State}");
        await ExpectKeptAsync(away, DateTimeOffset.MaxValue, copy);
    }
}
