using Storage.Block;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>Lists the driver's volumes and snapshots. A token holds the key of the last entry, so a list misses and
/// repeats nothing that keeps its name.</summary>
internal sealed class ListCalls(ControllerCall call)
{
    private const int ReadAtOnce = 100;
    private const string TokenTag = "csi";

    // Clients take answers of 4 MiB, and an entry has less than 1 KiB.
    private const int MostEntries = 4000;

    public async Task<ListVolumesResponse> ListVolumesAsync(ListVolumesRequest request)
    {
        string after = KeyOf(request.StartingToken);
        (List<ListVolumesResponse.Types.Entry> entries, string next) = await PageAsync(
            VolumeEntriesAsync(after),
            after,
            request.MaxEntries
        );
        return new() { Entries = { entries }, NextToken = next };
    }

    public async Task<ListSnapshotsResponse> ListSnapshotsAsync(ListSnapshotsRequest request)
    {
        string after = KeyOf(request.StartingToken);
        (List<Snapshot> snapshots, string next) = await PageAsync(
            SnapshotEntriesAsync(request, after),
            after,
            request.MaxEntries
        );
        return new()
        {
            Entries = { snapshots.Select(snapshot => new ListSnapshotsResponse.Types.Entry { Snapshot = snapshot }) },
            NextToken = next,
        };
    }

    // A space sorts before every character of a name.
    private static string KeyOf(VolumeInfo volume, ulong snapshot = 0) =>
        $"{TokenTag} {volume.Name.Pool} {volume.Name.Name} {snapshot:x16}";

    private static string KeyOf(string token)
    {
        string key;
        try
        {
            key = Pages.KeyOf(token);
        }
        catch (ServiceException)
        {
            key = "";
        }

        return token.Length == 0 || key.Split(' ') is [TokenTag, _, [.., > ' ' and <= '~'], _]
            ? key
            : throw CsiErrors.Of(StatusCode.Aborted, "starting_token is not valid: list again from the start");
    }

    private static async Task<(List<T> Entries, string Next)> PageAsync<T>(
        IAsyncEnumerable<(string Key, T Entry)> all,
        string after,
        int maxEntries
    )
    {
        int most = maxEntries switch
        {
            < 0 => throw CsiErrors.Invalid("max_entries cannot be negative"),
            0 or > MostEntries => MostEntries,
            _ => maxEntries,
        };
        List<T> page = [];
        await foreach ((string key, T entry) in all)
        {
            if (string.CompareOrdinal(key, after) <= 0)
            {
                continue;
            }

            if (page.Count == most)
            {
                return (page, Pages.TokenOf(after));
            }

            page.Add(entry);
            after = key;
        }

        return (page, "");
    }

    private static IEnumerable<(string, Snapshot)> SnapshotsOf(VolumeInfo volume) =>
        from snapshot in volume.Snapshots.Visible
        where snapshot.State == SnapshotState.Ready && StoredNames.IsRequested(snapshot.Name)
        select (KeyOf(volume, snapshot.Id), SnapshotCalls.Describe(SnapshotViews.AtSnapshot(volume, snapshot.Name)));

    private async IAsyncEnumerable<(string, ListVolumesResponse.Types.Entry)> VolumeEntriesAsync(string after)
    {
        await foreach (
            (VolumeInfo volume, VolumeNotes notes) in OwnVolumesAsync(after, one => !StoredNames.IsDeleted(one))
        )
        {
            var entry = new ListVolumesResponse.Types.Entry
            {
                Volume = notes.Describe(volume, call.Options),
                Status = new()
                {
                    PublishedNodeIds = { await new VolumeCalls(call).NodesOfAsync(volume) },
                    VolumeCondition = VolumeCalls.ConditionOf(volume),
                },
            };
            yield return (KeyOf(volume), entry);
        }
    }

    private async IAsyncEnumerable<(string, Snapshot)> SnapshotEntriesAsync(ListSnapshotsRequest request, string after)
    {
        if (request is { SnapshotId: "", SourceVolumeId: "" })
        {
            await foreach ((VolumeInfo volume, _) in OwnVolumesAsync(after, one => SnapshotsOf(one).Any()))
            {
                foreach ((string, Snapshot) entry in SnapshotsOf(volume))
                {
                    yield return entry;
                }
            }

            yield break;
        }

        foreach ((string, Snapshot) entry in await FindSnapshotsAsync(request))
        {
            yield return entry;
        }
    }

    private async Task<IEnumerable<(string, Snapshot)>> FindSnapshotsAsync(ListSnapshotsRequest request)
    {
        VolumeId? source = request.SourceVolumeId.Length > 0 ? VolumeId.TryParse(request.SourceVolumeId) : null;
        if (request.SnapshotId.Length == 0)
        {
            return source is { } one && await call.FindAsync(one) is { IsRemoving: false } volume
                ? SnapshotsOf(volume)
                : [];
        }

        return
            SnapshotId.TryParse(request.SnapshotId) is { } id
            && (request.SourceVolumeId.Length == 0 || source == id.Volume)
            && await call.FindAsync(id) is { } found
            ? [(KeyOf(found, found.Snapshot!.Id), SnapshotCalls.Describe(found))]
            : [];
    }

    // Begins with the key's own volume, whose later snapshots are still to come.
    private async IAsyncEnumerable<(VolumeInfo, VolumeNotes)> OwnVolumesAsync(
        string key,
        Func<VolumeInfo, bool> matters
    )
    {
        (string firstPool, string justBefore) = key.Split(' ') is [_, var pool, var name, _]
            ? (pool, $"{name[..^1]}{(char)(name[^1] - 1)}\x7f")
            : ("", "");
        foreach (Place place in await call.ListPlacesAsync())
        {
            string? after = place.Pool == firstPool ? justBefore : "";
            while (after is not null && string.CompareOrdinal(place.Pool, firstPool) >= 0)
            {
                (IReadOnlyList<ListedVolume> page, after) = await call.Store.Listing.ReadPageAsync(
                    place.Pool,
                    place.Prefix,
                    after,
                    ReadAtOnce,
                    call.Cancellation
                );
                List<(VolumeInfo Volume, VolumeNotes Notes)> read = await VolumeListing.EachAsync(
                    page.Select(listed => listed.Info)
                        .OfType<VolumeInfo>()
                        .Where(volume => volume is { IsRemoving: false, MovedTo: null } && matters(volume)),
                    async volume => (volume, await VolumeNotes.ReadAsync(call, volume))
                );
                foreach (var own in read.Where(one => one.Notes[VolumeNotes.Driver] == call.Options.DriverName))
                {
                    yield return own;
                }
            }
        }
    }
}
