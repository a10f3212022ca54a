using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Services;

/// <summary>Shows and clears the reservations that hosts have made on a volume by iSCSI or NVMe.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class ReservationService(ServiceContext context)
{
    /// <summary>Reads them. The caller needs to read the volume's namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<Reservations> GetAsync(GetTargetRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeInfo volume = await TargetService.FindAsync(context, caller, request.Volume, Access.Read, cancellation);
        return Describe(volume.Name, ReservationStore.Of(volume));
    }

    /// <summary>Clears them, and tells what there was. The caller needs to write to the volume's namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<Reservations> ClearAsync(GetTargetRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeInfo volume = await TargetService.FindAsync(context, caller, request.Volume, Access.All, cancellation);
        await new ReservationStore(context.Store).ClearAsync(volume, cancellation);
        try
        {
            return Describe(volume.Name, ReservationStore.Of(volume));
        }
        catch (MalformedDataException e)
        {
            caller.Warn($"the reservations were damaged: {e.Message}");
            return Describe(volume.Name, ReservationState.None);
        }
    }

    private static Reservations Describe(VolumeName volume, ReservationState state) =>
        new()
        {
            Volume = volume.ToString(),
            Type = state.Type switch
            {
                ReservationType.WriteExclusive => "write-exclusive",
                ReservationType.ExclusiveAccess => "exclusive-access",
                ReservationType.WriteExclusiveRegistrantsOnly => "write-exclusive-registrants-only",
                ReservationType.ExclusiveAccessRegistrantsOnly => "exclusive-access-registrants-only",
                ReservationType.WriteExclusiveAllRegistrants => "write-exclusive-all-registrants",
                ReservationType.ExclusiveAccessAllRegistrants => "exclusive-access-all-registrants",
                _ => "none",
            },
            Generation = state.Generation,
            UnitHolder = state.UnitHolder?.Nexus.ToString() ?? "",
            Registrations =
            {
                state.Registrations.Select(one => new RegisteredKey
                {
                    Host = one.Nexus.Host,
                    Portal = one.Nexus.Port,
                    Key = string.Create(CultureInfo.InvariantCulture, $"0x{one.Key:x}"),
                    Holder = state.IsHolder(one),
                }),
            },
        };
}
