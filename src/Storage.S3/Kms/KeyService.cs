using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.S3.Protocol;
using Storage.S3.Users;

namespace Storage.S3.Kms;

/// <summary>A key of the key service, without its secrets.</summary>
/// <param name="Id">What requests and buckets name it by.</param>
/// <param name="Created">When it was made.</param>
/// <param name="IsEnabled">Whether it encrypts and decrypts.</param>
/// <param name="Version">Its newest secret, from 1; new objects are encrypted with that one.</param>
public sealed record ServiceKey(string Id, DateTimeOffset Created, bool IsEnabled, int Version);

/// <summary>
/// The entry point of KMS, which has the keys of server-side encryption (SSE-KMS): entries of the omap object
/// <c>kms</c> in the pool of indexes. Rotating a key gives it another secret; the earlier ones stay, for what was
/// encrypted with them. Gateways remember a key for 10 seconds.
/// </summary>
public sealed class KeyService : IEncryptionKeys
{
    /// <summary>Requests that name no key use this one. It is made when it is first needed.</summary>
    internal const string DefaultKey = "aws/s3";

    private const string Container = "kms";
    private const int LongestId = 128;
    private const int SecretBytes = 32;
    private static readonly TimeSpan s_life = TimeSpan.FromSeconds(10);
    private readonly Pool _pool;
    private readonly TimeProvider _time;
    private readonly ConcurrentDictionary<string, (EncryptionKeyRecord Key, long Since)> _remembered = new(
        StringComparer.Ordinal
    );

    /// <summary>Opens the keys of a cluster.</summary>
    /// <param name="client">A client that may be called from any thread.</param>
    /// <param name="options">The index pool's name.</param>
    /// <param name="time">The clock.</param>
    public KeyService(IObjectClient client, S3Options options, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(options);
        _pool = Pool.OfIndex(client, options, time);
        _time = client.TimeOn(time);
    }

    /// <summary>Makes a key.</summary>
    /// <param name="id">Its id: 1 to 128 letters, digits and <c>-_/</c>; or null for a random one.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The key.</returns>
    /// <exception cref="S3AdminException">There is one of that id, or nothing can have it.</exception>
    public async ValueTask<ServiceKey> CreateAsync(string? id, CancellationToken cancellation)
    {
        id ??= Guid.NewGuid().ToString();
        if (id.Length is 0 or > LongestId || !id.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '/'))
        {
            throw new S3AdminException(
                S3AdminProblem.Invalid,
                $"a key's id has 1 to {LongestId} letters, digits and -_/"
            );
        }

