using Storage.Contracts;

namespace Storage.Services;

/// <summary>Puts the clients of a share into words, for all faces.</summary>
public static class ShareClientText
{
    /// <summary>Whether a client is still there: <c>connected</c>, <c>not connected</c> or <c>lease expired</c>.
    /// </summary>
    public static string StateOf(ShareClient client) =>
        client.Expired ? "lease expired"
        : client.Connected ? "connected"
        : "not connected";

    /// <summary>For how long it has been silent, as in <c>3 min</c>.</summary>
    public static string SilenceOf(ShareClient client) =>
        (long)client.SilentSeconds switch
        {
            < 120 and var seconds => $"{seconds} s",
            < 7200 and var seconds => $"{seconds / 60} min",
            var seconds => $"{seconds / 3600} h",
        };

    /// <summary>A locked file by its path, or else by its number.</summary>
    public static string NameOf(ShareLockedFile file) => file.Path.Length > 0 ? file.Path : $"inode {file.Inode}";

    /// <summary>What an eviction has done, and what it has not.</summary>
    public static string TellEviction(ShareClientList evicted) =>
        evicted.Clients.Count == 0
            ? $"share {evicted.Share} has no such client"
            : $"evicted {Name(evicted.Clients)} from share {evicted.Share}\n"
                + "a machine that still runs comes back, without its locks, unless "
                + (
                    System.Net.IPAddress.TryParse(evicted.Clients[0].Address, out _)
                        ? $"'storage share deny {evicted.Share} NETWORK' takes its rule away"
                        : "its identity loses the right to the share"
                );

    internal static string Name(IEnumerable<ShareClient> clients) =>
        string.Join(
            ", ",
            clients.Select(one => $"{one.Address} ({(one.Name.Length > 0 ? $"{one.Name}, " : "")}id {one.Id})")
        );
}
