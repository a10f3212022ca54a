using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Tells the primary what this copy can still read of an unfound object. It changes nothing.</summary>
/// <param name="host">For messages.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="reads">Reads past the caches.</param>
internal sealed class SalvageServer(IGroupMessages host, GroupState state, GroupStore store, StoreReads reads)
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    /// <summary>Takes a <see cref="OsdMessageType.SalvageRead"/>.</summary>
    public void HandleRead(OsdId from, ref WireReader reader)
    {
        (ObjectId id, _) = (ObjectId.Decode(ref reader), reader.ReadPgVersion()); // any version is of use
        (int request, int first, int count) = (reader.ReadInt32(), reader.ReadInt32(), reader.ReadByte());
        if (
            !StoredIds.IsContent(id)
            || first < 0
            || first > StoreLimits.LargestObject / BlockBytes
            || count > HeldRows.MostRows
        )
        {
            throw new MalformedDataException($"pg {state.Id}: a request for {count} rows from {first} on of {id}");
        }

        if (from == state.Primary)
        {
            Read(id, new RowRange(first, first + count), held => Answer(from, request, held));
        }
    }

    /// <summary>Reads rows, or describes the object if none are asked for.</summary>
    /// <param name="id">The object.</param>
    /// <param name="rows">At most <see cref="HeldRows.MostRows"/>.</param>
    /// <param name="done">Gets the data for the time of its call. It is not called if the interval ends first.</param>
    public void Read(ObjectId id, RowRange rows, Action<HeldRows> done)
    {
        // A copy that lacks a clone may have most of its blocks in the live object.
        ObjectId stored = store.VersionOf(id) == PgVersion.Zero ? id.WithSnapshot(ObjectId.NoSnapshot) : id;
        PgVersion version = store.VersionOf(stored);
        int shard = state.Layout is null ? 0 : BlockMap.OrNone(host.Store, state.Collection, stored).Shard;
        var nothing = new HeldRows(state.Self, PgVersion.Zero, 0, 0, default);
        if (state.HasLeftovers || version == PgVersion.Zero || (uint)shard >= (state.Layout?.Shards ?? 1))
        {
            done(nothing);
            return;
        }

        HeldRows held = nothing with { Version = stored == id ? version : PgVersion.Zero, Shard = shard };
        if (rows.IsEmpty)
        {
            done(
                held.Version != PgVersion.Zero
                    ? held with
                    {
                        Description = ObjectDescription.Of(state.Content, state.Collection, id),
                    }
                    : held
            );
            return;
        }

        Epoch interval = state.Interval;

        // Copies have the same pieces, and mend them with each other's disk blocks. Shards have not.
        Func<uint, Task<byte[]?>>? guess =
            state.Layout is not null
            && state.Map.Level >= FormatLevel.PackedBlocks
            && host.Store is ICompressingStore packed
                ? block => packed.GuessPackedAsync(state.Collection, stored, block)
                : null;
        new TolerantRead(reads, stored, rows, guess, OnRead).Start();

        void OnRead(ulong sound, ulong guessed, BufferSegment data)
        {
            if (!state.IsRemoved && interval == state.Interval)
            {
                done(
                    store.VersionOf(stored) == version
                        ? held with
                        {
                            Sound = sound,
                            Guessed = guessed,
                            Data = data,
                        }
                        : nothing
                );
            }
        }
    }

    private void Answer(OsdId to, int request, HeldRows held)
    {
        WireWriter body = state.Begin();
        body.WriteInt32(request);
        held.Encode(body);
        host.Answer(to, OsdMessageType.SalvageReply, body, held.Data.IsEmpty ? [] : [held.Data]);
    }

    // Reads all rows at once, and one by one if that fails.
    private sealed class TolerantRead(
        StoreReads reads,
        ObjectId id,
        RowRange rows,
        Func<uint, Task<byte[]?>>? guess,
        Action<ulong, ulong, BufferSegment> done
    ) : IReadOwner
    {
        private const int AllRows = -1;

        private readonly BufferSegment _data = ShardBlocks.Pad(default, rows.Bytes);
        private ulong _sound;
        private ulong _guessed;
        private int _pending = 1;

        public void Start() => reads.Start(this, AllRows, id, rows.Offset, rows.Bytes);

        public void OnRead(int index, ReadStatus status, BufferSegment data)
        {
            if (status == ReadStatus.Ok)
            {
                ShardBlocks.Copy(data, _data.Slice(Math.Max(0, index) * BlockBytes, data.Length));
                _sound |= index == AllRows ? ulong.MaxValue : 1UL << index;
                data.Buffer?.Release();
            }
            else if (index == AllRows)
            {
                _pending += rows.Count;
                for (int i = 0; i < rows.Count; i++)
                {
                    reads.Start(this, i, id, rows.Offset + (i * BlockBytes), BlockBytes);
                }
            }
            else if (status == ReadStatus.ChecksumMismatch && guess is not null)
            {
                GuessAsync(guess, index).Watch();
                return;
            }

            EndOne();
        }

        private async Task GuessAsync(Func<uint, Task<byte[]?>> ask, int index)
        {
            if (await ask((uint)(rows.First + index)) is { } content)
            {
                _data.Slice(index * BlockBytes, BlockBytes).FillAndSum(content);
                _guessed |= 1UL << index;
            }

            EndOne();
        }

        private void EndOne()
        {
            if (--_pending == 0)
            {
                done(_sound, _guessed, (_sound | _guessed) == 0 ? default : _data);
                _data.Buffer!.Release();
            }
        }
    }
}
