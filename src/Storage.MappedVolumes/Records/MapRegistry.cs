using System.Security.Cryptography;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Storage.Hosting.Configuration;
using Storage.Reactor.Files;

namespace Storage.MappedVolumes.Records;

/// <summary>This machine's records of maps: those of now in <c>/run/storage-maps</c>, and the persistent ones in
/// <c>/etc/storage/maps</c>.</summary>
/// <param name="root">The root of the file system.</param>
/// <param name="folder">The folder of the present maps below that root.</param>
/// <param name="warn">Told of a record that cannot be read, which does not keep the others from being listed.</param>
internal sealed class MapRegistry(string root, string folder, Action<string> warn)
{
    public const string DefaultFolder = "/run/storage-maps";

    private const long SupervisorByte = 0;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(20);

    private readonly string _persistent = Path.Combine(root, "etc/storage/maps");

    /// <summary>The folder of the present maps.</summary>
    public string Folder { get; } = Path.Join(root.TrimEnd('/'), folder);

    /// <summary>These are the maps of the machine itself. Only they have links in <c>/dev</c> and can be persistent,
    /// since another folder may have a map of the same volume.</summary>
    public bool IsDefault => folder == DefaultFolder;

    public bool HasSupervisor => ByteLock.IsHeld(Locks, SupervisorByte);

    private string Locks => Path.Combine(Folder, "maps.lock");

    /// <summary>Waits until no other thread or process works on a map. Each map has a byte of one file for its lock,
    /// so maps never wait for each other and no lock has to be removed.</summary>
    public async Task<IDisposable> HoldAsync(string key, CancellationToken cancellation)
    {
        long offset = 1 + (BitConverter.ToInt64(SHA256.HashData(Encoding.UTF8.GetBytes(key))) >>> 2);
        while (true)
        {
            if (TryHold(offset) is { } held)
            {
                return held;
            }

            await Task.Delay(s_poll, cancellation);
        }
    }

    /// <summary>Shows that the caller is the folder's supervisor; null if it has another one.</summary>
    public IDisposable? TrySupervise() => TryHold(SupervisorByte);

    public MapFolder? Find(string key) => MapFolder.TryOpen(Path.Combine(Folder, key));

    /// <summary>The maps of disks.</summary>
    public List<MapFolder> List() => ReadAll(Folder, "*", MapFolder.TryOpen).FindAll(map => map.Record.Mount is null);

    /// <summary>The mounts of shares.</summary>
    public List<MapFolder> ListMounts() => ReadAll(Folder, "share-*", MapFolder.TryOpen);

    /// <summary>Writes a new map's record, and decides whether the map gets the link for its name. A persistent
    /// map keeps its link while it is absent: otherwise the order at boot would decide which volume fstab mounts.
    /// </summary>
    public MapFolder Create(MapRecord record, byte[]? passphrase)
    {
        using IDisposable alone = WholeFile.Hold(Folder);
        string link = DeviceLinks.NameLinkOf(record) + "/";
        record = record with
        {
            HasNameLink =
                IsDefault
                && record.Mount is null
                && !List()
                    .Select(other => other.Record)
                    .Concat(ListPersistent())
                    .Where(other => other.HasNameLink && other.Key != record.Key)
                    .Select(other => DeviceLinks.NameLinkOf(other) + "/")
                    .Any(other =>
                        other.StartsWith(link, StringComparison.Ordinal)
                        || link.StartsWith(other, StringComparison.Ordinal)
                    ),
        };
        var map = new MapFolder(Path.Combine(Folder, record.Key), record);
        if (Directory.Exists(map.Location))
        {
            map.Delete(); // the rest of a removal that was cut off
        }

        CreatePrivate(map.Location);
        JsonFile.Write(Path.Combine(map.Location, MapFolder.RecordName), record, MapJson.Default.MapRecord);
        if (passphrase is not null)
        {
            WholeFile.Replace(map.PassphraseFile, passphrase, ownerOnly: true);
        }

        return map;
    }

    public bool IsPersistent(string key) => IsDefault && File.Exists(PersistentFile(key));

    public List<MapRecord> ListPersistent() => ReadPersistent("*.json").FindAll(record => record.Mount is null);

    public List<MapRecord> ListPersistentMounts() => ReadPersistent("share-*.json");

    public void Persist(MapRecord record)
    {
        Directory.CreateDirectory(_persistent);
        JsonFile.Write(PersistentFile(record.Key), record, MapJson.Default.MapRecord);
    }

    public void StopPersisting(string key)
    {
        if (IsPersistent(key))
        {
            File.Delete(PersistentFile(key));
            WholeFile.SyncFolder(_persistent);
        }
    }

    private static void CreatePrivate(string folder) =>
        Directory.CreateDirectory(folder, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);

    private SafeFileHandle? TryHold(long offset)
    {
        CreatePrivate(Folder);
        SafeFileHandle file = SystemCalls.OpenForBoth(Locks, creates: true);
        if (ByteLock.TryTake(file, offset))
        {
            return file;
        }

        file.Dispose();
        return null;
    }

    private List<MapRecord> ReadPersistent(string pattern) =>
        IsDefault ? ReadAll(_persistent, pattern, MapFolder.TryReadRecord) : [];

    private string PersistentFile(string key) => Path.Combine(_persistent, key + ".json");

    private List<T> ReadAll<T>(string parent, string pattern, Func<string, T?> read)
        where T : class
    {
        List<T> all = [];
        foreach (string path in Directory.Exists(parent) ? Directory.GetFileSystemEntries(parent, pattern) : [])
        {
            try
            {
                if (read(path) is { } one)
                {
                    all.Add(one);
                }
            }
            catch (OperatorException e)
            {
                warn(e.Message);
            }
        }

        return all;
    }
}
