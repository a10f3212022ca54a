using Storage.Coding;
using Storage.Machine;

namespace Storage.Nodes.Guests;

/// <summary>Finds out which release of libvirt has to accept a disk's XML.</summary>
public static class LibvirtRelease
{
    /// <summary>Reads a release such as <c>9.0</c> or <c>10.0.0</c>.</summary>
    /// <exception cref="OperatorException">The text is none.</exception>
    public static Version Parse(string text) =>
        Version.TryParse(text, out Version? release)
            ? release
            : throw new OperatorException("write libvirt's release as 'virsh --version' prints it, such as 9.0.0.");

    /// <summary>Asks this machine's <c>virsh</c>; null if there is none that answers.</summary>
    public static Version? FindInstalled()
    {
        try
        {
            return Parse(SystemTool.Run("virsh", "--version"));
        }
        catch (OperatorException)
        {
            return null; // The command may run elsewhere than the guest, and its advice says what it has assumed.
        }
    }
}
