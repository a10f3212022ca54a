using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace Storage.Nfs;

/// <summary>One life of a client of NFS 4, from its EXCHANGE_ID until it restarts, leaves or lets its lease run out.
/// </summary>
/// <param name="id">The client's id.</param>
/// <param name="name">A hash of the name that the client keeps across its restarts.</param>
/// <param name="verifier">Differs for each start of the client.</param>
/// <param name="user">The user who has introduced it.</param>
/// <param name="host">The machine from which it came.</param>
internal sealed class Nfs4Client(ulong id, string name, ulong verifier, uint user, string host)
{
    private const int OwnBytes = 1024;
    private const int BytesOfRange = 64;

    public ulong Id => id;

    public string Name => name;

    public ulong Verifier => verifier;

    public uint User => user;

    public string Host => host;

    public ulong HostHash { get; } = HashOf(host);

    /// <summary>It has created a session.</summary>
    public bool IsConfirmed { get; set; }

    /// <summary>No request of it is carried out any more.</summary>
    public bool IsGone { get; set; }

    /// <summary>It has said that it has nothing more to reclaim, and so may ask for new state.</summary>
    public bool HasReclaimed { get; set; }

    /// <summary>The number of its last CREATE_SESSION, and the results, for a repetition.</summary>
    public (uint Sequence, byte[]? Results) LastSession { get; set; }

    /// <summary>For how long the server could have heard it and did not.</summary>
    public TimeSpan Silence { get; set; }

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

    public static ulong HashOf(string host) =>
        BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(host)));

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
