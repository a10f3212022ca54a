using System.Security.Cryptography;
using System.Text;
using Storage.Coding;
using Storage.Hosting.Folders;
using Storage.ObjectStore.Disk;
using Storage.Reactor.Files;

namespace Storage.Machine.Disks;

/// <summary>
/// Connects an OSD's folder with its disks. Names of devices change at a boot, so the file <c>disk</c> holds the OSD's
/// uuid, which also stands on the disks. Where the disks carry the whole OSD, the folder holds nothing else of worth:
/// <code>
/// db      -> /run/storage-disks/UUID/db
/// block   -> /dev/storage/UUID/data
/// journal -> /dev/storage/UUID/journal      with a fast device
/// </code>
/// These links never change, so an OSD starts also when the system disk is full. In the layout of release 1.3,
/// <c>db</c> is a folder and <c>block</c> leads to a whole disk.
/// </summary>
public static class OsdDisk
{
    /// <summary>Marks a database in the node's folder while its copy is put in force. The OSD must not start with it
    /// then, or the copy would be outdated.</summary>
    public const string RetiredSuffix = ".moved";

    private const string FileName = "disk";
    private const string Granted = PartitionDevices.Folder;
    private const string JournalSuffix = ".journal";

    /// <summary>The id of a folder's store; null if it was not made by <c>osd add</c>.</summary>
    public static Guid? IdOf(string folder) =>
        !File.Exists(Path.Combine(folder, FileName)) ? null
        : Guid.TryParse(File.ReadAllText(Path.Combine(folder, FileName)), out Guid id) ? id
        : throw new OperatorException(
            $"{folder}/{FileName} is damaged; write the OSD's uuid there (storage osd dump)."
        );

    /// <summary>Whether a folder names a store as its own. A folder whose id is damaged names none.</summary>
    public static bool Owns(string folder, Guid store) =>
        File.Exists(Path.Combine(folder, FileName))
        && Guid.TryParse(File.ReadAllText(Path.Combine(folder, FileName)), out Guid id)
        && id == store;

    /// <summary>The name of the OSD that had a store before this node retired it; null if it had none such.</summary>
    public static string? FindFormerOwner(string nodeFolder, Guid store)
    {
        var removed = new DirectoryInfo(Path.Combine(nodeFolder, "removed"));
        var readable = new EnumerationOptions
        {
            IgnoreInaccessible = true,
            RecurseSubdirectories = true,
            MaxRecursionDepth = 1,
        };
        return removed.Exists
            ? removed
                .EnumerateFiles(FileName, readable)
                .FirstOrDefault(file => Owns(file.DirectoryName!, store))
                ?.Directory!.Name.Split('-')[0]
            : null;
    }

    /// <summary>Whether the folder's database lies in a partition, and not in the folder itself.</summary>
    public static bool IsOnDisk(string folder) =>
        TargetOf(folder, DiskObjectStore.DatabaseName)?.StartsWith(DatabaseVolume.Root + "/", StringComparison.Ordinal)
        == true;

    /// <summary>The uuid of a store that is written over another. So a command that was interrupted can tell from the
    /// old uuid, wherever that still stands, that the new one belongs to the same refill.</summary>
    public static Guid SuccessorOf(Guid store) => new(SHA256.HashData(store.ToByteArray()).AsSpan(0, 16));

    /// <summary>Notes in an OSD's folder the uuid by which its disks are found.</summary>
    public static void Assign(string folder, Guid id) =>
        WholeFile.Replace(Path.Combine(folder, FileName), Encoding.ASCII.GetBytes($"{id}\n"));

    /// <summary>The file of a part's device, as <see cref="OpenPart"/> makes it.</summary>
    public static string DeviceOf(Guid store, PartRole role) =>
        $"{Granted}/{store}/{role.ToString().ToLowerInvariant()}";

    /// <summary>As root: makes a part's device and its file.</summary>
    /// <returns>The file.</returns>
    public static string OpenPart(Guid store, PartRole role, OsdPart part, Func<IReadOnlyList<byte[]>> passphrases) =>
        PartitionDevices.MakeFile(DeviceOf(store, role), part.Open(passphrases));

