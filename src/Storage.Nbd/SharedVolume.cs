using System.Security.Cryptography;
using Storage.Block;
using Storage.Gateway;
using Storage.Luks;
using Storage.Volumes;

namespace Storage.Nbd;

/// <summary>What connections share: a volume or a snapshot of it.</summary>
/// <param name="Pool">The pool's id.</param>
/// <param name="Id">The volume's id.</param>
/// <param name="Snapshot">The snapshot's id; 0 for the volume itself.</param>
internal readonly record struct VolumeKey(long Pool, string Id, ulong Snapshot);

/// <summary>An open volume that several connections use.</summary>
internal sealed class SharedVolume
{
    // How long each step of closing may take after a failure: it may wait for requests that never end.
    private static readonly TimeSpan s_afterFailure = TimeSpan.FromSeconds(2);

    private readonly GroupLimits? _group;
    private readonly TimeProvider _time;
    private readonly TaskCompletionSource _failed = new();
    private LimitedVolume? _limited;
    private EncryptedVolume? _unlocked;
    private WriteBackVolume? _cached;
    private GuaranteeKeeper? _keeper;

    /// <summary>Enters the volume as open, if there is a gateway to name.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="gateway">The gateway, or null.</param>
    /// <param name="time">The loop's clock.</param>
    /// <param name="client">Whom it is opened for.</param>
    /// <param name="keys">Where passphrases are; null if there are none.</param>
    /// <param name="group">Limits that it shares with others; null for none.</param>
    public SharedVolume(
        Volume volume,
        VolumeGateway? gateway,
        TimeProvider time,
        string client,
        IVolumeKeys? keys,
        GroupLimits? group
    )
    {
        _group = group;
        _time = time;
        Volume = volume;
        Served = volume;
        Load = new VolumeLoad(time);
        Entered = EnterAsync(gateway, time, client, keys);
    }

    public Volume Volume { get; }

    /// <summary>The volume as clients get it, once it is entered: a snapshot has no limits, so that backups do not slow
    /// guests down.</summary>
    public IVolume Served { get; private set; }

    /// <summary>What clients do with it.</summary>
    public VolumeLoad Load { get; }

    /// <summary>When the header names the gateway, and the volume is unlocked; fails if either cannot be.</summary>
    public Task Entered { get; }

    /// <summary>The entry; null before it stands, and without a gateway.</summary>
    public VolumeRegistration? Registration { get; private set; }

    /// <summary>Connections that use it, those that are still opening it included.</summary>
    public int References { get; set; }

    public List<VolumeShare> Shares { get; } = [];

    /// <summary>It is being moved: nobody is waited for, and who comes waits until it is in its new place.</summary>
    public bool IsLeaving { get; set; }

    /// <summary>Clients that were asked to come back and have not yet; they stay entered.</summary>
    public List<string> Awaited { get; } = [];

    /// <summary>Cancelled when nobody needs to be waited for any more; null unless somebody is.</summary>
    public CancellationTokenSource? KeepFor { get; set; }

    /// <summary>A client ended its connection because it was asked to, or its gateway began a new life: it stays
    /// entered until it comes.</summary>
    /// <param name="client">HOST:PORT.</param>
    /// <returns>False if others from its machine are connected: it is among them.</returns>
    public bool Await(string client)
    {
        if (
            Registration is null
            || IsLeaving
            || Volume.IsLost
            || Shares.Exists(other => VolumeOpener.HostOf(other.Client) == VolumeOpener.HostOf(client))
        )
        {
            return false;
        }

        Awaited.Add(client);
        Registration.SetAbsent(Awaited.Count);
        return true;
    }

    /// <summary>A connection is gone, though its requests may not have ended: once all are, what its limits hold back
    /// need not be done.</summary>
    public void OnHungUp()
    {
        if (Shares.TrueForAll(share => share.HasHungUp))
        {
            _limited?.GiveUpWaiting();
        }
    }

