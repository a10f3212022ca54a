using System.Security.Cryptography;
using System.Text;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;
using Storage.Nodes.Results;
using Storage.Reactor.Files;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Finds the dashboard's address, and manages its passwords. Passwords are random and never chosen, because
/// everybody can read their hashes in the map. They are kept there so that a login works while OSDs are down.</summary>
public static class DashboardAccess
{
    /// <summary>The name of the dashboard's user that a new cluster gets.</summary>
    public const string FirstUser = "admin";

    private const string FileName = "dashboard-password";

    /// <summary>HOST:PORT of each monitor's web server, as far as it is known here; those that run on this machine
    /// first.</summary>
    public static IEnumerable<string> AddressesOf(ClusterFile cluster) =>
        from monitor in cluster.Monitors
        let own = cluster
            .Daemons.Where(daemon => daemon.Name == "mon." + monitor.Name)
            .Select(daemon => new DaemonProcess(cluster, daemon))
            .FirstOrDefault()
        let address = WebPort.Last(own?.Folder)?.ToString()
            ?? PortLayout
                .WebAddressOf(AddressRules.Parse(monitor.Address), AddressRules.Parse(monitor.AdminAddress))
                ?.ToString()
        where address is not null
        orderby own?.Pid is null
        select address;

    /// <summary>The dashboard's address at the first monitor that has one; null if none has.</summary>
    public static string? UrlOf(ClusterFile cluster) =>
        AddressesOf(cluster).FirstOrDefault() is { } address ? $"{SchemeOf(cluster)}://{address}" : null;

    internal static string SchemeOf(ClusterFile cluster) => cluster.HasIdentity ? "https" : "http";

    /// <summary>Who somebody is if that is their password.</summary>
    public static Principal PrincipalOf(string user, string password) =>
        new(
            Entity.UserPrefix + user.Trim(),
            Entity.FingerprintOf(Encoding.UTF8.GetBytes("password " + password.Trim()))
        );

    /// <summary>Makes a user, or gives one a new password, of 120 bits.</summary>
    public static async Task<string> SetAsync(
        AdminClient admin,
        string user,
        string role,
        CancellationToken cancellation
    )
    {
        // A leader of release 1.3, which lists no gateways, makes an administrator of an "operator".
        if (
            role is DashboardRoles.Operator or DashboardRoles.Admin
            && (await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation)).Gateways is null
        )
        {
            role =
                role == DashboardRoles.Admin
                    ? DashboardRoles.Operator
                    : throw new OperatorException(
                        "the leading monitor runs an older release, whose operators may do everything: upgrade the "
                            + "monitors first."
                    );
        }

        string password = RandomNumberGenerator.GetString("abcdefghijkmnpqrstuvwxyz23456789", 24);
        await admin.AuthPasswordAsync(
            new AuthPasswordRequest
            {
                Name = user,
                Role = role,
                Fingerprint = PrincipalOf(user, password).Key,
            },
            cancellationToken: cancellation
        );
        return password;
    }

    /// <summary>Does what <see cref="SetAsync"/> does, and also replaces the password that a local cluster keeps in its
    /// folder for the first user.</summary>
    public static async Task<DashboardPassword> SetAndKeepAsync(
        ClusterFile cluster,
        AdminClient admin,
        string user,
        string role,
        CancellationToken cancellation
    )
    {
        bool isKept = user == FirstUser && Kept(cluster) is not null;
        string password = await SetAsync(admin, user, role, cancellation);
        if (isKept)
        {
            Keep(cluster, password);
        }

        return new DashboardPassword { User = user, Password = password };
    }

    /// <summary>The first user's password, which a local cluster keeps in its folder; else null.</summary>
    public static string? Kept(ClusterFile cluster) =>
        Path.Combine(cluster.Folder, FileName) is var path && File.Exists(path) ? File.ReadAllText(path).Trim() : null;

    /// <summary>Stores a password in the cluster's folder, in a file that only its owner may read.</summary>
    public static void Keep(ClusterFile cluster, string password) =>
        WholeFile.Replace(
            Path.Combine(cluster.Folder, FileName),
            Encoding.ASCII.GetBytes(password + "\n"),
            ownerOnly: true
        );
}
