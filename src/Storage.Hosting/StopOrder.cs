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

    /// <summary>The header's value for a daemon, with the names of its <see cref="Messaging.DaemonLabel"/>.</summary>
    public static string NameOf(Guid cluster, string host, string daemon) =>
        $"{cluster}/{Uri.EscapeDataString(host)}/{Uri.EscapeDataString(daemon)}";
}
