using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Machine.Disks;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Rpc.Admin.OsdInfo;

namespace Storage.Nodes.Osds;

/// <summary>Takes disks in that carry an OSD of this cluster, and lets them go; for a caller that holds the node. An
/// OSD has no key of its own: it runs with the identity of whichever node has its disk.</summary>
public sealed class OsdActivation(NodeOsds node)
{
    // A node may start long before a majority of the monitors does.
    private static readonly AdminClientOptions s_briefly = new() { Timeout = TimeSpan.FromSeconds(4) };

    /// <summary><c>node start</c>: starts the daemons, except OSDs that have moved to another node, and reports disks
    /// that wait to be taken in.</summary>
    public static async Task StartNodeAsync(NodeDaemons daemons, Action<string> report, CancellationToken cancellation)
    {
        try
        {
            await daemons.StartAsync(cancellation);
        }
        catch (OperatorException) when (NodeFile.TryRead(daemons.Cluster.Folder) is not null)
        {
            using AdminClient admin = daemons.Cluster.ConnectAdmin(s_briefly);
            if (!await new OsdActivation(new NodeOsds(daemons.Cluster, admin, report, cancellation)).ForgetMovedAsync())
            {
                throw;
            }

            await daemons.StartAsync(cancellation);
        }
        finally
        {
            await TellOfDisksAsync(daemons.Cluster, report, cancellation);
        }
    }

    /// <summary>Reports the disks that carry an OSD which a node has not taken in.</summary>
    public static async Task TellOfDisksAsync(
        ClusterFile cluster,
        Action<string> report,
        CancellationToken cancellation
    )
    {
        if (NodeFile.TryRead(cluster.Folder) is not null && DiskSurvey.Take() is var survey && survey.Stores.Any())
        {
            using AdminClient admin = cluster.ConnectAdmin(s_briefly);
            await new OsdActivation(new NodeOsds(cluster, admin, report, cancellation)).TellOfAsync(survey);
        }
    }

    /// <summary>Starts the OSDs of disks here, and puts them under this node's host. May be repeated.</summary>
    /// <param name="paths">The disks; none for all of this machine.</param>
    /// <param name="confirmed">Also if pools cannot place all their copies afterwards.</param>
    /// <returns>The OSDs that run here now and their disks, and why others do not.</returns>
    public async Task<(List<(int Osd, string Device)> Active, List<string> Problems)> ActivateAsync(
        string[] paths,
        bool confirmed
    )
    {
        Disk[] named =
        [
            .. paths.Select(path =>
                Disk.At(path)
                ?? throw new OperatorException($"{path} is no block device; 'storage disk ls' lists them.")
            ),
        ];
        DiskSurvey survey = DiskSurvey.Take(named);
        DiskAdmission admission = await node.AdmissionAsync();
        var problems = new List<string>();
        var due = new List<(OsdInfo Osd, OsdParts Parts)>();
        foreach (OsdInfo osd in FindOsds(survey, named, admission, problems))
        {
            await TryAsync(problems, () =>
            {
                due.Add((osd, Check(osd, survey, admission)));
                return Task.CompletedTask;
            });
        }

        await node.PlaceHereAsync(due.Select(one => one.Osd), confirmed, checkOnly: true);
        foreach ((OsdInfo osd, OsdParts parts) in due)
        {
            await EnterAsync(osd, parts, admission);
        }

        // An OSD that was marked out comes in when it boots. Only after that does the map say which PGs it has, and so
        // which of them the move has to leave where they are.
        var active = new List<(int, string)>();
        await TryAsync(problems, () =>
            node.Daemons.StartAsync([.. due.Select(one => node.ProcessOf(one.Osd.Id)!)], node.Cancellation)
        );
        foreach ((OsdInfo osd, OsdParts parts) in due.Where(one => node.ProcessOf(one.Osd.Id)!.Pid is not null))
        {
            await TryAsync(problems, async () =>
            {
                await node.AwaitUpAsync(osd.Id);
                active.Add((osd.Id, parts.Data!.Disk.Path));
            });
        }

        await node.PlaceHereAsync(
            due.Select(one => one.Osd).Where(osd => active.Exists(one => one.Item1 == osd.Id)),
            confirmed
        );
        return (active, problems);
    }

    /// <summary>Stops an OSD, and lets its disk go with all its data. The map keeps the OSD.</summary>
    /// <returns>Where its database is now, if that is not on a disk; else null.</returns>
    public async Task<string?> DeactivateAsync(int id, bool confirmed)
    {
        if (node.ProcessOf(id) is not { } process)
        {
            throw new OperatorException(
                $"osd.{id} is not active on this node; 'storage daemon ls' lists those that are."
            );
        }

        if (
            !confirmed
            && process.Pid is not null
            && (await node.ListAsync()).FirstOrDefault(osd => osd.Id == id) is { } known
        )
        {
            await node.RequireOkToStopAsync(known);
        }

        bool isOnDisk = OsdDisk.IsOnDisk(process.Folder);
        Guid? store = isOnDisk ? OsdDisk.IdOf(process.Folder) : null;
        string? aside = await node.Daemons.RetireAsync(process.Name, node.Cancellation);
        if (store is not null)
        {
            TellOfOtherUsers(store.Value);
        }

        return isOnDisk ? null : aside;
    }

    // A split device or a fast one must not be pulled out while it serves other OSDs.
    private void TellOfOtherUsers(Guid store)
    {
        foreach (SurveyedDisk disk in DiskSurvey.Take().Holding(store))
        {
            string[] users =
            [
                .. from process in node.Daemons.All
                where disk.Stores.Any(other => OsdDisk.Owns(process.Folder, other))
                select process.Name,
            ];
            if (users.Length > 0)
            {
                node.Report(
                    $"{disk.Disk.Path} still serves {string.Join(", ", users)}: deactivate all its OSDs before you "
                        + "take it out"
                );
            }
        }
    }

