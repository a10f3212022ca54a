namespace Storage.Backup;

/// <summary>A backup cannot be made, read or removed; the message says why, and what to do.</summary>
internal class BackupException : IOException
{
    public BackupException(string message)
        : base(message) { }

    public BackupException(string message, Exception inner)
        : base(message, inner) { }
}

/// <summary>Somebody else backs the volume up at the moment.</summary>
internal sealed class BackupRunningException(string message) : BackupException(message);

/// <summary>A backup names a chunk that is not there.</summary>
internal sealed class MissingChunkException : BackupException
{
    public MissingChunkException(ChunkName chunk)
        : base($"{chunk.Key} is missing in the backup's bucket") { }

    public MissingChunkException(string message, Exception inner)
        : base(message, inner) { }
}
