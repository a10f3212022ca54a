using System.Globalization;

namespace Storage.Cluster;

/// <summary>Why the monitors hold an OSD to be sick.</summary>
public enum SickCause
{
    /// <summary>One of its devices does not answer.</summary>
    HungDisk,

    /// <summary>One of its devices is far slower than those of its peers, or stalls again and again.</summary>
    SlowDisk,

    /// <summary>Its network loses packets.</summary>
    BadLink,

    /// <summary>Its network drops large frames or all, so that no data passes.</summary>
    BlockedLink,

    /// <summary>One of its devices fails reads again and again, or has ended the OSD more than once.</summary>
    FailingDisk,
}

/// <summary>What a <see cref="SickMark"/> means at present.</summary>
public enum SickState
{
    /// <summary>The OSD leads no PG and serves no read that another OSD can, and stays down while no PG needs
    /// it.</summary>
    Sick,

    /// <summary>The OSD serves as any other. The mark only remembers how often it was sick.</summary>
    Recovered,

    /// <summary>An operator has taken the OSD back. Only a hanging disk makes it sick again.</summary>
    Trusted,
}

/// <summary>
/// The monitors' verdict on an OSD that runs but harms its PGs. It is an entry of the map's settings, so it outlives
/// leaders:
/// <code>
/// sick/osd/N = STATE CAUSE UUID STRIKES ENDS EVIDENCE
/// sick/osd/N = STATE CAUSE UUID STRIKES ENDS [POOL,POOL,…] EVIDENCE      (from format level 7 on)
/// </code>
/// </summary>
/// <param name="State">What it means at present.</param>
/// <param name="Cause">The latest cause.</param>
/// <param name="Uuid">The OSD's disk. The mark does not hold for a replacement.</param>
/// <param name="Strikes">How often the OSD has become sick since it last had no mark.</param>
/// <param name="Ends">When the mark goes, by the clock that monitors keep in common; 0 while the OSD is sick.</param>
/// <param name="Evidence">What was seen, for people.</param>
public sealed record SickMark(SickState State, SickCause Cause, Guid Uuid, int Strikes, long Ends, string Evidence)
{
    private const string Section = "sick/osd/";

    /// <summary>The ids of the pools whose PGs do without the OSD while it is sick, as if it were down; ascending.
    /// </summary>
    public IReadOnlyList<long> LeftPools { get; init; } = [];

    /// <summary>The name of an OSD's entry in <see cref="ClusterMap.Configuration"/>.</summary>
    public static string KeyOf(OsdId osd) => string.Create(CultureInfo.InvariantCulture, $"{Section}{osd.Value}");

    /// <summary>Whether an entry of the settings is such a mark.</summary>
    public static bool IsKey(string key) => key.StartsWith(Section, StringComparison.Ordinal);

    /// <summary>Reads the value of an entry.</summary>
    /// <returns>Null if it is no mark.</returns>
    public static SickMark? Parse(string? value) =>
        value?.Split(' ', 6) is [_, _, _, _, _, var evidence] words
        && Enum.TryParse(words[0], out SickState state)
        && Enum.TryParse(words[1], out SickCause cause)
        && Guid.TryParse(words[2], out Guid uuid)
        && int.TryParse(words[3], NumberStyles.None, CultureInfo.InvariantCulture, out int strikes)
        && long.TryParse(words[4], NumberStyles.None, CultureInfo.InvariantCulture, out long ends)
            ? new SickMark(state, cause, uuid, strikes, ends, evidence).WithPoolsOfEvidence()
            : null;

    /// <summary>The value of its entry.</summary>
    public string Encode() =>
        string.Create(CultureInfo.InvariantCulture, $"{State} {Cause} {Uuid} {Strikes} {Ends} ")
        + (LeftPools.Count > 0 ? $"[{string.Join(',', LeftPools)}] " : "")
        + Evidence;

    /// <inheritdoc/>
    public bool Equals(SickMark? other) => Encode() == other?.Encode();

    /// <inheritdoc/>
    public override int GetHashCode() => Uuid.GetHashCode();

    internal static Dictionary<OsdId, SickMark> ReadAll(IEnumerable<KeyValuePair<string, string>> settings)
    {
        var marks = new Dictionary<OsdId, SickMark>();
        foreach ((string key, string value) in settings)
        {
            if (
                IsKey(key)
                && int.TryParse(key.AsSpan(Section.Length), NumberStyles.None, CultureInfo.InvariantCulture, out int id)
                && Parse(value) is { } mark
            )
            {
                marks[new OsdId(id)] = mark;
            }
        }

        return marks;
    }

    // Clients of release 1.5 take the list for a part of the evidence.
    private SickMark WithPoolsOfEvidence() =>
        Evidence.Split(' ', 2) is [['[', .. var list, ']'], var rest]
            ? this with
            {
                Evidence = rest,
                LeftPools =
                [
                    .. list.Split(',')
                        .Select(id =>
                            long.TryParse(id, NumberStyles.None, CultureInfo.InvariantCulture, out long pool) ? pool : 0
                        ),
                ],
            }
            : this;
}
