using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>health mute</c> and <c>health unmute</c>, of a whole cause or of one check.</summary>
internal static class MuteCommands
{
    /// <summary>What follows <c>health mute</c> to mute a cause.</summary>
    public static string WordsFor(string cause) => IsCode(cause) ? $"{cause} --cause" : cause;

    public static Verb Mute()
    {
        var verb = new Verb(
            "mute",
            "Takes a cause with all its checks, or one check, out of the cluster's status until it ends or gets worse.",
            "storage health mute host3 --for 2d",
            "storage health mute OSD_DOWN --for 4h"
        );
        var name = verb.Argument<string>(
            "NAME",
            "A cause, as host3 or osd.1 ('health --detail' names them), or a check's code, as OSD_DOWN."
        );
        var duration = verb.Option<string?>("--for", "Ends by itself after this time, as 30m, 4h or 2d.");
        var sticky = verb.Option<bool>(
            "--sticky",
            "Keep the mute when the problem ends or gets worse, so that it hides later problems too."
        );
        var cause = verb.Option<bool>("--cause", "With a check's code: also mute the checks that follow from it.");
        return verb.Does(
            async (run, cancellation) =>
            {
                uint seconds = run.Get(duration) is { } text
                    ? (uint)Durations.Parse(text, least: TimeSpan.FromSeconds(1), warn: ServiceCalls.Warn).TotalSeconds
                    : 0;
                bool isCheck = IsCode(run.Get(name)) && !run.Get(cause);
                var request = new HealthMuteRequest
                {
                    Code = isCheck ? run.Get(name) : "",
                    Cause = isCheck ? "" : run.Get(name),
                    DurationSeconds = seconds,
                    Sticky = run.Get(sticky),
                };
                (ChangeReply reply, string line) = await HealthMuting
                    .MuteAsync(run.Admin, request, cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, line);
            }
        );
    }

    public static Verb Unmute()
    {
        var verb = new Verb("unmute", "Ends a mute.", "storage health unmute host3", "storage health unmute OSD_DOWN");
        var name = verb.Argument<string>("NAME", "The cause, or the check's code.");
        return verb.Does(
            async (run, cancellation) =>
            {
                string muted = run.Get(name);
                ChangeReply reply = await run
                    .Admin.HealthUnmuteAsync(
                        IsCode(muted) ? new HealthUnmuteRequest { Code = muted } : new() { Cause = muted },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, $"{muted} unmuted"));
            }
        );
    }

    private static bool IsCode(string name) =>
        name.All(letter => char.IsAsciiLetterUpper(letter) || char.IsAsciiDigit(letter) || letter == '_');
}
