using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// Enters a gateway and its clients in a volume's header. A client normally waits for that. While the pool takes no
/// writes, it is let in early with a <see cref="PendingEntry"/>, and may read.
/// </summary>
internal sealed class HeaderEntry
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);

    private readonly VolumeGateway _registry;
    private readonly TaskCompletionSource _abandoned = new();
    private readonly Task _written;
    private PendingEntry? _early;

    /// <summary>Begins to write the entry.</summary>
    /// <param name="registry">The gateway.</param>
    /// <param name="registration">The entry, with its first client.</param>
    /// <param name="earlierClosed">Completes when the gateway's earlier uses of the volume have given the lock up.
    /// Until then that lock would look like a dead owner's.</param>
    public HeaderEntry(VolumeGateway registry, VolumeRegistration registration, Task earlierClosed)
    {
        (_registry, Registration) = (registry, registration);
        _written = WriteAsync(earlierClosed);
    }

    public VolumeRegistration Registration { get; }

    /// <summary>Whether the header has named the gateway.</summary>
    public bool IsWritten { get; private set; }

    private Volume Volume => Registration.Volume;

    /// <summary>Waits until the volume may be read.</summary>
    /// <exception cref="VolumeException">The volume cannot be opened.</exception>
    public async Task BeginAsync()
    {
        if (await WaitOrWatchAsync(_written, default) is { } watch)
        {
            _early = new PendingEntry(watch, ConfirmAsync(watch, _written, isOfGateway: true));
        }
    }

    /// <summary>Waits until a client may read, after <see cref="BeginAsync"/>. The header lists the client before the
    /// attachments are read. An attach or a detach in between therefore sees the client, and one that came earlier is
    /// seen here.</summary>
    /// <param name="added">The client; null for the first one, which the entry has already.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Null if the header lists the client.</returns>
    public async ValueTask<PendingEntry?> AdmitAsync(VolumeClient? added, CancellationToken cancellation)
    {
        if (added is null)
        {
            return _early;
        }

        Registration.AddClient(added);
        await (_early?.Watch.VerifyAsync() ?? default);
        Task listed = ListAsync();
        return await WaitOrWatchAsync(listed, cancellation) is { } watch
            ? new PendingEntry(watch, ConfirmAsync(watch, listed, isOfGateway: false))
            : null;
    }

    /// <summary>The last client has gone: writes no entry unless that has begun, and waits for one that has.</summary>
    public async Task SettleAsync()
    {
        _abandoned.TrySetResult();
        await Task.WhenAny(_written); // a failure has been told to the clients
    }

    private async Task WriteAsync(Task earlierClosed)
    {
        if (await Task.WhenAny(earlierClosed, _abandoned.Task) == earlierClosed)
        {
            await _registry.EnterAsync(Registration);
            IsWritten = true;
        }
    }

    private async Task ListAsync()
    {
        if (_early is not null && await _early.Refusal is { } refusal)
        {
            throw new VolumeException(VolumeProblem.InUse, refusal);
        }

        await Registration.Written;
        await _registry.Store.RefreshAsync(Volume);
    }

    // Null once the writing has succeeded.
    private async ValueTask<CommandWatch?> WaitOrWatchAsync(Task writing, CancellationToken cancellation)
    {
        while (await Task.WhenAny(writing, Task.Delay(s_poll, _registry.Time, cancellation)) != writing)
        {
            cancellation.ThrowIfCancellationRequested();
            if (
                _registry.IsKeptFromEntering(Volume.Info)
                && await CommandWatch.TryBeginAsync(_registry.Store, Volume) is { } watch
            )
            {
                return watch;
            }
        }

        await writing;
        cancellation.ThrowIfCancellationRequested();
        return null;
    }

    private async Task<string?> ConfirmAsync(CommandWatch watch, Task writing, bool isOfGateway)
    {
        try
        {
            await writing;
            await watch.EndAsync();
            return IsWritten ? null : $"volume {Volume.Info.Name} was closed";
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            if (isOfGateway)
            {
                Volume.Lose();
            }

            return e.Message;
        }
    }
}

/// <summary>A client's entry in a volume's header, which waits until the pool takes writes again.</summary>
/// <param name="Watch">Notices the commands that do not see the client meanwhile.</param>
/// <param name="Refusal">Completes with null when the header lists the client, or with the reason why the client has to
/// go.</param>
internal sealed record PendingEntry(CommandWatch Watch, Task<string?> Refusal);
