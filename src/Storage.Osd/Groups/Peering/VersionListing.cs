using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>The versions of all objects of another OSD's copy, which the primary fetches page by page while it peers.
/// That copy's log may not reach back to what the PG has forgotten.</summary>
/// <param name="host">For messages.</param>
/// <param name="state">The group's.</param>
/// <param name="source">The OSD that is asked.</param>
internal sealed class VersionListing(IGroupMessages host, GroupState state, PeerState source)
{
    private const int BatchesInPage = 8;

    private ObjectId? _cursor;

    public PeerState Source => source;

    /// <summary>What each object should be at by the source's log. It need not have them all.</summary>
    public Dictionary<ObjectId, PgVersion> Versions { get; } = [];

    public bool IsComplete { get; private set; }

    /// <summary>Asks for the next page, or for the same one again.</summary>
    public void Ask()
    {
        WireWriter body = state.Begin();
        body.WriteCursor(_cursor);
        host.Send(source.Osd, OsdMessageType.ListVersions, body);
    }

    public void HandleReply(ref WireReader reader)
    {
        if (IsComplete || reader.ReadCursor() != _cursor)
        {
            return; // the second answer to a question that was asked again
        }

        _cursor = reader.ReadCursor();
        for (int i = reader.ReadCount(24); i > 0; i--)
        {
            Versions[ObjectId.Decode(ref reader)] = reader.ReadPgVersion();
        }

        IsComplete = _cursor is null;
        if (!IsComplete)
        {
            Ask();
        }
    }

    /// <summary>On the source: answers with one page.</summary>
    public static void Answer(IGroupMessages host, GroupState state, GroupStore store, OsdId from, ObjectId? cursor)
    {
        var stored = new List<ObjectId>();
        int most = host.Options.BackfillBatchObjects * BatchesInPage;
        ObjectId? end = host.Store.ListObjects(state.Collection, cursor, most, stored) ? stored[^1] : null;
        ObjectId[] page =
        [
            .. stored
                .Union(state.Missing.Keys.Where(id => (cursor is null || id > cursor) && (end is null || id <= end)))
                .Where(id => StoredIds.IsContent(id) && state.Holds(id.Hash) && state.Info.Covers(id)),
        ];
        PgVersion[] versions = Array.ConvertAll(page, store.LoggedVersionOf);
        WireWriter body = state.Begin();
        body.WriteCursor(cursor);
        body.WriteCursor(end);
        body.WriteInt32(page.Length);
        foreach ((ObjectId id, PgVersion version) in page.Zip(versions))
        {
            id.Encode(body);
            body.WriteVersion(version);
        }

        host.Answer(from, OsdMessageType.ListVersionsReply, body);
    }
}
