namespace Storage.Gateway;

/// <summary>The volume that was to be opened is at home on another loop. Nothing was changed. The caller opens it
/// again there, and then disposes of <see cref="Home"/>.</summary>
/// <param name="home">The claim on the volume's loop.</param>
public sealed class OtherLoopException(VolumeHome home) : Exception($"the volume is served by loop {home.Number}")
{
    /// <summary>Keeps the volume on that loop meanwhile.</summary>
    public VolumeHome Home => home;
}
