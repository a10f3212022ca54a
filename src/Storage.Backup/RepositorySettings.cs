using System.Numerics;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using Storage.Coding;
using Storage.Luks;
using Storage.Wire;

namespace Storage.Backup;

/// <summary>What all backups of a repository have in common: the object <c>config</c>, in JSON.</summary>
public sealed record RepositorySettings
{
    /// <summary>The name of the object that holds the settings.</summary>
    public const string Key = "config";

    private const int FormatVersion = 1;
    private const int LargestChunk = 16 << 20;
    private const int SmallestChunk = 64 << 10;
    private const int MostMemoryKiB = 4 << 20;
    private const int MostPasses = 100;
    private const int MostLanes = 64;

    /// <summary>Version of the whole repository's format.</summary>
    public int Format { get; init; }

    /// <summary>Bytes of a volume in a chunk: a power of two.</summary>
    public int ChunkSize { get; init; }

    /// <summary>The repository's key, if it is not encrypted: it only finds damage then.</summary>
    public byte[]? PlainKey { get; init; }

    /// <summary>The repository's key, encrypted with what <see cref="Argon2id"/> makes of the passphrase.</summary>
    public byte[]? SealedKey { get; init; }

    /// <summary>The price of a guess at the passphrase.</summary>
    public PassphraseCost? Argon2id { get; init; }

    /// <summary>Settings of a new repository.</summary>
    /// <param name="passphrase">Encrypts it; null for none.</param>
    /// <param name="memoryKiB">The memory that each guess at the passphrase takes.</param>
    internal static RepositorySettings Create(byte[]? passphrase, int memoryKiB = 256 << 10)
    {
        byte[] key = RandomNumberGenerator.GetBytes(Vault.KeyLength);
        var settings = new RepositorySettings { Format = FormatVersion, ChunkSize = 1 << 20 };
        if (passphrase is null)
        {
            return settings with { PlainKey = key };
        }

        var cost = new PassphraseCost(RandomNumberGenerator.GetBytes(16), memoryKiB, 3, 4);
        return settings with { Argon2id = cost, SealedKey = Vault.Seal(cost.Derive(passphrase), Key, key) };
    }

    internal byte[] Encode() => JsonSerializer.SerializeToUtf8Bytes(this, BackupJson.Default.RepositorySettings);

    /// <exception cref="MalformedDataException">They make no sense, or are of a later format.</exception>
    internal static RepositorySettings Decode(ReadOnlySpan<byte> json)
    {
        RepositorySettings settings = BackupJson.Read(json, BackupJson.Default.RepositorySettings, Key);
        if (settings.Format != FormatVersion)
        {
            throw new MalformedDataException(
                $"the bucket's backups have format {settings.Format}; this build knows {FormatVersion}"
            );
        }

        bool isSound =
            settings.ChunkSize is >= SmallestChunk and <= LargestChunk
            && BitOperations.IsPow2(settings.ChunkSize)
            && settings switch
            {
                { PlainKey.Length: Vault.KeyLength, SealedKey: null, Argon2id: null } => true,
                { PlainKey: null, SealedKey: not null, Argon2id: { Salt: not null } cost } => cost.Lanes
                    is > 0
                        and <= MostLanes
                    && cost.Passes is > 0 and <= MostPasses
                    && cost.MemoryKib >= 8 * cost.Lanes
                    && cost.MemoryKib <= MostMemoryKiB,
                _ => false,
            };
        return isSound
            ? settings
            : throw new MalformedDataException("the settings of the bucket's backups make no sense");
    }

    /// <summary>Finds the repository's key.</summary>
    /// <param name="passphrase">The passphrase; null if it is said to have none.</param>
    /// <exception cref="BackupException">The passphrase is wrong, or missing, or there should be none.</exception>
    internal byte[] Unlock(byte[]? passphrase)
    {
        if (PlainKey is not null)
        {
            // Else whoever can write to the bucket could have later backups made without encryption.
            return passphrase is null
                ? PlainKey
                : throw new BackupException("the backups in this bucket are not encrypted, but a passphrase was given");
        }

        if (passphrase is null)
        {
            throw new BackupException(
                "the backups in this bucket are encrypted: name the passphrase's file (--key-file)"
            );
        }

        return PassphraseForms.Try(passphrase, TryOpen)
            ?? throw new BackupException(
                "that is not the passphrase of the backups in this bucket" + PassphraseForms.Tried
            );
    }

    private byte[]? TryOpen(byte[] passphrase)
    {
        try
        {
            return Vault.Open(Argon2id!.Derive(passphrase), Key, SealedKey, out _);
        }
        catch (MalformedDataException)
        {
            return null;
        }
    }
}

/// <summary>Parameters of Argon2id (RFC 9106).</summary>
public sealed record PassphraseCost(byte[] Salt, int MemoryKib, int Passes, int Lanes)
{
    /// <summary>Makes a key of a passphrase; takes a second or so.</summary>
    internal byte[] Derive(byte[] passphrase)
    {
        var key = new byte[Vault.KeyLength];
        new Argon2(Argon2Kind.Hybrid, Passes, MemoryKib, Lanes).Derive(passphrase, Salt, key);
        return key;
    }
}

/// <summary>The JSON of a repository.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull
)]
[JsonSerializable(typeof(RepositorySettings))]
[JsonSerializable(typeof(VolumeBackup))]
[JsonSerializable(typeof(SessionMark))]
[JsonSerializable(typeof(GarbageList))]
[JsonSerializable(typeof(DateTimeOffset))]
internal sealed partial class BackupJson : JsonSerializerContext
{
    public static T Read<T>(
        ReadOnlySpan<byte> json,
        System.Text.Json.Serialization.Metadata.JsonTypeInfo<T> type,
        string name
    )
        where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(json, type)
                ?? throw new MalformedDataException($"{name} in the backup's bucket is empty");
        }
        catch (JsonException e)
        {
            throw new MalformedDataException($"{name} in the backup's bucket is damaged: {e.Message}");
        }
    }
}
