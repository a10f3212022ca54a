using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Cluster;
using Storage.Coding;
using Storage.Nodes;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Cli.Nodes;

/// <summary><c>cluster export</c>, <c>cluster import</c> and <c>mon rebuild</c>: for the day when all monitors are
/// lost.</summary>
internal static class RecoveryCommands
{
    private static readonly Argument<string> s_file = new("FILE") { Description = "The export." };
    private static readonly Option<string?> s_key = new("--key-file")
    {
        Description = "File with the passphrase, - for standard input; default: it is asked for.",
        HelpName = "FILE",
    };
    private static readonly Option<string[]> s_osds = new("--osd")
    {
        Description = "An OSD to ask, beside those that are known.",
        HelpName = "HOST:PORT",
    };
    private static readonly Option<bool> s_sure = new("--yes-i-really-mean-it")
    {
        Description = "OSDs that do not answer are gone for good.",
    };

    public static Verb Export() =>
        new Verb(
            "export",
            "Writes the map, identities, settings and the authority's key to an encrypted file.",
            "storage cluster export state.bin --key-file passphrase"
        )
        {
            s_file,
            s_key,
        }.Does(
            async (run, cancellation) =>
            {
                byte[] passphrase = PassphraseOptions
                    .Read(run.Get(s_key), "passphrase for the export", twice: true)
                    .ToByteArray();
                using AdminClient admin = run.Cluster.ConnectAdmin(onlyTls: true);
                StateExport state = await StateExport.ReadAsync(admin, cancellation);
                string path = Path.GetFullPath(run.Get(s_file));
                if (path.StartsWith("/dev/", StringComparison.Ordinal))
                {
                    throw new OperatorException($"{path} is no place for the export; name an ordinary file.");
                }

                UserOutputStream.WriteAll(path, state.Seal(passphrase), ownerOnly: true);
                run.Print(
                    new ExportedState { File = path, Epoch = state.Map.Epoch.Value },
                    $"{path} holds the cluster's state of epoch {state.Map.Epoch}"
                );
            }
        );

    public static Verb Import() =>
        NodeOptions
            .AddTo(
                new Verb(
                    "import",
                    "Makes a monitor here for a cluster that has lost all its own: from an export, and what "
                        + "running OSDs know since.",
                    "storage cluster import state.bin --address 10.0.0.15"
                )
                {
                    s_file,
                    s_key,
                    s_osds,
                    s_sure,
                }
            )
            .Does(
                (run, cancellation) =>
                {
                    byte[] file = ReadSmall(run.Get(s_file));
                    StateExport state = StateExport.Open(
                        file,
                        PassphraseOptions.Read(run.Get(s_key), "passphrase of the export").ToByteArray()
                    );
                    return RebuildAsync(run, state.Authorities, state.Map, cancellation);
                }
            );

    public static Verb Rebuild()
    {
        var fromOsds = new Option<bool>("--from-osds")
        {
            Description = "Take the map from the OSDs, which have to run.",
            Required = true,
        };
        var recoveryFile = new Option<string[]>("--recovery-file")
        {
            Description =
                "The authority's key, as 'cluster create' or 'authority begin' wrote it; during a replacement, give "
                + "both files. A machine that ran a monitor needs none.",
            HelpName = "FILE",
        };
        return NodeOptions
            .AddTo(
                new Verb(
                    "rebuild",
                    "Makes a monitor here for a cluster that has lost all its own.",
                    "storage mon rebuild --from-osds --recovery-file storage-recovery-1a2b3c4d.pem"
                )
                {
                    fromOsds,
                    recoveryFile,
                    s_osds,
                    s_sure,
                }
            )
            .Does(
                (run, cancellation) =>
                {
                    IEnumerable<Authority> given = (run.Get(recoveryFile) ?? []).SelectMany(path =>
                        Authority.AllFromPem(UserText.Decode(ReadSmall(path)))
                    );
                    return RebuildAsync(run, [.. given], null, cancellation);
                }
            );
    }

    private static byte[] ReadSmall(string path) =>
        UserText.ReadFile(path, StateExport.Longest) is { Length: > 0 } content
            ? content
            : throw new OperatorException($"{path} is empty.");

    private static async Task RebuildAsync(
        Invocation run,
        Authority[] authorities,
        ClusterMap? exported,
        CancellationToken cancellation
    )
    {
        ClusterMap map = await new MonitorRebuild(NodeOptions.Read(run), run.Get(s_sure), NodeOptions.Report).RunAsync(
            authorities,
            exported,
            (run.Get(s_osds) ?? []).Select(AddressRules.Parse),
            cancellation
        );
        NodeOptions.Report(
            map.Security.IsEnforced
                ? "Next: 'storage token create' here; on each other node 'storage node stop', then the line "
                    + "that it printed."
                : "Next: 'storage mon add' for more monitors; restart gateways on other machines."
        );
        run.Print(
            new RebuiltMonitor { Monitor = map.Monitors[0].Name, Epoch = map.Epoch.Value },
            $"mon.{map.Monitors[0].Name} is the cluster's only monitor (epoch {map.Epoch})"
        );
    }
}
