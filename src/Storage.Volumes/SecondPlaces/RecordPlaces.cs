using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Copies between the two places of one record. The first place counts whenever it is vouched for; otherwise the second
/// one does, if that is. A copy reads its target, then its source, and writes only if the target is still as it was
/// read. So what it writes is never older than what is there, however many copy at once and however late they are.
/// All methods throw <see cref="ObjectOperationException"/> if the cluster refuses.
/// </summary>
/// <param name="client">A client that knows nothing of second places.</param>
/// <param name="pool">The pool's id.</param>
/// <param name="first">The record's object.</param>
/// <param name="draw">Draws 8 bytes.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class RecordPlaces(
    IObjectClient client,
    long pool,
    string first,
    Func<byte[]> draw,
    CancellationToken cancellation
)
{
    private const int BytesAtOnce = 1 << 20;
    private const int KeysAtOnce = 256;

    /// <summary>The object of the second place.</summary>
    public string Second => field ??= SecondPlace.NameFor(first);

    /// <summary>It is a header, which can be removed. The other records are tables that stay.</summary>
    public bool IsHeader { get; } = VolumeObjects.TryParseHeader(first, out _);

    /// <summary>Whether the second place can stand in for the first.</summary>
    public async ValueTask<bool> IsSecondVouchedAsync() =>
        (await RecordContent.ReadAsync(client, pool, Second, [], cancellation)).Voucher is not null;

    /// <summary>The second place's keys that have a prefix; null if they are more than so many.</summary>
    public async ValueTask<IEnumerable<string>?> ListSecondAsync(byte[] prefix, int most)
    {
        var list = new ObjectOperation().Add(OperationCode.ListOmap, length: most, value: prefix);
        using OperationResult result = await client.ExecuteAsync(pool, Second, list, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return [];
        }

        result.ThrowIfFailed($"read {Second}");
        return result.OmapOf(0) is { More: false } page
            ? page.Entries.Select(entry => Encoding.Latin1.GetString(entry.Key))
            : null;
    }

    /// <summary>Makes both places whole and equal, whichever was lost. A record without a second place gets one.
    /// </summary>
    /// <param name="withEntries">As for <see cref="SaveAsync(bool)"/>.</param>
    public async ValueTask RepairAsync(bool withEntries)
    {
        if (await SaveAsync(withEntries) is not null)
        {
            return;
        }

        if (await IsSecondVouchedAsync())
        {
            await RestoreAsync();
            return;
        }

        ObjectOperation vouch = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, SecondPlace.VouchedAttribute)
            .AddAttribute(OperationCode.SetAttribute, SecondPlace.VouchedAttribute, draw());
        if (await TryWriteAsync(first, vouch) is not null)
        {
            await SaveAsync(withEntries: true);
        }
    }

    /// <summary>Brings the second place up to the first.</summary>
    /// <param name="withEntries">Compare the omap, even if nothing says that it has changed.</param>
    /// <returns>The first place's voucher; null if it has none, and nothing was copied.</returns>
    public async ValueTask<byte[]?> SaveAsync(bool withEntries)
    {
        withEntries |= !IsHeader;
        while (true)
        {
            RecordContent target = await ReadAsync(Second, withEntries);
            RecordContent source = await ReadAsync(first, withEntries || target.Version == 0);
            if (source.Voucher is null)
            {
                await RemoveIfEmptyAsync(Second, target);
                return null;
            }

            if (
                !withEntries
                && target.Version != 0
                && (target.Voucher is null || source.Attributes.ContainsKey(RecordChange.UnsavedEntriesAttribute))
            )
            {
                withEntries = true;
                continue;
            }

            // A table has no attribute that each change draws anew. Its writers find a key that went back and forth
            // equal in both places, and do not stop this copy, so the copy has to look again after it has written.
            bool looksAgain = !IsHeader && target.KeysThatDifferFrom(source).Count > 0;
            if (await TryCopyAsync(source, Second, target, source.Voucher) && !looksAgain)
            {
                // The first place may have been lost, and restored from the second, just before this copy arrived.
                return await TryNoteSavedAsync(source)
                    ? source.Voucher
                    : (await RecordContent.ReadAsync(client, pool, first, [], cancellation)).Voucher;
            }

            withEntries |= target.Version == 0;
        }
    }

    /// <summary>Brings some keys of the second place up to the first, all in one step.</summary>
    /// <param name="keys">The keys.</param>
    /// <param name="mayReadAll">The identity may build a second place that is missing.</param>
    /// <returns>The first place's voucher; null if it has none, and nothing was copied.</returns>
    public async ValueTask<byte[]?> SaveAsync(IReadOnlyList<string> keys, bool mayReadAll)
    {
        while (true)
        {
            RecordContent target = await RecordContent.ReadAsync(client, pool, Second, keys, cancellation);
            if (target.Voucher is null && mayReadAll)
            {
                return await SaveAsync(withEntries: true);
            }

            RecordContent source = await RecordContent.ReadAsync(client, pool, first, keys, cancellation);
            List<string> changed = target.KeysThatDifferFrom(source);
            if (source.Voucher is null || target.Voucher is null || changed.Count == 0)
            {
                return source.Voucher;
            }

            ObjectOperation write = IsHeader ? new ObjectOperation().Add(OperationCode.AssertExists) : new();
            foreach (string key in changed)
            {
                byte[]? before = target.Entries.GetValueOrDefault(key);
                write.Add(OperationCode.CompareOmap, key: Encoding.Latin1.GetBytes(key), value: before);
                Put(write, key, source);
            }

            await TryWriteAsync(Second, write);
        }
    }

    /// <summary>Fills the first place from the second, unless somebody else has done so, or has removed the record.
    /// </summary>
    public async ValueTask RestoreAsync()
    {
        while (await ReadAsync(first, withEntries: true) is { Voucher: null } target)
        {
            RecordContent source = await ReadAsync(Second, withEntries: true);
            if (source.Voucher is null)
            {
                await RemoveIfEmptyAsync(first, target);
                return;
            }

            await TryCopyAsync(source, first, target, draw());
        }
    }

    private static void Put(ObjectOperation write, string key, RecordContent source) =>
        write.Add(
            source.Entries.TryGetValue(key, out byte[]? value) ? OperationCode.SetOmap : OperationCode.RemoveOmap,
            key: Encoding.Latin1.GetBytes(key),
            value: value
        );

    private static ObjectOperation At(ulong version) =>
        new ObjectOperation().Add(OperationCode.AssertVersion, (long)version);

    private ValueTask<RecordContent> ReadAsync(string name, bool withEntries) =>
        RecordContent.ReadAsync(client, pool, name, withEntries, cancellation);

    // False if the target has changed since it was read. The voucher comes with the last operation.
    private async ValueTask<bool> TryCopyAsync(RecordContent source, string name, RecordContent target, byte[] voucher)
    {
        if (IsHeader && target.Version == 0)
        {
            // A missing object looks the same before a volume's life and after it. A copy that stood still in between
            // would bring a removed header back. So it makes an empty object first, and reads its source again.
            await TryWriteAsync(
                name,
                At(0).AddAttribute(OperationCode.SetAttribute, RecordChange.UnsavedAttribute, draw())
            );
            return false;
        }

        ObjectOperation write = At(target.Version);
        foreach (string key in target.KeysThatDifferFrom(source))
        {
            if (write.Count > KeysAtOnce || write.EncodedSteps.Length > BytesAtOnce)
            {
                if (await TryWriteAsync(name, write) is not { } version)
                {
                    return false;
                }

                write = At(version);
            }

            Put(write, key, source);
        }

        foreach (string attribute in target.AttributesThatDifferFrom(source))
        {
            // OSDs let a tenant keep only what it shows to be there already.
            write.AddAttribute(
                OperationCode.CompareAttribute,
                attribute,
                target.Attributes.GetValueOrDefault(attribute)
            );
            bool isSet = source.Attributes.TryGetValue(attribute, out byte[]? value);
            write.AddAttribute(isSet ? OperationCode.SetAttribute : OperationCode.RemoveAttribute, attribute, value);
        }

        if (target.Voucher is null)
        {
            write.AddAttribute(OperationCode.SetAttribute, SecondPlace.VouchedAttribute, voucher);
        }

        return !write.IsWrite || await TryWriteAsync(name, write) is not null;
    }

    // False if the first place no longer waits for the change that was copied.
    private async ValueTask<bool> TryNoteSavedAsync(RecordContent saved) =>
        !saved.Attributes.TryGetValue(RecordChange.UnsavedAttribute, out byte[]? change)
        || await TryWriteAsync(
            first,
            new ObjectOperation()
                .AddAttribute(OperationCode.CompareAttribute, RecordChange.UnsavedAttribute, change)
                .AddAttribute(OperationCode.RemoveAttribute, RecordChange.UnsavedAttribute)
                .AddAttribute(OperationCode.RemoveAttribute, RecordChange.UnsavedEntriesAttribute)
        )
            is not null;

    // What a copy has made for a header that was removed meanwhile.
    private async ValueTask RemoveIfEmptyAsync(string name, RecordContent content)
    {
        if (content.Attributes.Keys.SequenceEqual([RecordChange.UnsavedAttribute]))
        {
            await TryWriteAsync(name, At(content.Version).Add(OperationCode.Remove));
        }
    }

    // The object's new version; null if a guard has failed.
    private async ValueTask<ulong?> TryWriteAsync(string name, ObjectOperation write)
    {
        var context = new OperationContext(EvenIfFull: true) { IsRepeatable = true };
        using OperationResult result = await client.ExecuteAsync(pool, name, write, context, cancellation);
        if (result.Result is ResultCode.GuardFailed or ResultCode.NotFound)
        {
            return null;
        }

        result.ThrowIfFailed($"write {name}");
        return result.Version.Number;
    }
}
