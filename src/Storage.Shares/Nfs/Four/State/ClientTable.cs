using Storage.Invariants;

namespace Storage.Nfs;

/// <summary>The clients of one server. A name has at most one confirmed client and one that is not confirmed yet.
/// </summary>
internal sealed class ClientTable(Random random)
{
    private const int MostClients = 2000;

    // One machine must not keep the others out.
    private const int MostOfHost = 500;

    private readonly Dictionary<ulong, Nfs4Client> _byId = [];
    private readonly Dictionary<(string Name, bool IsConfirmed), Nfs4Client> _byName = [];

    public int Count => _byId.Count;

    public IEnumerable<Nfs4Client> All => _byId.Values;

    public Nfs4Client? Find(ulong id) => _byId.GetValueOrDefault(id);

    public Nfs4Client? Find(string name, bool isConfirmed) => _byName.GetValueOrDefault((name, isConfirmed));

    /// <summary>Reads a session's id, and finds the session.</summary>
    public Nfs4Session? ReadSession(XdrReader from) => FindSession(from.ReadUInt64(), from.ReadUInt64());

    public Nfs4Session? FindSession(ulong client, ulong number) =>
        Find(client)?.Sessions.Find(session => session.Number == number);

    /// <summary>Adds a client that is not confirmed, in place of an earlier such one; null if there are too many.
    /// </summary>
    public Nfs4Client? TryAdd(string name, ulong verifier, uint user, string host)
    {
        if (Find(name, isConfirmed: false) is { } earlier)
        {
            Remove(earlier);
        }

        if (Count >= MostClients || All.Count(other => other.Host == host) >= MostOfHost)
        {
            return null;
        }

        // Ids are drawn, so that those of an earlier server are unknown here, and no client can guess another's.
        var client = new Nfs4Client(DrawNumber(), name, verifier, user, host);
        _byId.Add(client.Id, client);
        _byName.Add((name, false), client);
        return client;
    }

    /// <summary>Confirms a client. An earlier life of it must have been removed.</summary>
    public void Confirm(Nfs4Client client)
    {
        Invariant.Holds(Find(client.Name, isConfirmed: false) == client);
        Invariant.Holds(Find(client.Name, isConfirmed: true) is null);
        _byName.Remove((client.Name, false));
        client.IsConfirmed = true;
        _byName.Add((client.Name, true), client);
    }

    /// <summary>Ends a client's sessions. Its opens and locks stay until the caller frees them.</summary>
    public void Remove(Nfs4Client client)
    {
        client.IsGone = true;
        _byId.Remove(client.Id);
        _byName.Remove((client.Name, client.IsConfirmed));
    }

    public ulong DrawNumber() => (ulong)random.NextInt64(1, long.MaxValue);
}
