using Storage.Gateway;
using Storage.Hosting;

namespace Storage.Daemons.Gateways;

/// <summary>The names by which clients on a gateway's own machine match attachments.</summary>
internal static class MachineNames
{
    public static IReadOnlyList<string> Of(DaemonContext context) =>
        [.. Initiator.NamesOf(context.Label.Host).Union(Initiator.NamesOfThisMachine())];
}
