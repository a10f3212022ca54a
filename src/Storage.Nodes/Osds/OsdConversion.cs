using Storage.Coding;
using Storage.Machine.Disks;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Osds;

/// <summary>Gives OSDs another layout: <c>osd convert</c> and <c>osd replace-fast</c>, for a caller that holds the
/// node. Both may be interrupted at any step, and repeated.</summary>
/// <param name="node">The node.</param>
/// <param name="confirmed">Also if PGs may need an OSD meanwhile.</param>
public sealed class OsdConversion(NodeOsds node, bool confirmed)
{
    private readonly OsdReplacement _replacement = new(node, confirmed);

    /// <summary>Takes an OSD's database off the system disk: to a fast device, or by refilling its disk.</summary>
    /// <param name="id">The OSD.</param>
    /// <param name="wishes">Its new layout.</param>
    /// <param name="drain">Before a refill its data moves to other OSDs, so that no PG lacks a copy meanwhile.</param>
    /// <returns>False if it had that layout already.</returns>
    public async Task<bool> ConvertAsync(int id, DiskOptions wishes, bool drain)
    {
        await node.RequirePartitionsAsync("'osd convert'");
        OsdInfo osd = await node.FindOwnAsync(id);
        bool isUnderWay = _replacement.IsRefillUnderWay(osd);
        if (wishes.Fast is not null && !isUnderWay)
        {
            if (osd.SharedDevice is { Fast: false } || drain)
            {
                throw new OperatorException(
                    "--fast copies no data and takes no --drain; an OSD of a split device takes no --fast."
                );
            }

            return await new DatabaseMove(node, osd).RunAsync(wishes, confirmed);
        }

        OsdParts parts = DiskSurvey.Take().PartsOf(Guid.Parse(osd.Uuid));
        bool isDone = !isUnderWay && (OsdDisk.IsOnDisk(node.FolderOf(id)) || parts.Database is not null);
        if (!isDone)
        {
            await PrepareRefillAsync(osd, parts, wishes, drain && !isUnderWay);
            await _replacement.RefillOwnDiskAsync(osd, wishes);
        }

        await node.Daemons.StartAsync(
            [
                node.ProcessOf(id)
                    ?? throw new OperatorException(
                        $"osd.{id} is on its disk already; 'storage osd activate --all' takes it in."
                    ),
            ],
            node.Cancellation
        );
        await node.AwaitUpAsync(id);
        if (drain)
        {
            await node.Admin.OsdInAsync(new OsdIdsRequest { Osds = { id } }, cancellationToken: node.Cancellation);
        }

        // So the next OSD may be converted as soon as this returns.
        await node.AwaitCleanAsync();
        return !isDone;
    }

    /// <summary>Gives all OSDs of a fast device a share of another. Those whose database can be read keep their data;
    /// the others are refilled.</summary>
    /// <param name="oldId">The beginning of the old device's id; null if the node has only one.</param>
    /// <param name="wishes">The new device.</param>
    /// <param name="refill">Nothing is read from the old device.</param>
    /// <returns>The OSDs, and whether each was refilled.</returns>
    public async Task<List<(int Osd, bool IsRefilled)>> ReplaceFastAsync(string? oldId, DiskOptions wishes, bool refill)
    {
        OsdInfo[] group = await FindUsersAsync(oldId, wishes.Fast!);
        await RequireRoomAsync(group, wishes);
        var done = new List<(int, bool)>();
        foreach (OsdInfo osd in group)
        {
            bool isLost =
                refill
                || _replacement.IsRefillUnderWay(osd)
                || IsDatabaseLost(osd, DiskSurvey.Search(Guid.Parse(osd.Uuid)));
            if (isLost && osd.Up && !refill)
            {
                throw new OperatorException(
                    $"osd.{osd.Id} is up, but its fast device cannot be read just now. Try again; with --refill its "
                        + "disk is emptied, and filled again from the other copies."
                );
            }

            if (isLost)
            {
                if (!refill)
                {
                    node.Report($"no disk of this machine holds the database of osd.{osd.Id}");
                }

                await _replacement.RefillOwnDiskAsync(osd, wishes);
                node.Report($"the disk of osd.{osd.Id} was emptied, and is filled again from the other copies");
            }
            else
            {
                await MoveAsync(osd, wishes);
            }

            done.Add((osd.Id, isLost));
        }

        return done;
    }

