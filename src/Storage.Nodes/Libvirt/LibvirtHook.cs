using System.Xml.Linq;
using Storage.Block;
using Storage.Coding;
using Storage.Reactor.Files;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>Connects to the cluster, and runs a function on the client's loop.</summary>
/// <exception cref="TimeoutException">The cluster does not answer.</exception>
public delegate Task WithVolumes(Func<GuestVolumes, Task> work, CancellationToken cancellation);

/// <summary>
/// What happens when libvirt calls its hook. libvirt waits for each call, and the hook must not call libvirt.
/// <code>
/// start, or failed start     prepare … release
/// restore from saved memory  restore, prepare … release
/// migration's destination    migrate, prepare … release (at once if the migration fails)
/// migration's source         release, once the guest runs at the destination
/// </code>
/// </summary>
/// <param name="setup">The hypervisor.</param>
/// <param name="guests">Its guests.</param>
/// <param name="connect">Reaches the cluster.</param>
/// <param name="time">The clock.</param>
/// <param name="log">Takes what an operator may look for later.</param>
public sealed class LibvirtHook(
    LibvirtSetup setup,
    LocalGuests guests,
    WithVolumes connect,
    TimeProvider time,
    Action<string> log
)
{
    private static readonly XName s_token = XName.Get("arrival", "urn:storage:migration:1");

    // libvirt prepares a guest within moments of announcing it. Somebody waits for a migration, whose guest is safe.
    private static readonly TimeSpan s_announcement = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_migrationWait = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_stopWait = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_catchUpWait = TimeSpan.FromDays(1);
    private static readonly TimeSpan s_volumeWait = TimeSpan.FromMinutes(1);

    // A gateway notices a guest's end a little later, and one that starts lists its earlier clients for a moment.
    private static readonly TimeSpan s_leaving = TimeSpan.FromSeconds(3);

    private readonly HookRecords _records = new(setup.Folder);
    private readonly ClusterWait _wait = new(connect, time, log);

    /// <summary>Notes that a guest may arrive by a migration.</summary>
    /// <returns>The XML that libvirt is to use; empty for the same.</returns>
    /// <remarks>libvirt says nothing if a migration ends before <c>prepare</c>, and the guest's next start must not be
    /// taken for it. So the guest's XML gets a token, which only this migration brings to <c>prepare</c>.</remarks>
    public string Migrate(LibvirtGuest guest)
    {
        if (!guest.Disks.Any(setup.Manages))
        {
            return "";
        }

        string token = Guid.NewGuid().ToString("N");
        _records.Put(
            guest.Uuid,
            _records.MemoOf(guest.Uuid) with
            {
                MigrationToken = token,
                Announced = time.GetTimestamp(),
            }
        );
        return GuestEdit.Of(guest).WithMetadata(new XElement(s_token, token), "storage-migration").ToString();
    }

    /// <summary>Notes that a guest is about to go on from its saved memory.</summary>
    public void Restore(LibvirtGuest guest)
    {
        if (guest.Disks.Any(setup.Manages))
        {
            _records.Put(
                guest.Uuid,
                _records.MemoOf(guest.Uuid) with
                {
                    IsResuming = true,
                    Announced = time.GetTimestamp(),
                }
            );
        }
    }

    /// <summary>Attaches a guest's volumes and makes their sockets. It waits for the gateway and the cluster.</summary>
    /// <param name="guest">The guest.</param>
    /// <param name="libvirt">The process id of the libvirt that starts it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The guest must not start.</exception>
    /// <exception cref="VolumeException">Somebody else has one of its volumes.</exception>
    public async Task PrepareAsync(LibvirtGuest guest, int libvirt, CancellationToken cancellation)
    {
        GuestMemo memo = _records.MemoOf(guest.Uuid);
        GuestArrival arrival = ArrivalOf(guest, memo);
        _records.Put(guest.Uuid, new GuestMemo { Saved = arrival == GuestArrival.Resume ? memo.Saved : [] });
        LibvirtDisk[] disks = [.. guest.Disks.Where(setup.Manages)];
        if (disks.Length == 0)
        {
            return;
        }

        TimeSpan limit = arrival == GuestArrival.Migration ? s_migrationWait : TimeSpan.FromSeconds(setup.WaitSeconds);
        await _wait.RunAsync($"guest {guest.Name}", limit, TakeAllAsync, cancellation);

        async Task TakeAllAsync(GuestVolumes volumes, CancellationToken limited)
        {
            var found = new Dictionary<LibvirtDisk, GuestVolume>();
            foreach (LibvirtDisk disk in disks)
            {
                GuestVolume volume = await volumes.Finder.FindAsync(guest, disk, limited);
                RefuseTwice(disk, volume, found);
                RefuseReplaced(guest, disk, volume, arrival == GuestArrival.Resume ? memo.Saved : []);
                await volumes.ConnectAsync(disk, volume, limited);
                found[disk] = volume;
            }

            foreach ((LibvirtDisk disk, GuestVolume volume) in found)
            {
                await WhileLeavingAsync(
                    _records.Holds(volume.Uuid).Count > 0,
                    () => volumes.TakeAsync(guest, disk, volume, arrival, guests.Mark(libvirt), limited),
                    limited
                );
            }
        }
    }

    /// <summary>Detaches the volumes of a guest that has stopped, or has failed to start. It takes 10 seconds at most.
    /// </summary>
    /// <param name="guest">The guest.</param>
    /// <param name="reason">Why it has stopped; libvirt before 10.5 says <c>-</c>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if something is left for <see cref="CatchUpAsync(CancellationToken)"/>.</returns>
    public Task<bool> ReleaseAsync(LibvirtGuest guest, string reason, CancellationToken cancellation)
    {
        IReadOnlyList<VolumeHold> holds = _records.Holds(guest: guest.Uuid);
        bool mayBeSaved = reason is "saved" or "-";
        if (reason != "failed" && (holds.Count > 0 || !mayBeSaved))
        {
            _records.Put(guest.Uuid, new GuestMemo { Saved = mayBeSaved ? holds : [] });
        }

        // After a failed restore the saved memory is still there.
        bool goesOn = mayBeSaved || reason == "migrated" || _records.MemoOf(guest.Uuid).Saved.Count > 0;
        return ReleaseAsync(guest.Name, [.. holds.Select(hold => hold with { GuestGoesOn = goesOn })], cancellation);
    }

    /// <summary>Does what was missed while the cluster or libvirt was away: detaches the volumes of guests that no
    /// longer run, and attaches those of running guests. It tries for a day.</summary>
    /// <exception cref="OperatorException">The cluster has not answered in that time.</exception>
    public async Task CatchUpAsync(CancellationToken cancellation)
    {
        // One process works and one waits behind it, however many guests have stopped while the cluster was away.
        Task<IDisposable> queue = _records.LockAsync("next", new CancellationToken(canceled: true));
        if (queue.IsCanceled)
        {
            return;
        }

        using IDisposable place = await queue;
        using IDisposable turn = await _records.LockAsync("catch-up", cancellation);
        place.Dispose();
        await CatchUpAsync(s_catchUpWait, cancellation);
    }

    /// <summary>The same within a limit, and without waiting for others who do it.</summary>
    internal async Task CatchUpAsync(TimeSpan limit, CancellationToken cancellation)
    {
        RemoveDeadLinks();
        if (_records.Holds().Count > 0 || guests.Running().Any(guest => guest.Disks.Any(setup.Manages)))
        {
            await _wait.RunAsync("the update of this host's attachments", limit, CatchUpOnceAsync, cancellation);
        }
    }

    /// <summary>Ends some holds of a guest; false if a detach is left for later.</summary>
    internal async Task<bool> ReleaseAsync(
        string guest,
        IReadOnlyList<VolumeHold> holds,
        CancellationToken cancellation
    )
    {
        _records.Release(holds);
        bool isDone = true;
        try
        {
            await (
                holds.Count == 0
                    ? Task.CompletedTask
                    : _wait.RunAsync($"guest {guest}", s_stopWait, SettleAsync, cancellation)
            );
            return isDone;
        }
        catch (OperatorException e)
        {
            log($"the volumes of guest {guest} are detached later: {e.Message}");
            return false;
        }

        async Task SettleAsync(GuestVolumes volumes, CancellationToken limited)
        {
            bool[] done = await Task.WhenAll(holds.Select(hold => TrySettleAsync(volumes, hold.Volume, limited)));
            isDone = done.All(one => one);
        }
    }

    private static void RefuseTwice(LibvirtDisk disk, GuestVolume volume, Dictionary<LibvirtDisk, GuestVolume> others)
    {
        foreach ((LibvirtDisk other, GuestVolume its) in others)
        {
            if (its.Name == volume.Name && !(disk.IsReadOnly && other.IsReadOnly))
            {
                throw new OperatorException(
                    $"the disks {other.Target} and {disk.Target} are both the volume {volume.Name}: remove one of them."
                );
            }
        }
    }

    private static void RefuseReplaced(
        LibvirtGuest guest,
        LibvirtDisk disk,
        GuestVolume volume,
        IReadOnlyList<VolumeHold> saved
    )
    {
        if (
            saved.Any(hold =>
                hold.Source == disk.Source && (hold.Volume, hold.Generation) != (volume.Uuid, volume.Generation)
            )
        )
        {
            throw new OperatorException(
                $"volume {volume.Name} was restored or rolled back after the guest's memory was saved, and the guest "
                    + $"would damage it. Boot it instead: 'virsh start {ShellWord.Quote(guest.Name)} --force-boot'."
            );
        }
    }

    // The gateway removes the sockets of removed volumes, and their links follow.
    private void RemoveDeadLinks()
    {
        string[] dead = [.. Directory.GetFiles(setup.LinkFolder).Where(link => FileStatus.Of(link) is null)];
        IEnumerable<LibvirtGuest> all = dead.Length == 0 ? [] : guests.Running().Concat(guests.Defined());
        dead.Except(all.SelectMany(guest => guest.Disks).Select(disk => disk.Source)).ToList().ForEach(File.Delete);
    }

    // 'virsh migrate --offline' stores the XML with its token, and starts nothing.
    private GuestArrival ArrivalOf(LibvirtGuest guest, GuestMemo memo) =>
        time.GetElapsedTime(memo.Announced).Duration() > s_announcement ? GuestArrival.Boot
        : memo.IsResuming ? GuestArrival.Resume
        : memo.MigrationToken is { } token
        && guest.Domain.Elements("metadata").Elements(s_token).Any(element => element.Value == token)
        && !guests.DefinitionHas(guest.Name, token)
            ? GuestArrival.Migration
        : GuestArrival.Boot;

    private async Task CatchUpOnceAsync(GuestVolumes volumes, CancellationToken cancellation)
    {
        // A guest that libvirt is about to start keeps its attachment, so that no other host gets in between.
        IEnumerable<Func<CancellationToken, Task>> detaches = _records
            .Holds()
            .Where(hold => hold.IsReleased || !guests.StartsAtBoot(hold.GuestName))
            .Select(hold => hold.Volume)
            .Distinct()
            .Select(volume => (Func<CancellationToken, Task>)(limited => TrySettleAsync(volumes, volume, limited)));
        IEnumerable<Func<CancellationToken, Task>> attaches =
            from guest in guests.Running()
            from disk in guest.Disks.Where(setup.Manages)
            select (Func<CancellationToken, Task>)(limited => AdoptAsync(volumes, guest, disk, limited));

        // One pool that does not answer must not hold up the volumes of the others.
        bool isDone = true;
        foreach (Func<CancellationToken, Task> step in detaches.Concat(attaches))
        {
            using var limit = new CancellationTokenSource(s_volumeWait, time);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, limit.Token);
            try
            {
                await step(both.Token);
            }
            catch (Exception e)
                when (e is TimeoutException or OperationCanceledException && !cancellation.IsCancellationRequested)
            {
                isDone = false;
            }
        }

        if (!isDone)
        {
            throw new TimeoutException("a pool does not answer");
        }
    }

    private async Task AdoptAsync(
        GuestVolumes volumes,
        LibvirtGuest guest,
        LibvirtDisk disk,
        CancellationToken cancellation
    )
    {
        try
        {
            await volumes.AdoptAsync(guest, disk, cancellation);
        }
        catch (IOException e)
        {
            log($"disk {disk.Target} of guest {guest.Name} runs without an attachment: {e.Message}");
        }
    }

    private async Task<bool> TrySettleAsync(GuestVolumes volumes, Guid volume, CancellationToken cancellation)
    {
        try
        {
            await WhileLeavingAsync(true, () => volumes.SettleAsync(volume, cancellation), cancellation);
            return true;
        }
        catch (IOException e)
        {
            log($"volume id:{volume} stays attached: {e.Message}");
            return false;
        }
    }

    // Repeats a step for a moment while the volume is in use, if the user may be a guest of ours that has ended.
    private async Task WhileLeavingAsync(bool mayBeOurs, Func<Task> step, CancellationToken cancellation)
    {
        long? refused = null;
        while (true)
        {
            try
            {
                await step();
                return;
            }
            catch (VolumeException e)
                when (mayBeOurs
                    && e.Problem == VolumeProblem.InUse
                    && time.GetElapsedTime(refused ??= time.GetTimestamp()) < s_leaving
                )
            {
                await Task.Delay(s_leaving / 10, time, cancellation);
            }
        }
    }
}
