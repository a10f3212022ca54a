using Storage.Block;
using Storage.Volumes;

namespace Storage.Mirror;

/// <summary>Brings a secondary to the peer's newest moment. The changes go into the copies, which nobody else can open;
/// one write of the record makes the moment count, for all volumes at once.</summary>
/// <param name="turn">Of a mirror that <see cref="MirrorRecord.IsBehind"/> its peer.</param>
/// <param name="link">To that peer.</param>
/// <param name="pace">Hears of bytes on the link; may wait, and says whether to go on.</param>
internal sealed class MirrorReceiver(MirrorTurn turn, IPeerLink link, Func<int, Task<bool>> pace)
{
    private const int WritesUnderWay = 32;

    private readonly long _began = turn.Site.Time.GetTimestamp();
    private long _bytes;
    private long _sentBytes;

    private TransferCost Cost => new(_bytes, _sentBytes, turn.Site.Time.GetElapsedTime(_began).TotalSeconds);

    /// <summary>Goes on where the last one stopped, if the peer still has that moment.</summary>
    public async Task RunAsync(MirrorRecord peer)
    {
        if (peer.Find(turn.Record.Transfer?.Target.Name) is null)
        {
            await turn.RestoreAsync();
            await turn.DismissAsync(peer.Newest);
            await turn.SaveAsync(
                turn.Record with
                {
                    IsMixed = true,
                    Transfer = new Transfer(peer.Newest!),
                    Plan = peer.Plan with { Peer = turn.Record.Plan.Peer },
                }
            );
        }

        Moment target = turn.Record.Transfer!.Target;
        while (turn.Record.Transfer.Part < target.Parts.Length)
        {
            if (!await FillAsync(turn.Record.Transfer))
            {
                return;
            }
        }

        await turn.WithEachMemberAsync(async copy =>
        {
            if (copy.Snapshots.Find(target.Name) is not { State: SnapshotState.Ready })
            {
                await turn.Volumes.CreateSnapshotAsync(copy.Name with { Snapshot = target.Name }, turn.Cancellation);
            }
        });
        await (turn.Record.IsGroup ? turn.GroupAsync(target) : Task.CompletedTask);
        await turn.SaveAsync(
            turn.Record with
            {
                Moments = [target],
                Common = target.Name,
                Transfer = null,
                IsMixed = false,
                IsUntidy = true,
                Cost = _bytes > 0 ? Cost : turn.Record.Cost,
            }
        );
        await turn.TidyAsync();
    }

    // False if it was told to stop.
    private async Task<bool> FillAsync(Transfer at)
    {
        MomentPart part = at.Target.Parts[at.Part];
        string? since = turn.Record.Newest is { } before && before.Has(part.Volume) ? before.Name : null;
        await turn.ProvideAsync(part);
        Volume copy = await turn.Volumes.Mirrors.OpenCopyAsync(
            VolumeName.Parse(part.Volume),
            part.Size,
            turn.Cancellation
        );
        var writes = new VolumeWrites(copy, WritesUnderWay);
        long saved = turn.Site.Time.GetTimestamp();
        bool goesOn = true;
        try
        {
            await (since is null && at.Offset == 0 ? EmptyAsync(copy, writes) : Task.CompletedTask);
            await link.PullAsync(
                new ChangesRequest(turn.Record.Name, part.Volume, at.Target.Name, since, at.Offset),
                TakeAsync,
                turn.Cancellation
            );
        }
        finally
        {
            await SaveAsync();
        }

        return at.Offset == part.Size
            || (goesOn ? throw new EndOfStreamException($"the peer's changes of {part.Volume} end too early") : false);

        async Task<bool> TakeAsync(ReadOnlyMemory<byte> frame, int sent)
        {
            (List<ChangedRange> ranges, long to) = ChangeFrame.Decode(frame, at.Offset, part.Size);
            long bytes = await WriteAsync(ranges, writes);
            (at, _bytes, _sentBytes) = (
                at with
                {
                    Offset = to,
                    Bytes = at.Bytes + bytes,
                },
                _bytes + bytes,
                _sentBytes + sent
            );
            turn.Site.Progress?.Invoke(Math.Min(1, at.Bytes / (at.Target.Bytes + 1.0)));
            await (IsSaveDue(turn.Site.Time.GetElapsedTime(saved)) ? SaveAsync() : Task.CompletedTask);
            return goesOn = await pace(sent);
        }

        async Task SaveAsync()
        {
            await writes.EndAsync();
            writes.ThrowIfFailed();
            Transfer reached = at.Offset < part.Size ? at : at with { Part = at.Part + 1, Offset = 0 };
            if (turn.Record.Transfer is not { } known || (known.Part, known.Offset) != (reached.Part, reached.Offset))
            {
                await turn.SaveAsync(
                    turn.Record with
                    {
                        Transfer = reached,
                        Cost = _bytes > 0 ? Cost : turn.Record.Cost,
                    }
                );
            }

            saved = turn.Site.Time.GetTimestamp();
        }
    }

    // The transfer rests while its position is saved, so on slow disks that happens less often.
    private bool IsSaveDue(TimeSpan sinceLast) =>
        sinceLast > turn.Site.Times.Renewal && sinceLast > 10 * turn.LastSaveTook;

    private static async Task<long> WriteAsync(List<ChangedRange> ranges, VolumeWrites writes)
    {
        foreach ((long offset, ReadOnlyMemory<byte> data, int zeroes) in ranges)
        {
            await VolumePieces.AddCopyAsync(writes, offset, data);
            await (zeroes > 0 ? writes.ZeroAsync(offset + data.Length, zeroes) : default);
        }

        return ranges.Sum(range => (long)range.Data.Length + range.Zeroes);
    }

    // A whole volume is told without its holes.
    private async Task EmptyAsync(Volume copy, VolumeWrites writes)
    {
        await foreach (List<VolumeExtent> some in VolumePieces.ListAsync(copy, null, 0, copy.Size, turn.Cancellation))
        {
            foreach (VolumeExtent extent in some.Where(extent => extent.IsAllocated))
            {
                await writes.ZeroAsync(extent.Offset, extent.Length);
            }
        }

        await writes.EndAsync();
    }
}
