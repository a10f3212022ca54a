using Google.Protobuf;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Wire;

namespace Storage.Monitor.Audit;

/// <summary>The entries of the audit log, as part of the replicated state. When it is full, the author who takes most
/// room loses the oldest entry, so nobody can push another's entries out. Refusals count apart from changes.</summary>
/// <param name="mostBytes">The room for all entries.</param>
public sealed class AuditLog(int mostBytes = AuditLog.MostBytes)
{
    /// <summary>The usual room, which holds about 40 000 entries.</summary>
    public const int MostBytes = 6 << 20;

    /// <summary>The age at which an entry goes, even if there is room.</summary>
    public static readonly TimeSpan Kept = TimeSpan.FromDays(400);

    private static readonly Comparer<Author> s_bySize = Comparer<Author>.Create(
        (one, other) =>
            one.Bytes != other.Bytes ? one.Bytes.CompareTo(other.Bytes) : string.CompareOrdinal(one.Name, other.Name)
    );

    private readonly LinkedList<Stored> _entries = [];
    private readonly Dictionary<string, Author> _authors = [];
    private readonly SortedSet<Author> _bySize = new(s_bySize);

    // Callers choose the ids of what they report, and must not use up one that a monitor will give to their change.
    private readonly HashSet<(string Author, ulong Id, bool IsReported)> _ids = [];
    private readonly Dictionary<(string Who, ulong Id), List<Stored>> _commands = [];
    private long _bytes;

    /// <summary>The number of the newest entry; 0 before the first.</summary>
    public ulong Last { get; private set; }

    /// <summary>Whether an entry of the same author and id is kept.</summary>
    public bool Contains(AuditEntry entry) => _ids.Contains((AuthorOf(entry), entry.Id, entry.Reporter.Length > 0));

    /// <summary>The entries between two numbers, which are left out themselves.</summary>
    public IEnumerable<AuditEntry> Between(ulong after, ulong before, bool newestFirst)
    {
        for (
            LinkedListNode<Stored>? at = newestFirst ? _entries.Last : _entries.First;
            at is not null;
            at = newestFirst ? at.Previous : at.Next
        )
        {
            if (at.Value.Sequence > after && at.Value.Sequence < before)
            {
                yield return Parse(at.Value.Bytes);
            }
        }
    }

    /// <summary>All entries of the command that a kept entry belongs to, oldest first, if it is the newest of them.
    /// Otherwise none.</summary>
    internal AuditEntry[] OfCommandEndingWith(AuditEntry entry) =>
        ((string[])[entry.Who, Principal.Anybody.Name])
            .Select(who => _commands.GetValueOrDefault((who, entry.CommandId)))
            .FirstOrDefault(parts => parts?[^1].Sequence == entry.Sequence)
            ?.Select(part => Parse(part.Bytes))
            .ToArray()
        ?? [];

    /// <summary>Numbers an entry and keeps it, unless it is there already.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="clock">Now, by the monitors' common clock, which no wrong wall clock can move.</param>
    internal void Append(AuditEntry entry, long clock)
    {
        if (Contains(entry))
        {
            return;
        }

        Add(new AuditEntry(entry) { Sequence = ++Last }, clock);
        while (_entries.First is { } oldest && clock - oldest.Value.Clock > Kept.TotalMilliseconds)
        {
            DropOldestOf(oldest.Value.Author);
        }

        while (_bytes > mostBytes)
        {
            DropOldestOf(_bySize.Max!);
        }
    }

    internal void Encode(WireWriter writer)
    {
        writer.WriteUInt64(Last);
        writer.WriteInt32(_entries.Count);
        foreach (Stored entry in _entries)
        {
            writer.WriteInt64(entry.Clock);
            writer.WriteBytes(entry.Bytes);
        }
    }

    internal static AuditLog Decode(ref WireReader reader)
    {
        var log = new AuditLog { Last = reader.ReadUInt64() };
        for (int i = reader.ReadCount(12); i > 0; i--)
        {
            long clock = reader.ReadInt64();
            log.Add(Parse(reader.ReadBytes()), clock);
        }

        return log;
    }

    /// <exception cref="MalformedDataException">The bytes are no entry.</exception>
    internal static AuditEntry Parse(ReadOnlySpan<byte> bytes)
    {
        try
        {
            return AuditEntry.Parser.ParseFrom(bytes);
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new MalformedDataException($"an entry of the audit log is malformed: {e.Message}");
        }
    }

    // A login's name is only a claim, and an account of S3 can make any number of users.
    private static string AuthorOf(AuditEntry entry) =>
        entry.Action == AuditText.Login
            ? $"login {entry.Reporter}"
            : $"{(entry.Result is AuditResults.Ok ? "change" : "refusal")} {entry.Who.Split('/')[0]}";

    // The command that secures a cluster begins without an identity, and ends with one.
    private (string Who, ulong Id) CommandOf(AuditEntry entry) =>
        _commands.ContainsKey((Principal.Anybody.Name, entry.CommandId))
            ? (Principal.Anybody.Name, entry.CommandId)
            : (entry.Who, entry.CommandId);

    private void Add(AuditEntry entry, long clock)
    {
        string name = AuthorOf(entry);
        if (!_authors.TryGetValue(name, out Author? author))
        {
            _authors[name] = author = new Author(name);
        }

        var stored = new Stored(entry.Sequence, entry.Id, clock, author, entry.ToByteArray())
        {
            Command = entry.CommandId == 0 ? null : CommandOf(entry),
            IsReported = entry.Reporter.Length > 0,
        };
        if (stored.Command is { } command)
        {
            _commands.TryAdd(command, []);
            _commands[command].Add(stored);
        }

        author.Entries.Enqueue(_entries.AddLast(stored));
        _ids.Add((author.Name, entry.Id, stored.IsReported));
        Resize(author, stored.Bytes.Length);
    }

    private void DropOldestOf(Author author)
    {
        LinkedListNode<Stored> oldest = author.Entries.Dequeue();
        _entries.Remove(oldest);
        _ids.Remove((author.Name, oldest.Value.Id, oldest.Value.IsReported));
        if (oldest.Value.Command is { } command)
        {
            List<Stored> parts = _commands[command];
            parts.RemoveAt(parts.FindIndex(part => part.Sequence == oldest.Value.Sequence));
            if (parts.Count == 0)
            {
                _commands.Remove(command);
            }
        }

        Resize(author, -oldest.Value.Bytes.Length);
    }

    private void Resize(Author author, int change)
    {
        _bySize.Remove(author);
        author.Bytes += change;
        _bytes += change;
        _ = author.Entries.Count > 0 ? _bySize.Add(author) : _authors.Remove(author.Name);
    }

    private sealed record Stored(ulong Sequence, ulong Id, long Clock, Author Author, byte[] Bytes)
    {
        public (string Who, ulong Id)? Command { get; init; }

        public bool IsReported { get; init; }
    }

    private sealed class Author(string name)
    {
        public string Name => name;

        public long Bytes { get; set; }

        public Queue<LinkedListNode<Stored>> Entries { get; } = new();
    }
}
