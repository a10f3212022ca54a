using Storage.Block;

namespace Storage.Volumes;

/// <summary>Tells a gateway that somebody else wants to write to a volume, so that it looks at the lock at
/// once.</summary>
/// <param name="address">Where the gateway listens, HOST:PORT.</param>
/// <param name="volume">The volume.</param>
/// <param name="cancellation">Gives up.</param>
/// <returns>False only if the machine there says that nobody listens: the gateway has ended, then.</returns>
public delegate ValueTask<bool> GatewayCall(string address, VolumeName volume, CancellationToken cancellation);
