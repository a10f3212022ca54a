using System.Globalization;
using Storage.Coding;
using Storage.Reactor.Files;

namespace Storage.Hosting;

/// <summary>A user that the package makes for a node's OSDs or for its gateways. The node's key, the authority's key
/// and the monitor's store belong to the user <c>storage</c>, so these users cannot read them.</summary>
/// <param name="Name">Its name.</param>
/// <param name="User">Its number.</param>
/// <param name="Group">The number of its own group.</param>
public sealed record DaemonUser(string Name, uint User, uint Group)
{
    /// <summary>Where such a block gateway has its Unix sockets, within the node's folder.</summary>
    public const string SocketFolder = "sockets";

    /// <summary>The user for a role; null for a monitor, or if this machine lacks the user.</summary>
    public static DaemonUser? Find(string role) =>
        role switch
        {
            "osd" => Named("storage-osd"),
            "nbd" or "s3" => Named("storage-gateway"),
            _ => null,
        };

    /// <summary>Whether the daemons of a node get such users: this machine has them, and the node's folder is not
    /// root's.</summary>
    public static bool AreUsedIn(string nodeFolder) =>
        FileStatus.Of(nodeFolder) is { User: > 0 } && Find("osd") is not null && Find("nbd") is not null;

    /// <summary>Whether a folder belongs to this user. Only root can change that.</summary>
    public bool Owns(string folder) => FileStatus.Of(folder)?.User == User;

    private static DaemonUser? Named(string name)
    {
        const string Users = "/etc/passwd";
        return
            File.Exists(Users)
            && UserText
                .ReadText(Users)
                .Split('\n')
                .Select(line => line.Split(':'))
                .FirstOrDefault(row => row[0] == name)
                is [_, _, var user, var group, ..]
            && uint.TryParse(user, CultureInfo.InvariantCulture, out uint userId)
            && uint.TryParse(group, CultureInfo.InvariantCulture, out uint groupId)
            ? new DaemonUser(name, userId, groupId)
            : null;
    }
}