        var key = new EncryptionKeyRecord
        {
            Id = id,
            CreatedUnixMilliseconds = _time.GetUtcNow().ToUnixTimeMilliseconds(),
            Secrets = [NewSecret()],
        };
        return await TryReplaceAsync([], key, cancellation)
            ? Describe(key)
            : throw new S3AdminException(S3AdminProblem.Exists, $"there is a key '{id}' already");
    }

    /// <summary>Reads a key as it is now; null if there is none of that id.</summary>
    public async ValueTask<ServiceKey?> DescribeAsync(string id, CancellationToken cancellation) =>
        await FindAsync(id, cancellation, int.MaxValue) is { } key ? Describe(key) : null;

    /// <summary>Lists keys in the order of their ids.</summary>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="after">The list begins behind this id; empty for the first key.</param>
    public IAsyncEnumerable<ServiceKey> ListAsync(CancellationToken cancellation, string after = "") =>
        _pool
            .EnumerateOmapAsync(Container, "", 100, cancellation, after)
            .Select(entry => Describe(Json.Read(entry.Value, RecordContext.Default.EncryptionKeyRecord)));

    /// <summary>Gives a key another secret for what is encrypted from now on.</summary>
    /// <param name="id">The key.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="fromVersion">A key that is past this version stays as it is.</param>
    /// <returns>The key; gateways use the new secret after 10 seconds.</returns>
    /// <exception cref="S3AdminException">There is no such key.</exception>
    public ValueTask<ServiceKey> RotateAsync(string id, CancellationToken cancellation, int fromVersion = int.MaxValue)
    {
        string secret = NewSecret();
        return ChangeAsync(
            id,
            key =>
                key.Secrets.Length > fromVersion || key.Secrets.Contains(secret)
                    ? key
                    : key with
                    {
                        Secrets = [.. key.Secrets, secret],
                    },
            cancellation
        );
    }

    /// <summary>Lets a key be used, or not: what it has encrypted cannot be read then.</summary>
    /// <param name="id">The key.</param>
    /// <param name="isEnabled">Whether it may be used.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The key; gateways obey after 10 seconds.</returns>
    /// <exception cref="S3AdminException">There is no such key.</exception>
    public ValueTask<ServiceKey> EnableAsync(string id, bool isEnabled, CancellationToken cancellation) =>
        ChangeAsync(id, key => key with { IsDisabled = !isEnabled }, cancellation);

    async ValueTask<Protection> IEncryptionKeys.OfNewAsync(string? id, bool readsAnew, CancellationToken cancellation)
    {
        id = string.IsNullOrEmpty(id) ? DefaultKey : KeyNames.IdOf(id);
        EncryptionKeyRecord? key = await FindAsync(id, cancellation, readsAnew ? int.MaxValue : 1);
        if (key is null && id == DefaultKey)
        {
            var made = new EncryptionKeyRecord
            {
                Id = id,
                CreatedUnixMilliseconds = _time.GetUtcNow().ToUnixTimeMilliseconds(),
                Secrets = [NewSecret()],
            };
            await TryReplaceAsync([], made, cancellation);
            key = await FindAsync(id, cancellation); // perhaps another gateway's
        }

        int version = key?.Secrets.Length ?? 0;
        return new Protection(new EncryptionRecord(null, id, version), SecretOf(key, version));
    }

    async ValueTask<byte[]> IEncryptionKeys.OpenAsync(EncryptionRecord kind, CancellationToken cancellation) =>
        SecretOf(await FindAsync(kind.KeyId!, cancellation, kind.KeyVersion), kind.KeyVersion);

    private static byte[] SecretOf(EncryptionKeyRecord? key, int version) =>
        key is null || version > key.Secrets.Length ? throw new S3Exception(S3Error.KeyNotFound)
        : key.IsDisabled ? throw new S3Exception(S3Error.KeyDisabled)
        : Convert.FromBase64String(key.Secrets[version - 1]);

    private async ValueTask<EncryptionKeyRecord?> FindAsync(
        string id,
        CancellationToken cancellation,
        int atLeastVersion = 1
    )
    {
        if (
            _remembered.TryGetValue(id, out (EncryptionKeyRecord Key, long Since) known)
            && _time.GetElapsedTime(known.Since) < s_life
            && known.Key.Secrets.Length >= atLeastVersion
        )
        {
            return known.Key;
        }

        long now = _time.GetTimestamp();
        byte[]? value = await _pool.GetOmapAsync(Container, Encoding.UTF8.GetBytes(id), cancellation);
        if (value is null)
        {
            return null;
        }

        EncryptionKeyRecord key = Json.Read(value, RecordContext.Default.EncryptionKeyRecord);
        _remembered[id] = (key, now);
        return key;
    }

    private async ValueTask<ServiceKey> ChangeAsync(
        string id,
        Func<EncryptionKeyRecord, EncryptionKeyRecord> change,
        CancellationToken cancellation
    )
    {
        while (true)
        {
            byte[] before = await _pool.GetOmapAsync(Container, Encoding.UTF8.GetBytes(id), cancellation)
                ?? throw new S3AdminException(S3AdminProblem.NotFound, $"there is no key '{id}'");
            EncryptionKeyRecord key = change(Json.Read(before, RecordContext.Default.EncryptionKeyRecord));
            if (await TryReplaceAsync(before, key, cancellation))
            {
                return Describe(key);
            }
        }
    }

    // False if the entry is not what it was; empty for none.
    private async ValueTask<bool> TryReplaceAsync(
        byte[] before,
        EncryptionKeyRecord key,
        CancellationToken cancellation
    )
    {
        byte[] name = Encoding.UTF8.GetBytes(key.Id);
        byte[] value = Json.Write(key, RecordContext.Default.EncryptionKeyRecord);
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: name, value: before)
            .Add(OperationCode.SetOmap, key: name, value: value);
        PoolResult result = await _pool.ExecuteAsync(Container, operation, cancellation);
        if (result.Code == ResultCode.GuardFailed)
        {
            // Perhaps by an earlier sending of the same operation.
            return (await _pool.GetOmapAsync(Container, name, cancellation)).AsSpan().SequenceEqual(value);
        }

        result.ThrowUnlessOk(Container);
        _remembered.TryRemove(key.Id, out _);
        return true;
    }

    private static string NewSecret() => Convert.ToBase64String(RandomNumberGenerator.GetBytes(SecretBytes));

    private static ServiceKey Describe(EncryptionKeyRecord key) =>
        new(
            key.Id,
            DateTimeOffset.FromUnixTimeMilliseconds(key.CreatedUnixMilliseconds),
            !key.IsDisabled,
            key.Secrets.Length
        );
}
