namespace Storage.Hosting;

/// <summary>Where a gateway's API has its Unix socket, unless the operator names a place.</summary>
public static class ApiAddresses
{
    /// <summary>The socket's path. A node's NBD gateway has it beside <c>nbd.sock</c>, where the group
    /// <c>storage</c> can reach it.</summary>
    /// <param name="role"><c>nbd</c> or <c>s3</c>.</param>
    /// <param name="folder">The gateway's own folder.</param>
    /// <param name="nodeFolder">The node's folder; null if the machine is no node.</param>
    public static string SocketOf(string role, string folder, string? nodeFolder) =>
        Path.Combine(role == "nbd" ? nodeFolder ?? folder : folder, "api.sock");
}
