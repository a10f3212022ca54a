using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Answers a client's read from the other copies, for a primary whose disk cannot read what a repair has just written.
/// Each block comes from the first OSD that has the same version and can read it. Writes to the object wait meanwhile.
/// </summary>
/// <param name="host">For time.</param>
/// <param name="state">The group's, of whole copies.</param>
/// <param name="collector">Asks the OSDs.</param>
/// <param name="onReleased">Told of an object that may be written again.</param>
internal sealed class PeerReads(
    IGroupEnvironment host,
    GroupState state,
    RowCollector collector,
    Action<ObjectId> onReleased
)
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    /// <summary>Whether there is anybody who would understand the question.</summary>
    public bool ArePossible => state.Map.Level >= FormatLevel.LostRanges && state.Peers.Count > 0;

    /// <summary>Reads at least one byte, and none behind the object's end. It ends with
    /// <see cref="ReadStatus.IoError"/> if some block was not to be had, or the interval is over.</summary>
    public void Start(IReadOwner owner, int index, ObjectId id, PgVersion version, long offset, int length)
    {
        host.Reached(RarePath.ReadFromPeer);
        state.ReadOnPeers[id] = state.ReadOnPeers.GetValueOrDefault(id) + 1;
        (int first, int end) = ((int)(offset / BlockBytes), StripeLayout.BlocksOf(offset + length));
        BufferSegment blocks = ShardBlocks.Rent((end - first) * BlockBytes);
        OsdId[] sources = [.. collector.SourcesOf(id).Where(osd => osd != state.Self).OrderBy(osd => RankOf(osd, id))];
        RowRange rows = new(first, first);
        (ulong lacking, int asked) = (0, 0);
        Continue();

        void Continue()
        {
            if (lacking == 0 && rows.End < end)
            {
                rows = new RowRange(rows.End, Math.Min(end, rows.End + HeldRows.MostRows));
                (lacking, asked) = (ulong.MaxValue >> (HeldRows.MostRows - rows.Count), 0);
            }

            if (lacking != 0 && asked < sources.Length)
            {
                collector.Collect(id, version, rows, [sources[asked++]], Take);
            }
            else
            {
                End();
            }
        }

        void Take(List<HeldRows>? answers)
        {
            if (answers is null)
            {
                End();
                return;
            }

            for (int i = 0; answers is [var held] && held.Version == version && i < rows.Count; i++)
            {
                if (held.IsSound(i))
                {
                    ShardBlocks.Copy(held.BlockAt(i), blocks.Slice((rows.First + i - first) * BlockBytes, BlockBytes));
                    lacking &= ~(1UL << i);
                }
            }

            Continue();
        }

        void End()
        {
            bool isLast = --state.ReadOnPeers[id] == 0 && state.ReadOnPeers.Remove(id);
            if (lacking == 0)
            {
                owner.OnRead(index, ReadStatus.Ok, blocks.Slice((int)(offset % BlockBytes), length));
            }
            else
            {
                blocks.Buffer!.Release();
                owner.OnRead(index, ReadStatus.IoError, default);
            }

            if (isLast)
            {
                onReleased(id);
            }
        }
    }

    private int RankOf(OsdId osd, ObjectId id) =>
        (state.Peers[osd].Missing.ContainsKey(id) ? 4 : 0)
        + (state.IsActing(osd) ? 0 : 2)
        + (state.Map.IsSick(osd) ? 1 : 0);
}
