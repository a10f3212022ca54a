using System.CommandLine;
using System.Globalization;
using System.Text;
using System.Text.Json;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary>Who has a volume open, and how to have them come back.</summary>
internal static class VolumeOpenerCommands
{
    private static readonly TimeSpan s_silent = new VolumeLockTimes().Patience;

    public static Option<string?> Qemu { get; } =
        new("--qemu")
        {
            Description =
                "Monitor (QMP) socket of the guest that uses the volume, to tell it the new size. Its disk has to have "
                + "a reconnect delay.",
            HelpName = "SOCKET",
        };

    /// <summary>Lets a running guest see its disk's new size.</summary>
    public static async Task TellGuestAsync(
        VolumeStore volumes,
        VolumeInfo info,
        string monitor,
        CancellationToken cancellation
    )
    {
        using QemuMonitor guest = await QemuMonitor.ConnectAsync(monitor, cancellation).ConfigureAwait(false);
        await volumes.Openers.ReconnectAsync(info.Name, cancellation).ConfigureAwait(false);
        await guest.ResizeAsync(info.Name.ToString(), info.UsableSize, cancellation).ConfigureAwait(false);
    }

    public static Verb Reconnect()
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb(
            "reconnect",
            "Lets a volume's clients reconnect, so that they see its new size. For guests whose disk has a reconnect "
                + "delay: others lose it.",
            "storage volume reconnect vm1"
        )
        {
            name,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    IReadOnlyList<VolumeOpener> asked = await volumes
                        .Openers.ReconnectAsync(wanted, cancellation)
                        .ConfigureAwait(false);
                    if (run.Json)
                    {
                        Console.Out.WriteLine(MessageJson.Write(writer => Write(writer, asked)));
                        return;
                    }

                    run.Out.WriteLine(
                        asked.Count == 0
                            ? $"nobody has volume {wanted} open"
                            : $"volume {wanted}: reconnected "
                                + $"{string.Join("; ", asked.Select(opener => opener.Describe()))}"
                    );
                }));
    }

    public static Verb Disconnect()
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb(
            "disconnect",
            "Forgets guests that are not connected and will not come back, so that their volume can be removed. "
                + "Those that are connected stay.",
            "storage volume disconnect vm1"
        )
        {
            name,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    IReadOnlyList<VolumeOpener> asked = await volumes
                        .Openers.ForgetAbsentAsync(wanted, cancellation)
                        .ConfigureAwait(false);
                    List<VolumeOpener> forgotten = [.. asked.Where(opener => opener.AbsentCount > 0)];
                    if (run.Json)
                    {
                        Console.Out.WriteLine(MessageJson.Write(writer => Write(writer, forgotten)));
                        return;
                    }

                    run.Out.WriteLine(
                        forgotten.Count == 0
                            ? $"volume {wanted} is open for nobody who is not connected; 'storage volume info "
                                + $"{wanted}' shows who has it open"
                            : $"volume {wanted}: forgot "
                                + $"{string.Join("; ", forgotten.Select(opener => opener.Describe()))}"
                    );
                }));
    }

    /// <summary>Who has it open, a line each, and a warning if that will end badly.</summary>
    /// <param name="info">The volume.</param>
    /// <param name="seen">When each opener's gateway was last seen, by session; null if it has ended.</param>
    public static string Describe(VolumeInfo info, Dictionary<ulong, DateTimeOffset?> seen)
    {
        if (info.Openers.All.Count == 0)
        {
            return "nobody";
        }

        var text = new StringBuilder();
        foreach (VolumeOpener opener in info.Openers.All)
        {
            string what =
                info.Snapshots.All.FirstOrDefault(snapshot => snapshot.Id == opener.Snapshot) is { } shown
                    ? $", snapshot {shown.Name}"
                : opener.Writes ? ", writing"
                : "";
            text.Append(text.Length > 0 ? "\n                " : "");
            text.Append(
                CultureInfo.InvariantCulture,
                $"{opener.Describe()}{what}, since {VolumeCommands.Time(opener.SinceUnixMilliseconds)}"
            );
            text.Append(
                seen[opener.Session] is not { } last ? "; the gateway has ended"
                : DateTimeOffset.UtcNow - last > s_silent
                    ? $"; the gateway is silent since {VolumeCommands.Time(last.ToUnixTimeMilliseconds())}"
                : ""
            );
        }

        if (info.Openers.HaveSeveralWriters)
        {
            text.Append(
                "\n  warning: several guests write to it by turns; a file system that is not made for sharing gets "
                    + "damaged"
            );
        }

        return text.ToString();
    }

    /// <summary>What is left to do after a resize, for those who have the volume open; nothing if nobody has.</summary>
    public static string NextAfterResize(VolumeInfo info) =>
        info.Openers.All.Any(opener => opener.Snapshot == 0)
            ? $"""

                It is open for {string.Join(
                    "; ",
                    info.Openers.All.Where(opener => opener.Snapshot == 0).Select(opener => opener.Describe())
                )}.
                To let the guest see the new size ('volume resize --qemu SOCKET' does this by itself):
                  storage volume reconnect {info.Name}
                  then, once the guest has used the disk again: block_resize in QEMU's monitor, or
                  virsh blockresize GUEST vda {info.UsableSize.ToString(CultureInfo.InvariantCulture)}B
                """
            : "";

    public static void Write(
        Utf8JsonWriter writer,
        IReadOnlyList<VolumeOpener> openers,
        Dictionary<ulong, DateTimeOffset?>? seen = null
    )
    {
        writer.WriteStartArray();
        foreach (VolumeOpener opener in openers)
        {
            Write(writer, opener, seen);
        }

        writer.WriteEndArray();
    }

    private static void Write(Utf8JsonWriter writer, VolumeOpener opener, Dictionary<ulong, DateTimeOffset?>? seen)
    {
        writer.WriteStartObject();
        writer.WriteString("gateway", opener.Gateway);
        writer.WriteStartArray("clients");
        foreach (string client in opener.Clients)
        {
            writer.WriteStringValue(client);
        }

        writer.WriteEndArray();
        writer.WriteNumber("client_count", opener.ClientCount);
        writer.WriteNumber("absent_count", opener.AbsentCount);
        writer.WriteNumber("snapshot_id", opener.Snapshot);
        writer.WriteBoolean("writes", opener.Writes);
        writer.WriteString("since", VolumeCommands.Time(opener.SinceUnixMilliseconds));
        if (seen is not null)
        {
            writer.WriteString(
                "gateway_last_seen",
                seen[opener.Session] is { } last ? VolumeCommands.Time(last.ToUnixTimeMilliseconds()) : null
            );
        }

        writer.WriteEndObject();
    }
}
