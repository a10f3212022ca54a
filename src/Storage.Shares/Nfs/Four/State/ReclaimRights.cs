using Storage.Files;

namespace Storage.Nfs;

/// <summary>
/// Keeps the stored records of the clients that may reclaim state from the share's next server. A client is recorded
/// before it gets state, and its record is removed before that state goes to another client. Otherwise it could come
/// back after a failover, and reclaim a lock that somebody else has held in between (RFC 8881, section 8.4.3).
/// </summary>
internal sealed class ReclaimRights(ClientRecords records, List<(byte[] Name, ClientMarks Marks)> stored)
{
    private readonly Dictionary<string, ClientMarks> _durable = stored.ToDictionary(
        one => Convert.ToHexString(one.Name),
        one => one.Marks
    );
    private Task _last = Task.CompletedTask;

    public IReadOnlyDictionary<string, ClientMarks> Recorded => _durable;

    /// <summary>Makes sure that a client's record has some marks.</summary>
    public ValueTask<FileError> GrantAsync(string name, ClientMarks marks) =>
        _last.IsCompleted && _durable.GetValueOrDefault(name).HasFlag(marks)
            ? new(FileError.None)
            : new(ChangeAsync(name, marks));

    /// <summary>Makes sure that a client has no record.</summary>
    public Task<FileError> RevokeAsync(string name) => ChangeAsync(name, ClientMarks.None);

    // One at a time, so that a client which comes back is recorded after its old record was removed.
    private Task<FileError> ChangeAsync(string name, ClientMarks marks)
    {
        Task<FileError> change = RunAsync(_last);
        _last = change;
        return change;

        async Task<FileError> RunAsync(Task before)
        {
            await Task.WhenAny(before);
            FileError error = await records.MarkAsync(Convert.FromHexString(name), marks);
            if (error == FileError.None && marks == ClientMarks.None)
            {
                _durable.Remove(name);
            }
            else if (error == FileError.None)
            {
                _durable[name] = _durable.GetValueOrDefault(name) | marks;
            }

            return error;
        }
    }
}
