using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Asks every OSD that may have anything of an object for the same rows, and waits for all answers. Unlike a
/// gather it is thorough and not quick, because what it does not find may be given up.</summary>
/// <param name="host">For messages and time.</param>
/// <param name="state">The group's.</param>
/// <param name="faults">Knows which copies a scrub has found wrong.</param>
/// <param name="server">Answers for this OSD.</param>
internal sealed class RowCollector(IGroupMessages host, GroupState state, ObjectFaults faults, SalvageServer server)
{
    private static readonly TimeSpan s_askAgain = TimeSpan.FromSeconds(5);

    private readonly SortedDictionary<int, Request> _requests = [];
    private readonly Queue<Request> _answered = new();
    private int _lastNumber;
    private bool _isDelivering;

    private sealed record Request(
        int Number,
        ObjectId Object,
        PgVersion Version,
        RowRange Rows,
        Action<List<HeldRows>?> Done
    )
    {
        public List<OsdId> Awaited { get; } = [];

        public List<HeldRows> Answers { get; } = [];

        public TimeSpan BeganAt { get; init; }

        public TimeSpan AskedAt { get; set; }
    }

    /// <summary>Everybody who can be asked for an object, but for those whose bytes a scrub has found wrong.</summary>
    public List<OsdId> SourcesOf(ObjectId id) =>
        [
            .. state
                .Peers.Values.Where(state.MayHoldObjects)
                .Select(peer => peer.Osd)
                .Prepend(state.Self)
                .Where(osd => !faults.IsBlamed(osd, id)),
        ];

    /// <summary>Asks for rows, or for the object's description if the range is empty.</summary>
    /// <param name="id">The object.</param>
    /// <param name="version">The version that is wanted.</param>
    /// <param name="rows">At most <see cref="HeldRows.MostRows"/>.</param>
    /// <param name="sources">Whom to ask.</param>
    /// <param name="done">Gets the answers for the time of its call, or null if the interval is over. An OSD that has
    /// gone meanwhile is not among them.</param>
    public void Collect(
        ObjectId id,
        PgVersion version,
        RowRange rows,
        IEnumerable<OsdId> sources,
        Action<List<HeldRows>?> done
    )
    {
        _lastNumber = (_lastNumber % int.MaxValue) + 1;
        var request = new Request(_lastNumber, id, version, rows, done) { BeganAt = host.Now };
        request.Awaited.AddRange(sources);
        _requests.Add(request.Number, request);
        AskOthers(request);
        if (request.Awaited.Contains(state.Self))
        {
            server.Read(id, rows, held => Take(request, held));
        }
    }

    /// <summary>Takes a <see cref="OsdMessageType.SalvageReply"/>.</summary>
    public void HandleReply(OsdId from, ref WireReader reader, BufferSegment data)
    {
        if (_requests.TryGetValue(reader.ReadInt32(), out Request? request))
        {
            Take(request, HeldRows.Decode(from, ref reader, data, request.Rows, state.Layout));
        }
    }

    /// <summary>Repeats requests, and stops waiting for OSDs that are gone.</summary>
    public void Tick()
    {
        foreach (Request request in _requests.Count == 0 ? [] : _requests.Values.ToArray())
        {
            request.Awaited.RemoveAll(osd => state.WillNotAnswer(osd, host.Now - request.BeganAt));
            if (host.Now - request.AskedAt >= s_askAgain)
            {
                AskOthers(request);
            }

            DeliverIfAnswered(request);
        }
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        foreach (Request request in _requests.Values.ToArray())
        {
            _requests.Remove(request.Number);
            request.Awaited.Clear();
            End(request, null);
        }
    }

    private static void End(Request request, List<HeldRows>? answers)
    {
        request.Done(answers);
        request.Answers.ForEach(static held => held.Data.Buffer?.Release());
    }

    private void AskOthers(Request request)
    {
        request.AskedAt = host.Now;
        foreach (OsdId osd in request.Awaited.Where(osd => osd != state.Self))
        {
            WireWriter body = state.Begin();
            request.Object.Encode(body);
            body.WriteVersion(request.Version);
            body.WriteInt32(request.Number);
            body.WriteInt32(request.Rows.First);
            body.WriteByte((byte)request.Rows.Count);
            host.Send(osd, OsdMessageType.SalvageRead, body);
        }
    }

    private void Take(Request request, HeldRows held)
    {
        if (request.Awaited.Remove(held.Osd))
        {
            held.Data.Buffer?.Retain();
            request.Answers.Add(held);
            DeliverIfAnswered(request);
        }
    }

    // An answer leads to the next request, which this disk may answer at once. The queue keeps the stack flat.
    private void DeliverIfAnswered(Request request)
    {
        if (request.Awaited.Count > 0 || !_requests.Remove(request.Number))
        {
            return;
        }

        _answered.Enqueue(request);
        while (!_isDelivering && _answered.TryDequeue(out Request? next))
        {
            _isDelivering = true;
            next.Answers.Sort(static (one, other) => one.Osd.CompareTo(other.Osd));
            End(next, next.Answers);
            _isDelivering = false;
        }
    }
}
