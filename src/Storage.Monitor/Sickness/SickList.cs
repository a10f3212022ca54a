using Storage.Cluster;

namespace Storage.Monitor.Sickness;

/// <summary>An OSD that health names as sick.</summary>
/// <param name="Osd">The OSD.</param>
/// <param name="Cause">What is wrong with it.</param>
/// <param name="Evidence">What was seen.</param>
/// <param name="Consequence">What the monitors have done about it, or why they have not.</param>
internal sealed record SickOsd(OsdId Osd, SickCause Cause, string Evidence, string Consequence)
{
    /// <summary>False once the symptom has ended, while the OSD is still on probation.</summary>
    public bool IsAcute { get; init; } = true;

    /// <summary>True if most disks stall with it, so that the cause is likely one that they share.</summary>
    public bool IsCommon { get; init; }
}

/// <summary>The sick OSDs, as <see cref="SickOsds"/> last judged them.</summary>
internal sealed class SickList
{
    /// <summary>In the order of their numbers.</summary>
    public IReadOnlyList<SickOsd> All { get; set; } = [];

    public SickOsd[] Of(SickCause cause) => [.. All.Where(sick => sick.Cause == cause)];

    public SickOsd? Find(OsdId osd) => All.FirstOrDefault(sick => sick.Osd == osd);
}
