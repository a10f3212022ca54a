using Storage.Block;

namespace Storage.Volumes;

/// <summary>
/// Keeps an unexpected exception in one open volume, such as a broken invariant, from ending a loop that serves other
/// volumes too. It does so only where <see cref="VolumeStore.VolumeFailed"/> is set; elsewhere the exception ends the
/// loop, as any other does.
/// </summary>
/// <param name="volume">The volume.</param>
/// <param name="store">The store that opened it; null if none did.</param>
public sealed class VolumeFailures(Volume volume, VolumeStore? store)
{
    /// <summary>Whether somebody takes <see cref="Report"/>; if not, callbacks let their exceptions pass.</summary>
    public bool AreContained => store?.VolumeFailed is not null;

    /// <summary>Gives the volume up: it starts no more requests, and those under way may never end.</summary>
    /// <param name="failure">What a callback of the volume, or of a layer above it, has thrown.</param>
    public void Report(Exception failure)
    {
        volume.Lose();
        store?.VolumeFailed?.Invoke(volume, failure);
    }

    /// <summary>Watches work that nobody awaits. Its exception would otherwise be lost, and a request would wait for
    /// ever.</summary>
    /// <param name="work">The work.</param>
    public async void Watch(Task work)
    {
        try
        {
            await work;
        }
        catch (Exception failure) when (AreContained)
        {
            Report(failure);
        }
    }
}
