using System.Text;

namespace Storage.Nfs;

/// <summary>Who uses a share.</summary>
/// <param name="Clients">Those whose leases have expired come first.</param>
/// <param name="Omitted">The clients for which the reply had no room.</param>
/// <param name="Awaited">The clients of the share's last server that may still come back.</param>
public sealed record ClientRoll(IReadOnlyList<ListedClient> Clients, int Omitted, int Awaited);

/// <summary>A file in which a client has locks.</summary>
/// <param name="Number">The file's number.</param>
/// <param name="Path">One of its paths; empty if none is known.</param>
public readonly record struct LockedFile(ulong Number, string Path);

/// <summary>All lives of a client of NFS 4, or a machine that uses a share in another way.</summary>
/// <param name="Id">Follows from the client's name, or else from its machine.</param>
/// <param name="Machine">Its address, or the name of a node that relays for itself.</param>
/// <param name="Name">What a client of NFS 4 calls itself, in printable ASCII; empty for others.</param>
/// <param name="Version">The version of NFS; empty if it only has a connection.</param>
/// <param name="Silence">For how long the server could have heard it and did not.</param>
/// <param name="IsConnected">Its machine has a connection.</param>
public sealed record ListedClient(
    string Id,
    string Machine,
    string Name,
    string Version,
    TimeSpan Silence,
    bool IsConnected
)
{
    /// <summary>The most of <see cref="LockedFiles"/>.</summary>
    internal const int MostFiles = 10;

    /// <summary>The characters of an id.</summary>
    internal const int IdLength = 12;

    /// <summary>Whether it is a client of NFS 4.</summary>
    public bool IsOfNfs4 => Version.StartsWith('4');

    /// <summary>Its opens.</summary>
    public int Opens { get; init; }

    /// <summary>The ranges that it has locked.</summary>
    public int Locks { get; init; }

    /// <summary>Its lease has run out.</summary>
    public bool HasExpired { get; init; }

    /// <summary>The first files in which it has locks.</summary>
    public IReadOnlyList<LockedFile> LockedFiles { get; init; } = [];

    internal static ListedClient Read(XdrReader from) =>
        new(
            ReadText(from),
            ReadText(from),
            ReadText(from),
            ReadText(from),
            TimeSpan.FromMilliseconds(from.ReadUInt32()),
            from.ReadBoolean()
        )
        {
            Opens = from.ReadAtMost(int.MaxValue),
            Locks = from.ReadAtMost(int.MaxValue),
            HasExpired = from.ReadBoolean(),
            LockedFiles =
            [
                .. Enumerable
                    .Range(0, from.ReadAtMost(MostFiles))
                    .Select(_ => new LockedFile(from.ReadUInt64(), ReadText(from))),
            ],
        };

    internal static string ReadText(XdrReader from) => Encoding.UTF8.GetString(from.ReadOpaque().Span);

    internal void Write(XdrWriter to)
    {
        Array.ForEach([Id, Machine, Name, Version], text => to.WriteOpaque(Encoding.UTF8.GetBytes(text)));
        to.Write((uint)Math.Min(Silence.TotalMilliseconds, uint.MaxValue)).Write(IsConnected);
        to.Write(Opens).Write(Locks).Write(HasExpired).Write(LockedFiles.Count);
        foreach ((ulong number, string path) in LockedFiles)
        {
            to.WriteHyper(number).WriteOpaque(Encoding.UTF8.GetBytes(path));
        }
    }
}
