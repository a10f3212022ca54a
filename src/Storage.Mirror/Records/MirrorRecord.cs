using System.Globalization;
using System.Text.Json.Serialization;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Mirror;

/// <summary>What a site is to a mirror. Who finds one of the passing roles ends that change.</summary>
public enum MirrorRole
{
    /// <summary>Receives the other site's changes.</summary>
    Secondary,

    /// <summary>Guests write here.</summary>
    Primary,

    /// <summary>Asks the peer whether it may be promoted. Of two who ask at once, at least one sees the
    /// other.</summary>
    Asking,

    /// <summary>On its way from secondary to primary.</summary>
    Promoting,

    /// <summary>On its way from primary to secondary.</summary>
    Demoting,

    /// <summary>The mirror is being disabled.</summary>
    Ending,
}

/// <summary>A volume as a moment shows it.</summary>
public sealed record MomentPart(string Volume, long Size, int ObjectOrder, long DataOffset)
{
    /// <summary>The volume is a share.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsShare { get; init; }

    /// <summary>The serial number that guests see; null from release 1.5 and older.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public string? Serial { get; init; }

    /// <summary>A user has set <see cref="Serial"/>, so it counts for iSCSI and NVMe too.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsSerialChosen { get; init; }

    /// <summary>The disk's UUID; null for a share, and from release 1.5 and older.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public Guid? Uuid { get; init; }
}

/// <summary>One instant of a mirror's volumes. Snapshots of its name hold the same bytes at both sites.</summary>
/// <param name="Name">Never used again.</param>
/// <param name="Taken">By this site's clock. It has all that was durable before.</param>
/// <param name="Site">The cluster that took it.</param>
/// <param name="Bytes">That changed since the moment before; 0 if it <see cref="IsUncounted"/>.</param>
/// <param name="Parts">Its volumes.</param>
public sealed record Moment(string Name, DateTimeOffset Taken, Guid Site, long Bytes, MomentPart[] Parts)
{
    /// <summary>Counting its bytes would have taken too long. Release 1.5 cannot read a null in their place.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsUncounted { get; init; }

    /// <summary>There was a moment before it, so its bytes say nothing of a first copy.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsIncrement { get; init; }

    internal bool Has(string volume) => Array.Exists(Parts, part => part.Volume == volume);
}

/// <summary>How far a moment has arrived: all before that part and offset is durable.</summary>
public sealed record Transfer(Moment Target, int Part = 0, long Offset = 0, long Bytes = 0);

/// <summary>The last whole transfer: bytes that had changed, bytes on the link, and seconds of work.</summary>
public sealed record TransferCost(long Bytes, long SentBytes, double Seconds);

/// <summary>A copy that an earlier mirror has let go of, and that still has its mark or its name.</summary>
/// <param name="Volume">The copy.</param>
/// <param name="Mirror">The id of the earlier mirror.</param>
/// <param name="Group">The group that it has to leave; null for none.</param>
/// <param name="IsOtherDisk">It is set aside, and does not become this mirror's.</param>
public sealed record Heritage(string Volume, uint Mirror, string? Group, bool IsOtherDisk)
{
    /// <summary>The snapshot of its newest moment; null if the earlier mirror has none.</summary>
    public string? Snapshot { get; init; }

    /// <summary>The name that this snapshot gets.</summary>
    public string? KeptAs { get; init; }
}

/// <summary>To which cluster, how often, and from which age of the copy on health warns.</summary>
public sealed record MirrorPlan(Guid Peer, TimeSpan Every, TimeSpan Promise)
{
    /// <summary>The command that gives a group or volume this interval and promise, in quotes.</summary>
    public string AsCommand(string name, bool isGroup, MirrorPeer? peer) =>
        $"'storage mirror enable {name}{(isGroup ? "" : " --volume")} {PaceAsOptions()}"
        + $"{(peer is null ? "" : " --peer " + peer.Site.Name)}'";

