using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Shares;

/// <summary>The options that describe a share's rules. They are also taken as exports(5) spells them.</summary>
internal static class ShareRuleOptions
{
    private static readonly Option<bool> s_readOnly = new("--read-only")
    {
        Description = "The hosts that this command admits may change nothing.",
    };

    private static readonly Option<bool> s_noRootSquash = new("--no-root-squash", "--no_root_squash")
    {
        Description = "Root of these hosts is root in the share too; otherwise it counts as the anonymous user.",
    };

    private static readonly Option<bool> s_allSquash = new("--all-squash", "--all_squash")
    {
        Description = "All users of these hosts count as the anonymous user.",
    };

    private static readonly Option<uint?> s_user = new("--anonuid")
    {
        Description = "The number of the anonymous user, in place of 65534 (nobody).",
        HelpName = "UID",
    };

    private static readonly Option<uint?> s_group = new("--anongid")
    {
        Description = "The number of that user's group, in place of 65534.",
        HelpName = "GID",
    };

    private static readonly Option<bool> s_manageGids = new("--manage-gids")
    {
        Description = "The gateway looks up all of a user's groups on its machine; otherwise only 16 count.",
    };

    private static readonly Option[] s_all = [s_readOnly, s_noRootSquash, s_allSquash, s_user, s_group, s_manageGids];

    public static void AddTo(Verb verb) => Array.ForEach(s_all, verb.Add);

    /// <summary>Makes a rule of each network, with what the options say.</summary>
    public static ShareAccess[] RulesOf(Invocation run, string[] networks)
    {
        var rule = new ShareAccess
        {
            ReadOnly = run.Get(s_readOnly),
            NoRootSquash = run.Get(s_noRootSquash),
            AllSquash = run.Get(s_allSquash),
            ManageGids = run.Get(s_manageGids),
        };
        if (run.Get(s_user) is { } user)
        {
            rule.Anonuid = user;
        }

        if (run.Get(s_group) is { } group)
        {
            rule.Anongid = group;
        }

        return networks.Length == 0 && !rule.Equals(new ShareAccess())
            ? throw new OperatorException("options such as --read-only describe the hosts of --allow: name some.")
            : [.. Split(networks).Select(network => new ShareAccess(rule) { Network = network })];
    }

    public static IEnumerable<string> Split(string[] networks) =>
        networks.SelectMany(text => text.Split(',', StringSplitOptions.TrimEntries));
}
