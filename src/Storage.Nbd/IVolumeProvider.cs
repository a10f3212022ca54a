using System.Net;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Nbd;

/// <summary>Gives the server the volumes that it exports. Called on the loop.</summary>
public interface IVolumeProvider
{
    /// <summary>Opens an export.</summary>
    /// <param name="exportName">As the client wrote it.</param>
    /// <param name="cancellation">The client went away.</param>
    /// <returns>A share of the volume; connections that open the same export share one.</returns>
    /// <exception cref="VolumeException">There is no such export; the message goes to the client.</exception>
    ValueTask<VolumeShare> OpenAsync(string exportName, CancellationToken cancellation);

    /// <summary>Opens an export for a client.</summary>
    /// <param name="exportName">As the client wrote it.</param>
    /// <param name="client">Where the client is; null if that is not known.</param>
    /// <param name="cancellation">The client went away.</param>
    /// <returns>A share of the volume; connections that open the same export share one.</returns>
    /// <exception cref="VolumeException">There is no such export, or it cannot be had now; the message goes to the
    /// client.</exception>
    ValueTask<VolumeShare> OpenAsync(string exportName, EndPoint? client, CancellationToken cancellation) =>
        OpenAsync(exportName, cancellation);

    /// <summary>Looks at an export without using it.</summary>
    /// <param name="exportName">As the client wrote it.</param>
    /// <param name="cancellation">The client went away.</param>
    /// <returns>The volume, for its size and kind; nothing is to be read or written through it.</returns>
    /// <exception cref="VolumeException">There is no such export; the message goes to the client.</exception>
    ValueTask<VolumeShare> LookAsync(string exportName, CancellationToken cancellation) =>
        OpenAsync(exportName, cancellation);

    /// <summary>Names the exports.</summary>
    /// <param name="cancellation">The client went away.</param>
    /// <returns>Names that <see cref="OpenAsync(string, CancellationToken)"/> takes.</returns>
    ValueTask<IReadOnlyList<string>> ListAsync(CancellationToken cancellation);

    /// <summary>From now on an unexpected exception in an open volume ends its shares, not the loop.</summary>
    /// <param name="report">Told the volume's name and the exception.</param>
    void ContainFailures(Action<string, Exception> report) { }
}

/// <summary>A connection's share of an open volume.</summary>
public sealed class VolumeShare : IDisposable
{
    private Action? _release;

    /// <summary>Creates a share.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="release">Called once, at disposal; may be null.</param>
    internal VolumeShare(IVolume volume, Action? release = null)
    {
        Volume = volume;
        _release = release;
    }

    /// <summary>The connection is to end in good order, so that its client comes back and sees the volume as it is
    /// then.</summary>
    public event Action? ReconnectAsked;

    /// <summary>The volume has failed: the connection is to end at once, without waiting for its requests.</summary>
    internal event Action? Failed;

    /// <summary>Takes what serving the volume throws; null if no other connection needs to know.</summary>
    internal VolumeFailures? Failures { get; init; }

    /// <summary>The volume.</summary>
    internal IVolume Volume { get; }

    /// <summary>It is encrypted, and was not unlocked for a look.</summary>
    internal bool IsLocked { get; init; }

    /// <summary>Bytes that the client can use.</summary>
    internal long Size => IsLocked ? Volume.Info.UsableSize : Volume.Size;

    /// <summary>Where what the client does is counted; null if nobody wants to know.</summary>
    internal VolumeLoad? Load { get; init; }

    /// <summary>Where they are counted for scrapers and bills; null for nowhere.</summary>
    internal VolumeMeter? Meter { get; init; }

    /// <summary>The connection is gone; some of its requests may not have ended.</summary>
    internal bool HasHungUp { get; private set; }

    /// <summary>Told when <see cref="HasHungUp"/> becomes true; may be null.</summary>
    internal Action? HungUp { get; init; }

    /// <summary>Whom it serves, HOST:PORT.</summary>
    internal string Client { get; init; } = "";

    /// <summary>Set before the share is given back if the client did not say goodbye: it may come back soon, and the
    /// volume is kept for it.</summary>
    public bool WasCutOff { get; set; }

    /// <summary>The client was cut off because it was asked to come back: it does so when its guest next uses the disk,
    /// however late.</summary>
    public bool WasAskedToReconnect { get; private set; }

    /// <summary>The connection is gone, and nobody waits for its requests.</summary>
    internal void HangUp()
    {
        HasHungUp = true;
        HungUp?.Invoke();
    }

    /// <summary>Raises <see cref="Failed"/>.</summary>
    internal void Fail() => Failed?.Invoke();

    /// <summary>Asks the connection to end in good order.</summary>
    public void AskToReconnect()
    {
        WasAskedToReconnect = true;
        ReconnectAsked?.Invoke();
    }

    /// <summary>Gives the share back; does nothing the second time.</summary>
    public void Dispose()
    {
        Action? release = _release;
        _release = null;
        release?.Invoke();
    }
}
