using Storage.Block;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Finds the volumes of a hypervisor's guests, and keeps their <see cref="GuestNotes"/> true. A guest that
/// does not change costs a few reads for each disk once a minute.</summary>
/// <param name="context">The agent's process.</param>
/// <param name="agent">The agent's name.</param>
/// <param name="listen">Told each pool in which a note is about to name the agent.</param>
internal sealed class GuestAnnouncer(ServiceContext context, string agent, Action<long> listen)
{
    private const int SurveysBetweenChecks = 20;

    private readonly Dictionary<Guid, (string Seen, long At)> _announced = [];

    /// <summary>Whether a guest is new or has changed, or its notes have not been compared for a while.</summary>
    public bool IsDue(HostedGuest guest) =>
        !_announced.TryGetValue(guest.Uuid, out (string Seen, long At) last)
        || last.Seen != Fingerprint(guest)
        || context.Time.GetElapsedTime(last.At) > SurveysBetweenChecks * context.Freezes.Survey;

    /// <summary>Forgets the guests that no longer run here, because another agent may replace their notes.</summary>
    public void KeepOnly(IEnumerable<Guid> running)
    {
        foreach (Guid gone in _announced.Keys.Except(running).ToArray())
        {
            _announced.Remove(gone);
        }
    }

    /// <summary>Finds a guest's volumes, and writes their notes if the guest runs.</summary>
    /// <returns>The note, and the volumes that it lists.</returns>
    public async Task<(GuestRecord Note, List<VolumeInfo> Disks)> AnnounceAsync(
        HostedGuest guest,
        CancellationToken cancellation
    )
    {
        List<VolumeInfo?> found = await VolumeListing.EachAsync(guest.Disks, disk => TryFindAsync(disk, cancellation));
        List<VolumeInfo> disks = [.. found.OfType<VolumeInfo>().DistinctBy(disk => disk.Uuid)];
        var note = new GuestRecord
        {
            Agent = agent,
            Uuid = guest.Uuid.ToString(),
            Name = FreezeResults.Printable(guest.Name),
            Disks = { disks.Select(disk => disk.Uuid.ToString()).Order(StringComparer.Ordinal) },
        };
        if (guest.IsRunning)
        {
            foreach (VolumeInfo disk in disks)
            {
                listen(disk.PoolId);
                if (!note.Equals(await GuestNotes.FindAsync(context.Client, disk, cancellation)))
                {
                    await GuestNotes.WriteAsync(context.Client, disk, note, cancellation);
                }
            }

            _announced[guest.Uuid] = (Fingerprint(guest), context.Time.GetTimestamp());
        }

        return (note, disks);
    }

    private static string Fingerprint(HostedGuest guest) => string.Join('\n', guest.Disks.Prepend(guest.Name));

    // An NBD disk may be another cluster's, or no volume at all.
    private async Task<VolumeInfo?> TryFindAsync(string disk, CancellationToken cancellation)
    {
        try
        {
            (VolumeName name, _) = await context.Rights.ResolveAsync(
                Caller.Self,
                disk,
                Cluster.Access.All,
                cancellation
            );
            VolumeInfo volume = await context.Store.GetAsync(name, cancellation);
            return name.Snapshot is not null ? null
                : volume.MovedTo is null ? volume
                : (await context.Store.Lookup.FindAsync(volume.Uuid, cancellation))?.Info;
        }
        catch (Exception e)
            when (ServiceException.CodeOf(e) is ErrorCode.NotFound or ErrorCode.Invalid or ErrorCode.NotPermitted)
        {
            return null;
        }
    }
}
