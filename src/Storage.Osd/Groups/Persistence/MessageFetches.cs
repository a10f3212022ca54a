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
internal sealed class MessageFetches(IGroupEnvironment host, GroupState state, ReplicaWrites replicaWrites)
{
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
                store.Fetcher.FetchWhole(collection, ObjectId.Decode(ref reader), DataUse.Change, wait);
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
            default:
                break;
        }
    }
}