    /// <summary>As root: opens the containers of an OSD, so that <see cref="Attach"/> needs no key.</summary>
    public static void Unlock(Guid store, Func<IReadOnlyList<byte[]>> passphrases)
    {
        foreach (OsdPart part in DiskSurvey.Search(store).PartsOf(store).All)
        {
            part.Open(passphrases);
        }
    }

    /// <summary>Makes sure that the folder's links lead to the OSD's devices and database, whatever the disks are
    /// called today.</summary>
    /// <exception cref="OperatorException">A disk is missing.</exception>
    public static void Relink(string folder)
    {
        if (IsOnDisk(folder) && Environment.IsPrivilegedProcess)
        {
            Attach(folder);
        }
        else if (!IsOnDisk(folder) && IdOf(folder) is not null)
        {
            Link(folder, DiskObjectStore.BlockFileName, RequireWholeDisk(folder).Path);
        }
    }

    /// <summary>Mounts the database of an OSD that is stopped, if that is needed to open its store.</summary>
    public static void RequireDatabase(string folder)
    {
        string database = Path.Combine(folder, DiskObjectStore.DatabaseName);
        if (Directory.Exists(database))
        {
            return;
        }

        if (Directory.Exists(database + RetiredSuffix))
        {
            throw new OperatorException(
                $"the conversion of {Path.GetFileName(folder)} was interrupted: repeat 'storage osd convert --fast'."
            );
        }

        if (IsOnDisk(folder))
        {
            Attach(
                Environment.IsPrivilegedProcess
                    ? folder
                    : throw new OperatorException($"the disk of {folder} is not mounted, which only root can do.")
            );
        }
    }

    /// <summary>As root: prepares an OSD's disks for the folder's owner. The files that are named after the OSD are the
    /// only devices that its unit allows.</summary>
    public static void Grant(string folder)
    {
        string path = Path.Combine(Granted, Path.GetFileName(folder));
        Revoke(folder);
        if (IdOf(folder) is not { } store)
        {
            return;
        }

        if (!IsOnDisk(folder))
        {
            SystemTool.Run(
                "chown",
                "--reference=" + folder,
                PartitionDevices.MakeFile(path, RequireWholeDisk(folder).Number)
            );
            return;
        }

        bool hasJournal = Attach(folder).Journal is not null;
        string data = DeviceOf(store, PartRole.Data),
            journal = DeviceOf(store, PartRole.Journal);
        PartitionDevices.MakeFile(path, Disk.At(data)!.Number);
        if (hasJournal)
        {
            PartitionDevices.MakeFile(path + JournalSuffix, Disk.At(journal)!.Number);
        }

        // The disk may come from a machine where the user has another number.
        SystemTool.Run(
            "chown",
            [
                "-R",
                "-h",
                "--reference=" + folder,
                DatabaseVolume.FolderOf(store),
                data,
                .. hasJournal ? [journal] : Array.Empty<string>(),
            ]
        );
    }

    /// <summary>As root: finds an OSD's partitions, makes their devices, and mounts its database.</summary>
    /// <exception cref="OperatorException">A disk is missing, or cannot be mounted.</exception>
    public static OsdParts Attach(string folder)
    {
        string name = Path.GetFileName(folder);
        Guid store = IdOf(folder)
            ?? throw new OperatorException(
                $"{folder}/{FileName} is missing; 'storage osd activate --all' makes it again."
            );
        DiskSurvey survey = DiskSurvey.Search(store);
        OsdParts parts = survey.PartsOf(store);
        if (parts.Data is null || parts.Database is null)
        {
            RequireAllRead(survey, name);
        }

        Func<IReadOnlyList<byte[]>> passphrases = OsdKeys.Of(folder, store);
        OsdKeys.Mark(folder, parts);
        OpenPart(store, PartRole.Data, parts.Data ?? throw Missing(folder), passphrases);
        string device = OpenPart(
            store,
            PartRole.Database,
            parts.Database
                ?? throw new OperatorException(
                    $"no disk of this machine holds the database of {name} ({store}). Connect its fast device; if "
                        + "that is dead, run 'storage osd replace-fast --device /dev/NEW'."
                ),
            passphrases
        );
        if (parts.Journal is not null)
        {
            OpenPart(store, PartRole.Journal, parts.Journal, passphrases);
        }

        DatabaseVolume.Mount(device, Disk.At(device)!.Number, DatabaseVolume.FolderOf(store));
        LinkDatabase(folder, store);
        LinkDevices(folder, store, parts.Journal is not null);
        return parts;
    }

