using System.Globalization;
using System.Runtime.InteropServices;
using System.Security;
using System.Text;
using Storage.Cluster;
using Storage.Coding;
using Storage.Reactor.Files;

namespace Storage.Nodes.Libvirt;

/// <summary>The script that libvirt runs for each guest's events and at its own start. It lies beside the operator's
/// own hooks, and starts this program only for guests that have volumes.</summary>
/// <param name="hookFolder">libvirt's folder of hooks.</param>
public sealed partial class HookScript(string hookFolder = "/etc/libvirt/hooks")
{
    private const string Signature = "# Written by 'storage libvirt setup', which replaces it; --undo removes it.";
    private const int HangUp = 1;
    private const UnixFileMode Executable = (UnixFileMode)0b111_101_101;

    private string[] Paths =>
        [Path.Combine(hookFolder, "qemu.d/storage"), Path.Combine(hookFolder, "daemon.d/storage")];

    /// <summary>Writes the script's text.</summary>
    /// <param name="setup">The hypervisor.</param>
    /// <param name="program">The words that call this program.</param>
    public static string TextOf(LibvirtSetup setup, IReadOnlyList<string> program)
    {
        string?[] marks =
        [
            LibvirtGuest.NoteNamespace,
            $"{setup.LinkFolder}/",
            setup.VhostFolder is { } folder ? SecurityElement.Escape($"{folder}/vhost-") : null,
            setup is not { ApiSocket: not null, NbdServer: { } server } ? null
            : NodeAddress.TryParse(server, out NodeAddress address) && !server.StartsWith('/')
                ? string.Create(CultureInfo.InvariantCulture, $"name='{address.Host}' port='{address.Port}'")
            : $"socket='{SecurityElement.Escape(server)}'",
        ];
        string hook = $"{string.Join(' ', program.Select(ShellWord.Quote))} libvirt hook";
        string runtime = Environment.GetEnvironmentVariable("DOTNET_ROOT") is { Length: > 0 } root
            ? $"export DOTNET_ROOT={ShellWord.Quote(root)}\n"
            : "";
        return $$"""
            #!/bin/sh
            {{Signature}}
            [ -x {{ShellWord.Quote(program[0])}} ] || exit 0
            {{runtime}}catch_up() { setsid {{hook}} catch-up </dev/null >/dev/null 2>&1 & }

            # libvirt kills a running guest if 'reconnect' fails, so the daemon's own start does that work.
            case "$2 $3" in
                "start -") catch_up; exit 0 ;;
                "migrate begin" | "restore begin" | "prepare begin" | "release end") ;;
                *) exit 0 ;;
            esac
            xml=$(cat)
            case $xml in
                {{string.Join(" | ", marks.OfType<string>().Select(mark => $"*{ShellWord.Quote(mark)}*"))}}) ;;
                *)
                    # A disk that virsh has unplugged is no longer in the XML.
                    uuid=${xml#*<uuid>}
                    for hold in {{ShellWord.Quote(new HookRecords(setup.Folder).HoldFolder)}}/*."${uuid%%<*}".json; do
                        [ "$2" = release ] && [ -e "$hold" ] || exit 0
                    done
                    ;;
            esac
            # libvirt's AppArmor profile lets this script start only the system's programs, which then run without it.
            printf '%s\n' "$xml" | setsid --wait {{hook}} "$2" --reason "$4" --libvirt "$PPID" && exit 0
            [ "$2" = release ] || exit 1
            catch_up

            """;
    }

    /// <summary>Refuses to go on if somebody else's file has the script's name.</summary>
    /// <exception cref="OperatorException">So it is.</exception>
    public void RefuseForeign()
    {
        if (Paths.FirstOrDefault(path => Path.Exists(path) && !IsOurs(path)) is { } foreign)
        {
            throw new OperatorException(
                $"{foreign} is somebody else's hook. Give it another name in that folder; libvirt runs them all."
            );
        }
    }

    /// <summary>Puts the script in its places.</summary>
    /// <returns>A sentence for each change.</returns>
    /// <exception cref="OperatorException">Somebody else's file has its name.</exception>
    public IReadOnlyList<string> Install(string text)
    {
        RefuseForeign();
        string[] stale =
        [
            .. Paths.Where(path =>
                !File.Exists(path) || UserText.ReadText(path) != text || File.GetUnixFileMode(path) != Executable
            ),
        ];
        foreach (string path in stale)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            WholeFile.Publish(path, Encoding.UTF8.GetBytes(text));
            File.SetUnixFileMode(path, Executable);
        }

        return [.. stale.Select(path => $"wrote the hook {path}")];
    }

    /// <summary>Removes the script.</summary>
    /// <returns>A sentence for each change.</returns>
    public IReadOnlyList<string> Remove()
    {
        string[] ours = [.. Paths.Where(IsOurs)];
        Array.ForEach(ours, File.Delete);
        return [.. ours.Select(path => $"removed the hook {path}")];
    }

    /// <summary>Has libvirt look for its hooks again, which it does only at its start and at a SIGHUP. Its guests go
    /// on running.</summary>
    /// <returns>The names of the daemons that were told.</returns>
    /// <exception cref="TimeoutException">libvirt is still starting, and would ignore the signal.</exception>
    internal async Task<IReadOnlyList<string>> ReloadLibvirtAsync(CancellationToken cancellation)
    {
        (int Id, string Name)[] daemons =
        [
            .. Directory.GetDirectories("/proc").Select(AsDaemon).OfType<(int, string)>(),
        ];
        try
        {
            await (daemons.Length == 0 ? Task.CompletedTask : new Virsh().RunAsync(["uri"], cancellation));
        }
        catch (OperatorException)
        {
            // It has started, but serves another socket than the usual one. The signal reaches it all the same.
        }

        return [.. daemons.Where(daemon => SendSignal(daemon.Id, HangUp) == 0).Select(daemon => daemon.Name)];
    }

    private static bool IsOurs(string path)
    {
        if (!File.Exists(path))
        {
            return false;
        }

        using Stream file = UserText.OpenFileOrInput(path);
        byte[] head = new byte[256];
        int length = file.ReadAtLeast(head, head.Length, throwOnEndOfStream: false);
        return Encoding.UTF8.GetString(head, 0, length).Contains(Signature, StringComparison.Ordinal);
    }

    // The libvirt of a container or of a user's session has other hooks.
    private (int Id, string Name)? AsDaemon(string process)
    {
        try
        {
            return
                int.TryParse(Path.GetFileName(process), CultureInfo.InvariantCulture, out int id)
                && UserText.ReadText($"{process}/comm").Trim() is ("libvirtd" or "virtqemud") and var name
                && FileStatus.Of(process) is { User: 0 }
                && File.GetLastWriteTimeUtc($"{process}/root{Paths[0]}") == File.GetLastWriteTimeUtc(Paths[0])
                ? (id, name)
                : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // it has ended, or is not ours to look at
        }
    }

    [LibraryImport("libc", EntryPoint = "kill")]
    private static partial int SendSignal(int pid, int signal);
}
