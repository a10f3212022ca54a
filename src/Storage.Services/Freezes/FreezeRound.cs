using Storage.Block;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;
using Step = Storage.Contracts.Records.FreezeCallRecord.Types.Step;

namespace Storage.Services;

/// <summary>One try to freeze the guests of some volumes together, and what that means for each volume.</summary>
/// <param name="store">The volumes.</param>
/// <param name="options">The time limits.</param>
/// <param name="disks">The volumes with their notes.</param>
internal sealed class FreezeRound(
    VolumeStore store,
    FreezeOptions options,
    IReadOnlyList<(VolumeInfo Volume, GuestRecord? Note)> disks
)
{
    // All callers freeze guests in the same order, so no two of them each hold a guest for which the other one waits.
    private readonly List<FreezeCall> _calls =
    [
        .. disks
            .Where(disk => disk.Note is not null)
            .DistinctBy(disk => disk.Note)
            .OrderBy(disk => disk.Note!.Uuid, StringComparer.Ordinal)
            .Select(disk => new FreezeCall(store, options, disk.Volume, disk.Note!)),
    ];

    /// <summary>The volumes as they were before the freeze.</summary>
    public IReadOnlyList<VolumeInfo> Volumes { get; } = [.. disks.Select(disk => disk.Volume)];

    /// <summary>Whether an agent is probably about to write a newer note, because a guest has just started, migrated or
    /// got another disk.</summary>
    public bool IsOutdated =>
        _calls.Exists(call => call.Step == Step.Outdated)
        || _calls.DistinctBy(call => call.Guest.Uuid).Count() < _calls.Count
        || disks.Any(disk =>
            !disk.Volume.IsShare
            && (
                disk.Note is null
                    ? UsersOf(disk.Volume).Any(IsNew)
                    : CallOf(disk.Volume)!.Step == Step.Absent && UsersOf(disk.Volume).Any()
            )
        );

    /// <summary>Freezes the guests.</summary>
    /// <param name="silent">The agents that have not answered; further ones are added.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task FreezeAsync(HashSet<string> silent, CancellationToken cancellation)
    {
        foreach (FreezeCall call in _calls)
        {
            if (silent.Contains(call.Guest.Agent))
            {
                call.PassOver();
            }
            else if (!_calls.Exists(other => other.Step == Step.Frozen && other.Guest.Uuid == call.Guest.Uuid))
            {
                await call.FreezeAsync(cancellation);
                silent.UnionWith(call.IsUnanswered ? [call.Guest.Agent] : []);
            }
        }
    }

    /// <summary>Thaws the guests, after the snapshots were taken.</summary>
    public Task ThawAsync(CancellationToken cancellation) =>
        Task.WhenAll(_calls.Select(call => call.ThawAsync(cancellation)));

    /// <summary>Ends the calls, wherever they stand.</summary>
    public Task EndAsync() => Task.WhenAll(_calls.Select(call => call.EndAsync()));

    /// <summary>Removes the notes of volumes that serve something else now, so that no later call waits for them.
    /// </summary>
    public async Task ForgetAbsentAsync(CancellationToken cancellation)
    {
        foreach ((VolumeInfo volume, GuestRecord? note) in disks)
        {
            if (CallOf(volume)?.Step == Step.Absent && UsersOf(volume).Any())
            {
                await GuestNotes.ForgetAsync(store.Client, volume, note!, cancellation);
            }
        }
    }

    /// <summary>The result for a volume. Before the thaw it is the best that can still come of it.</summary>
    /// <param name="now">The volume's header as it was last read.</param>
    public FreezeResult Judge(VolumeInfo now)
    {
        FreezeCall? call = CallOf(now);
        VolumeInfo? before = Volumes.FirstOrDefault(one => one.Place == now.Place);
        string? guest = call?.Guest.Name;
        bool isWithoutGuest = call is null or { Step: Step.Absent } or { IsUnanswered: true };
        if (now.IsShare)
        {
            return FreezeResults.Of(FreezeResults.Share);
        }

        if (isWithoutGuest && before is not null && !UsersOf(before).Any() && !UsersOf(now).Any())
        {
            return FreezeResults.Of(FreezeResults.Stopped, guest);
        }

        string? reason = call?.Step switch
        {
            _ when before is null => "the volume has joined the group meanwhile",
            _ when !UsersOf(before).Any() && isWithoutGuest => "a client has opened the volume meanwhile",
            null or Step.Absent => "the volume is in use, but no hypervisor's agent ('storage libvirt agent') has a "
                + "running guest with it as a disk of its own",
            Step.Frozen or Step.Held => now.Openers.HaveSeveralWriters ? "another client writes the volume too" : null,
            Step.Failed => call.Reason,
            _ => "the guest's disks are being changed",
        };
        return FreezeResults.Of(reason is null ? FreezeResults.Frozen : FreezeResults.Failed, guest, reason);
    }

    /// <summary>The guests that have further disks than the volumes.</summary>
    public IEnumerable<GuestRecord> FindPartlyTaken() =>
        _calls
            .Where(call => call.Step == Step.Held)
            .Select(call => call.Guest)
            .Where(guest => guest.Disks.Except(Volumes.Select(volume => volume.Uuid.ToString())).Any());

    private static IEnumerable<VolumeOpener> UsersOf(VolumeInfo volume) =>
        volume.Openers.All.Where(opener => opener.Snapshot == 0 && opener.ClientCount + opener.AbsentCount > 0);

    private bool IsNew(VolumeOpener opener) =>
        Math.Abs(store.Time.GetUtcNow().ToUnixTimeMilliseconds() - opener.SinceUnixMilliseconds)
        < options.Discovery.TotalMilliseconds;

    private FreezeCall? CallOf(VolumeInfo volume) =>
        disks.FirstOrDefault(disk => disk.Volume.Place == volume.Place).Note is { } note
            ? _calls.Find(call => call.Guest.Equals(note))
            : null;
}
