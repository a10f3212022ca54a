using Storage.Block;
using Storage.Client;
using Storage.Rpc.Admin;

namespace Storage.Services;

/// <summary>What the services take from the process that hosts them: a gateway, a command, a monitor's dashboard or
/// the simulator. Everything is used on the client's event loop, unless it says otherwise.</summary>
public sealed class ServiceContext
{
    /// <summary>The volumes, with the client, the clock and the randomness of the loop.</summary>
    public required VolumeStore Store { get; init; }

    /// <summary>The client for work that leaves the loop, such as S3's and backups; usable on any thread.</summary>
    public required IObjectClient SharedClient { get; init; }

    /// <summary>Gives the monitors' admin API; usable on any thread.</summary>
    public required Func<AdminClient> Admin { get; init; }

    /// <summary>How others see this process, as in <c>nbd.0 at node1</c>.</summary>
    public required string Name { get; init; }

    /// <summary>The client on the loop.</summary>
    public IObjectClient Client => Store.Client;

    /// <summary>The loop's clock.</summary>
    public TimeProvider Time => Store.Time;

    /// <summary>Decides what callers may do.</summary>
    public CallerRights Rights => field ??= new(Client);
}
