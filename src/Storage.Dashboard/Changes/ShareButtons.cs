using System.Globalization;
using Storage.Coding;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>The buttons for shares. Each calls one method of a service, in the user's name.</summary>
internal static class ShareButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        new("share create", Privilege.Volumes, "{+name} --size={size} --allow={network}", CreateAsync),
        new(
            "share allow",
            Privilege.Volumes,
            "{volume} {network} --read-only? --no-root-squash? --all-squash? --anonuid={anonuid}? "
                + "--anongid={anongid}? --manage-gids?",
            AllowAsync
        ),
        new("share deny", Privilege.Volumes, "!{volume} {network}", DenyAsync),
        new("share evict", Privilege.Volumes, "!{volume} {client}", EvictAsync),
        new("share rm", Privilege.Volumes, "!{volume} --with-snapshots", RemoveAsync),
    ];

    private static IEnumerable<ShareAccess> RulesOf(Change change, string networks)
    {
        var rule = new ShareAccess
        {
            ReadOnly = change.Has("read-only"),
            NoRootSquash = change.Has("no-root-squash"),
            AllSquash = change.Has("all-squash"),
            ManageGids = change.Has("manage-gids"),
        };
        if (change.FindOption("anonuid") is { } user)
        {
            rule.Anonuid = IdOf(user);
        }

        if (change.FindOption("anongid") is { } group)
        {
            rule.Anongid = IdOf(group);
        }

        return networks
            .Split(',', StringSplitOptions.TrimEntries)
            .Select(network => new ShareAccess(rule) { Network = network });

        static uint IdOf(string text) =>
            uint.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out uint id)
                ? id
                : throw new OperatorException($"'{text}' is no number of a user or a group: 'id NAME' shows those.");
    }

    private static async Task<string> EvictAsync(ChangeRun run)
    {
        var request = new EvictShareClientRequest
        {
            Volume = run.Subject,
            Client = run.Change.Values[^1],
            MustExist = true,
        };
        return ShareClientText.TellEviction(
            await run.CallAsync(all => all.ShareClients.EvictAsync(request, run.Caller, default))
        );
    }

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
