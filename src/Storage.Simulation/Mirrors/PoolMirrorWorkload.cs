using Storage.Block;
using Storage.Mirror;
using Storage.Simulation.Clusters;
using Storage.Volumes;

namespace Storage.Simulation.Mirrors;

/// <summary>An operator mirrors a whole pool, gives a guest new disks, adds them to its group, and moves it from site
/// to site, by plan or by force. A promoted site lacks no disk of which it ever had a whole copy.</summary>
internal sealed class PoolMirrorWorkload(ClientNode node, SiteDates dates, Action<Exception> failed)
    : TwoSiteWorkload(node, dates, failed)
{
    private const string Pool = SimulatedCluster.PoolName;
    private const int MostDisks = 6;

    private static readonly MirrorPlan s_plan = new(default, TimeSpan.FromSeconds(2), TimeSpan.FromSeconds(40));

    private readonly PoolGuest _guest = new(dates);

    // The number that each disk had at least in a whole copy at the secondary, since that last gave way.
    private readonly Dictionary<VolumeName, long> _copied = [];
    private int _switches;
    private int _made;

    protected override int MostTries => 400;

    private SimulatedSite Primary => Sites[_switches % 2];

    private SimulatedSite Secondary => Primary.Other;

    protected override async Task LaneAsync()
    {
        await PairAsync();
        await MakeDiskAsync();
        await MakeDiskAsync();
        await Primary.Steady.Volumes.Groups.CreateGroupAsync(VolumeName.Parse(Group), _guest.Disks);
        await new PoolWishes(Primary.Steady, default).SetAsync(Pool, s_plan with { Peer = Secondary.Fsid });
        bool isOver = false;
        Task agents = Task.WhenAll(Sites.Select(site => site.RunAgentsAsync(() => isOver)));
        await UntilAsync("the group has a whole copy", () => HasGroupArrivedAsync(default));
        while (!IsStopped)
        {
            await PauseAsync(TimeSpan.FromSeconds(0.3));
            await NoteCopiesAsync();
            await (
                Draws.Next(24) switch
                {
                    < 4 when _guest.Disks.Count < MostDisks => MakeDiskAsync(),
                    4 or 5 or 6 => JoinAsync(),
                    7 or 8 => TryEnableAsync(),
                    9 => SwitchAsync(),
                    10 => FailOverAsync(),
                    11 => CutAsync(),
                    _ => _guest.WriteAsync(Primary),
                }
            );
        }

        Array.ForEach(Sites, site => site.IsCalm = true);
        await (Primary == Sites[0] ? SwitchAsync() : Task.CompletedTask);
        await ExpectAllCopiedAsync();
        isOver = true;
        await agents;
        await Task.WhenAll(Sites.Select(site => EachAsync(site, "disable", _ => true, DisableAsync)));
        foreach (VolumeName disk in _guest.Disks)
        {
            Expect(await _guest.ExpectWholeAsync(Secondary, [disk]) == _guest.NumberOn(disk), $"{disk} ends behind");
        }

        await Task.WhenAll(Sites.Select(RemoveAsync));
    }

    private static async Task<MirrorRecord[]> MirrorsOfAsync(SimulatedSite site) =>
        [.. (await site.Steady.Mirrors.ListAsync(default)).Values];

    private static Task DisableAsync(MirrorAdmin admin, MirrorRecord mirror) =>
        admin.DisableAsync(mirror.Name, force: true);

    private static VolumeName[] DisksOf(Moment? moment) =>
        [.. (moment?.Parts ?? []).Select(part => VolumeName.Parse(part.Volume))];

    private async Task<bool> HasGroupArrivedAsync(DateTimeOffset since) =>
        await Secondary.Steady.Mirrors.FindAsync(Group, default) is { Newest: { } newest }
        && Dates.WithoutSteps(newest.Taken) > since;

    private async Task MakeDiskAsync()
    {
        var name = new VolumeName(Pool, $"disk{++_made}");
        VolumeStore store = Primary.Steady.Volumes;
        await store.CreateAsync(name, PoolGuest.Size, MirroredGuest.ObjectOrder);
        if (Draws.Next(2) == 0)
        {
            await UntilAsync("a serial number is set", () =>
                Primary.TryOnSiteAsync("serial", async _ =>
                    await new VolumeSerials(store).SetAsync(await store.GetAsync(name), name.Name, default)
                )
            );
        }

        _guest.Disks.Add(name);
        await _guest.StartAsync(Primary);
    }

    private Task CutAsync()
    {
        Sites[Draws.Next(2)].CutUntil = Loop.TrueNow + TimeSpan.FromSeconds(3);
        return Task.CompletedTask;
    }

    // Half of the time a disaster follows, at some step of the hand-over.
    private async Task JoinAsync()
    {
        if (Array.Find(await MirrorsOfAsync(Primary), one => !one.IsGroup && one.Newest is not null) is not { } own)
        {
            await TryEnableAsync();
            return;
        }

        await Primary.Steady.Volumes.Groups.ChangeGroupAsync(VolumeName.Parse(Group), [VolumeName.Parse(own.Name)], []);
        Cluster.Coverage.Count("mirror.joined");
        await TryEnableAsync();
        if (Draws.Next(2) == 0)
        {
            await _guest.WriteAsync(Primary);
            await PauseAsync(TimeSpan.FromSeconds(2));
            await FailOverAsync();
        }
    }

    private Task<bool> TryEnableAsync() => Primary.TryOnSiteAsync("enable_pool", async site =>
        {
            PoolWish wish = (await new PoolWishes(site, default).ListAsync())[Pool];
            List<MirrorVerdict> verdicts = await PoolMirrors.EnableAsync(site, Pool, wish, default);
            if (verdicts.Find(one => one.Standing != MirrorStanding.Copied) is { } open)
            {
                throw new VolumeException(open.Text);
            }
        });

    private async Task NoteCopiesAsync()
    {
        foreach (Moment moment in (await MirrorsOfAsync(Secondary)).Select(one => one.Newest).OfType<Moment>())
        {
            foreach (VolumeName disk in DisksOf(moment))
            {
                _copied[disk] = Math.Max(_copied.GetValueOrDefault(disk), _guest.NumberIn(moment, disk));
            }
        }
    }

    private async Task SwitchAsync()
    {
        await UntilAsync("each volume has a mirror that the peer knows", async () =>
            await TryEnableAsync()
            && !(await MirrorsOfAsync(Primary))
                .ExceptBy((await MirrorsOfAsync(Secondary)).Select(one => one.Id), one => one.Id)
                .Any()
        );
        await DemoteAsync(Primary);
        _guest.Disks.ForEach(disk => _copied[disk] = _guest.NumberOn(disk));
        await PromoteAsync(force: false);
    }

    private async Task FailOverAsync()
    {
        Array.ForEach(Sites, site => site.CutUntil = TimeSpan.MaxValue);
        await _guest.WriteAsync(Primary);
        await NoteCopiesAsync();
        await PromoteAsync(force: true);
        await DemoteAsync(Secondary);
        _guest.GiveUp(Secondary);
        Array.ForEach(Sites, site => site.CutUntil = default);
        await InsistAsync(Secondary, "resync", admin => admin.ResyncAsync(Group));
        await Dates.MakeUpAsync();
        DateTimeOffset since = Dates.Read();
        await UntilAsync("the lost site follows", async () =>
            await HasGroupArrivedAsync(since) & await TryGiveWayAsync()
        );
        _copied.Clear();
    }

    private async Task DemoteAsync(SimulatedSite site)
    {
        await EachAsync(
            site,
            "demote",
            one => one.Role != MirrorRole.Secondary,
            (admin, one) => admin.DemoteAsync(one.Name)
        );
        await new PoolWishes(site.Steady, default).GiveBackAsync(Pool);
    }

    private async Task PromoteAsync(bool force)
    {
        _switches++;
        await EachAsync(
            Primary,
            force ? "promote_forced" : "promote",
            one => one.Role != MirrorRole.Primary,
            async (admin, one) =>
            {
                try
                {
                    await admin.PromoteAsync(one.Name, force);
                }
                catch (VolumeException e) when (force && e.Message.Contains("mirror disable", StringComparison.Ordinal))
                {
                    await DisableAsync(admin, one);
                }
            }
        );
        await UntilAsync("the wish is taken over", () =>
            Primary.TryOnSiteAsync("take_over", site => new PoolWishes(site, default).TakeOverAsync(Pool, true))
        );
        PoolWish? wish = (await new PoolWishes(Primary.Steady, default).ListAsync()).GetValueOrDefault(Pool);
        Expect(wish?.Plan == s_plan with { Peer = Secondary.Fsid }, $"{Primary.Name} is promoted, and wishes {wish}");
        foreach (VolumeName disk in _guest.Disks.ToArray())
        {
            if (await Primary.Steady.Volumes.GetAsync(disk).OrNullAsync() is null)
            {
                Expect(!_copied.ContainsKey(disk), $"{Primary.Name} had a whole copy of {disk}, and has none now");
                _guest.Disks.Remove(disk);
                continue;
            }

            (long shown, long had) = (await _guest.ExpectWholeAsync(Primary, [disk]), _copied.GetValueOrDefault(disk));
            Expect(shown >= had, $"{Primary.Name} had write {had} of {disk}, and shows write {shown}");
        }

        // A moment that this site has taken since may have disks that came by different mirrors.
        MirrorRecord group = (await Primary.Steady.Mirrors.FindAsync(Group, default))!;
        await _guest.ExpectWholeAsync(Primary, DisksOf(group.Moments[0]));
        await _guest.StartAsync(Primary);
    }

    // What only the lost site has is given up, as the status advises: mirrors that the promoted site does not lead, and
    // volumes that are no copies. True if nothing was left to do.
    private async Task<bool> TryGiveWayAsync()
    {
        MirrorRecord[] led = await MirrorsOfAsync(Primary);
        bool isDone = true;
        foreach (MirrorRecord one in led.Where(one => one.Role == MirrorRole.Secondary))
        {
            isDone = false;
            await Primary.TryAsync("disable", admin => DisableAsync(admin, one));
        }

        foreach (MirrorRecord one in await MirrorsOfAsync(Secondary))
        {
            MirrorRecord? leader = Array.Find(led, other => other.Id == one.Id && other.Role == MirrorRole.Primary);
            if (leader is null)
            {
                isDone = false;
                await Secondary.TryAsync("disable", admin => DisableAsync(admin, one));
            }
            else if (one.Newest?.Site == Secondary.Fsid && leader.Moments.All(each => each.Name != one.Newest.Name))
            {
                // Only then, because each command interrupts the transfer.
                isDone = false;
                await Secondary.TryAsync("resync", admin => admin.ResyncAsync(one.Name));
            }
        }

        VolumeStore store = Secondary.Steady.Volumes;
        foreach (VolumeName name in await store.ListAsync(Pool))
        {
            if (await store.GetAsync(name).OrNullAsync() is { Mirror.IsSome: false } left)
            {
                isDone = false;
                await Secondary.TryOnSiteAsync("remove", async _ => await store.Mirrors.PurgeCopyAsync(left, default));
            }
        }

        return isDone;
    }

    // Without any command: the agents alone have to find the new disk.
    private async Task ExpectAllCopiedAsync()
    {
        await MakeDiskAsync();
        await _guest.WriteAsync(Primary);
        foreach (VolumeName disk in _guest.Disks)
        {
            await UntilAsync($"{disk} is copied", async () =>
            {
                await NoteCopiesAsync();
                return _copied.GetValueOrDefault(disk) == _guest.NumberOn(disk);
            });
        }

        foreach (MirrorRecord one in await MirrorsOfAsync(Primary))
        {
            Expect(one.Plan == s_plan with { Peer = Secondary.Fsid }, $"{one.Name} has another plan: {one.Plan}");
        }

        await ExpectSameIdentifiersAsync(_guest.Disks);
    }

    // As a command that names the pool: one mirror's failure does not stop the others.
    private Task EachAsync(
        SimulatedSite site,
        string what,
        Func<MirrorRecord, bool> needs,
        Func<MirrorAdmin, MirrorRecord, Task> command
    ) => UntilAsync($"{what} works for the pool at {site.Name}", async () =>
        {
            MirrorRecord[] open = [.. (await MirrorsOfAsync(site)).Where(needs)];
            Draws.Shuffle(open);
            foreach (MirrorRecord one in open)
            {
                await site.TryAsync(what, admin => command(admin, one));
            }

            return open.Length == 0;
        });
}