    /// <summary>The volume's state in memory can no longer be trusted: all its connections end. Clients that come
    /// again get it opened anew.</summary>
    public void Fail()
    {
        Volume.Lose();
        _failed.TrySetResult();
        Shares.ToList().ForEach(share => share.Fail());
    }

    /// <summary>The header was read again.</summary>
    public void OnRefreshed() => _limited?.LookAgain();

    /// <summary>A client is awaited no longer.</summary>
    /// <param name="client">HOST:PORT.</param>
    public void Forget(string client)
    {
        if (Awaited.Remove(client))
        {
            Registration?.RemoveClient(client);
            Registration?.SetAbsent(Awaited.Count);
        }
    }

    /// <summary>A client has come: those that were awaited from its machine need no longer be.</summary>
    /// <param name="client">HOST:PORT.</param>
    public void Welcome(string client)
    {
        foreach (
            string awaited in Awaited
                .Where(known => VolumeOpener.HostOf(known) == VolumeOpener.HostOf(client))
                .ToArray()
        )
        {
            Forget(awaited);
        }
    }

    /// <summary>Gives the lock up, and takes the entry back.</summary>
    /// <param name="stays">Leave the entry, for clients that come back to the gateway's next life.</param>
    public async Task CloseAsync(bool stays)
    {
        await Entered.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
        );
        _keeper?.Remove(_limited!);
        if (_cached is not null)
        {
            await UnlessStuckAsync(_cached.CloseAsync());
        }

        if (Volume.Lock is { } held)
        {
            await UnlessStuckAsync(held.ReleaseAsync());
        }

        _unlocked?.Dispose();

        if (Registration is not null && !stays)
        {
            await Registration.LeaveAsync();
        }
    }

    // What a stuck step leaves is what a dead gateway leaves: the next writer fences the lock's owner, and the mark of
    // unflushed writes keeps guests away.
    private async Task UnlessStuckAsync(ValueTask closing)
    {
        Task step = closing.AsTask();
        if (
            await Task.WhenAny(step, _failed.Task) == step
            || await Task.WhenAny(step, Task.Delay(s_afterFailure, _time)) == step
        )
        {
            await step;
        }
    }

    private async Task EnterAsync(VolumeGateway? gateway, TimeProvider time, string client, IVolumeKeys? keys)
    {
        if (gateway is not null)
        {
            Registration = await gateway.EnterAsync(Volume, client, Load);
            Served = new ReadAheadVolume(Volume, gateway);
        }

        if (Volume.Info.DataOffset > 0)
        {
            Served = _unlocked = await UnlockAsync(keys);
        }

        if (Volume.IsReadOnly)
        {
            return;
        }

        if (gateway is not null)
        {
            Served = _cached = new WriteBackVolume(Served, Volume, gateway);
        }

        Served = _limited = new LimitedVolume(Served, new GuardedTime(time, Volume.Failures), Load, _group);
        _keeper = gateway?.KeeperOf(Volume.Info.PoolId);
        _keeper?.Add(_limited, Load);
    }

    private async Task<EncryptedVolume> UnlockAsync(IVolumeKeys? keys)
    {
        VolumeName name = Volume.Info.Name;
        if (keys is null)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"volume {name} is encrypted, and this gateway has no keys: start it with --keys or --key-command"
            );
        }

        byte[] passphrase = await keys.FindAsync(name with { Snapshot = null }, default);
        byte[] area = await LuksContainers.ReadContainerAsync(Volume);
        LuksHeader header = LuksHeader.Read(area);

        // Takes up to seconds, and is meant to.
        byte[]? key = await Task.Run(() => header.TryUnlock(passphrase, area));
        CryptographicOperations.ZeroMemory(passphrase);
        if (key is null)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"volume {name} is encrypted, and the passphrase that this gateway has for it is not the right one"
            );
        }

        var unlocked = new EncryptedVolume(Served, header, key);
        CryptographicOperations.ZeroMemory(key);
        return unlocked;
    }
}
