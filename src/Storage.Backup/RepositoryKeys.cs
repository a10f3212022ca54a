using System.Collections.Concurrent;
using System.Security.Cryptography;

namespace Storage.Backup;

/// <summary>Remembers the keys of encrypted repositories. Deriving one takes seconds and 256 MiB, which a gateway must
/// not spend on each call, nor on many calls at once. For any thread.</summary>
#pragma warning disable CA1001 // the semaphore never makes a wait handle
public sealed class RepositoryKeys
#pragma warning restore CA1001
{
    private const int MostKeys = 256;

    private readonly ConcurrentDictionary<string, byte[]> _keys = new(StringComparer.Ordinal);
    private readonly SemaphoreSlim _deriving = new(1);

    /// <summary>Finds a repository's key, as <see cref="RepositorySettings.Unlock"/> does.</summary>
    internal async Task<byte[]> UnlockAsync(
        RepositorySettings settings,
        byte[]? passphrase,
        CancellationToken cancellation
    )
    {
        if (passphrase is null || settings.SealedKey is null)
        {
            return settings.Unlock(passphrase);
        }

        string id = Convert.ToHexString(HMACSHA256.HashData(passphrase, settings.Encode()));
        if (_keys.TryGetValue(id, out byte[]? known))
        {
            return [.. known];
        }

        await _deriving.WaitAsync(cancellation);
        try
        {
            if (_keys.Count >= MostKeys)
            {
                _keys.Clear();
            }

            return [.. _keys.GetOrAdd(id, _ => settings.Unlock(passphrase))];
        }
        finally
        {
            _deriving.Release();
        }
    }
}
