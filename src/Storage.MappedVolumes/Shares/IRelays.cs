using Storage.MappedVolumes.Servers;
using Storage.MappedVolumes.Transports;

namespace Storage.MappedVolumes.Shares;

/// <summary>The processes that relay this machine's mounts.</summary>
internal interface IRelays
{
    ServerState Inspect(MapFolder map);

    /// <summary>Starts a relay unless it runs, and waits until it listens.</summary>
    Task StartAsync(MapFolder map, CancellationToken cancellation);

    /// <summary>Ends a relay for good.</summary>
    Task EndAsync(MapFolder map, CancellationToken cancellation);
}

/// <summary>Runs relays as the servers of maps are run.</summary>
internal sealed class Relays(IServerLauncher launcher) : IRelays
{
    public ServerState Inspect(MapFolder map) => ServerLock.Inspect(map);

    public Task StartAsync(MapFolder map, CancellationToken cancellation) =>
        ServedDriver.StartServerAsync(map, launcher, cancellation);

    public Task EndAsync(MapFolder map, CancellationToken cancellation) =>
        ServedDriver.EndServerAsync(map, cancellation);
}
