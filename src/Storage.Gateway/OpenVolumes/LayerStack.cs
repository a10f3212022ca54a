using System.Security.Cryptography;
using Storage.Block;
using Storage.Coding;
using Storage.Luks;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// The layers between clients and one volume. A request passes them in this order: compare-and-write, limits,
/// write-back cache, encryption, read-ahead. A snapshot has only the last two, so that backups do not slow guests
/// down.
/// </summary>
/// <param name="volume">The volume.</param>
/// <param name="registry">Has the gateway's cache memory and its guarantees.</param>
/// <param name="options">The gateway's settings.</param>
/// <param name="group">The limits of the volume's namespace; null if it is in none.</param>
/// <param name="clientKeys">The first client's passphrase; null to use the gateway's.</param>
internal sealed class LayerStack(
    Volume volume,
    VolumeGateway registry,
    GatewayOptions options,
    GroupLimits? group,
    IVolumeKeys? clientKeys
) : IDisposable
{
    private EncryptedVolume? _encryption;
    private WriteBackVolume? _cache;
    private ReadAheadVolume? _readAhead;

    /// <summary>The layer that takes clients' requests.</summary>
    public IVolume Top { get; private set; } = volume;

    /// <summary>The layer that holds requests back; null for a snapshot.</summary>
    public LimitedVolume? Limits { get; private set; }

    /// <summary>The layer below the limits.</summary>
    public IVolume Unlimited { get; private set; } = volume;

    /// <summary>Refuses an encrypted volume without a passphrase, and a client's passphrase for a plain volume: that
    /// client would take its data for encrypted.</summary>
    /// <exception cref="VolumeException">One of the two is the case.</exception>
    public static void ExpectKeys(VolumeInfo info, GatewayOptions options, IVolumeKeys? clientKeys)
    {
        bool isEncrypted = info.DataOffset > 0;
        if (isEncrypted ? (clientKeys ?? options.Keys) is null : clientKeys is not null)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                isEncrypted
                    ? $"volume {info.Name} is encrypted, and {options.AdviceWithoutKeys}"
                    : $"volume {info.Name} is not encrypted: open it without a passphrase"
            );
        }
    }

    /// <summary>Checks the passphrase of a client that joins an encrypted volume which is open already.</summary>
    /// <exception cref="VolumeException">The passphrase is wrong.</exception>
    public static async Task VerifyAsync(Volume volume, GatewayOptions options, IVolumeKeys clientKeys) =>
        CryptographicOperations.ZeroMemory((await UnlockAsync(volume, options, clientKeys, isGiven: true)).Key);

    /// <summary>Stacks the layers, after the gateway is entered in the header: from then on no command replaces the
    /// volume's keys. Before that, a <see cref="CommandWatch"/> has to notice such a command.</summary>
    /// <param name="load">Counts what clients do.</param>
    /// <exception cref="VolumeException">The volume is encrypted, and cannot be unlocked.</exception>
    public async Task BuildAsync(VolumeLoad load)
    {
        ExpectKeys(volume.Info, options, clientKeys);

        // A share's answers promise durability, and its clients read ahead by themselves.
        bool usesCaches = options.UsesCaches && (volume.IsReadOnly || !volume.Info.IsShare);
        if (usesCaches)
        {
            Top = _readAhead = new ReadAheadVolume(volume, registry);
        }

        if (volume.Info.DataOffset > 0)
        {
            (LuksHeader header, byte[] key) = await UnlockAsync(
                volume,
                options,
                clientKeys ?? new RehearsalKeys(options.Keys!, registry.Store),
                isGiven: clientKeys is not null
            );
            Top = _encryption = new EncryptedVolume(Top, header, key, volume.Lock);
            CryptographicOperations.ZeroMemory(key);
        }

        if (volume.IsReadOnly)
        {
            return;
        }

        if (usesCaches)
        {
            Top = _cache = new WriteBackVolume(Top, volume, registry);
        }

        Unlimited = Top;
        Limits = new LimitedVolume(Top, new GuardedTime(registry.Time, volume.Failures), load, group);
        Top = new ComparingVolume(Limits);
        registry.KeeperOf(volume.Info.PoolId).Add(Limits, load);
    }

    /// <summary>Decrypts a snapshot of the volume, if that is encrypted, for as long as the volume is open.</summary>
    public IVolume Decrypt(Volume snapshot) => _encryption?.OpenSnapshot(snapshot) ?? snapshot;

    /// <summary>Does without the caches of a volume until <see cref="ResumeCaches"/>.</summary>
    /// <returns>Ok once all acknowledged writes are durable, or why one is not.</returns>
    public ValueTask<ResultCode> SuspendCachesAsync()
    {
        _readAhead?.IsSuspended = !volume.IsReadOnly;
        return _cache?.SuspendAsync() ?? new(ResultCode.Ok);
    }

    /// <summary>Uses the caches again, if the volume's header asks for them.</summary>
    public void ResumeCaches()
    {
        _readAhead?.IsSuspended = false;
        _cache?.Resume();
    }

    /// <summary>No more requests come: makes what the cache holds durable, if that is possible.</summary>
    public ValueTask DrainAsync()
    {
        if (Limits is not null)
        {
            registry.KeeperOf(volume.Info.PoolId).Remove(Limits);
        }

        return _cache?.CloseAsync() ?? ValueTask.CompletedTask;
    }

    /// <summary>Clears the data's key from memory.</summary>
    public void Dispose() => _encryption?.Dispose();

    private static async Task<(LuksHeader Header, byte[] Key)> UnlockAsync(
        Volume volume,
        GatewayOptions options,
        IVolumeKeys keys,
        bool isGiven
    )
    {
        VolumeName name = volume.Info.Name;
        byte[] passphrase = await keys.FindAsync(name with { Snapshot = null }, default);
        try
        {
            byte[] area = await LuksContainers.ReadContainerAsync(volume);
            LuksHeader header = LuksHeader.Read(area);
            byte[] key = await options.Cpu.RunAsync(() =>
                PassphraseForms.Try(passphrase, form => header.TryUnlock(form, area))
            )
                ?? throw new VolumeException(
                    VolumeProblem.Invalid,
                    $"volume {name} is encrypted, and the passphrase that "
                        + $"{(isGiven ? "was given" : "this gateway has")} for it is not the right one"
                        + (
                            volume.Info.Snapshot is { } snapshot
                                ? $" for its snapshot {snapshot.Name}, which has the passphrases of its time"
                                : ""
                        )
                        + PassphraseForms.Tried
                )
                {
                    IsKeyFailure = true,
                };
            return (header, key);
        }
        finally
        {
            CryptographicOperations.ZeroMemory(passphrase);
        }
    }
}
