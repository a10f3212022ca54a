using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Targets;

/// <summary><c>target add</c>. Secrets come from files, because other users can see a command's arguments.</summary>
internal static class TargetAddCommand
{
    private const int LongestSecretFile = 4096;

    public static Verb Build()
    {
        var verb = new Verb(
            "add",
            "Exports a volume to hosts, or allows further hosts, and prints the commands that connect them.",
            "storage target add vm1 --nvme --host nqn.2014-08.com.example:node1",
            "storage target add vm1 --iscsi --initiator iqn.2004-10.com.example:node1 --chap"
        );
        var volume = verb.Takes(TargetCommands.Volume());
        var nvme = verb.Option<bool>("--nvme", "Export it by NVMe/TCP.");
        var iscsi = verb.Option<bool>("--iscsi", "Export it by iSCSI.");
        var hosts = verb.Takes(TargetCommands.Hosts("A host that may use it, by its name; may be repeated."));
        var blockSize = verb.Option<string?>(
            "--block-size",
            "Bytes of a logical block. Default: 512, which ESXi needs.",
            "512|4096"
        );
        var readOnly = verb.Option<bool>("--read-only", "No host may write.");
        var chap = verb.Option<bool>(
            "--chap",
            "The hosts must authenticate, by CHAP or DH-HMAC-CHAP. Each gets a random secret.",
            alias: "--dhchap"
        );
        var mutual = verb.Option<bool>("--mutual", "As --chap, and the target authenticates too.");
        var tls = verb.Option<bool>("--tls", "The hosts must use TLS (NVMe only). Each gets a random key.");
        var user = verb.Option<string?>("--chap-user", "The hosts' CHAP name. Default: initiator.", "NAME");
        var targetUser = verb.Option<string?>("--target-user", "The target's CHAP name. Default: target.", "NAME");
        var secret = verb.Option<string?>(
            "--secret-file",
            "As --chap, with this secret; '-' is standard input.",
            "FILE"
        );
        var targetSecret = verb.Option<string?>("--target-secret-file", "As --mutual, with this secret.", "FILE");
        var tlsKey = verb.Option<string?>("--tls-key-file", "As --tls, with this key.", "FILE");
        return verb.Does(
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

    private static string ReadSecret(string? file) => file is null ? "" : UserText.ReadSecret(file, LongestSecretFile);
}
