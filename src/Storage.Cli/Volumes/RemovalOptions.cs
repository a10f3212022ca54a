using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary>What <c>volume rm</c> and <c>share rm</c> have in common.</summary>
internal sealed class RemovalOptions
{
    public Option<bool> Now { get; } = new("--now") { Description = "Remove it for good and free its space at once." };

    public Option<bool> WithSnapshots { get; } =
        new("--with-snapshots")
        {
            Description = "Also if it has snapshots: they go into the trash with it, or with --now for good.",
        };

    public Option<string> Keep { get; } =
        new("--keep")
        {
            Description = "How long it stays in the trash at least, such as 12h, 30d or 6mo; up to 3650d.",
            DefaultValueFactory = _ => "7d",
        };

    /// <summary>Says what has become of a volume or a share.</summary>
    public static string Tell(string kind, string name, VolumeRemovalResult result) =>
        result.Trashed is { } trashed
            ? $"{kind} {trashed.FullName} removed; it stays in the trash until {trashed.Expires} "
                + $"('storage volume trash restore {trashed.FullName}')"
            : $"{kind} {name} removed";

    /// <summary>The time in the trash; null for a removal for good.</summary>
    public double? KeepSecondsOf(Invocation run)
    {
        if (!run.Get(Now))
        {
            return Durations.ParseKept(run.Get(Keep)!, ServiceCalls.Warn).TotalSeconds;
        }

        if (run.Has(Keep))
        {
            ServiceCalls.Warn("--keep has no effect beside --now, which removes the volume for good.");
        }

        return null;
    }
}
