using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Targets;

/// <summary><c>target add</c>. Secrets come from files, because other users can see a command's arguments.</summary>
internal static class TargetAddCommand
{
    private const int LongestSecretFile = 4096;

    public static Verb Build()
    {
        Argument<string> volume = TargetCommands.Volume();
        Option<string[]> hosts = TargetCommands.Hosts("A host that may use it, by its name; may be repeated.");
        Option<bool> nvme = Flag("--nvme", "Export it by NVMe/TCP.");
        Option<bool> iscsi = Flag("--iscsi", "Export it by iSCSI.");
        var blockSize = new Option<string?>("--block-size")
        {
            Description = "Bytes of a logical block. Default: 512, which ESXi needs.",
            HelpName = "512|4096",
        };
        Option<bool> readOnly = Flag("--read-only", "No host may write.");
        var chap = new Option<bool>("--chap", "--dhchap")
        {
            Description = "The hosts must authenticate, by CHAP or DH-HMAC-CHAP. Each gets a random secret.",
        };
        Option<bool> mutual = Flag("--mutual", "As --chap, and the target authenticates too.");
        Option<bool> tls = Flag("--tls", "The hosts must use TLS (NVMe only). Each gets a random key.");
        Option<string?> user = Text("--chap-user", "NAME", "The hosts' CHAP name. Default: initiator.");
        Option<string?> targetUser = Text("--target-user", "NAME", "The target's CHAP name. Default: target.");
        Option<string?> secret = Text("--secret-file", "FILE", "As --chap, with this secret; '-' is standard input.");
        Option<string?> targetSecret = Text("--target-secret-file", "FILE", "As --mutual, with this secret.");
        Option<string?> tlsKey = Text("--tls-key-file", "FILE", "As --tls, with this key.");
        return new Verb(
            "add",
            "Exports a volume to hosts, or allows further hosts, and prints the commands that connect them.",
            "storage target add vm1 --nvme --host nqn.2014-08.com.example:node1",
            "storage target add vm1 --iscsi --initiator iqn.2004-10.com.example:node1 --chap"
        )
        {
            volume,
            nvme,
            iscsi,
            hosts,
            blockSize,
            readOnly,
            chap,
            mutual,
            tls,
            user,
            targetUser,
            secret,
            targetSecret,
            tlsKey,
        }.Does(
            async (run, cancellation) =>
            {
                if (run.Get(nvme) == run.Get(iscsi))
                {
                    throw new OperatorException("give either --nvme with --host NQN, or --iscsi with --initiator IQN.");
                }

                long? blockBytes = run.Get(blockSize) is { } typed
                    ? Amount.ParseBytes(typed, ServiceCalls.Warn, isUsuallySmall: true)
                    : null;
                if (blockBytes is not (null or 512 or 4096))
                {
                    throw new OperatorException("--block-size must be 512 or 4096.");
                }

                var request = new AddTargetRequest
                {
                    Volume = run.Get(volume),
                    Protocol = run.Get(nvme) ? "nvme" : "iscsi",
                    Hosts = { run.Get(hosts) ?? [] },
                    BlockSize = (int)(blockBytes ?? 0),
                    ReadOnly = run.Get(readOnly),
                    Authenticate = run.Get(chap) || run.Has(user),
                    Mutual = run.Get(mutual) || run.Has(targetUser),
                    Tls = run.Get(tls),
                    ChapUser = run.Get(user) ?? "",
                    TargetUser = run.Get(targetUser) ?? "",
                    Secret = ReadSecret(run.Get(secret)),
                    TargetSecret = ReadSecret(run.Get(targetSecret)),
                    TlsKey = ReadSecret(run.Get(tlsKey)),
                };
                BlockTarget target = await run.CallAsync(
                    (services, caller) => services.Targets.AddAsync(request, caller, cancellation),
                    cancellation
                );
                TargetOutput.Print(run, target);
            }
        );
    }

    private static Option<bool> Flag(string name, string description) => new(name) { Description = description };

    private static Option<string?> Text(string name, string helpName, string description) =>
        new(name) { Description = description, HelpName = helpName };

    private static string ReadSecret(string? file) => file is null ? "" : UserText.ReadSecret(file, LongestSecretFile);
}
