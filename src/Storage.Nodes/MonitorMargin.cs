namespace Storage.Nodes;

/// <summary>Says how many monitors can fail before the quorum is lost.</summary>
internal static class MonitorMargin
{
    /// <summary>As in <c>4 monitors, of which 1 may fail</c>.</summary>
    public static string Describe(int monitors) =>
        monitors switch
        {
            1 => "1 monitor, which must not fail",
            2 => "2 monitors, of which neither may fail",
            _ => $"{monitors} monitors, of which {(monitors - 1) / 2} may fail",
        };
}