    /// <summary>Gives up the OSDs whose disks another node has taken in.</summary>
    /// <returns>Whether there were any.</returns>
    private async Task<bool> ForgetMovedAsync()
    {
        Guid[] here = [.. DiskSurvey.Take().Stores];
        OsdInfo[] moved =
        [
            .. from osd in await TryListAsync() ?? []
            let store = Guid.Parse(osd.Uuid)
            where !node.IsPlacedHere(osd) && !here.Contains(store)
            where node.ProcessOf(osd.Id) is { Pid: null } process && OsdDisk.IdOf(process.Folder) == store
            select osd,
        ];
        foreach (OsdInfo osd in moved)
        {
            await node.Daemons.RetireAsync($"osd.{osd.Id}", node.Cancellation);
            node.Report(
                $"osd.{osd.Id} has moved to {osd.Location.GetValueOrDefault("host")}, and is no longer started here"
            );
        }

        return moved.Length > 0;
    }

    private async Task TellOfAsync(DiskSurvey survey)
    {
        if (await TryListAsync() is not { } osds)
        {
            Guid?[] listed = [.. node.Daemons.All.Select(process => OsdDisk.IdOf(process.Folder))];
            if (survey.Stores.Any(store => !listed.Contains(store)))
            {
                node.Report(
                    "disks here hold OSDs that this node does not run; see 'storage disk ls' when monitors answer"
                );
            }

            return;
        }

        var admission = new DiskAdmission(node.Cluster.Fsid, node.Cluster.Folder, osds);
        foreach (OsdInfo osd in survey.Stores.Select(admission.OsdOf).OfType<OsdInfo>())
        {
            if (IsEntered(osd, admission) && node.IsPlacedHere(osd))
            {
                continue;
            }

            try
            {
                string path = Check(osd, survey, admission).Data!.Disk.Path;
                node.Report(
                    IsEntered(osd, admission)
                        ? $"osd.{osd.Id} is under another host in the map: 'storage osd activate {path}' moves it"
                        : $"{path} holds osd.{osd.Id} with its data: 'storage osd activate --all' takes it in"
                );
            }
            catch (OperatorException e)
            {
                node.Report(e.Message);
            }
        }
    }

    // What is wrong with one disk keeps no other from being taken in.
    private static async Task TryAsync(List<string> problems, Func<Task> step)
    {
        try
        {
            await step();
        }
        catch (OperatorException e)
        {
            problems.Add(e.Message);
        }
    }

    private List<OsdInfo> FindOsds(DiskSurvey survey, Disk[] named, DiskAdmission admission, List<string> problems)
    {
        var osds = new List<OsdInfo>();
        foreach (
            Disk disk in named.Length > 0
                ? named
                : survey.Disks.Where(one => one.Stores.Any() || one.IsUnread).Select(one => one.Disk)
        )
        {
            SurveyedDisk? found = survey.Of(disk);
            OsdInfo[] own = [.. (found?.Stores ?? []).Select(admission.OsdOf).OfType<OsdInfo>()];
            osds.AddRange(own);
            if (own.Length == 0)
            {
                string content = found is null ? "only a part of an OSD" : admission.Describe(found) ?? "nothing";
                Action<string> tell = named.Length > 0 ? problems.Add : node.Report;
                tell($"{disk.Path} holds {content}, and is left as it is.");
            }
        }

        return [.. osds.DistinctBy(osd => osd.Id).OrderBy(osd => osd.Id)];
    }

    private bool IsEntered(OsdInfo osd, DiskAdmission admission) =>
        node.ProcessOf(osd.Id) is not null && admission.HasFolderOf(osd);

    private OsdParts Check(OsdInfo osd, DiskSurvey survey, DiskAdmission admission)
    {
        if (osd.Up && !(IsEntered(osd, admission) && node.ProcessOf(osd.Id)!.Pid is not null))
        {
            throw new OperatorException(
                $"osd.{osd.Id} is up at {osd.Address} on {osd.Location.GetValueOrDefault("host", "another machine")}, "
                    + $"and its disk, or a copy of it, is also here. Run 'storage osd deactivate {osd.Id}' there first."
            );
        }

        OsdParts parts = survey.PartsOf(Guid.Parse(osd.Uuid));
        return admission.FindMissingPart(osd, parts) is { } missing
            ? throw new OperatorException($"{missing} {survey.UnreadWarning}".TrimEnd())
            : parts;
    }

    private async Task EnterAsync(OsdInfo osd, OsdParts parts, DiskAdmission admission)
    {
        string name = $"osd.{osd.Id}";
        if (IsEntered(osd, admission))
        {
            return;
        }

        // A folder that was copied here is used only if the database is in it and nowhere else.
        if (parts.Database is not null)
        {
            await node.Daemons.RetireAsync(name, node.Cancellation);
            string made = node.Daemons.MakeFolder(name);
            OsdDisk.LinkDatabase(made, Guid.Parse(osd.Uuid));
            OsdDisk.Assign(made, Guid.Parse(osd.Uuid));
            Hosting.Folders.OsdKeys.Mark(made, parts);
        }

        DaemonFile file = node.DaemonFileOf(osd.Id);
        file.Write(node.FolderOf(osd.Id));
        node.Daemons.Enter(name, AddressRules.Parse(file.Listen));
    }

    private async Task<OsdInfo[]?> TryListAsync()
    {
        try
        {
            return await node.ListAsync();
        }
        catch (RpcException)
        {
            return null; // the daemons run without the monitors' answer, and the caller says that there was none
        }
    }
}
