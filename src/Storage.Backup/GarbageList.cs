using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace Storage.Backup;

/// <summary>Chunks that are about to be removed: the object <c>garbage/ID</c>, in JSON. Who begins a session after it
/// was written does not use them.</summary>
internal sealed record GarbageList
{
    public const string Folder = "garbage/";

    /// <summary>The most chunks in a list.</summary>
    public const int Most = 100_000;

    private const int LongestJson = 64 << 20;

    public required IReadOnlyList<string> Chunks { get; init; }

    /// <summary>Sessions that may have begun before the list was there: it waits for their end. Null until they are
    /// known.</summary>
    public IReadOnlyList<uint>? WaitsFor { get; init; }

    /// <summary>The list waits for no session, and holds only chunks that backups named at its last sweep.</summary>
    [JsonIgnore]
    public bool IsKept => WaitsFor is [];

    public static string NewKey() => Folder + Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(8));

    public Task WriteAsync(Repository repository, string key, CancellationToken cancellation) =>
        repository.Bucket.WriteAsync(
            key,
            repository.Vault.Seal(key, JsonSerializer.SerializeToUtf8Bytes(this, BackupJson.Default.GarbageList)),
            cancellation
        );

    /// <summary>Reads all lists.</summary>
    public static async Task<Dictionary<string, GarbageList>> ReadAllAsync(
        Repository repository,
        CancellationToken cancellation
    )
    {
        var lists = new Dictionary<string, GarbageList>(StringComparer.Ordinal);
        await foreach (string key in repository.Bucket.ListAsync(Folder, cancellation))
        {
            if (await repository.Bucket.TryReadAsync(key, cancellation) is { } bytes)
            {
                lists[key] = BackupJson.Read(
                    repository.Vault.Open(key, bytes, LongestJson),
                    BackupJson.Default.GarbageList,
                    key
                );
            }
        }

        return lists;
    }

    public IEnumerable<ChunkName> Names()
    {
        foreach (string text in Chunks)
        {
            if (ChunkName.TryParse(text, out ChunkName name))
            {
                yield return name;
            }
        }
    }
}
