using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;

namespace Storage.Nodes.Libvirt;

/// <summary>Says that a volume may be attached to this hypervisor for a guest. It is stored before the attachment is
/// made, and removed after that has ended, so a power cut leaves no attachment that nobody knows of.</summary>
/// <param name="Volume">The volume's UUID.</param>
/// <param name="Guest">The guest's UUID.</param>
/// <param name="GuestName">The guest's name.</param>
/// <param name="Node">The name that it is attached to.</param>
/// <param name="Source">The <see cref="LibvirtDisk.Source"/> of the guest's disk.</param>
/// <param name="IsReadOnly">The guest only reads.</param>
/// <param name="Generation">The volume's generation when the guest got it.</param>
public sealed record VolumeHold(
    Guid Volume,
    Guid Guest,
    string GuestName,
    string Node,
    string Source,
    bool IsReadOnly,
    ulong Generation
)
{
    /// <summary>The libvirt that starts the guest, or the command that plugs the disk in. libvirt's files do not show
    /// the disk meanwhile. Null once the guest has let the volume go.</summary>
    public ProcessMark? Claimant { get; init; }

    /// <summary>The claimant plugs the disk into a guest that runs.</summary>
    public bool IsHotPlug { get; init; }

    /// <summary>The guest has stopped or given the disk up, and only the detach is left to do.</summary>
    public bool IsReleased { get; init; }

    /// <summary>The guest's memory may live on, in a file or on another host.</summary>
    public bool GuestGoesOn { get; init; }
}

/// <summary>What one call of the hook tells a later one about a guest.</summary>
public sealed record GuestMemo
{
    /// <summary>The text that the <c>migrate</c> call has put into the XML of an arriving guest; else null.</summary>
    public string? MigrationToken { get; init; }

    /// <summary>The <c>restore</c> call has announced that the guest goes on from its saved memory.</summary>
    public bool IsResuming { get; init; }

    /// <summary>When either call was made, by the hook's monotonic clock.</summary>
    public long Announced { get; init; }

    /// <summary>The volumes that the guest had when its memory was saved.</summary>
    public IReadOnlyList<VolumeHold> Saved { get; init; } = [];
}

/// <summary>The hook's files: <c>holds/VOLUME.GUEST.json</c>, <c>guests/GUEST.json</c> and <c>locks/</c>.</summary>
/// <param name="folder">The folder of the <see cref="LibvirtSetup"/>.</param>
public sealed class HookRecords(string folder)
{
    /// <summary>The folder of the holds, in which the hook's script looks for a guest's UUID.</summary>
    internal string HoldFolder => Path.Combine(folder, "holds");

    private string MemoFolder => Path.Combine(folder, "guests");

    private string LockFolder => Path.Combine(folder, "locks");

    /// <summary>Makes the folders.</summary>
    public void Create() => Array.ForEach([HoldFolder, MemoFolder, LockFolder], one => Directory.CreateDirectory(one));

    /// <summary>The holds of a volume, of a guest, or all.</summary>
    public IReadOnlyList<VolumeHold> Holds(Guid? volume = null, Guid? guest = null) =>
        [
            .. Directory
                .GetFiles(HoldFolder, $"{volume?.ToString() ?? "*"}.{guest?.ToString() ?? "*"}.json")
                .Order(StringComparer.Ordinal)
                .Select(TryRead)
                .OfType<VolumeHold>(),
        ];

    /// <summary>Stores a hold durably.</summary>
    internal void Put(VolumeHold hold) => JsonFile.Write(PathOf(hold), hold, LibvirtJson.Default.VolumeHold);

    /// <summary>Notes that the guests of these holds no longer need their volumes.</summary>
    internal void Release(IEnumerable<VolumeHold> holds) =>
        holds.ToList().ForEach(hold => Put(hold with { Claimant = null, IsReleased = true }));

    internal void Remove(VolumeHold hold) => File.Delete(PathOf(hold));

    internal GuestMemo MemoOf(Guid guest) => JsonFile.TryRead(PathOf(guest), LibvirtJson.Default.GuestMemo) ?? new();

    /// <summary>Stores a memo; an empty one takes no file.</summary>
    internal void Put(Guid guest, GuestMemo memo)
    {
        if (memo is { MigrationToken: null, IsResuming: false, Saved: [] })
        {
            File.Delete(PathOf(guest));
        }
        else
        {
            JsonFile.Write(PathOf(guest), memo, LibvirtJson.Default.GuestMemo);
        }
    }

    /// <summary>Waits until no other process decides about a volume. Volumes share 256 files, so that none has to be
    /// removed; nobody may hold two.</summary>
    internal Task<IDisposable> LockAsync(Guid volume, CancellationToken cancellation) =>
        LockAsync(volume.ToString()[..2], cancellation);

    /// <summary>Waits until no other process has the lock with a name.</summary>
    internal Task<IDisposable> LockAsync(string name, CancellationToken cancellation) =>
        LocalLock.TakeAsync(Path.Combine(LockFolder, name), null, cancellation);

    private static VolumeHold? TryRead(string path)
    {
        try
        {
            return JsonFile.TryRead(path, LibvirtJson.Default.VolumeHold);
        }
        catch (IOException) when (!File.Exists(path))
        {
            return null; // another process has just detached that volume
        }
    }

    private string PathOf(VolumeHold hold) => Path.Combine(HoldFolder, $"{hold.Volume}.{hold.Guest}.json");

    private string PathOf(Guid guest) => Path.Combine(MemoFolder, $"{guest}.json");
}
