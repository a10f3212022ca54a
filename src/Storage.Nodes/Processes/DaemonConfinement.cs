using System.Globalization;
using Grpc.Core;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Machine;
using Storage.Machine.Disks;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes.Processes;

/// <summary>Before root starts an OSD or a gateway of an installed node, it gives the daemon an identity and a user of
/// its own. Until the cluster's upgrade is finished the monitors give none, and the daemon runs as its node.</summary>
/// <param name="cluster">The node's folder.</param>
/// <param name="role">The daemon's role.</param>
/// <param name="folder">The daemon's folder.</param>
/// <param name="warn">Told why a daemon keeps its node's rights, or its old certificate.</param>
internal sealed class DaemonConfinement(ClusterFile cluster, string role, string folder, Action<string> warn)
{
    private static readonly AdminClientOptions s_briefly = new() { Timeout = TimeSpan.FromSeconds(10) };
    private static readonly string[] s_sockets = ["nbd.sock", "api.sock"];
    private static readonly string[] s_gatewayFiles = ["https.pem", "keys.psk"];

    private readonly DaemonAccount? _node = DaemonAccount.Of(cluster.Folder);

    /// <summary>Whether the daemon runs as its node, although this machine has a user for it.</summary>
    public bool IsDue => FindUser()?.Owns(folder) == false;

    private string Name => Path.GetFileName(folder);

    private Credentials NodeIdentity => new IdentityFolder(cluster.Folder).Current!;

    /// <summary>Prepares all but the owner of the daemon's folder, which the caller changes last.</summary>
    /// <returns>The daemon's user; null if it runs as its node.</returns>
    /// <exception cref="OperatorException">It has its own user, but no identity, and gets none now.</exception>
    public DaemonUser? Prepare()
    {
        if (FindUser() is not { } user)
        {
            return null;
        }

        // The folder's owner decides and not its content, or a daemon would get its node's rights by removing a file.
        bool wasConfined = user.Owns(folder);
        try
        {
            if (role != "osd")
            {
                ShareOperatorsFiles(user);
            }

            Certify();
        }
        catch (Exception e) when (e is RpcException or OperatorException or IOException)
        {
            // A full system disk takes no new certificate, and must not keep the daemon from starting.
            string why = e is RpcException refusal ? refusal.Status.Detail : e.Message;
            if (wasConfined && !DaemonIdentity.IsIn(folder))
            {
                throw new OperatorException($"{Name} has no identity, and gets none now: {why}", e);
            }

            if (IsWorthTelling(e, wasConfined && DaemonIdentity.IsCurrent(NodeIdentity, folder)))
            {
                warn($"{Name} starts with {(wasConfined ? "the identity that it has" : "its node's rights")}: {why}");
            }

            if (!wasConfined)
            {
                return null;
            }
        }

        OpenNodeFolder();
        if (role == "nbd")
        {
            MoveSockets(user);
        }

        return user;
    }

    /// <summary>Whether the operator should know that a daemon has got no new certificate.</summary>
    /// <param name="failure">Why it has not.</param>
    /// <param name="hasCurrentIdentity">It has an identity of its own that works.</param>
    internal static bool IsWorthTelling(Exception failure, bool hasCurrentIdentity) =>
        (failure as RpcException)?.StatusCode switch
        {
            // Monitors that are older, or whose upgrade is not finished, do not know the request.
            StatusCode.Unimplemented => false,

            // After a power cut the first nodes start without a quorum. The daemon renews its certificate later.
            StatusCode.Unavailable or StatusCode.DeadlineExceeded => !hasCurrentIdentity,
            _ => true,
        };

    private DaemonUser? FindUser() =>
        _node is not null
        && cluster.HasIdentity
        && !cluster.SingleProcess
        && Directory.Exists(folder)
        && DaemonUser.AreUsedIn(cluster.Folder)
            ? DaemonUser.Find(role)
            : null;

    private void Certify()
    {
        using AdminClient admin = cluster.ConnectAdmin(s_briefly);
        var request = new DaemonCertifyRequest { Role = role };
        if (role == "osd")
        {
            (request.Osd, request.Store) = (OsdNumber(), OsdDisk.IdOf(folder)?.ToString() ?? "");
        }

        DaemonIdentity.Certify(NodeIdentity, folder, request, whole =>
            admin.DaemonCertifyAsync(whole).ResponseAsync.GetAwaiter().GetResult()
        );
    }

    // From the folder's name, which the daemon cannot change; it could write another number into its own files.
    private int OsdNumber() => int.Parse(Name.AsSpan("osd.".Length), CultureInfo.InvariantCulture);

    // The manual has these files belong to the node's user. Others may be shared with other programs, and stay.
    private void ShareOperatorsFiles(DaemonUser user)
    {
        foreach (string path in s_gatewayFiles.Select(name => NodeFile.OperatorsFile(cluster.Folder, name)))
        {
            if (!File.Exists(path) || MayRead(user, path))
            {
                continue;
            }

            if (Reactor.Files.FileStatus.Of(path)?.User == _node!.User)
            {
                SystemTool.Run("chgrp", user.Group.ToString(CultureInfo.InvariantCulture), path);
                SystemTool.Run("chmod", "g+r", path);
            }

            if (!MayRead(user, path))
            {
                throw new OperatorException($"let the user {user.Name} read {path}, then restart the gateway.");
            }
        }
    }

    private bool MayRead(DaemonUser user, string path) =>
        _node!.As(user).Launcher is [var launcher, .. var options]
        && SystemTool.TryRun(launcher, [.. options, "test", "-r", path]).ExitCode == 0;

    // Earlier releases wrote these with the daemons' umask. They hold no secret.
    private void OpenNodeFolder()
    {
        SystemTool.Run("chmod", "o+x,go-w", cluster.Folder);
        SystemTool.Run(
            "chmod",
            "o+r",
            Path.Combine(cluster.Folder, ClusterFile.FileName),
            Path.Combine(cluster.Folder, NodeFile.FileName)
        );
    }

    // Whoever may make files in the node's folder could replace its keys. So the gateway gets a folder for its sockets,
    // which gives them the node's group, and links stand in the sockets' old places.
    private void MoveSockets(DaemonUser user)
    {
        string sockets = Directory.CreateDirectory(Path.Combine(cluster.Folder, DaemonUser.SocketFolder)).FullName;
        SystemTool.Run("chown", string.Create(CultureInfo.InvariantCulture, $"{user.User}:{_node!.Group}"), sockets);
        SystemTool.Run("chmod", "2750", sockets);
        foreach (string name in s_sockets)
        {
            string link = Path.Combine(cluster.Folder, name);
            File.Delete(link);
            File.CreateSymbolicLink(link, Path.Combine(DaemonUser.SocketFolder, name));
        }
    }
}