    /// <summary>The options of <c>mirror enable</c> for this plan, with the peer by its id.</summary>
    internal string AsOptions() => $"{PaceAsOptions()} --peer {Peer}";

    private string PaceAsOptions() =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"--every {Every.TotalSeconds:0.###}s --promise {Promise.TotalSeconds:0.###}s"
        );
}

/// <summary>What one site knows of a mirror: of a volume, or of a group. Only who has its <see cref="MirrorTurn"/>
/// changes it.</summary>
/// <param name="Name">Of the volume or group, the same at both sites.</param>
/// <param name="Id">Tells it from earlier mirrors of that name.</param>
/// <param name="IsGroup">Which of the two.</param>
/// <param name="Plan">The primary's counts.</param>
/// <param name="Role">Of this site.</param>
/// <param name="Created">When.</param>
/// <param name="Members">Its volumes here; each is written down before it is marked or made.</param>
/// <param name="Moments">Those that are whole here, each made from the one before.</param>
public sealed record MirrorRecord(
    string Name,
    uint Id,
    bool IsGroup,
    MirrorPlan Plan,
    MirrorRole Role,
    DateTimeOffset Created,
    string[] Members,
    Moment[] Moments
)
{
    /// <summary>Whether an operator has paused its transfers.</summary>
    public bool IsPaused { get; init; }

    /// <summary>The copies may differ from the newest moment.</summary>
    public bool IsMixed { get; init; }

    /// <summary>There may be snapshots that no moment needs.</summary>
    public bool IsUntidy { get; init; }

    /// <summary>The newest moment that the peer was seen to have too.</summary>
    public string? Common { get; init; }

    /// <summary>A moment that was given up, and whose snapshots are yet to become the user's.</summary>
    public Moment? Diverged { get; init; }

    /// <summary>The transfer that is under way; null for none.</summary>
    public Transfer? Transfer { get; init; }

    /// <summary>What the last transfer took; null before the first.</summary>
    public TransferCost? Cost { get; init; }

    /// <summary>Which copy lacks its original's identifiers, why, and what to do; null if none does.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public string? Mismatch { get; init; }

    /// <summary>The hand-over that is under way; null for none. Who finds one ends it first.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public Heritage? Heritage { get; init; }

    /// <summary>The last of its moments; null if it has none.</summary>
    [JsonIgnore]
    public Moment? Newest => Moments.LastOrDefault();

    internal Moment? Find(string? moment) => Array.Find(Moments, one => one.Name == moment);

    internal Moment? CommonWith(MirrorRecord other) => Array.FindLast(Moments, one => other.Find(one.Name) is not null);

    /// <summary>Whether it has all that the other one's moments have.</summary>
    internal bool Covers(MirrorRecord other) => other.Newest is null || Find(other.Newest.Name) is not null;

    internal bool IsBehind(MirrorRecord other) => other.Covers(this) && !Covers(other);

    /// <summary>Whether a peer's record can be acted on.</summary>
    internal bool IsSound() =>
        Id != 0
        && IsVolume(Name)
        && Enum.IsDefined(Role)
        && Plan.Every > TimeSpan.Zero
        && Array.TrueForAll(Moments, moment =>
            moment is { Parts.Length: > 0 }
            && VolumeName.IsValidPart(moment.Name)
            && new MirrorMark(Id, false).Owns(moment.Name)
            && Array.TrueForAll(moment.Parts, IsSound)
        );

    private static bool IsSound(MomentPart part) =>
        part is { Size: <= VolumeInfo.LargestSize, DataOffset: >= 0 }
        && part.ObjectOrder is >= VolumeInfo.SmallestObjectOrder and <= VolumeInfo.LargestObjectOrder
        && part.DataOffset <= part.Size
        && IsVolume(part.Volume);

    private static bool IsVolume(string name) =>
        name.Split('/') is { Length: <= 3 } parts && Array.TrueForAll(parts, VolumeName.IsValidPart);
}
