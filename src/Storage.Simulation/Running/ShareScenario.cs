using Storage.Simulation.Faults;

namespace Storage.Simulation.Running;

/// <summary>The mix <c>shares</c>: the small cluster of <c>targets</c>, whose gateways serve a share.</summary>
internal static class ShareScenario
{
    public static Scenario Mix { get; } =
        TargetScenario.Mix with
        {
            Name = "shares",
            TargetHosts = 0,
            ShareClients = 4,
            Duration = TimeSpan.FromSeconds(15),
            Faults = new SortedDictionary<FaultKind, double>(TargetScenario.Mix.Faults.ToDictionary())
            {
                [FaultKind.CrawlingDisk] = 0.5,
                [FaultKind.HungDisk] = 0.5,
            },
        };

    /// <summary>The mix <c>common-port</c>: most clients mount the share by its name, through any gateway's
    /// front.</summary>
    public static Scenario CommonPort { get; } =
        Mix with
        {
            Name = "common-port",
            ShareClients = 5,
            CommonPortClients = 4,
        };
}
