using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts.Records;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>A schedule with the volumes that it has at present.</summary>
/// <param name="Home">Its pool.</param>
/// <param name="Stored">Its record.</param>
/// <param name="Volumes">Its volume as of its last run, or those of its group, namespace or pool.</param>
/// <param name="Defect">Why none of its runs can succeed; null if nothing is known.</param>
internal sealed record PlannedSchedule(PoolInfo Home, StoredSchedule Stored, VolumePlace[] Volumes, string? Defect)
{
    public VolumeName Name => Stored.NameIn(Home.Name);
}

/// <summary>Protection that a volume should have and lacks.</summary>
/// <param name="Cover">What has protected it, or the former volume of its name.</param>
/// <param name="Volume">The volume's name.</param>
/// <param name="VolumeId">Its id.</param>
/// <param name="Explain">Makes the sentence, given the words for the schedule or mirror.</param>
internal sealed record Lapse(Cover Cover, VolumeName Volume, string VolumeId, Func<string, string> Explain);

/// <summary>What protects the cluster's volumes and what has protected them, as it was read at one time. It judges a
/// volume without any further read. <see cref="ProtectionPlanReader"/> makes one.</summary>
internal sealed class ProtectionPlan
{
    private readonly ILookup<VolumePlace, PlannedSchedule> _schedulesByPlace;
    private readonly ILookup<string, PlannedSchedule> _schedulesByUuid;
    private readonly ILookup<(long Pool, string Namespace), PlannedSchedule> _schedulesOfAll;
    private readonly Dictionary<(long Home, string Key), PlannedSchedule> _claims = [];
    private readonly Dictionary<(long Home, string Key), Cover> _covers = [];
    private readonly ILookup<VolumePlace, Cover> _coversByPlace;
    private readonly ILookup<(long Pool, string Name), Cover> _coversByName;
    private readonly ILookup<string, MirrorRecord> _mirrorsByMember;
    private readonly HashSet<string> _mirrorTags;

    /// <param name="map">The map.</param>
    /// <param name="schedules">The schedules.</param>
    /// <param name="covers">The stored covers.</param>
    /// <param name="mirrors">The mirrors; null if their pool does not answer.</param>
    public ProtectionPlan(
        ClusterMap map,
        IReadOnlyList<PlannedSchedule> schedules,
        IEnumerable<Cover> covers,
        IReadOnlyList<MirrorRecord>? mirrors
    )
    {
        (Map, Mirrors) = (map, mirrors);
        _schedulesByPlace = schedules
            .SelectMany(schedule => schedule.Volumes, (schedule, place) => (schedule, place))
            .ToLookup(pair => pair.place, pair => pair.schedule);
        _schedulesByUuid = schedules.ToLookup(schedule => schedule.Stored.Record.VolumeUuid);
        _schedulesOfAll = schedules
            .Where(schedule => schedule.Stored.Record.HasAllIn)
            .ToLookup(schedule => (schedule.Home.Id, schedule.Stored.Record.AllIn));
        _mirrorsByMember = (mirrors ?? [])
            .SelectMany(mirror => mirror.Members, (mirror, member) => (mirror, member))
            .ToLookup(pair => pair.member, pair => pair.mirror);
        _mirrorTags = [.. (mirrors ?? []).Select(TagOf)];
        foreach (Cover cover in covers)
        {
            _covers[(cover.Home, cover.Key)] = cover;
        }

        foreach (PlannedSchedule schedule in schedules)
        {
            string? name = schedule.Stored.Record.Volume is { } volume ? VolumeName.Parse(volume.Name).Name : null;
            foreach (VolumePlace place in schedule.Volumes)
            {
                var cover = Cover.Of(schedule.Home.Id, schedule.Stored, map, place, name);
                _claims[(cover.Home, cover.Key)] = schedule;
                _covers.TryAdd((cover.Home, cover.Key), cover);
            }
        }

        _coversByPlace = _covers.Values.ToLookup(cover => cover.Place);
        _coversByName = _covers
            .Values.SelectMany(cover => cover.Record.Names, (cover, name) => (cover, name))
            .ToLookup(pair => (pair.cover.Record.PoolId, pair.name), pair => pair.cover);
    }

    public ClusterMap Map { get; }

    /// <summary>The mirrors; null if their pool does not answer.</summary>
    public IReadOnlyList<MirrorRecord>? Mirrors { get; }

    /// <summary>The stored covers, and those that schedules give which are not stored yet.</summary>
    public IReadOnlyCollection<Cover> Covers => _covers.Values;

