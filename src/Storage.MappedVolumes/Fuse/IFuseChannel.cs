namespace Storage.MappedVolumes.Fuse;

/// <summary>The way to the kernel's end of a FUSE connection. Used on the loop.</summary>
internal interface IFuseChannel
{
    /// <summary>Sends a message at once.</summary>
    /// <param name="id">The request that is answered; 0 for a notification.</param>
    /// <param name="code">Of an answer, 0 or a negative error number; of a notification, its kind.</param>
    /// <param name="body">What follows the header.</param>
    void Send(ulong id, int code, ReadOnlySpan<byte> body);
}
