using System.CommandLine;
using Storage.Services;

namespace Storage.Cli.Commands;

/// <summary>The options by which a removal goes past the check of its dependents.</summary>
internal static class WaiverOptions
{
    public static Option<bool> SkipUnreadable { get; } =
        new("--skip-unreadable") { Description = "Do not look for dependents in pools that are down." };

    public static Option<bool> AbandonDependents { get; } =
        new("--abandon-dependents")
        {
            Description = "Remove it although clones, buckets or others depend on it. They lose their data.",
        };

    public static Waiver Of(Invocation run) =>
        run.Get(AbandonDependents) ? Waiver.Dependents
        : run.Get(SkipUnreadable) ? Waiver.Unreadable
        : Waiver.None;
}
