using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>A volume that leaves the encryption of a write to the loop which sends it.</summary>
internal interface IEncryptsOnSending
{
    /// <summary>Whether that can be another loop than the volume's.</summary>
    bool HasHelpers { get; }

    /// <summary>Stores whole sectors encrypted; otherwise as <see cref="IVolume.WriteAsync"/>.</summary>
    ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment plain,
        SectorCipher cipher,
        CancellationToken cancellation
    );
}
