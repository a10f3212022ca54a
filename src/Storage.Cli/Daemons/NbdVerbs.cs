using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Daemons;
using Storage.Daemons.Gateways;

namespace Storage.Cli.Daemons;

/// <summary><c>nbd mkfs</c> and <c>nbd run</c>.</summary>
internal static class NbdVerbs
{
    public static Command Build() =>
        StorageCommand.Group(
            "nbd",
            "The block gateway: serves volumes by NBD, vhost-user, iSCSI and NVMe/TCP.",
            GatewayVerbs.Mkfs("nbd", 10809),
            Run()
        );

    private static Verb Run()
    {
        var verb = new Verb(
            "run",
            "Runs a block gateway in the foreground.",
            "storage nbd run --data /var/lib/storage/nbd.0",
            "storage nbd run --data cluster/data --listen 127.0.0.1:10809"
        );
        var listen = verb.Option<string?>("--listen", "Where to listen, HOST:PORT, in place of what the folder says.");
        var memory = verb.Option<string?>(
            "--request-memory",
            "What the requests of all clients may hold together, at least "
                + $"{Amount.Bytes(Gateway.RequestMemory.LeastBytes)}; more wait. Default 1 GiB, on a large node a 64th "
                + "of its memory up to 4 GiB."
        );
        var socket = verb.Option<string?>(
            "--socket",
            "Listen at this Unix socket as well. Its owner and group may connect.",
            "PATH"
        );
        var vhostFolder = verb.Option<string?>(
            "--vhost-folder",
            "Folder for its vhost-user sockets, which no other gateway may use; default /var/lib/storage/sockets "
                + "on a node, and else the gateway's data folder.",
            "DIR"
        );
        var keys = verb.Option<string?>(
            "--keys",
            "Folder with a file for each encrypted volume, NAME or POOL/NAME, that holds its passphrase; default "
                + $"'{NbdSettings.KeyFolderName}' in the gateway's data folder.",
            "DIR"
        );
        var keyCommand = verb.Option<string?>(
            "--key-command",
            "Shell command that prints the passphrase of the volume named by $VOLUME, where --keys has no file.",
            "COMMAND"
        );
        var portals = new PortalOptions(verb);
        return DaemonOptions
            .AddToGateway(verb)
            .Does(
                (run, _) =>
                {
                    (DaemonFile file, DaemonSettings settings) = GatewayVerbs.Read(run, "nbd", run.Get(listen));
                    long? requestMemory = run.Get(memory) is { } text
                        ? Amount.ParseBytes(text, ServiceCalls.Warn)
                        : null;
                    if (requestMemory < Gateway.RequestMemory.LeastBytes)
                    {
                        throw new OperatorException(
                            $"request memory of {Amount.Bytes(requestMemory.Value)}: at least "
                                + $"{Amount.Bytes(Gateway.RequestMemory.LeastBytes)} are needed."
                        );
                    }

                    int loops = DaemonOptions.Loops(run);
                    return DaemonHost.RunAsync("nbd", settings, context => new NbdProcess(
                        context,
                        file,
                        DaemonOptions.FaultFolder(run),
                        new NbdSettings
                        {
                            RequestMemory = requestMemory,
                            Loops = loops,
                            Socket = run.Get(socket) is { } path ? Path.GetFullPath(path) : null,
                            VhostFolder = run.Get(vhostFolder) is { Length: > 0 } vhost ? vhost : null,
                            KeyFolder = run.Get(keys)
                                ?? (
                                    run.Data is { Length: > 0 } folder
                                        ? Path.Combine(folder, NbdSettings.KeyFolderName)
                                        : null
                                ),
                            KeyCommand = run.Get(keyCommand),
                            Portals = portals.Read(run),
                        }
                    ));
                }
            );
    }
}
