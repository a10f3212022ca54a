using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// A clone gets all data of its own. Its guests may go on meanwhile: what the parent has is filled in where the clone
/// has nothing, which changes nothing for who reads. The clone's own snapshots cannot be filled in: for their sake the
/// clone gets a copy of its parent, as a volume without a name, and shares it with them.
/// </summary>
public sealed class CloneFlattener(VolumeStore store)
{
    private const int CopiesUnderWay = 8;

    /// <summary>Makes a clone independent of its parent: what it has not written to is copied. It may be in use. May be
    /// called again after it was interrupted.</summary>
    /// <param name="name">The clone.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Stops; the clone is as before, but for what it has copied.</param>
    /// <returns>The volume, which needs no other.</returns>
    /// <exception cref="VolumeException">No such volume.</exception>
    public async ValueTask<VolumeInfo> FlattenAsync(
        VolumeName name,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        VolumeGuards.RefuseSnapshot(name);
        return await FlattenAsync((await store.OpenAsync(name, null, cancellation)).Info, progress, cancellation);
    }

    /// <summary>The same for a volume that was found. It follows the id, because no lock keeps the name from going to
    /// another clone of the same parent meanwhile.</summary>
    public async ValueTask<VolumeInfo> FlattenAsync(
        VolumeInfo clone,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        await store.Tenant.RefuseUnlessAllIsOwnAsync(clone, withSnapshots: false, cancellation);
        while (true)
        {
            var volume = new Volume(store.Client, clone, null, store);
            await store.RefreshAsync(volume, cancellation);
            store.Guards.RefuseUnlessWhole(volume.Info);
            VolumeInfo before = volume.Info;
            await store.Openers.WaitForCommandAsync(
                new VolumeLockSteps(store.Client, before),
                clone.Name,
                cancellation
            );
            if (before.FormerParent is not null)
            {
                await LeaveFormerParentAsync(volume, cancellation);
                continue;
            }

            if (IsFlat(before))
            {
                return before;
            }

            VolumeParent? next = null;
            var mark = new FlatteningMark(store, before);
            if (HasPast(before))
            {
                // Half a copy of the parent takes room, and serves nobody.
                next = await mark.KeepDuringAsync(
                    () => CopyParentAsync(before, progress, cancellation),
                    canBeGivenUp: false,
                    cancellation
                );
            }
            else if (
                !await mark.KeepDuringAsync(
                    () => TryFillAsync(volume, progress, cancellation),
                    canBeGivenUp: true,
                    cancellation
                )
            )
            {
                continue;
            }

            // Somebody may have taken a snapshot meanwhile, and gone back to it: then some of what was filled in is
            // gone again.
            VolumeInfo now = await store.Headers.RereadAsync(clone, cancellation);
            store.Guards.RefuseUnlessWhole(now);
            if (
                now.Parent is { } same
                && (same with { Overlap = 0 }) == (before.Parent! with { Overlap = 0 })
                && (next is not null || now.Snapshots.Newest == before.Snapshots.Newest)
            )
            {
                // The next turn tells the parent, or whoever repeats this.
                await store.Headers.TryReplaceHeaderAsync(
                    now,
                    now with
                    {
                        Parent = next is null ? null : next with { Overlap = same.Overlap },
                        FormerParent = same,
                        FlatteningBeat = 0,
                    },
                    cancellation,
                    unlessCommand: true
                );
            }
        }
    }

    /// <summary>Does the last step of a flattening that has stopped before it.</summary>
    internal async ValueTask FinishAsync(VolumeInfo clone, CancellationToken cancellation)
    {
        var volume = new Volume(store.Client, clone, null, store);
        await store.RefreshAsync(volume, cancellation);
        await (volume.Info.FormerParent is null ? default : LeaveFormerParentAsync(volume, cancellation));
    }

    /// <summary>Whether a flattening would find nothing to copy.</summary>
    internal static bool IsFlat(VolumeInfo clone) =>
        clone.Parent is null || (HasPast(clone) && clone.Parent.IsOwnCopy && clone.Parent.PoolId == clone.PoolId);

    private static bool HasPast(VolumeInfo clone) => clone.Snapshots.All.Any(snapshot => snapshot.ParentOverlap > 0);

    // False if the clone was shrunk or rolled back meanwhile: then the parent shows less of it, or more.
    private async ValueTask<bool> TryFillAsync(Volume clone, Action<double>? progress, CancellationToken cancellation)
    {
        VolumeParent parent = clone.Info.Parent!;
        try
        {
            await CopyAsync(new ParentImage(store, parent), clone, OperationCode.Fill, progress, cancellation);
            return true;
        }
        catch (VolumeException) when (clone.Info.Parent != parent)
        {
            return false;
        }
    }

