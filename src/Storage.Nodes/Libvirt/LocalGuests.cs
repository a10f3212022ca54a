using Storage.Coding;

namespace Storage.Nodes.Libvirt;

/// <summary>A process that no later one with its id is taken for.</summary>
/// <param name="Id">Its process id.</param>
/// <param name="Birth">The machine's boot, and the process's start within it.</param>
public sealed record ProcessMark(int Id, string Birth);

/// <summary>Tells of this machine's guests from libvirt's files, because a hook must not call libvirt.</summary>
/// <param name="root">The folder that holds <c>etc</c>, <c>run</c> and <c>proc</c>.</param>
public sealed class LocalGuests(string root = "/")
{
    private string Definitions => Path.Combine(root, "etc/libvirt/qemu");

    /// <summary>The guests whose QEMU runs, with the disks that they have now.</summary>
    public IReadOnlyList<LibvirtGuest> Running() => [.. Read(Path.Combine(root, "run/libvirt/qemu")).Where(HasProcess)];

    /// <summary>The stored definitions.</summary>
    public IReadOnlyList<LibvirtGuest> Defined() => [.. Read(Definitions)];

    /// <summary>Whether the stored definition of a guest has a text.</summary>
    public bool DefinitionHas(string guest, string text) =>
        TryRead(Path.Combine(Definitions, guest + ".xml"))?.Contains(text, StringComparison.Ordinal) == true;

    /// <summary>Whether libvirt starts a guest when the machine boots.</summary>
    public bool StartsAtBoot(string guest) => File.Exists(Path.Combine(Definitions, "autostart", guest + ".xml"));

    /// <summary>Marks a process; null if it has ended.</summary>
    public ProcessMark? Mark(int process)
    {
        // The fields behind the program's name: the first is the state, and the twentieth the start.
        string? status = TryRead(Path.Combine(root, $"proc/{process}/stat"));
        return status?[(status.LastIndexOf(')') + 2)..].Split(' ') is [not "Z", ..] and { Length: >= 20 } fields
            ? new(process, $"{TryRead(Path.Combine(root, "proc/sys/kernel/random/boot_id"))?.Trim()}/{fields[19]}")
            : null;
    }

    /// <summary>Whether a marked process still runs.</summary>
    public bool IsAlive(ProcessMark process) => Mark(process.Id) == process;

    private static IEnumerable<LibvirtGuest> Read(string folder)
    {
        foreach (string file in Directory.Exists(folder) ? Directory.GetFiles(folder, "*.xml") : [])
        {
            if (TryRead(file) is { } xml && LibvirtGuest.TryParse(xml) is { } guest)
            {
                yield return guest;
            }
        }
    }

    private static string? TryRead(string path)
    {
        try
        {
            return UserText.ReadText(path, LibvirtGuest.LongestXml);
        }
        catch (IOException) when (!File.Exists(path))
        {
            return null; // guests and processes end at any moment
        }
    }

    // A status file outlives a libvirt that was killed with its guests.
    private bool HasProcess(LibvirtGuest guest) =>
        guest.ProcessId is { } process
        && TryRead(Path.Combine(root, $"proc/{process}/cmdline")) is { } words
        && words.Contains(guest.Uuid.ToString(), StringComparison.Ordinal);
}
