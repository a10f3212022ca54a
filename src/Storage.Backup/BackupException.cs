namespace Storage.Backup;

/// <summary>A backup cannot be made, read or removed; the message says why, and what to do.</summary>
public class BackupException : IOException
{
    /// <summary>Creates the exception.</summary>
    public BackupException(string message)
        : base(message) { }

    /// <summary>Creates the exception with its cause.</summary>
    public BackupException(string message, Exception inner)
        : base(message, inner) { }
}

/// <summary>Somebody else backs the volume up at the moment.</summary>
public sealed class BackupRunningException(string message) : BackupException(message);

/// <summary>A backup names a chunk that is not there.</summary>
public sealed class MissingChunkException : BackupException
{
    /// <summary>Creates the exception for a chunk.</summary>
    public MissingChunkException(ChunkName chunk)
        : base($"{chunk.Key} is missing in the backup's bucket") { }

    /// <summary>Creates the exception with its cause.</summary>
    public MissingChunkException(string message, Exception inner)
        : base(message, inner) { }
}
