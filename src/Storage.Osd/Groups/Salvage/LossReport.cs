using System.Text.Json;
using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Names the bytes of a PG that clients cannot read: those that were given up, and those of unfound
/// objects.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="index">Knows the objects with lost ranges.</param>
/// <param name="salvager">Knows which bytes of unfound objects cannot be read.</param>
internal sealed class LossReport(IGroupEnvironment host, GroupState state, LossIndex index, Salvager salvager)
{
    private const int MostBytes = 768 << 10;
    private const int MostRanges = 1024;

    /// <summary>Writes the members <c>lost</c> and <c>lost_is_cut</c>.</summary>
    public void Write(Utf8JsonWriter json)
    {
        long limit = json.BytesCommitted + json.BytesPending + MostBytes;
        bool isCut = false;
        json.WriteStartArray("lost");
        foreach ((ObjectId id, LostRanges lost, bool isGivenUp) in List().Where(one => !one.Lost.IsEmpty))
        {
            if (json.BytesCommitted + json.BytesPending > limit)
            {
                isCut = true;
                break;
            }

            isCut |= lost.Ranges.Count > MostRanges;
            json.WriteStartObject();
            json.WriteString("object", id.Name);
            json.WriteBoolean("given_up", isGivenUp);
            WriteSnapshots(json, id);
            json.WriteStartArray("ranges");
            foreach (TouchedRange range in lost.Ranges.Take(MostRanges))
            {
                json.WriteStartObject();
                json.WriteNumber("offset", range.From);
                if (range.To != long.MaxValue)
                {
                    json.WriteNumber("length", range.To - range.From);
                }

                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteEndObject();
        }

        WriteOutdated(json);
        json.WriteEndArray();
        json.WriteBoolean("lost_is_cut", isCut || state.History.Outdated.IsCut);
    }

    private void WriteOutdated(Utf8JsonWriter json)
    {
        foreach (ObjectId head in state.History.Outdated.Heads.Where(head => state.Holds(head.Hash)))
        {
            json.WriteStartObject();
            json.WriteString("object", head.Name);

            // An older object map would hide objects, so the repair of lost maps has to fill it.
            json.WriteBoolean("given_up", head.Name.StartsWith(VolumeObjects.MapPrefix, StringComparison.Ordinal));
            json.WriteBoolean("outdated", true);
            json.WriteNumber("after_snapshot", 0);
            json.WriteStartArray("ranges");
            json.WriteStartObject();
            json.WriteNumber("offset", 0);
            json.WriteEndObject();
            json.WriteEndArray();
            json.WriteEndObject();
        }
    }

    private IEnumerable<(ObjectId Id, LostRanges Lost, bool IsGivenUp)> List() =>
        index
            .Versions.Select(id => (id, LostRanges.Of(host.Store, state.Collection, id), true))
            .Concat(
                state
                    .Unfound.Order()
                    .Select(id =>
                        (
                            id,
                            salvager.Find(id) is { HasEnoughHolders: true } survey ? survey.Unreadable : LostRanges.All,
                            false
                        )
                    )
            );

    // A version shows in the snapshots after one number, and up to its own if it is a clone.
    private void WriteSnapshots(Utf8JsonWriter json, ObjectId id)
    {
        ObjectId head = id.WithSnapshot(ObjectId.NoSnapshot);
        SnapSet set = salvager.Find(head)?.Description?.Snapshots
            ?? SnapSet.ReadOrEmpty(host.Store, state.Collection, head);
        ulong after = set.Sequence;
        if (id != head)
        {
            after = (Array.Find(set.Clones, clone => clone.Id == id.Snapshot)?.Snapshots[^1] ?? id.Snapshot) - 1;
            json.WriteNumber("snapshot", id.Snapshot);
        }

        json.WriteNumber("after_snapshot", after);
    }
}
