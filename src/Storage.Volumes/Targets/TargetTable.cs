using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// The targets of one pool's volumes. They are the omap of an object that only operators and gateways can read or write
/// (<see cref="OperatorObjects"/>), so a tenant can neither forge a record nor read a secret.
/// <code>
/// target/ID          the TargetRecord; ID is the TargetId
/// host/NAME ID       one for each host that discovery tells of the target
/// change             a random number, drawn anew with each change
/// </code>
/// </summary>
/// <param name="store">Gives the client, whose map has <see cref="FormatLevel.BlockTargets"/>.</param>
/// <param name="pool">The pool's id.</param>
public sealed class TargetTable(VolumeStore store, long pool)
{
    private const string Records = "target/";
    private const string Change = "change";

    private readonly RecordObject _object = new(
        store.Client,
        pool,
        OperatorObjects.NameIn(store.Client.Map!, OperatorObjects.BlockTargets)
    );

    /// <summary>The pool's id.</summary>
    public long Pool => pool;

    /// <summary>Reads a number that is another after each change; 0 if the pool never had a target.</summary>
    public async ValueTask<ulong> ReadChangeAsync(CancellationToken cancellation) =>
        HeaderNumber.Decode(await _object.ReadAsync(Change, cancellation));

    /// <summary>Reads a record; null if there is none.</summary>
    public async ValueTask<TargetRecord?> ReadAsync(TargetId id, CancellationToken cancellation) =>
        await _object.ReadAsync(Records + id, cancellation) is { } packed ? TargetRecord.Decode(id, packed) : null;

    /// <summary>Reads which of some records are still as they were, with one operation for many.</summary>
    public async ValueTask<HashSet<TargetId>> FindUnchangedAsync(
        IReadOnlyDictionary<TargetId, TargetRecord> known,
        CancellationToken cancellation
    )
    {
        var unchanged = new HashSet<TargetId>();
        foreach (
            (string key, byte[] now) in await _object.ReadAsync(known.Keys.Select(id => Records + id), cancellation)
        )
        {
            TargetId id = IdOf(key, Records);
            if (known[id].Encode().AsSpan().SequenceEqual(now))
            {
                unchanged.Add(id);
            }
        }

        return unchanged;
    }

    /// <summary>Lists records in the order of their ids as text. Fewer than wanted come only at the end.</summary>
    public async ValueTask<List<(TargetId Id, TargetRecord Record)>> ListAsync(
        string after,
        int most,
        CancellationToken cancellation
    ) =>
        [
            .. (await _object.ListAsync(Records, cancellation, most, Records + after))
                .Select(entry => (Id: IdOf(entry.Key, Records), entry.Value))
                .Select(entry => (entry.Id, TargetRecord.Decode(entry.Id, entry.Value))),
        ];

    /// <summary>Lists the targets that a host may discover.</summary>
    /// <param name="host">A valid name. It shows the protocol too, and has no space.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask<List<TargetId>> ListOfHostAsync(string host, CancellationToken cancellation) =>
        [.. (await _object.ListAsync(KeysOf(host), cancellation)).Select(entry => IdOf(entry.Key, KeysOf(host)))];

    /// <summary>Replaces a record together with its hosts' entries; null stands for no record.</summary>
    /// <returns>False if the record is not <paramref name="before"/> any more.</returns>
    internal ValueTask<bool> TryReplaceAsync(
        TargetId id,
        TargetRecord? before,
        TargetRecord? after,
        CancellationToken cancellation
    )
    {
        RecordChanges changes = new RecordChanges()
            .Expect(Records + id, before?.Encode())
            .Set(Change, HeaderNumber.Encode(store.NewNumber()));
        foreach (string host in Discovering(before).Except(Discovering(after)))
        {
            changes.Remove(KeysOf(host) + id);
        }

        foreach (string host in Discovering(after).Except(Discovering(before)))
        {
            changes.Set(KeysOf(host) + id, [1]);
        }

        return _object.TryChangeAsync(
            after is null ? changes.Remove(Records + id) : changes.Set(Records + id, after.Encode()),
            cancellation
        );
    }

    // Anybody can name any host. If a tenant's targets were listed, it could fill the discovery of another's host, and
    // have its own disks attached there.
    private static IEnumerable<string> Discovering(TargetRecord? record) =>
        record?.Hosts.Where(host => host.AddedBy is null).Select(host => host.Name) ?? [];

    private static string KeysOf(string host) => $"host/{host} ";

    private static TargetId IdOf(string key, string prefix) =>
        TargetId.Parse(key[prefix.Length..]) ?? throw new MalformedDataException($"'{key}' is not the key of a target");
}
