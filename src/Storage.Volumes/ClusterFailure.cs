using Storage.Block;
using Storage.Client;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>Tells what work that nobody waits for has to expect from what is a bug.</summary>
public static class ClusterFailure
{
    /// <summary>Whether the cluster refused, the volume is gone or unreadable, or the client is closing.</summary>
    public static bool Is(Exception failure) =>
        failure
            is VolumeException
                or ObjectOperationException
                or ObjectDisposedException
                or OperationCanceledException
                or MalformedDataException;
}
