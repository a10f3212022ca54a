using Storage.Hosting.Configuration;
using Storage.Reactor.Files;

namespace Storage.MappedVolumes.Records;

/// <summary>The files of one map, which the mapper and the map's server share. Only root may enter the folder.
/// </summary>
/// <param name="Location">The folder.</param>
/// <param name="Record">What the map is to be.</param>
internal sealed record MapFolder(string Location, MapRecord Record)
{
    public const string RecordName = "map.json";
    public const int LongestPassphrase = 8 << 20; // as of cryptsetup

    public string ServerLock => Path.Combine(Location, "server.lock");

    /// <summary>The output of a server that systemd does not run.</summary>
    public string Log => Path.Combine(Location, "log");

    public string Socket => Path.Combine(Location, "nbd.sock");

    /// <summary>Where a FUSE file system is mounted while its device is being made.</summary>
    public string MountPoint => Path.Combine(Location, "fuse");

    /// <summary>The map's mapper has left the server to the supervisor.</summary>
    public bool HasAskedSupervisor => File.Exists(SupervisedFile);

    public string PassphraseFile => Path.Combine(Location, "passphrase");

    /// <summary>The server is to end and to stay away.</summary>
    public bool IsStopping
    {
        get => File.Exists(StopFile) || !File.Exists(Path.Combine(Location, RecordName));
        set
        {
            if (value)
            {
                WholeFile.Replace(StopFile, []);
            }
            else
            {
                File.Delete(StopFile);
            }
        }
    }

    public MapStatus Status
    {
        get => UnlessRemoved(() => JsonFile.TryRead(StatusFile, MapJson.Default.MapStatus)) ?? new();
        set => JsonFile.Write(StatusFile, value, MapJson.Default.MapStatus);
    }

    private string StopFile => Path.Combine(Location, "stop");

    private string SupervisedFile => Path.Combine(Location, "supervised");

    private string StatusFile => Path.Combine(Location, "status.json");

    /// <summary>Reads a map; null if the folder has none.</summary>
    public static MapFolder? TryOpen(string location) =>
        TryReadRecord(Path.Combine(location, RecordName)) is { } record ? new(location, record) : null;

    /// <summary>Reads a record; null if there is no such file.</summary>
    /// <exception cref="OperatorException">The file is damaged, or of a later release.</exception>
    public static MapRecord? TryReadRecord(string path)
    {
        MapRecord? record = UnlessRemoved(() => JsonFile.TryRead(path, MapJson.Default.MapRecord));
        int known = record?.Mount is null ? MapRecord.FormatVersion : MapRecord.MountVersion;
        JsonFile.CheckVersion(path, record?.Version ?? known, known);
        return record;
    }

    public void AskSupervisor() => WholeFile.Replace(SupervisedFile, []);

    /// <summary>Removes the folder. The passphrase goes first, so that a removal that is cut off leaves no secret which
    /// nobody would look for.</summary>
    public void Delete()
    {
        File.Delete(PassphraseFile);
        Directory.Delete(Location, recursive: true);
    }

    // Listing takes no lock, so a map may be removed while its files are read.
    private static T? UnlessRemoved<T>(Func<T?> read)
        where T : class
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is IOException or OperatorException)
        {
            return read();
        }
    }
}
