using Storage.Block;
using Storage.Client;

namespace Storage.Volumes;

/// <summary>
/// The volumes that a program has open: each is entered in its header once, however often the program opens it, so that
/// its parts share one lock and do not take it from each other. Lives on the client's loop.
/// </summary>
/// <param name="store">The cluster's volumes.</param>
/// <param name="gateway">The program, as others are to see it.</param>
/// <param name="client">Where it runs, as others are to see it.</param>
internal sealed class SharedVolumes(VolumeStore store, VolumeGateway gateway, string client)
{
    private readonly Dictionary<(long Pool, string Volume, ulong Snapshot), SharedVolume> _open = [];

    /// <summary>Opens a volume, or one that is open already once more.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume; to be given to <see cref="CloseAsync"/> as often as it was opened.</returns>
    /// <exception cref="VolumeException">There is no such volume, or a command changes it as a whole.</exception>
    public async Task<SharedVolume> OpenAsync(VolumeName name, CancellationToken cancellation)
    {
        while (true)
        {
            VolumeInfo info = await store.GetAsync(name, cancellation);
            if (info.DataOffset > 0)
            {
                throw new VolumeException(
                    VolumeProblem.Invalid,
                    $"volume {name} is encrypted: programs use it through an NBD gateway, which has its key"
                );
            }

            (long, string, ulong) key = (info.PoolId, info.Id, info.Snapshot?.Id ?? 0);
            if (!_open.TryGetValue(key, out SharedVolume? shared))
            {
                shared = new SharedVolume();
                _open.Add(key, shared);
                shared.Opened = OpenAsync(shared, name);
            }
            else if (shared.Closed is { } closed)
            {
                await closed.WaitAsync(cancellation); // else its own lock would look like somebody else's
                continue;
            }

            shared.References++;
            try
            {
                await shared.Opened.WaitAsync(cancellation);
                return shared;
            }
            catch
            {
                await CloseAsync(shared);
                throw;
            }
        }
    }

    /// <summary>Closes a volume once. At the last time its writes under way end, and its lock is given up.</summary>
    /// <param name="shared">The volume.</param>
    /// <returns>When that is done.</returns>
    public Task CloseAsync(SharedVolume shared) =>
        --shared.References > 0 ? Task.CompletedTask : shared.Closed ??= EndAsync(shared);

    /// <summary>Closes all volumes, however often they were opened.</summary>
    /// <returns>When that is done.</returns>
    public Task CloseAllAsync() =>
        Task.WhenAll(_open.Values.ToArray().Select(shared => shared.Closed ??= EndAsync(shared)));

    private async Task OpenAsync(SharedVolume shared, VolumeName name)
    {
        shared.Volume = await store.OpenAsync(name, gateway.Name);
        shared.Registration = await gateway.EnterAsync(shared.Volume, client);
    }

    private async Task EndAsync(SharedVolume shared)
    {
        try
        {
            await shared.Opened.ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
            );
            if (shared.Volume?.Lock is { } held)
            {
                await held.ReleaseAsync();
            }

            if (shared.Registration is { } registration)
            {
                await registration.LeaveAsync();
            }
        }
        finally
        {
            _open.Remove(_open.First(entry => ReferenceEquals(entry.Value, shared)).Key);
        }
    }
}

/// <summary>A volume that parts of a program share.</summary>
internal sealed class SharedVolume
{
    /// <summary>When it can be used; fails if it cannot be opened.</summary>
    public Task Opened { get; set; } = Task.CompletedTask;

    /// <summary>When it is closed; null unless that has begun.</summary>
    public Task? Closed { get; set; }

    /// <summary>How often it is open.</summary>
    public int References { get; set; }

    /// <summary>The volume; null before it is open.</summary>
    public Volume? Volume { get; set; }

    /// <summary>Its entry as open; null before it stands.</summary>
    public VolumeRegistration? Registration { get; set; }
}
