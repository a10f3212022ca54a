using Storage.Block;
using Storage.Cluster;
using Entry = Storage.Services.BackupTargetTable.Entry;

namespace Storage.Services;

/// <summary>Finds the backup targets that are open to a pool or a namespace by its name, and those whose keys and
/// passphrases are stored in a pool.</summary>
internal static class BackupTargetFinder
{
    public static async Task OfPlaceAsync(Inquiry inquiry)
    {
        if (inquiry.Map.Level < FormatLevel.OperatorObjects)
        {
            return;
        }

        await inquiry.TryAsync(inquiry.Pool, async () =>
        {
            var table = new BackupTargetTable(inquiry.Store);
            (List<Entry> targets, IReadOnlyList<string> unread) = await table.ListAsync(inquiry.Cancellation);
            foreach (string pool in unread)
            {
                // The targets that are stored in another pool lose nothing with this one.
                inquiry.AddGap(pool, $"pool {pool} does not answer", inquiry.Change.Kind != ChangeKind.RemovePool);
            }

            await inquiry.ForEachAsync(inquiry.Pool, targets, target =>
            {
                if (inquiry.Change.Kind == ChangeKind.RemovePool && target.Pool == inquiry.Pool.Id)
                {
                    AddStored(inquiry, table, target);
                }

                AddOpen(inquiry, table, target);
                return Task.CompletedTask;
            });
        });
    }

    // Without its passphrase, no backup of a target can be read.
    private static void AddStored(Inquiry inquiry, BackupTargetTable table, Entry target)
    {
        PoolInfo? next = inquiry
            .OtherPools.Where(VolumeName.MayHoldVolumes)
            .OrderBy(pool => inquiry.Gaps.Any(gap => gap.Pool == pool.Name))
            .ThenBy(pool => pool.Name != VolumeName.DefaultPool)
            .FirstOrDefault();
        inquiry.Add(
            next is null
                ? new(
                    DependentKind.BackupTarget,
                    DependentFate.Refuses,
                    $"it keeps the keys of backup target {target.Name}, and no other pool for volumes can take them "
                        + $"(create one, or run 'storage volume backup target rm {target.Name}')"
                )
                : new(
                    DependentKind.BackupTarget,
                    DependentFate.Follows,
                    $"pool {next.Name} keeps the keys of backup target {target.Name}",
                    Settle: () => table.MoveAsync(target, ValueAfter(inquiry, target), next.Id, inquiry.Cancellation)
                )
        );
    }

    private static void AddOpen(Inquiry inquiry, BackupTargetTable table, Entry target)
    {
        if (ValueAfter(inquiry, target).AsSpan().SequenceEqual(target.Value))
        {
            return;
        }

        (DependentFate fate, string predicate) = inquiry.Change.NewName is { } name
            ? (DependentFate.Follows, $"is open to pool {name} as it was to {inquiry.Pool.Name}")
            : (DependentFate.Ends, $"is no longer open to {PlaceOf(inquiry)}");
        if (inquiry.Change.Kind == ChangeKind.RemovePool)
        {
            predicate +=
                ", even if the pool is restored ('storage volume backup target add --replace' with --allow opens it "
                + "again)";
        }

        inquiry.Add(
            new(DependentKind.BackupTarget, fate, $"backup target {target.Name} {predicate}", Settle: ChangeAsync)
        );

        async Task ChangeAsync()
        {
            // A target that is still in the pool which is removed goes with that pool.
            while (
                await table.FindAsync(target.Name, inquiry.Cancellation) is { } now
                && !(inquiry.Change.Kind == ChangeKind.RemovePool && now.Pool == inquiry.Pool.Id)
                && !await table.TryReplaceAsync(now.Name, now, ValueAfter(inquiry, now), inquiry.Cancellation)
            )
            {
                // Somebody else has changed the target: read it again.
            }

            await table.RenewCopiesAsync(inquiry.Cancellation);
        }
    }

    private static BackupPlace PlaceOf(Inquiry inquiry) =>
        new(inquiry.Pool.Name, inquiry.Change.Kind == ChangeKind.RemoveNamespace ? inquiry.Change.Name : null);

    private static byte[] ValueAfter(Inquiry inquiry, Entry target)
    {
        BackupPlace leaving = PlaceOf(inquiry);
        return BackupTargetRecord
            .Decode(target.Name, target.Value)
            .WithPlaces(place =>
                !leaving.Includes(place) ? place
                : inquiry.Change.NewName is { } name ? place with { Pool = name }
                : null
            )
            .Encode();
    }
}
