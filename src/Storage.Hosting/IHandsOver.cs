namespace Storage.Hosting;

/// <summary>A daemon that a new program can go on with in the same process, so that its clients keep their
/// connections.</summary>
public interface IHandsOver : IDaemon
{
    /// <summary>Ends its work in order, but for the sockets, which the new program inherits.</summary>
    /// <returns>What the new program has to know; the daemon is of no use afterwards.</returns>
    Task<byte[]> HandOverAsync();
}
