namespace Storage.Hosting;

/// <summary>The request by which a command on another machine stops a daemon in order: a POST to its web server.
/// </summary>
public static class StopOrder
{
    /// <summary>The request's path.</summary>
    public const string Path = "/stop";

    /// <summary>The header that says which daemon is meant, so that the order stops no other process that has taken the
    /// port. A web page cannot have a browser send it.</summary>
    public const string Header = "Storage-Daemon";

    /// <summary>With this header, the daemon's node leaves the cluster, and the daemon writes <see cref="LeftFile"/>.
    /// </summary>
    public const string ForGoodHeader = "Storage-For-Good";

    /// <summary>A file in a daemon's folder. A daemon may not disable units, so all units of the node have the
    /// condition that no daemon has this file.</summary>
    public const string LeftFile = "node-removed";

    /// <summary>The value of <see cref="Header"/>, with the names of a <see cref="Messaging.DaemonLabel"/>.</summary>
    public static string NameOf(Guid cluster, string host, string daemon) =>
        $"{cluster}/{Uri.EscapeDataString(host)}/{Uri.EscapeDataString(daemon)}";
}
