using Storage.Contracts;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>The buttons for shares. Each calls one method of a service, in the user's name.</summary>
internal static class ShareButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        new("share create", Privilege.Volumes, "{+name} --size={size} --allow={network}", CreateAsync),
        new("share allow", Privilege.Volumes, "{volume} {network} --read-only? --no-root-squash?", AllowAsync),
        new("share deny", Privilege.Volumes, "!{volume} {network}", DenyAsync),
        new("share rm", Privilege.Volumes, "!{volume} --with-snapshots", RemoveAsync),
    ];

    private static IEnumerable<ShareAccess> RulesOf(Change change, string networks) =>
        networks
            .Split(',', StringSplitOptions.TrimEntries)
            .Select(network => new ShareAccess
            {
                Network = network,
                ReadOnly = change.Has("read-only"),
                NoRootSquash = change.Has("no-root-squash"),
            });

    private static async Task<string> CreateAsync(ChangeRun run)
    {
        var request = new CreateShareRequest
        {
            Volume = run.Subject,
            Size = VolumeSizes.Parse(run.Change.Option("size"), run.Caller.Warn),
            Rules = { RulesOf(run.Change, run.Change.Option("allow")) },
        };
        return ShareMessages.Tell(await run.CallAsync(all => all.Shares.CreateAsync(request, run.Caller, default)));
    }

    private static async Task<string> AllowAsync(ChangeRun run)
    {
        var request = new AllowShareClientsRequest
        {
            Volume = run.Subject,
            Rules = { RulesOf(run.Change, run.Change.Values[^1]) },
        };
        return ShareMessages.Tell(await run.CallAsync(all => all.ShareAccess.AllowAsync(request, run.Caller, default)));
    }

    private static async Task<string> DenyAsync(ChangeRun run)
    {
        var request = new DenyShareClientsRequest
        {
            Volume = run.Subject,
            Networks = { run.Change.Values[^1] },
            MustExist = true,
        };
        Share share = await run.CallAsync(all => all.ShareAccess.DenyAsync(request, run.Caller, default));
        return $"share {share.FullName} admits {ShareMessages.AdmittedTo(share)}";
    }

    private static async Task<string> RemoveAsync(ChangeRun run)
    {
        var request = new RemoveShareRequest
        {
            Volume = run.Subject,
            WithSnapshots = true,
            MustExist = true,
        };
        VolumeRemovalResult result = await run.CallAsync(all => all.Shares.RemoveAsync(request, run.Caller, default));
        return result.Trashed is { } trashed
            ? $"share {trashed.FullName} stays in the trash until {trashed.Expires}"
            : $"share {run.Subject} removed";
    }
}
