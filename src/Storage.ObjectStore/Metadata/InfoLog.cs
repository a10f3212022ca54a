namespace Storage.ObjectStore.Metadata;

/// <summary>RocksDB's text log: the files <c>LOG</c> and <c>LOG.old.*</c> in the database's folder. Each checkpoint
/// adds about 5 KB. The database never reads them.</summary>
internal static class InfoLog
{
    /// <summary>RocksDB begins another file at this length.</summary>
    public const int FileBytes = 256 << 10;

    /// <summary>The number of files that RocksDB keeps, the current one included.</summary>
    public const int FileCount = 4;

    /// <summary>Whether a file of the database's folder is a part of the log.</summary>
    public static bool Has(FileInfo file) =>
        file.Name == "LOG" || file.Name.StartsWith("LOG.old.", StringComparison.Ordinal);

    /// <summary>Removes the long files of releases up to 1.4, which set no limit. This has to happen before the
    /// database opens, because they may have filled its file system.</summary>
    public static void RemoveOversized(string databasePath)
    {
        var folder = new DirectoryInfo(databasePath);
        foreach (FileInfo file in folder.Exists ? folder.GetFiles() : [])
        {
            if (Has(file) && file.Length > 2 * FileBytes)
            {
                file.Delete();
            }
        }
    }
}
