namespace Storage.Gateway;

/// <summary>A claim that keeps a volume on its loop. It has one owner at a time, who disposes of it.</summary>
public sealed class VolumeHome : IDisposable
{
    private readonly GatewayLoops _loops;
    private readonly Guid _volume;
    private bool _isReleased;

    internal VolumeHome(GatewayLoops loops, Guid volume, int number) =>
        (_loops, _volume, Number) = (loops, volume, number);

    /// <summary>The loop's <see cref="GatewayLoop.Number"/>.</summary>
    public int Number { get; }

    /// <summary>The loop, which is started if it does not run yet.</summary>
    /// <exception cref="IOException">It cannot be started.</exception>
    public Task<GatewayLoop> GetLoopAsync() => _loops.GetAsync(Number);

    /// <summary>Gives the claim up. Does nothing the second time.</summary>
    public void Dispose()
    {
        if (!_isReleased)
        {
            _isReleased = true;
            _loops.Release(_volume);
        }
    }
}
