namespace Storage.Rpc.Admin;

public sealed partial class Crash
{
    /// <summary>The daemon's name of a process that runs all daemons of a local cluster.</summary>
    public const string WholeCluster = "cluster";

    /// <summary>How many crashes one report may have.</summary>
    public const int MostReported = 20;

    /// <summary>How many characters of a reason are kept.</summary>
    public const int LongestReason = 300;
}
