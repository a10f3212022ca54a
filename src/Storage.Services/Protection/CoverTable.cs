using System.Globalization;
using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts.Records;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>The memory that a schedule or a mirror has protected one volume.</summary>
/// <param name="Home">The pool that keeps it: the schedule's, or the mirrored volume's.</param>
/// <param name="Record">What it says.</param>
/// <param name="Bytes">What is stored; null if it is not stored yet.</param>
internal sealed record Cover(long Home, CoverRecord Record, byte[]? Bytes = null)
{
    public const string OfMirror = "mirror";

    /// <summary>Stands before the tag of a mirror that has ended at its volume's request, not at an operator's.
    /// </summary>
    public const string Released = "released-";

    /// <summary>The tag of the mirror, if this is the memory of its release.</summary>
    public string? ReleasedTag =>
        Record.Tag.StartsWith(Released, StringComparison.Ordinal) ? Record.Tag[Released.Length..] : null;

    public VolumePlace Place => new(Record.PoolId, Record.VolumeId);

    public string Key =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{CoverTable.Keys}{Record.Source}@{Record.Tag}/{Record.PoolId}/{Record.VolumeId}"
        );

    /// <summary>The cover that a mirror gives to one of its volumes, or leaves when it releases that.</summary>
    public static Cover Of(MirrorRecord mirror, VolumePlace volume, bool isReleased = false) =>
        new(
            volume.PoolId,
            new CoverRecord
            {
                Kind = OfMirror,
                Source = mirror.Name,
                Tag = (isReleased ? Released : "") + ProtectionPlan.TagOf(mirror),
                ByOperator = true,
                PoolId = volume.PoolId,
                VolumeId = volume.Id,
            }
        );

    /// <summary>The cover that a schedule gives to one of its volumes.</summary>
    public static Cover Of(long home, StoredSchedule schedule, ClusterMap map, VolumePlace volume, string? name) =>
        new(
            home,
            new CoverRecord
            {
                Kind = schedule.Record.Schedule.Kind,
                Source = schedule.Key,
                Tag = schedule.Record.Tag,
                ByOperator = schedule.IsOperators(map),
                PoolId = volume.PoolId,
                VolumeId = volume.Id,
                Names = { name is null ? [] : (string[])[name] },
            }
        );
}

/// <summary>
/// One pool's memory of which volumes were protected, under <c>covered/SOURCE@TAG/POOL/ID</c> in the object of its
/// schedules. A schedule that its owner removes takes its part along in the same step. One that ends in any other way
/// leaves it, and so health can tell that a volume, or its successor under the same name, has lost its protection.
/// </summary>
internal sealed class CoverTable(VolumeStore store, long pool)
{
    public const string Keys = "covered/";

    private const int MostSearched = 1000;

    private RecordObject Records =>
        new(store.Client, pool, OperatorObjects.NameIn(store.Client.Map!, OperatorObjects.Schedules));

    /// <summary>How the keys of a schedule's covers begin.</summary>
    public static string KeysOf(StoredSchedule schedule) => $"{Keys}{schedule.Key}@{schedule.Record.Tag}/";

    /// <summary>Reads all covers. A damaged one is left out.</summary>
    public async Task<List<Cover>> ListAsync(CancellationToken cancellation) =>
        [.. (await Records.ListAsync(Keys, cancellation)).Select(Decode).OfType<Cover>()];

    /// <summary>Whether a cover that was read is still there.</summary>
    public async Task<bool> HasAsync(Cover cover, CancellationToken cancellation) =>
        await Records.ReadAsync(cover.Key, cancellation) is not null;

    /// <summary>Remembers the volumes of a new schedule, which may be gone before a monitor has seen them.</summary>
    public async Task RememberAsync(StoredSchedule schedule, VolumeName subject, CancellationToken cancellation)
    {
        IEnumerable<(VolumePlace Place, string Name)> volumes =
            schedule.Record.Volume is { } volume ? [(new VolumePlace(volume.PoolId, volume.Id), subject.Name)]
            : schedule.Record.HasAllIn ? [] // the survey goes through the pool's directory
            : await store.Groups.GetGroupAsync(subject, cancellation).OrNullAsync() is { } group
                ? (await store.Groups.ReadGroupAsync(group, cancellation)).Select(one => (one.Place, one.Name.Name))
            : [];
        await VolumeListing.EachAsync(volumes, async one =>
        {
            var cover = Cover.Of(pool, schedule, store.Client.Map!, one.Place, one.Name);

            // A gateway may have begun the first run already.
            StoredSchedule? now = schedule;
            while (
                now?.Record.Tag == schedule.Record.Tag
                && store.Client.Map!.Level >= FormatLevel.Protection
                && !await TryReplaceAsync(cover, cover.Record, now, cancellation)
                && !await HasAsync(cover, cancellation)
            )
            {
                now = await new ScheduleTable(store.Client, pool).ReadAsync(schedule.Key, cancellation);
            }

            return cover;
        });
    }

    /// <summary>Finds the tag of a schedule of this name that has backed up a former volume of the same name.</summary>
    public async Task<string?> FindFormerTagAsync(string key, ScheduleRecord next, CancellationToken cancellation) =>
        (await Records.ListAsync($"{Keys}{key}@", cancellation, MostSearched))
            .Select(entry => Decode(entry)?.Record)
            .FirstOrDefault(former =>
                (former?.Kind, former?.ByOperator, former?.PoolId)
                    == (next.Schedule.Kind, next.ByOperator, next.Volume?.PoolId)
                && former!.Names.Contains(VolumeName.Parse(next.Volume!.Name).Name)
            )
            ?.Tag;

    /// <summary>Stores, changes or removes a cover. Below <see cref="FormatLevel.Protection"/> nothing is stored.
    /// </summary>
    /// <param name="before">The cover as it was read.</param>
    /// <param name="after">What it becomes; null removes it.</param>
    /// <param name="schedule">Its schedule as it was read, so that no cover is added behind that one's removal.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if nothing was changed, because somebody else was faster.</returns>
    public async Task<bool> TryReplaceAsync(
        Cover before,
        CoverRecord? after,
        StoredSchedule? schedule,
        CancellationToken cancellation
    )
    {
        RecordChanges changes = new RecordChanges().Expect(before.Key, before.Bytes);
        if (before.Bytes is null && schedule is not null)
        {
            changes.Expect(ScheduleTable.ScheduleKeys + schedule.Key, schedule.Bytes);
        }

        _ = after is null ? changes.Remove(before.Key) : changes.Set(before.Key, after.ToByteArray());
        return store.Client.Map!.Level >= FormatLevel.Protection && await Records.TryChangeAsync(changes, cancellation);
    }

    private Cover? Decode((string Key, byte[] Value) entry)
    {
        try
        {
            var cover = new Cover(pool, CoverRecord.Parser.ParseFrom(entry.Value), entry.Value);
            return cover.Key == entry.Key ? cover : null;
        }
        catch (InvalidProtocolBufferException)
        {
            return null; // While its schedule has the volume, that gives an equal one.
        }
    }
}
