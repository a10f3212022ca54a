using Storage.Gateway;
using Storage.Hosting;
using Storage.MappedVolumes.Transports;
using Storage.Services;

namespace Storage.MappedVolumes;

/// <summary>Chooses a map's transport, and makes and removes its record, disk and links in an order that may be cut off
/// anywhere. The caller holds the map's lock.</summary>
/// <param name="registry">The records.</param>
/// <param name="links">The links; null if these maps have none.</param>
/// <param name="drivers">The transports, in the order of preference.</param>
/// <param name="warn">Told of what does not stop a request.</param>
internal sealed class MapMaker(
    MapRegistry registry,
    DeviceLinks? links,
    IReadOnlyList<IMapDriver> drivers,
    Action<string> warn
)
{
    public IMapDriver DriverOf(MapFolder map) => drivers.First(driver => driver.Transport == map.Record.Via);

    /// <summary>Returns the map that exists, or makes one by the first transport that works. What fails leaves nothing
    /// behind.</summary>
    public async Task<MapFolder> EnsureAsync(MapRecord wanted, byte[]? passphrase, CancellationToken cancellation)
    {
        if (registry.Find(wanted.Key) is { } existing)
        {
            if (DriverOf(existing).Inspect(existing) is { Disk: not null } health)
            {
                RefuseOtherOptions(existing.Record, wanted, health);
                await ConnectAsync(existing, cancellation);
                return existing;
            }

            await RemoveAsync(existing, null, cancellation);
        }

        passphrase ??= wanted.KeyFile is null ? null : UserText.ReadFile(wanted.KeyFile, MapFolder.LongestPassphrase);
        var problem = MapProblem.NotSupported;
        List<string> reasons = [];
        foreach (IMapDriver driver in Candidates(wanted))
        {
            string? reason = driver.WhyNotUsable(passphrase is not null);
            try
            {
                if (reason is null)
                {
                    return await CreateAsync(wanted with { Via = driver.Transport }, passphrase, cancellation);
                }
            }
            catch (MapException e) when (e.Problem is MapProblem.NotSupported or MapProblem.Unreachable)
            {
                (reason, problem) = (e.Message, e.Problem == MapProblem.Unreachable ? e.Problem : problem);
            }

            reasons.Add($"\n  {driver.Transport.ToString().ToLowerInvariant()}: {reason.TrimEnd('.')}.");
        }

        throw new MapException(
            problem,
            $"volume {wanted.Volume} cannot be mapped on this machine:{string.Concat(reasons)}\nA container needs the "
                + "host's /dev, and the modules loaded on the host. QEMU and libnbd need no device: they can use an "
                + "NBD gateway."
        );
    }

    private static void RefuseOtherOptions(MapRecord existing, MapRecord wanted, DiskHealth health)
    {
        string? difference =
            health.State == MapState.Failed ? $"and has failed ({health.Problem})"
            : existing.ReadOnly != wanted.ReadOnly ? (existing.ReadOnly ? "read-only" : "for writing")
            : existing.BlockSize != wanted.BlockSize ? $"with blocks of {existing.BlockSize} bytes"
            : !Allows(wanted, existing.Via!.Value) ? $"by {existing.Via.ToString()!.ToLowerInvariant()}"
            : null;
        if (difference is not null)
        {
            throw new MapException(
                MapProblem.Conflict,
                $"volume {wanted.Volume} is mapped as /dev/{health.Disk} {difference}; unmap it first."
            );
        }
    }

    private async Task<MapFolder> CreateAsync(MapRecord record, byte[]? passphrase, CancellationToken cancellation)
    {
        IReadOnlyList<string> hostNames = Initiator.NamesOfThisMachine();
        MapFolder map = registry.Create(
            record with
            {
                Cookie = ClientSession.RandomId(),
                NodeNames = [.. record.NodeNames.Union(hostNames)],
                GatewayName = $"map of {record.Key} at {record.NodeNames.Concat(hostNames).First()}{MachineSuffix()}",
            },
            passphrase
        );
        try
        {
            await ConnectAsync(map, cancellation);
        }
        catch
        {
            await RemoveAsync(map, null, CancellationToken.None);
            throw;
        }

        if (links is not null && !map.Record.HasNameLink)
        {
            warn($"another map has /dev/{DeviceLinks.NameLinkOf(record)}: use {DeviceLinks.BestOf(map.Record)}");
        }

        return map;
    }

    /// <summary>Two machines of one host name must not take each other's locks for their own.</summary>
    public static string MachineSuffix() =>
        KernelFiles.TryRead("/etc/machine-id") is { Length: >= 8 } id ? $" ({id[..8]})" : "";

    /// <summary>Makes a map's disk and links, or makes them work again.</summary>
    public async Task ConnectAsync(MapFolder map, CancellationToken cancellation)
    {
        await DriverOf(map).ConnectAsync(map, cancellation);
        string disk = DriverOf(map).Inspect(map).Disk
            ?? throw new MapException(MapProblem.Failed, $"the device of volume {map.Record.Volume} has vanished.");

        // The kernel gives the number of a lost disk out again, and the lost map's links would lead to this volume.
        foreach (MapFolder other in registry.List().Where(other => other.Record.Key != map.Record.Key))
        {
            links?.RemoveIfTo(other.Record, disk);
        }

        links?.Create(map.Record, disk);
    }

    /// <summary>Removes a map. The claim ends before the disk is removed, because the drivers wait for a disk's last
    /// user.</summary>
    public async Task RemoveAsync(MapFolder map, IDisposable? claim, CancellationToken cancellation)
    {
        links?.Remove(map.Record);
        claim?.Dispose();
        await DriverOf(map).DisconnectAsync(map, cancellation);
        map.Delete();
    }

    private static bool Allows(MapRecord wanted, MapTransport transport) =>
        (wanted.Via ?? transport) == transport && wanted.Transports?.Contains(transport) != false;

    private IEnumerable<IMapDriver> Candidates(MapRecord wanted) =>
        (wanted.Transports?.Distinct().SelectMany(via => drivers.Where(driver => driver.Transport == via)) ?? drivers)
            .Where(driver => Allows(wanted, driver.Transport))
            // FUSE stays the last resort, since its disks fail when their servers' container ends.
            .OrderBy(driver => wanted.PrefersGrowth && driver.Transport == MapTransport.Fuse)
            .ThenBy(driver => wanted.PrefersGrowth && driver.WhyNotUsable(false) is null && !driver.CanGrow);
}