    /// <summary>Whether no disk of this machine holds an OSD's database.</summary>
    /// <exception cref="OperatorException">That is not certain, because a disk could not be read. A device that is
    /// only slow must not cost its OSDs all their data.</exception>
    internal static bool IsDatabaseLost(OsdInfo osd, DiskSurvey survey)
    {
        bool isMissing = survey.PartsOf(Guid.Parse(osd.Uuid)).Database is null;
        return isMissing && survey.UnreadWarning is { } warning
            ? throw new OperatorException(
                $"the database of osd.{osd.Id} was not found. {warning} Try again; with --refill the OSD's disk is "
                    + "emptied, and filled again from the other copies."
            )
            : isMissing;
    }

    private async Task MoveAsync(OsdInfo osd, DiskOptions wishes)
    {
        var move = new DatabaseMove(node, osd);
        try
        {
            await move.RunAsync(wishes, confirmed);
        }
        catch (OperatorException e) when (move.HasBegun)
        {
            throw new OperatorException(
                $"{e.Message}\nIf the old device cannot be read, repeat this with --refill.",
                e
            );
        }
    }

    private async Task PrepareRefillAsync(OsdInfo osd, OsdParts parts, DiskOptions wishes, bool drain)
    {
        if (parts.Data is { } data && DiskLayout.ShareOf(data.Disk.Bytes, 1) < DiskLayout.SmallestShare)
        {
            throw new OperatorException($"{data.Disk.Path} is smaller than 1 GiB, and has no room for a database.");
        }

        // What would be refused is refused before any data moves.
        if (parts.Data is { } own)
        {
            OsdAddition.Plan(new TargetDisk(own.On, null), null, null, wishes.DatabaseBytes, mayPartition: true);
        }

        if (drain)
        {
            await node.DrainAsync(osd.Id);
        }
        else if (osd.Up && !confirmed)
        {
            await node.AwaitCleanAsync();
        }
    }

    private async Task<OsdInfo[]> FindUsersAsync(string? oldId, string path)
    {
        DiskSurvey survey = DiskSurvey.Take();
        string? newId = Disk.At(path) is { } disk ? DiskSurvey.Read(disk).Table?.Id.ToString() : null;
        OsdInfo[] own =
        [
            .. (await node.ListAsync()).Where(osd =>
                osd.SharedDevice is { Fast: true }
                && (node.IsPlacedHere(osd) || survey.Stores.Contains(Guid.Parse(osd.Uuid)))
            ),
        ];
        OsdInfo[][] devices =
        [
            .. own.Where(osd =>
                    osd.SharedDevice.Id != newId
                    && osd.SharedDevice.Id.StartsWith(oldId ?? "", StringComparison.OrdinalIgnoreCase)
                )
                .GroupBy(osd => osd.SharedDevice.Id)
                .Select(users => users.ToArray()),
        ];
        if (devices.Length == 1 || (devices.Length == 0 && own.Any(osd => osd.SharedDevice.Id == newId)))
        {
            return devices.FirstOrDefault([]);
        }

        IEnumerable<string> known =
            from osd in own
            group $"osd.{osd.Id}" by $"{osd.SharedDevice.Id[..8]} ({osd.SharedDevice.Name})" into users
            select $"{users.Key} with {string.Join(", ", users)}";
        throw new OperatorException(
            own.Length == 0
                ? "no OSD of this node has a fast device."
                : $"name one of this node's fast devices by its id: {string.Join("; ", known)}."
        );
    }

    // A device with room for only some of the OSDs gets none.
    private async Task RequireRoomAsync(OsdInfo[] group, DiskOptions wishes)
    {
        Guid[] stores = [.. group.SelectMany(_replacement.StoresOf)];
        TargetDisk target = (await node.AdmissionAsync()).Admit(wishes.Fast!, DiskUse.Fast, wishes.Wipe, stores);
        DiskSurvey survey = DiskSurvey.Take();
        target.With([
            .. from store in stores
            let parts = survey.PartsOf(store)
            where parts.Data is not null
            let layout = DiskLayout.Plan(
                DiskLayout.ShareOf(parts.Data!.Disk.Bytes, 1),
                hasFastDevice: true,
                wishes.DatabaseBytes ?? parts.Database?.Partition!.Bytes
            )
            from bytes in (long[])[layout.DatabaseBytes, layout.JournalBytes]
            select Partition.Of(node.Cluster.Fsid, store, PartRole.Database, bytes),
        ]);
    }
}
