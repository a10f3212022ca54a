using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Hosting.Folders;
using Storage.Monitor;
using Storage.Rpc.Admin;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Nodes.Administration;

/// <summary>Enters a new monitor into the cluster map, and creates its data folder.</summary>
public static class MonitorAddition
{
    /// <summary>Adds a monitor that somebody starts elsewhere: makes its folder if that is to be on this
    /// machine.</summary>
    public static async Task<MonAddReply> AddAsync(
        AdminClient admin,
        string name,
        string address,
        string adminAddress,
        string? folder,
        bool mayLeaveLoopback,
        CancellationToken cancellation
    )
    {
        // What cannot work is found out before the map has a monitor that never comes.
        NodeAddress[] addresses = [AddressRules.Parse(address), AddressRules.Parse(adminAddress)];
        foreach (NodeAddress one in addresses)
        {
            AddressRules.Check(one, mayLeaveLoopback || folder is null);
        }

        if (folder is not null)
        {
            MonStatusReply status = await admin
                .MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation)
                .ConfigureAwait(false);
            bool isMember =
                status.Monitors.FirstOrDefault(monitor => monitor.Name == name) is { } member
                && IsFolderOf(folder, status.Fsid, member);
            if (!isMember)
            {
                RequireNewFolder(folder);
                Array.ForEach(addresses, RequireFree);
            }
        }

        MonAddReply added = await admin
            .MonAddAsync(
                new MonAddRequest
                {
                    Name = name,
                    Address = address,
                    AdminAddress = adminAddress,
                },
                cancellationToken: cancellation
            )
            .ConfigureAwait(false);
        if (folder is not null && !MonitorStore.IsFormatted(folder))
        {
            MonitorInfo[] all =
            [
                .. added.Monitors.Select(monitor => new MonitorInfo(
                    monitor.Id,
                    monitor.Name,
                    AddressRules.Parse(monitor.Address),
                    AddressRules.Parse(monitor.AdminAddress)
                )),
            ];
            MonitorFolder.Format(
                folder,
                Guid.Parse(added.Fsid, CultureInfo.InvariantCulture),
                added.Id,
                all,
                mayLeaveLoopback
            );
        }

        return added;
    }

    private static bool IsFolderOf(string folder, string fsid, Rpc.Admin.MonitorInfo member) =>
        MonitorStore.IsFormatted(folder)
        && MonitorStore.Read(folder) is var made
        && made.Id == member.Id
        && made.Fsid.ToString() == fsid;

    // The folder of a removed monitor, or of another cluster, would never be let in.
    private static void RequireNewFolder(string folder)
    {
        if (MonitorStore.IsFormatted(folder))
        {
            MonitorOptions made = MonitorStore.Read(folder);
            throw new OperatorException(
                $"{folder} holds mon.{made.Self.Name} (id {made.Id}) of cluster {made.Fsid}: a new monitor needs a "
                    + "new folder. Name another one, or remove this one if its monitor is gone for good."
            );
        }

        // An interrupted attempt may have left the beginnings of one.
        if (
            Directory.Exists(folder)
            && Directory
                .EnumerateFileSystemEntries(folder)
                .FirstOrDefault(path => Path.GetFileName(path) != "raft" && Path.GetExtension(path) != ".new")
                is { } other
        )
        {
            throw new OperatorException(
                $"{folder} is not empty ({Path.GetFileName(other)}); a new monitor needs a new folder."
            );
        }
    }

    // An address of another machine cannot be tried here, nor one that is bound where the daemon runs.
    private static void RequireFree(NodeAddress address)
    {
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { ExclusiveAddressUse = false };
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Parse(address.Host), address.Port));
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            throw new OperatorException(
                $"something else on this machine has {address} already; choose another address.",
                e
            );
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressNotAvailable)
        {
            // Not of this machine, or told to others and mapped to it.
        }
    }
}
