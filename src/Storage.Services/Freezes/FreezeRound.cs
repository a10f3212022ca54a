using Storage.Block;
using Storage.Contracts;
using Storage.Contracts.Records;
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

    // The calls whose notes may have been replaced meanwhile.
    private readonly HashSet<FreezeCall> _doubted = [];

    /// <summary>The volumes as they were before the freeze.</summary>
    public IReadOnlyList<VolumeInfo> Volumes { get; } = [.. disks.Select(disk => disk.Volume)];

    /// <summary>Whether an agent is probably about to write a newer note, because a guest has just started, migrated or
    /// got another disk.</summary>
    public bool IsOutdated =>
        _calls.Exists(call => call.Step == Step.Outdated)
        || disks.Any(disk =>
            disk.Note is null
                ? GuestNotes.IsNewlyUsed(disk.Volume, store.Time, options)
                : GuestNotes.IsInUse(disk.Volume) && _doubted.Contains(CallOf(disk.Volume)!)
        );

    /// <summary>Freezes the guests.</summary>
    /// <param name="silent">When agents have failed to answer; further ones are added.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task FreezeAsync(Dictionary<string, long> silent, CancellationToken cancellation)
    {
        foreach (FreezeCall call in _calls)
        {
            if (silent.TryGetValue(call.Guest.Agent, out long at) && store.Time.GetElapsedTime(at) < options.Silence)
            {
                call.PassOver();
                continue;
            }

            // If the guest is frozen already, this call stands for an older note.
            if (!_calls.Exists(other => other.Step == Step.Frozen && other.Guest.Uuid == call.Guest.Uuid))
            {
                await call.FreezeAsync(cancellation);
            }

            if (call.IsUnanswered)
            {
                silent[call.Guest.Agent] = store.Time.GetTimestamp();
            }

            if (HasFoundNoGuest(call))
            {
                _doubted.Add(call);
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
            if (CallOf(volume)?.Step == Step.Absent && GuestNotes.IsInUse(volume))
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
        bool isWithoutGuest = HasFoundNoGuest(call);
        if (now.IsShare)
        {
            return FreezeResults.Of(FreezeResults.Share);
        }

        if (isWithoutGuest && before is not null && !GuestNotes.IsInUse(before) && !GuestNotes.IsInUse(now))
        {
            return FreezeResults.Of(FreezeResults.Stopped, guest);
        }

        string? reason = call?.Step switch
        {
            _ when before is null => "the volume has joined the group meanwhile",
            _ when !GuestNotes.IsInUse(before) && isWithoutGuest => "a client has opened the volume meanwhile",
            null or Step.Absent => "the volume is in use, but no hypervisor's agent ('storage libvirt agent') has a "
                + "running guest with it as a disk of its own",
            Step.Frozen or Step.Held => now.Openers.HaveSeveralWriters ? "another client writes the volume too" : null,
            Step.Failed => call.Reason,
            _ => "the guest's disks are being changed",
        };
        return FreezeResults.Of(reason is null ? FreezeResults.Frozen : FreezeResults.Failed, guest, reason);
    }

    /// <summary>The frozen guests that have further disks than the volumes.</summary>
    public IEnumerable<GuestRecord> FindPartlyTaken() =>
        _calls
            .Where(call => call.Step is Step.Frozen or Step.Held)
            .Select(call => call.Guest)
            .Where(guest => guest.Disks.Except(Volumes.Select(volume => volume.Uuid.ToString())).Any());

    private static bool HasFoundNoGuest(FreezeCall? call) =>
        call is null or { Step: Step.Asked or Step.Absent } or { IsUnanswered: true };

    private FreezeCall? CallOf(VolumeInfo volume) =>
        disks.FirstOrDefault(disk => disk.Volume.Place == volume.Place).Note is { } note
            ? _calls.Find(call => call.Guest.Equals(note))
            : null;
}