    /// <summary>Lets the disks of a stopped OSD go, so that they can be taken out.</summary>
    /// <param name="folder">The OSD's folder.</param>
    /// <param name="locks">Whether its encrypted containers are closed too.</param>
    public static void Detach(string folder, bool locks = true)
    {
        if (Environment.IsPrivilegedProcess && IdOf(folder) is { } store)
        {
            Release(store, locks);
            Revoke(folder);
        }
    }

    /// <summary>Prepares <see cref="Detach"/> for a stopped OSD that leaves this node, so that it does not
    /// wait for a disk that hangs.</summary>
    /// <returns>False if the disk stays in use until it answers or is removed.</returns>
    public static bool GiveUp(string folder)
    {
        if (
            !Environment.IsPrivilegedProcess
            || IdOf(folder) is not { } store
            || (DatabaseVolume.UnmountWithoutWaiting(DatabaseVolume.FolderOf(store)) && CryptDevices.TryClose(store))
        )
        {
            return true;
        }

        if (Directory.Exists($"{Granted}/{store}"))
        {
            Directory.Delete($"{Granted}/{store}", recursive: true);
        }

        return false;
    }

    /// <summary>Lets the disks of a stopped OSD go, and closes its containers.</summary>
    public static void Release(Guid store) => Release(store, locks: true);

    private static void Release(Guid store, bool locks)
    {
        DatabaseVolume.Unmount(DatabaseVolume.FolderOf(store));
        bool isGivenUp = !Directory.Exists($"{Granted}/{store}");
        if (locks)
        {
            CryptDevices.Close(store, whenFree: isGivenUp);
        }

        if (isGivenUp)
        {
            return;
        }

        foreach (SurveyedDisk disk in DiskSurvey.Search(store).Holding(store))
        {
            foreach (Partition partition in disk.Table?.Partitions.Where(one => one.Store == store) ?? [])
            {
                PartitionDevices.CloseLoop(disk.Disk, partition);
            }
        }

        Directory.Delete($"{Granted}/{store}", recursive: true);
    }

    /// <summary>Frees all that a stopped OSD has on this machine's disks.</summary>
    /// <param name="store">Its uuid.</param>
    /// <param name="folder">Its folder, which may know a disk that has no file in <c>/dev</c>; null for none.</param>
    public static void Erase(Guid store, string? folder)
    {
        Release(store);
        foreach (SurveyedDisk disk in DiskSurvey.Take(LastLinked(folder)).Holding(store))
        {
            if (disk.Table is null)
            {
                PartitionDevices.Wipe(disk.Disk, null);
            }

            Drop(disk, one => one.Store == store);
        }
    }

    /// <summary>Takes partitions from a disk. One that has none left is empty afterwards.</summary>
    public static void Drop(SurveyedDisk disk, Func<Partition, bool> goes)
    {
        if (disk.Table is not { } table || !table.Partitions.Any(goes))
        {
            return;
        }

        foreach (Partition partition in table.Partitions.Where(goes))
        {
            CryptDevices.Destroy(disk.Disk, partition);
        }

        if (table.Partitions.All(goes))
        {
            PartitionDevices.Wipe(disk.Disk, table);
        }
        else
        {
            PartitionDevices.Rewrite(disk.Disk, table, table.Without(goes));
        }
    }