    private async ValueTask LeaveFormerParentAsync(Volume volume, CancellationToken cancellation)
    {
        // Whoever has it open looks for the parent no longer.
        await store.Barriers.MakeAllLookAsync(volume, cancellation);
        await store.Clones.LeaveAsync(volume.Info, volume.Info.FormerParent!, cancellation);
        await store.Headers.TryReplaceHeaderAsync(volume.Info, volume.Info with { FormerParent = null }, cancellation);
    }

    // Makes the volume without a name that has what the parent has, or goes on with it.
    private async ValueTask<VolumeParent> CopyParentAsync(
        VolumeInfo clone,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        VolumeParent parent = clone.Parent!;
        ulong barrier = (await store.Directory.FindPoolAsync(clone.Name, cancellation)).SnapshotBarrier;
        long size = Math.Max(parent.Overlap, clone.Snapshots.All.Max(snapshot => snapshot.ParentOverlap));
        string id = CopyIdOf(clone, parent);
        var copy = new VolumeInfo(
            store.Directory.NameWithout(clone.PoolId, id),
            id,
            clone.PoolId,
            size,
            clone.ObjectOrder,
            clone.CreatedUnixMilliseconds,
            false
        );
        copy = await store.Maps.WithMapAsync(copy, cancellation);
        var header = new ObjectOperation()
            .AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, copy.EncodeHeader())
            .AddAttribute(OperationCode.SetAttribute, VolumeSnapshots.Attribute, copy.Snapshots.Encode());
        ResultCode result = await store.Client.TryRunAsync(clone.PoolId, copy.HeaderObject, header, cancellation);
        ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"create a copy of the parent of volume {clone.Name}");
        await CopyAsync(
            new ParentImage(store, parent with { Overlap = size }),
            new Volume(store.Client, copy, await store.Loader.MakeContextAsync(copy, barrier, cancellation), store),
            OperationCode.Write,
            progress,
            cancellation
        );
        return new VolumeParent(clone.PoolId, id, 0, parent.Overlap);
    }

    // The copy that a clone had, or that it was about to get when a flattening was interrupted; nothing if there is
    // none.
    internal async ValueTask RemoveCopyAsync(long pool, string id, CancellationToken cancellation)
    {
        if (
            await store.Headers.ReadHeaderAsync(pool, store.Directory.NameWithout(pool, id), id, cancellation) is
            { } copy
        )
        {
            await store.Objects.RemoveObjectsAsync(new Volume(store.Client, copy, null, store), null, cancellation);
            if (copy.MovedTo is null)
            {
                await store.Removal.DropAsync(copy, cancellation);
                return;
            }

            // Its old name still leads to the volume.
            await store.Maps.RemoveMapAsync(copy, cancellation);
            await store.Clones.LeaveParentsAsync(copy with { IsRemoving = true }, cancellation);
            await store.Headers.TryReplaceHeaderAsync(
                copy,
                copy with
                {
                    Size = copy.DataOffset,
                    Parent = null,
                    FormerParent = null,
                },
                cancellation
            );
        }
    }

    // Follows from the clone and its parent: who is interrupted need not have written it down.
    internal string CopyIdOf(VolumeInfo clone, VolumeParent parent)
    {
        if (store.Tags.CopyIdOf(clone) is { } tagged)
        {
            return tagged;
        }

        string text = string.Create(
            CultureInfo.InvariantCulture,
            $"{clone.Id}/{parent.PoolId}/{parent.VolumeId}/{parent.SnapshotId}"
        );
        return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)).AsSpan(0, 8));
    }

    private async ValueTask CopyAsync(
        ParentImage from,
        Volume to,
        OperationCode code,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        using var giveUp = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var underWay = new Queue<Task>();
        try
        {
            for (long at = 0; at < from.Size; at += VolumePieces.LookedAtOnce)
            {
                var extents = new List<VolumeExtent>();
                ResultCode result = await from.ListExtentsAsync(
                    at,
                    Math.Min(VolumePieces.LookedAtOnce, from.Size - at),
                    extents,
                    cancellation
                );
                ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"read the parent of volume {to.Info.Name}");
                foreach (
                    IGrouping<long, VolumeExtent> one in Split(extents, to.Info)
                        .GroupBy(extent => extent.Offset >> to.Info.ObjectOrder)
                )
                {
                    if (underWay.Count == CopiesUnderWay)
                    {
                        await underWay.Dequeue();
                    }

                    underWay.Enqueue(CopyObjectAsync(from, to, one.Key, [.. one], code, giveUp.Token));
                    progress?.Invoke((double)(one.Key << to.Info.ObjectOrder) / from.Size);
                }
            }

            while (underWay.TryDequeue(out Task? last))
            {
                await last;
            }
        }
        finally
        {
            giveUp.Cancel();
            await Task.WhenAll(underWay)
                .ConfigureAwait(
                    ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
                );
        }
    }

    // What holds data, cut where objects end.
    private static IEnumerable<VolumeExtent> Split(List<VolumeExtent> extents, VolumeInfo volume)
    {
        foreach (VolumeExtent extent in extents.Where(extent => extent.IsAllocated))
        {
            long end = extent.Offset + extent.Length;
            for (long at = extent.Offset, next; at < end; at = next)
            {
                next = Math.Min(end, (at | (volume.ObjectSize - 1)) + 1);
                yield return new VolumeExtent(at, next - at, true);
            }
        }
    }

    private async Task CopyObjectAsync(
        ParentImage from,
        Volume to,
        long index,
        VolumeExtent[] extents,
        OperationCode code,
        CancellationToken cancellation
    )
    {
        ResultCode result = await TryCopyAsync(from, to, index, extents, code, new ObjectOperation(), cancellation);
        if (result == ResultCode.IoError && code == OperationCode.Fill)
        {
            result = await FillInheritedAsync(from, to, index, extents, cancellation);
        }

        if (result != ResultCode.Ok)
        {
            throw new ObjectOperationException(
                result,
                $"cannot copy the parent of volume {to.Info.Name} at {extents[0].Offset}: {result}. The volume can be "
                    + "used, and still needs its parent or its old pool: "
                    + (result == ResultCode.IoError ? "write the lost bytes again, remove its snapshots, and " : "")
                    + "repeat this command to go on"
            );
        }
    }

    // The parent has lost bytes, so this reads only what the clone has not written. The guard notices a rollback,
    // after which the object would own less, and the blocks that were left out would become zeroes.
    private async Task<ResultCode> FillInheritedAsync(
        ParentImage from,
        Volume to,
        long index,
        VolumeExtent[] extents,
        CancellationToken cancellation
    )
    {
        ResultCode result = ResultCode.GuardFailed;
        while (result == ResultCode.GuardFailed)
        {
            InheritedBlocks inherited = await InheritedBlocks.ReadAsync(to, extents[0].Offset, cancellation);
            if (inherited.Own is not { } own)
            {
                return ResultCode.Ok;
            }

            VolumeExtent[] needed =
            [
                .. extents.SelectMany(one => inherited.Within(one.Offset, one.Offset + one.Length)),
            ];
            var guard = new ObjectOperation().AddAttribute(OperationCode.CompareAttribute, OwnBlocks.Attribute, own);
            result = await TryCopyAsync(from, to, index, needed, OperationCode.Fill, guard, cancellation);
        }

        return result;
    }

    private async Task<ResultCode> TryCopyAsync(
        ParentImage from,
        Volume to,
        long index,
        VolumeExtent[] extents,
        OperationCode code,
        ObjectOperation operation,
        CancellationToken cancellation
    )
    {
        var read = new VolumeRead();
        try
        {
            foreach (VolumeExtent extent in extents)
            {
                ResultCode brought = await from.ReadAsync(
                    extent.Offset,
                    (int)extent.Length,
                    read,
                    DataUsage.Background,
                    cancellation
                );
                if (brought != ResultCode.Ok)
                {
                    return brought;
                }

                read.CutOnlyAt(OwnBlocks.BlockSize); // a block is filled once, so as a whole
                long at = extent.Offset & (to.Info.ObjectSize - 1);
                foreach (VolumePiece piece in read.Pieces)
                {
                    if (!piece.Data.IsEmpty)
                    {
                        operation.AddData(code, at, piece.Data);
                    }

                    at += piece.Length;
                }

                read.Clear();
            }

            if (code == OperationCode.Fill)
            {
                operation.AddAttribute(OperationCode.RemoveAttribute, OwnBlocks.Attribute); // the rest is holes
            }

            if (operation.Count > 0)
            {
                await to.MarkAsync([index], cancellation);
                return await store.Objects.ChangeDataAsync(
                    to,
                    index,
                    operation,
                    cancellation,
                    evenIfFull: false,
                    code == OperationCode.Fill ? from.Parent : null
                );
            }

            return ResultCode.Ok;
        }
        finally
        {
            read.Clear();
            operation.Clear();
        }
    }
}
