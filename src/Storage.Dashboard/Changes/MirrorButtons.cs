using Storage.Coding;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>The buttons for mirrors. Each calls one method of the service, in the user's name.</summary>
internal static class MirrorButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        new("mirror enable", Privilege.Admin, "{name} --every={every} --peer={peer}", EnableAsync)
        {
            Kind = WorkKind.Data,
        },
        Of("mirror pause", "{name}", (mirrors, run) =>
            mirrors.PauseAsync(new() { Name = run.Subject }, run.Caller, default)
        ),
        Of("mirror resume", "{name}", (mirrors, run) =>
            mirrors.PauseAsync(new() { Name = run.Subject, Resume = true }, run.Caller, default)
        ),
        Of("mirror demote", "!{name}", (mirrors, run) =>
            mirrors.DemoteAsync(new() { Name = run.Subject }, run.Caller, default)
        ),
        Of("mirror promote", "!{name}", (mirrors, run) =>
            mirrors.PromoteAsync(new() { Name = run.Subject }, run.Caller, default)
        ),
        Of("mirror disable", "!{name}", (mirrors, run) =>
            mirrors.DisableAsync(new() { Name = run.Subject, MustExist = true }, run.Caller, default)
        ),
    ];

    private static Button Of(
        string verb,
        string pattern,
        Func<MirroringService, ChangeRun, Task<MirrorResults>> work
    ) =>
        new(verb, Privilege.Admin, pattern, async run => Tell(await run.CallAsync(all => work(all.Mirrors, run))))
        {
            Kind = WorkKind.Data,
        };

    private static string Tell(MirrorResults reply)
    {
        string text = string.Join('\n', reply.Results.Select(result => $"{result.Name}: {result.Message}"));
        return reply.Results.All(result => result.Done) ? text : throw new OperatorException(text);
    }

    private static async Task<string> EnableAsync(ChangeRun run)
    {
        var request = new EnableMirrorRequest
        {
            Name = run.Subject,
            EverySeconds = Durations
                .Parse(run.Change.Option("every"), least: TimeSpan.FromSeconds(1), warn: run.Caller.Warn)
                .TotalSeconds,
            Peer = run.Change.Option("peer"),
        };
        EnableMirrorReply reply = await run.CallAsync(all => all.Mirrors.EnableAsync(request, run.Caller, default));
        string every = Durations.Words(TimeSpan.FromSeconds(request.EverySeconds));
        return $"{reply.Kind} {reply.Name} is mirrored to {reply.Peer} every {every}";
    }
}