    public static string TagOf(MirrorRecord mirror) => mirror.Id.ToString("x8", CultureInfo.InvariantCulture);

    /// <summary>The schedule of a cover, if it still has that volume.</summary>
    public PlannedSchedule? ClaimOf(Cover cover) => _claims.GetValueOrDefault((cover.Home, cover.Key));

    /// <summary>The schedules of a volume. One that has moved since their last run is found by its UUID, and one that
    /// is newer than this plan by its pool and namespace.</summary>
    public IEnumerable<PlannedSchedule> SchedulesOf(VolumeName name, VolumePlace place, Guid? uuid) =>
        _schedulesByPlace[place]
            .Union(uuid is null ? [] : _schedulesByUuid[$"{uuid}"])
            .Union(_schedulesOfAll[(place.PoolId, "")])
            .Union(_schedulesOfAll[(place.PoolId, name.Namespace ?? "")]);

    public MirrorRecord? MirrorOf(VolumeName volume) => _mirrorsByMember[volume.ToString()].FirstOrDefault();

    /// <summary>Whether a cover is that of a mirror which an operator has disabled.</summary>
    public bool IsOfDisabledMirror(Cover cover) =>
        cover.Record.Kind == Cover.OfMirror
        && cover.ReleasedTag is null
        && Mirrors is not null
        && MirrorSite.PoolIn(Map) is not null
        && !_mirrorTags.Contains(cover.Record.Tag);

    /// <summary>Whether a cover tells of the release of a mirror that has not ended yet.</summary>
    public bool AwaitsRelease(Cover cover) => cover.ReleasedTag is { } tag && _mirrorTags.Contains(tag);

    /// <summary>Whether a volume has what a cover stands for, from whichever source. A tenant can end its own schedule
    /// at any time, so that stands in for none of an operator.</summary>
    public bool Protects(CoverRecord cover, VolumeName name, VolumePlace place, Guid? uuid = null) =>
        cover.Kind == Cover.OfMirror
            ? Mirrors is null || MirrorOf(name) is not null
            : !DriverVolumes.MayBeDeleted(name, uuid)
                && SchedulesOf(name, place, uuid)
                    .Any(schedule =>
                        schedule.Defect is null
                        && schedule.Stored.Record.Schedule.Kind == cover.Kind
                        && (!cover.ByOperator || schedule.Stored.IsOperators(Map))
                    );

    /// <summary>The lapses of a volume that nobody has accepted.</summary>
    public IEnumerable<Lapse> LapsesOf(VolumeInfo volume) =>
        _coversByPlace[volume.Place]
            .Union(_coversByName[(volume.PoolId, volume.Name.Name)])
            .Select(cover => Judge(cover, volume))
            .OfType<Lapse>();

    /// <summary>Judges a volume that has the id or a name of a cover; null if all is well.</summary>
    public Lapse? Judge(Cover cover, VolumeInfo volume)
    {
        CoverRecord record = cover.Record;
        if (
            volume is not { MovedTo: null, IsRemoving: false, IsImporting: false }
            || WholePlaces.IsDeletedClaim(volume)
            || record.Accepted.Contains(volume.Id)
            || IsOfDisabledMirror(cover)
            || Protects(record, volume.Name, volume.Place, volume.Uuid)
        )
        {
            return null;
        }

        string lacks = record.Kind == Cover.OfMirror ? "is not mirrored" : $"gets no {record.Kind}s";
        PlannedSchedule? claim = ClaimOf(cover);
        string? defect = claim?.Defect;
        return new Lapse(cover, volume.Name, volume.Id, source => volume.Place != cover.Place
                ? $"it {lacks}, because {source} was made for a former volume of this name"
            : defect is not null ? $"it {lacks} from {source}, because {defect}{WayOut(source)}"
            : $"it {lacks}, because {source} has ended or no longer includes it");

        // A reader who is not told the schedule's name must not find it in the command.
        string WayOut(string source) =>
            claim is { Stored.Record.Schedule.HasPausedSince: true } && source == $"schedule {claim.Name}"
                ? $"; 'storage schedule resume {claim.Name}' ends that"
                : "";
    }

    /// <summary>The words for a cover's schedule or mirror. A reader is not told of other tenants' names.</summary>
    public string SourceOf(Cover cover, ReadableVolumes? reader = null)
    {
        if (cover.Record.Kind == Cover.OfMirror)
        {
            return "the mirror";
        }

        var name = new VolumeName(Map.FindPool(cover.Home)!.Name, cover.Record.Source.TrimStart('/'));
        return reader?.Contains(name) is false ? "a schedule elsewhere" : $"schedule {name}";
    }
}
