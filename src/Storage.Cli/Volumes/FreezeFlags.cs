using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Volumes;

/// <summary>The options of the commands that can freeze guests.</summary>
internal static class FreezeFlags
{
    private static readonly Option<bool> s_freeze = new("--freeze")
    {
        Description =
            "Freeze the file systems of each volume's guest meanwhile. Unless a group is named, take all disks of that "
            + "guest at one instant. If the freeze fails, go on and say so.",
    };

    private static readonly Option<bool> s_require = new("--require-freeze")
    {
        Description = "As --freeze, but fail and keep nothing if a running guest was not frozen.",
    };

    public static Verb WithFreeze(this Verb verb)
    {
        verb.Add(s_freeze);
        verb.Add(s_require);
        return verb;
    }

    public static (bool Freeze, bool Require) Read(Invocation run) => (run.Get(s_freeze), run.Get(s_require));

    /// <summary>What ends the line about a new snapshot or backup. A warning has given the reason of a failure.
    /// </summary>
    public static string Note(FreezeResult? result) =>
        result?.State switch
        {
            FreezeResults.Frozen => $"; guest {result.Guest} was frozen",
            FreezeResults.Stopped => "; its guest is stopped",
            FreezeResults.Failed => "; NOT frozen",
            _ => "",
        };
}