    /// <summary>Lengthens the data partition of a stopped OSD to the end of a disk that has grown, if it is the last
    /// one and no other OSD is there.</summary>
    public static void GrowPartition(string folder)
    {
        if (!IsOnDisk(folder))
        {
            return;
        }

        if (
            Attach(folder).Data is { On.Table: { } table, Partition: { } data } part
            && table.Partitions.All(one => one.Store == data.Store && one.End <= data.End)
            && data.End < table.End
        )
        {
            Partition grown = data with { Bytes = table.End - data.Start };
            PartitionDevices.Rewrite(
                part.Disk,
                table,
                table with
                {
                    Partitions = [.. table.Partitions.Select(one => one == data ? grown : one)],
                }
            );
            Attach(folder);
        }
    }

    /// <summary>Points the folder's <c>db</c> to where the store's database volume is mounted.</summary>
    public static void LinkDatabase(string folder, Guid store) =>
        Link(
            folder,
            DiskObjectStore.DatabaseName,
            Path.Combine(DatabaseVolume.FolderOf(store), DiskObjectStore.DatabaseName)
        );

    /// <summary>Points the folder's <c>block</c>, and its journal if that has a partition, to the store's
    /// devices.</summary>
    public static void LinkDevices(string folder, Guid store, bool hasJournal)
    {
        Link(folder, DiskObjectStore.BlockFileName, DeviceOf(store, PartRole.Data));
        if (hasJournal)
        {
            Link(folder, DiskObjectStore.JournalFileName, DeviceOf(store, PartRole.Journal));
        }
    }

    /// <summary>Makes a name in a folder a symbolic link to a target, durably. It replaces a file or another link of
    /// that name.</summary>
    public static void Link(string folder, string name, string target)
    {
        if (TargetOf(folder, name) != target)
        {
            File.Delete(Path.Combine(folder, name));
            File.CreateSymbolicLink(Path.Combine(folder, name), target);
            WholeFile.SyncFolder(folder);
        }
    }

    private static string? TargetOf(string folder, string name) => new FileInfo(Path.Combine(folder, name)).LinkTarget;

    private static void Revoke(string folder)
    {
        if (Directory.Exists(Granted))
        {
            File.Delete(Path.Combine(Granted, Path.GetFileName(folder)));
            File.Delete(Path.Combine(Granted, Path.GetFileName(folder) + JournalSuffix));
        }
    }

    private static Disk[] LastLinked(string? folder) =>
        folder is not null
        && !IsOnDisk(folder)
        && TargetOf(folder, DiskObjectStore.BlockFileName) is { } linked
        && Disk.At(linked) is { } last
            ? [last]
            : [];

    private static Disk RequireWholeDisk(string folder)
    {
        Guid store = IdOf(folder)!.Value;
        string name = Path.GetFileName(folder);

        // A daemon that is not root can read only the disk that it was granted.
        if (
            !Environment.IsPrivilegedProcess
            && Disk.At(Path.Combine(Granted, name)) is { } granted
            && DiskSurvey.Read(granted).Finding.Store == store
        )
        {
            return granted;
        }

        DiskSurvey survey = DiskSurvey.Search(store, needsDatabase: false, LastLinked(folder));
        if (survey.PartsOf(store).Data is { } data)
        {
            return data.Disk;
        }

        RequireAllRead(survey, name);
        throw Missing(folder);
    }

    private static void RequireAllRead(DiskSurvey survey, string name)
    {
        if (survey.UnreadWarning is { } warning)
        {
            throw new OperatorException(
                $"a part of {name} was not found. {warning} Run 'storage node start' again. If a disk stays "
                    + "unreadable, 'storage osd replace' or 'storage osd replace-fast --refill' does without it."
            );
        }
    }

    private static OperatorException Missing(string folder) =>
        new(
            $"no disk of this machine holds the store of {Path.GetFileName(folder)} ({IdOf(folder)}). Connect "
                + "it; if it is dead, run 'storage osd replace'."
        );
}
