using System.Runtime.InteropServices;
using Storage.Coding;
using Storage.Machine;

namespace Storage.Nodes.Guests;

/// <summary>Finds out which release of QEMU has to accept a disk's arguments.</summary>
public static class QemuRelease
{
    /// <summary>Asks this machine's QEMU; null if there is none that answers.</summary>
    public static Version? FindInstalled() =>
        Ask(RuntimeInformation.OSArchitecture == Architecture.Arm64 ? "qemu-system-aarch64" : "qemu-system-x86_64")
        ?? Ask("/usr/libexec/qemu-kvm");

    private static Version? Ask(string program)
    {
        try
        {
            return
                SystemTool.Run(program, "--version").Split() is [_, _, "version", var text, ..]
                && Version.TryParse(text, out Version? release)
                ? release
                : null;
        }
        catch (OperatorException)
        {
            return null; // the advice says what is assumed then
        }
    }
}
