using System.Text.Json;
using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What the primary of an erasure-coded PG tells operators about its shards.</summary>
internal static class ShardReport
{
    /// <summary>Whether the PG has the k members that reads need, and not the min_size that writes need.</summary>
    public static bool IsReadOnly(GroupState state) =>
        state is { Phase: GroupPhase.Active, HasEnough: true } && state.Acting.Length < state.Pool.MinSize;

    /// <summary>The PG's data if no object had holes and no clone shared a block, in bytes.</summary>
    public static long MostStoredBytes(PgInfo info) => info.Bytes + (info.Objects * (StripeLayout.BlockBytes - 1));

    /// <summary>Lists each shard with the member that has it and the OSD that is being filled with it; nothing for a
    /// PG of copies.</summary>
    public static void Write(Utf8JsonWriter json, GroupState state)
    {
        if (state.Layout is not { } layout)
        {
            return;
        }

        json.WriteStartArray("shards");
        for (int shard = 0; shard < layout.Shards; shard++)
        {
            json.WriteStartObject();
            json.WriteNumber("shard", shard);
            json.WriteString("kind", shard < layout.DataShards ? "data" : "parity");
            WriteOsd("osd", HolderOf(state, shard, state.Acting));
            WriteOsd("backfill_to", HolderOf(state, shard, state.Up.Except(state.Acting)));
            json.WriteEndObject();
        }

        json.WriteEndArray();

        void WriteOsd(string name, OsdId osd)
        {
            if (osd.IsSome)
            {
                json.WriteNumber(name, osd.Value);
            }
            else
            {
                json.WriteNull(name);
            }
        }
    }

    /// <summary>A clause to append to what a read-only PG waits for: what brings its writes back. Empty for any other
    /// PG.</summary>
    public static string Advise(GroupState state)
    {
        if (!IsReadOnly(state))
        {
            return "";
        }

        if (state.IsBackfilling)
        {
            return $" until {string.Join(" or ", state.Up.Except(state.Acting))} is filled";
        }

        List<OsdId> absent = state.UnaskedHolders();
        return absent.Count > 0
            ? $": start {string.Join(" or ", absent)}; or mark them out (osd out), if other OSDs can take their shards"
            : ": add OSDs that can take the absent shards";
    }

    private static OsdId HolderOf(GroupState state, int shard, IEnumerable<OsdId> osds) =>
        osds.FirstOrDefault(osd => ShardOn(state, osd) == shard, OsdId.None);

    private static int ShardOn(GroupState state, OsdId osd) =>
        osd == state.Self ? state.Info.Shard
        : state.Peers.TryGetValue(osd, out PeerState? peer) && peer.HasInfo ? peer.Info.Shard
        : PgInfo.NoShard;
}
