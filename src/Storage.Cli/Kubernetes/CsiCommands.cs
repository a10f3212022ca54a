using System.CommandLine;
using Storage.Cli.Commands;

namespace Storage.Cli.Kubernetes;

/// <summary><c>storage csi</c>.</summary>
internal static class CsiCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "csi",
            "The driver that gives Kubernetes its volumes.",
            CsiSetupCommands.Setup(),
            CsiRunVerb.Build(),
            CsiSetupCommands.CopyIdentity()
        );
}
