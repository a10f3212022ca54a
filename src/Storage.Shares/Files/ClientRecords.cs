namespace Storage.Files;

/// <summary>What a client may have to reclaim after a failover. The numbers are stored.</summary>
[Flags]
public enum ClientMarks : byte
{
    /// <summary>Nothing; it has no record.</summary>
    None = 0,

    /// <summary>Open files.</summary>
    Opens = 1,

    /// <summary>Locks on ranges of files.</summary>
    Locks = 2,

    /// <summary>Opens that deny others the reading or writing of a file.</summary>
    Denials = 4,
}

/// <summary>A client that may reclaim state from the share's next server.</summary>
/// <param name="Name">What its server calls it.</param>
/// <param name="Marks">What it may reclaim.</param>
/// <param name="Note">What its server wants the next one to know about it.</param>
public sealed record ClientRecord(byte[] Name, ClientMarks Marks, byte[] Note);

/// <summary>The clients that may reclaim their opens and locks from the share's next server.</summary>
public sealed class ClientRecords
{
    /// <summary>The most records that are read.</summary>
    public const int Most = 10_000;

    private readonly MetadataStore _store;

    internal ClientRecords(MetadataStore store) => _store = store;

    /// <summary>Lists the records.</summary>
    /// <exception cref="ShareDamagedException">They cannot be read.</exception>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public async ValueTask<List<ClientRecord>> ListAsync()
    {
        var clients = new List<ClientRecord>();
        await foreach ((byte[] key, byte[]? value) in _store.ScanAsync(TreeKeys.Of(TreeKeys.Share, KeyKind.Client)))
        {
            clients.Add(
                value is [not 0 and var marks, .. var note] && clients.Count < Most
                    ? new(TreeKeys.SuffixOf(key).ToArray(), (ClientMarks)marks, note)
                    : throw TreeKeys.Malformed(key)
            );
        }

        return clients;
    }

    /// <summary>Adds marks to a client's record, and returns when that is durable. It works in a full share
    /// too.</summary>
    /// <param name="name">At most 64 bytes.</param>
    /// <param name="marks">The marks; none to remove the record.</param>
    /// <param name="note">Takes the place of the record's note; at most 64 bytes.</param>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public async ValueTask<FileError> MarkAsync(byte[] name, ClientMarks marks, ReadOnlyMemory<byte> note = default)
    {
        byte[] key = TreeKeys.Of(TreeKeys.Share, KeyKind.Client, name);
        FileResult<bool> result = await _store.RunAsync<bool>(transaction =>
        {
            var old = (ClientMarks)(
                transaction.TryGet(key, out ReadOnlySpan<byte> value) && value is [var one, ..] ? one : 0
            );
            if (marks == ClientMarks.None)
            {
                transaction.Delete(key);
            }
            else
            {
                transaction.Put(key, [(byte)(old | marks), .. note.Span]);
            }

            return true;
        });
        return result.Error;
    }
}
