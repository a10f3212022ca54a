using Storage.Block;

namespace Storage.Gateway;

/// <summary>What a protocol's server needs of the gateway. Called on the loop.</summary>
public interface IVolumeProvider
{
    /// <summary>The memory that the requests of all protocols share.</summary>
    RequestMemory Memory { get; }

    /// <summary>Its loop, if the gateway has several; else null.</summary>
    GatewayLoop? Loop => null;

    /// <summary>Opens a volume or a snapshot for a client.</summary>
    /// <param name="name">The name as the client wrote it: NAME, POOL/NAME or NAME@SNAPSHOT.</param>
    /// <param name="initiator">The client.</param>
    /// <param name="cancellation">The client went away.</param>
    /// <returns>The session, to be disposed of when the connection and its requests have ended.</returns>
    /// <exception cref="VolumeException">There is no such volume, or it cannot be opened now, or it is attached to
    /// another node. The message is meant for the client.</exception>
    /// <exception cref="IOException">The client lacks the right to the volume.</exception>
    /// <exception cref="OtherLoopException">The volume has to be opened on another loop.</exception>
    ValueTask<VolumeSession> OpenAsync(string name, Initiator initiator, CancellationToken cancellation);

    /// <summary>Describes a volume or a snapshot to a client without opening it.</summary>
    /// <param name="name">The name as the client wrote it.</param>
    /// <param name="initiator">The client.</param>
    /// <param name="cancellation">The client went away.</param>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    /// <exception cref="IOException">The client lacks the right to the volume.</exception>
    ValueTask<VolumeDescription> InspectAsync(string name, Initiator initiator, CancellationToken cancellation);

    /// <summary>Names the volumes that a client has the right to.</summary>
    /// <param name="initiator">The client.</param>
    /// <param name="cancellation">The client went away.</param>
    ValueTask<IReadOnlyList<string>> ListAsync(Initiator initiator, CancellationToken cancellation);

    /// <summary>From now on an unexpected exception in an open volume ends its sessions, not the loop.</summary>
    /// <param name="report">Takes the volume's name and the exception.</param>
    void ContainFailures(Action<string, Exception> report) { }
}

/// <summary>What a protocol tells a client about a volume.</summary>
/// <param name="Info">What the volume's header says.</param>
/// <param name="Size">The bytes that the client can use.</param>
/// <param name="IsReadOnly">This client cannot write to it.</param>
/// <param name="ZeroesFast">Zeroing a range frees its space, and is faster than writing zeroes.</param>
public sealed record VolumeDescription(VolumeInfo Info, long Size, bool IsReadOnly, bool ZeroesFast);
