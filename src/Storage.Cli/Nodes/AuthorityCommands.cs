using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Coding;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Nodes;

/// <summary><c>authority</c>: replaces the cluster's certificate authority.</summary>
internal static class AuthorityCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "authority",
            "Replaces the cluster's certificate authority while it runs: begin, switch, finish.",
            Status(),
            Begin(),
            Step(
                "switch",
                "Step 2: the new authority signs all certificates. Refused while somebody does not trust it.",
                (steps, patience, confirmed) => steps.SwitchAsync(patience, confirmed)
            ),
            Step(
                "finish",
                "Step 3: the old authority is dropped. Refused while somebody has no certificate of the new one.",
                (steps, patience, confirmed) => steps.FinishAsync(patience, confirmed)
            ),
            Cancel()
        );

    private static Verb Status() =>
        new Verb(
            "status",
            "Which authorities are trusted, and who has not followed the last step.",
            "storage authority status"
        ).Does(
            async (run, cancellation) =>
            {
                AuthorityStatusReply status = await run.Admin.AuthorityStatusAsync(
                    new AuthorityStatusRequest(),
                    cancellationToken: cancellation
                );
                run.Print(status, string.Join('\n', Describe(status)));
            }
        );

    private static IEnumerable<string> Describe(AuthorityStatusReply status)
    {
        yield return $"phase:   {status.Phase}"
            + (status is { Phase: "settled", WaitingCount: > 0 } ? ", but not everybody has followed" : "");
        foreach (string fingerprint in status.Trusted)
        {
            yield return $"trusted: {fingerprint}{(fingerprint == status.Issuer ? " (signs)" : "")}";
        }

        foreach (AuthorityDependent one in status.Waiting)
        {
            yield return $"waiting: {one.Name} {one.Reason}";
        }

        if (status.WaitingCount > status.Waiting.Count)
        {
            yield return $"waiting: {status.WaitingCount - status.Waiting.Count} more";
        }

        if (status.Advice.Length > 0)
        {
            yield return $"next:    {status.Advice}";
        }
    }

    private static Verb Begin()
    {
        var verb = new Verb(
            "begin",
            "Step 1: makes a new authority, which the cluster trusts beside the old one.",
            "storage authority begin"
        );
        var file = verb.Option<string?>(
            "--recovery-file",
            "Where the new authority's key is written; default ./storage-recovery-ID-NUMBER.pem.",
            "FILE"
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                (ChangeReply reply, string path) = await StepsOf(run, cancellation).BeginAsync(run.Get(file));
                NodeOptions.Report(
                    $"{path} is the new recovery file. Keep it offline, and keep the old one until the last step."
                );
                Print(run, reply);
            }
        );
    }

    private static Verb Step(string name, string help, Func<AuthorityReplacing, TimeSpan, bool, Task<ChangeReply>> take)
    {
        var verb = new Verb(name, help, $"storage authority {name}");
        var wait = verb.Option<string?>(
            "--wait",
            "How long to wait for those who have not followed the step before; default 10s.",
            "TIME"
        );
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Cut off those who have not followed by then, unless they run a monitor."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                TimeSpan patience = Durations.Parse(run.Get(wait) ?? "10s", warn: ServiceCalls.Warn);
                Print(run, await take(StepsOf(run, cancellation), patience, run.Get(sure)));
            }
        );
    }

    private static Verb Cancel() =>
        new Verb("cancel", "Drops the new authority again, before 'switch'.", "storage authority cancel").Does(
            async (run, cancellation) => Print(run, await StepsOf(run, cancellation).CancelAsync())
        );

    private static AuthorityReplacing StepsOf(Invocation run, CancellationToken cancellation) =>
        new(run.Cluster, run.Admin, cancellation);

    private static void Print(Invocation run, ChangeReply reply) =>
        run.Print(reply, $"{reply.Message} (epoch {reply.Epoch}); 'storage authority status' says what is next");
}
