namespace Storage.ObjectStore;

/// <summary>A store that can spare flash the second write of a small block.</summary>
public interface IWriteOnceStore
{
    /// <summary>Whether whole blocks of small writes may go straight to free space, beside their commit. False after
    /// opening. Only from format level 6 on: older releases cannot replay such a commit.</summary>
    bool MayWriteOnce { get; set; }
}
