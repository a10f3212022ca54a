namespace Storage.ObjectStore.Disk;

/// <summary>Counts the writes to the data disk that it waits for.</summary>
internal interface IDataWaiter
{
    /// <summary>A large write or a side write begins.</summary>
    void BeginData(bool isSideWrite);

    /// <summary>Such a write has ended.</summary>
    /// <returns>True if it was the last one of its kind.</returns>
    bool EndData(bool isSideWrite);
}
