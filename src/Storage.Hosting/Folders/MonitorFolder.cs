using Storage.Cluster;
using Storage.Hosting.Configuration;
using Storage.Monitor;

namespace Storage.Hosting.Folders;

/// <summary>Creates a monitor's data folder.</summary>
public static class MonitorFolder
{
    /// <summary>Makes a monitor's data folder.</summary>
    public static void Format(
        string folder,
        Guid fsid,
        ulong id,
        IReadOnlyList<MonitorInfo> monitors,
        bool mayLeaveLoopback = false
    )
    {
        foreach (MonitorInfo monitor in monitors)
        {
            AddressRules.Check(monitor.Address, mayLeaveLoopback);
            AddressRules.Check(monitor.AdminAddress, mayLeaveLoopback);
        }

        MonitorStore.Format(
            folder,
            new MonitorOptions
            {
                Fsid = fsid,
                Id = id,
                Monitors = monitors,
            },
            TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds()
        );
    }
}
