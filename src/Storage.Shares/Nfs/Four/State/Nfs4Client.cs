using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace Storage.Nfs;

/// <summary>One life of a client of NFS 4, from its EXCHANGE_ID until it restarts, leaves or is expelled.</summary>
/// <param name="id">The client's id.</param>
/// <param name="owner">What it calls itself.</param>
/// <param name="user">The user who has made it known.</param>
/// <param name="host">The machine from which it came.</param>
/// <param name="lease">For how long it was told that it may be silent.</param>
internal sealed class Nfs4Client(ulong id, ClientOwner owner, uint user, string host, TimeSpan lease)
{
    private const int OwnBytes = 1024;
    private const int BytesOfRange = 64;

    // A client renews its lease well before the end, but its request may be on its way.
    private static readonly TimeSpan s_slack = TimeSpan.FromSeconds(2);

    public ulong Id => id;

    public ClientOwner Owner => owner;

    public string Name => owner.Name;

    public ulong Verifier => owner.Verifier;

    public TimeSpan Lease => lease;

    public uint User => user;

    public string Host => host;

    public ulong HostHash { get; } = HashOf(host);

    /// <summary>Counts the clients of its server.</summary>
    public long Arrival { get; init; }

    /// <summary>How it comes if it uses a front; null if it speaks to this server itself.</summary>
    public IntroducedClient? Introduction { get; init; }

    /// <summary>Its earlier lives from which it has reclaimed state. They end when it has reclaimed all.</summary>
    public HashSet<Nfs4Client> Donors { get; } = [];

    /// <summary>The connection on which it was last heard.</summary>
    public NfsConnection? Connection { get; private set; }

    /// <summary>How often it was heard.</summary>
    public long Renewals { get; private set; }

    /// <summary>A namesake that wants its place, and its <see cref="Renewals"/> when that one first asked.</summary>
    public (ulong Verifier, long Renewals)? Contest { get; set; }

    /// <summary>It has created a session.</summary>
    public bool IsConfirmed { get; set; }

    /// <summary>No request of it is carried out any more.</summary>
    public bool IsGone { get; set; }

    /// <summary>An operator has ended it.</summary>
    public bool IsEvicted { get; set; }

    /// <summary>That of its last request; 0 before the first.</summary>
    public int MinorVersion { get; set; }

    /// <summary>It has said that it has nothing more to reclaim, and so may ask for new state.</summary>
    public bool HasReclaimed { get; set; }

    /// <summary>The number of its last CREATE_SESSION, and the results, for a repetition.</summary>
    public (uint Sequence, byte[]? Results) LastSession { get; set; }

    /// <summary>For how long the server could have heard it and did not.</summary>
    public TimeSpan Silence { get; set; }

    /// <summary>It has been silent for longer than its lease.</summary>
    public bool HasExpired => Silence > lease + s_slack;

    /// <summary>Its requests under way. It cannot renew its lease while the server holds them up.</summary>
    public int Requests { get; set; }

    /// <summary>Its requests that wait for a lock or for the end of grace.</summary>
    public int Waiters { get; set; }

    /// <summary>One of its requests has ended since the last tick.</summary>
    public bool WasAnswered { get; set; }

    /// <summary>It waits for the volume, and has not got on since the last tick.</summary>
    public bool IsHeldUp => Requests > Waiters && !WasAnswered;

    /// <summary>The ranges that it has locked.</summary>
    public int Ranges { get; set; }

    public List<Nfs4Session> Sessions { get; } = [];

    public Dictionary<ulong, HeldState> States { get; } = [];

    /// <summary>An estimate of its memory without its states, if each slot keeps the longest reply.</summary>
    public long Bytes =>
        OwnBytes + ((long)Ranges * BytesOfRange) + Sessions.Sum(one => (long)one.Limits.Slots * one.Limits.CachedBytes);

    /// <summary>Its opens and locks, in words.</summary>
    public string Holdings => $"its open files ({States.Values.OfType<OpenState>().Count()}) and locks ({Ranges})";

    public static ulong HashOf(string host) =>
        BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(host)));

    /// <summary>Names it for people.</summary>
    public override string ToString() => $"client '{owner.Label}' at {ShareGrant.MachineOf(host)}";

    /// <summary>It has been heard.</summary>
    public void Renew(NfsConnection connection) =>
        (Silence, Connection, Renewals) = (TimeSpan.Zero, connection, Renewals + 1);

    /// <summary>Lets its lease run.</summary>
    public void Tick(TimeSpan passed) =>
        (WasAnswered, Silence) = (false, Requests > 0 ? TimeSpan.Zero : Silence + passed);

    /// <summary>Whether another client is an earlier life of this one that has lost nothing, on a machine that has
    /// not restarted since.</summary>
    public bool IsHeirOf(Nfs4Client other) =>
        other.Arrival < Arrival && !other.IsGone && Introduction is not null && other.Owner == owner;

    /// <summary>Finds one of its states.</summary>
    /// <param name="stateId">What the client has sent.</param>
    /// <param name="file">The file that the state must belong to; null for any.</param>
    /// <param name="state">The state, if the result is Ok.</param>
    public NfsStatus Find<T>(StateId stateId, FileHandle? file, out T state)
        where T : HeldState
    {
        state = (States.GetValueOrDefault(stateId.Number) as T)!;
        return state is null || state.Id.Server != stateId.Server || (file ?? state.File.Handle) != state.File.Handle
                ? NfsStatus.BadStateId
            : stateId.Sequence == 0 || stateId.Sequence == state.Id.Sequence ? NfsStatus.Ok
            : (int)(stateId.Sequence - state.Id.Sequence) < 0 ? NfsStatus.OldStateId
            : NfsStatus.BadStateId;
    }
}
