using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Fetches the metadata that a message of another OSD will make a group read. It changes nothing.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="replicaWrites">Knows what a replica's write needs.</param>
/// <param name="receiver">Knows what a piece of an object needs.</param>
internal sealed class MessageFetches(
    IGroupEnvironment host,
    GroupState state,
    ReplicaWrites replicaWrites,
    ObjectReceiver receiver
)
{
    // Fetches in one round. All rounds together cover the longest log.
    private const int MostForPeering = 2048;

    /// <summary>Starts the fetches for a message.</summary>
    /// <exception cref="MalformedDataException">The message cannot be read.</exception>
    public void Fetch(MessageType type, WireReader reader, BufferSegment data, FetchWait wait)
    {
        IObjectStore store = host.Store;
        CollectionId collection = state.Collection;
        switch (type)
        {
            case OsdMessageType.ReplicaWrite:
                replicaWrites.Fetch(ref reader, data, wait);
                break;
            case OsdMessageType.Push:
                receiver.Fetch(ref reader, data, wait);
                break;
            case OsdMessageType.ShardRead:
                (ObjectId id, RowRange rows) = ShardServer.ReadSubject(ref reader);
                store.Fetcher.FetchObject(collection, id, rows.Offset, rows.Bytes, DataUse.Read, wait);
                break;
            case OsdMessageType.SalvageRead:
                store.Fetcher.FetchWhole(collection, ObjectId.Decode(ref reader), DataUse.Read, wait);
                break;
            case OsdMessageType.Pull:
                store.Fetcher.FetchAttributes(collection, ObjectId.Decode(ref reader), wait);
                break;
            case OsdMessageType.Scan or OsdMessageType.ScanReply:
                store.FetchListedObjects(
                    collection,
                    reader.ReadCursor(),
                    host.Options.BackfillBatchObjects + 1,
                    null,
                    wait
                );
                break;
            case OsdMessageType.ScrubMapRequest:
                reader.ReadUInt64();
                reader.ReadBoolean();
                ScrubMapBuilder.FetchRange(host, state, reader.ReadCursor(), wait);
                break;
            case OsdMessageType.LogReply:
                PgInfo.Decode(ref reader);
                FetchForMerge(LogSegment.Decode(ref reader), wait);
                break;
            case OsdMessageType.Activate when !state.IsReplicaActive:
                FetchForActivation(ref reader, wait);
                break;
            default:
                break;
        }
    }

    private void FetchForActivation(ref WireReader reader, FetchWait wait)
    {
        if (reader.ReadBoolean())
        {
            return; // the copy is filled anew, and looks at no objects but those of a torn write
        }

        reader.ReadEpoch();
        reader.ReadInt64();
        reader.ReadInt64();
        reader.ReadBoolean();
        PgHistory.Decode(ref reader);
        FetchForMerge(LogSegment.Decode(ref reader), wait);
        long most = host.Store.Fetcher.Fetches + MostForPeering;
        foreach (ObjectId id in state.Missing.Keys.TakeWhile(_ => host.Store.Fetcher.Fetches < most))
        {
            host.Store.Fetcher.FetchAttributes(state.Collection, id, wait); // the answer says which version is here
        }
    }

    // A merge compares the version of each object that the new entries name, and clones or removes some.
    private void FetchForMerge(LogSegment segment, FetchWait wait)
    {
        IMetadataFetcher fetcher = host.Store.Fetcher;
        long most = fetcher.Fetches + MostForPeering;
        var seen = new HashSet<ObjectId>();
        foreach (PgLogEntry entry in segment.Entries.TakeWhile(_ => fetcher.Fetches < most))
        {
            if (entry.Kind == LogEntryKind.Elsewhere || entry.Version <= state.Info.LastUpdate)
            {
                continue;
            }

            if (entry.Kind == LogEntryKind.Delete || entry.Clones.Length > 0)
            {
                DataUse use = entry.Kind == LogEntryKind.Delete ? DataUse.Change : DataUse.Share;
                fetcher.FetchWhole(state.Collection, entry.Object, use, wait);
            }
            else if (seen.Add(entry.Object))
            {
                fetcher.FetchAttributes(state.Collection, entry.Object, wait);
            }

            foreach (CloneEffect effect in entry.Clones)
            {
                fetcher.FetchWhole(state.Collection, entry.Object.WithSnapshot(effect.Snapshot), DataUse.Change, wait);
            }
        }
    }
}
