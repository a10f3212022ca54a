namespace Storage.Cluster;

/// <summary>How full the disks of a tier get, unless it is the slowest. The marks follow the share from which health
/// warns of a disk (<c>mon_osd_nearfull_ratio</c>), so a fast tier that is well used causes no warning.</summary>
/// <param name="NearFullRatio">That share of a disk, above 0 and at most 1.</param>
public readonly record struct TierFill(double NearFullRatio)
{
    /// <summary>The marks of a cluster with the default settings: 77, 80 and 84 %.</summary>
    public static TierFill Usual => new(KnownSettings.NearFullRatio.Usual);

    /// <summary>Below this share a disk has free space: an object moves up without displacing a colder one.</summary>
    public double Free => NearFullRatio * 77 / 85;

    /// <summary>Above this share the coldest objects move down.</summary>
    public double Target => NearFullRatio * 80 / 85;

    /// <summary>Above this share no object moves up, and new objects start in a slower tier.</summary>
    public double Ceiling => NearFullRatio * 84 / 85;
}
