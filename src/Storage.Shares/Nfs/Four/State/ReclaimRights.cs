using Storage.Files;

namespace Storage.Nfs;

/// <summary>
/// Keeps the stored records of the clients that may reclaim state from the share's next server. A client is recorded
/// before it gets state, and its record is removed before that state goes to another client. Otherwise it could come
/// back after a failover, and reclaim a lock that somebody else has held in between (RFC 8881, section 8.4.3).
/// </summary>
internal sealed class ReclaimRights(ClientRecords records, List<ClientRecord> stored)
{
    private readonly Dictionary<string, ReclaimRight> _durable = stored.ToDictionary(
        one => Convert.ToHexString(one.Name),
        ReclaimRight.Read
    );
    private readonly Dictionary<string, Task> _changing = [];

    public IReadOnlyDictionary<string, ReclaimRight> Recorded => _durable;

    /// <summary>Makes sure that a client's record has some marks, and describes the client as it is now.</summary>
    public ValueTask<FileError> GrantAsync(Nfs4Client client, ClientMarks marks)
    {
        var wanted = new ReclaimRight(marks, client.Verifier, client.HostHash, client.Lease);
        return !_changing.ContainsKey(client.Name) && Has(client.Name, wanted)
            ? new(FileError.None)
            : new(ChangeAsync(client.Name, wanted));
    }

    /// <summary>Makes sure that a client has no record.</summary>
    public Task<FileError> RevokeAsync(string name) => ChangeAsync(name, default);

    private bool Has(string name, ReclaimRight wanted) =>
        _durable.TryGetValue(name, out ReclaimRight known)
        && known == wanted with { Marks = known.Marks | wanted.Marks };

    // One at a time for each name, so that a client which comes back is recorded after its old record was removed.
    private async Task<FileError> ChangeAsync(string name, ReclaimRight right)
    {
        var ended = new TaskCompletionSource();
        (Task before, _changing[name]) = (_changing.GetValueOrDefault(name, Task.CompletedTask), ended.Task);
        try
        {
            await before;
            return right.Marks != ClientMarks.None && Has(name, right) ? FileError.None : await StoreAsync(name, right);
        }
        finally
        {
            if (_changing[name] == ended.Task)
            {
                _changing.Remove(name);
            }

            ended.SetResult();
        }
    }

    private async Task<FileError> StoreAsync(string name, ReclaimRight right)
    {
        FileError error = await records.MarkAsync(Convert.FromHexString(name), right.Marks, right.ToNote());
        if (error == FileError.None && right.Marks == ClientMarks.None)
        {
            _durable.Remove(name);
        }
        else if (error == FileError.None)
        {
            _durable[name] = right with { Marks = _durable.GetValueOrDefault(name).Marks | right.Marks };
        }

        return error;
    }
}
