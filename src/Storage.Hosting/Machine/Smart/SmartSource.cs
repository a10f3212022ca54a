using Storage.Messaging;
using Storage.Reactor.Files;

namespace Storage.Machine.Smart;

/// <summary>
/// Where SMART data comes from. Only root may ask a disk, and a packaged OSD has no root. So a timer runs <c>storage
/// node smart</c>, which saves smartctl's documents in a folder, and OSDs read them there.
/// </summary>
/// <param name="Tool">Asks a disk.</param>
/// <param name="Folder">Has a document for each disk, by the kernel's name.</param>
public sealed record SmartSource(Smartctl Tool, string Folder)
{
    // Six turns of the timer. By then another disk may have got the name.
    internal static readonly TimeSpan Oldest = TimeSpan.FromHours(1);

    /// <summary>That of this machine.</summary>
    public static SmartSource Installed { get; } = new(Smartctl.Installed, "/run/storage-smart");

    /// <summary>Asks a disk; needs root.</summary>
    /// <param name="name">The kernel's name of a whole disk.</param>
    /// <param name="saves">Also leave the document for OSDs.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <exception cref="IOException">The document cannot be saved.</exception>
    public async Task<DiskHealth> AskAsync(string name, bool saves, CancellationToken cancellation)
    {
        byte[] document;
        try
        {
            document = await Tool.ReadAsync(DeviceOf(name), cancellation).ConfigureAwait(false);
        }
        catch (IOException e)
        {
            return new DiskHealth(DeviceOf(name), DiskCondition.Unknown, e.Message);
        }

        if (saves)
        {
            Directory.CreateDirectory(Folder);
            WholeFile.Replace(PathOf(name), document);
        }

        return SmartDocument.Judge(DeviceOf(name), document);
    }

    /// <summary>Reads what <see cref="AskAsync"/> has saved of a disk. Blocking.</summary>
    internal DiskHealth ReadSaved(string name)
    {
        const string Advice = "install smartmontools, and see that storage-smart.timer runs 'storage node smart'";
        try
        {
            var file = new FileInfo(PathOf(name));
            return
                file is { Exists: true, Length: <= Smartctl.LargestDocument }
                && DateTime.UtcNow - file.LastWriteTimeUtc <= Oldest
                ? SmartDocument.Judge(DeviceOf(name), File.ReadAllBytes(file.FullName))
                : new DiskHealth(DeviceOf(name), DiskCondition.Unknown, $"no data of the last hour; {Advice}");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return new DiskHealth(DeviceOf(name), DiskCondition.Unknown, e.Message);
        }
    }

    // Sysfs writes the slash of a name such as cciss/c0d0 as an exclamation mark.
    private static string DeviceOf(string name) => "/dev/" + name.Replace('!', '/');

    private string PathOf(string name) => Path.Combine(Folder, name + ".json");
}
