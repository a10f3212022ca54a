using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;
using VolumeName = Storage.Block.VolumeName;

namespace Storage.Cli.Volumes;

/// <summary>What the commands for volumes share: how they take a volume, and how they show results.</summary>
internal static class VolumeOutput
{
    public static Argument<string> Name() =>
        new("VOLUME")
        {
            Description = "NAME, POOL/NAME for another pool than 'volumes', POOL/NAMESPACE/NAME, or id:UUID.",
        };

    /// <summary>A volume as the user wrote it, without the default pool.</summary>
    public static string Shown(string text) =>
        CallerRights.IsIdentifier(text) ? text : VolumeName.Parse(text).ToString();

    /// <summary>Prints a line, or nothing with --json: for commands whose exit code is their whole result.</summary>
    public static void Say(Invocation run, string text)
    {
        if (!run.Json)
        {
            run.Out.WriteLine(text);
        }
    }

    /// <summary>Ends the command with a line for each failure, if there are any.</summary>
    public static void ThrowIfAny(IReadOnlyCollection<string> failures)
    {
        if (failures.Count > 0)
        {
            throw new OperatorException(string.Join("\nstorage: ", failures));
        }
    }

    public static string Describe(IEnumerable<Opener> openers) =>
        string.Join("; ", openers.Select(opener => opener.Description));

    /// <summary>What stands behind the name of a snapshot in this state.</summary>
    public static string SnapshotNote(string state) =>
        state switch
        {
            "creating" => " (not finished)",
            "removing" => " (being removed)",
            _ => "",
        };
}
