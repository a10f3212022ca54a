using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.MappedVolumes.Servers;

/// <summary>The one volume of a map's server, opened through a gateway core of its own. So limits, encryption,
/// attachments and the lock hold as at any gateway. Used on the store's loop.</summary>
internal sealed class ServedVolume : IVolumeProvider
{
    private const string MapAgain = ": unmount and unmap it, and map it again";

    private readonly MapRecord _record;
    private readonly Initiator _initiator;
    private readonly List<VolumeSession> _others = [];
    private string? _revocation;
    private long? _attachedSince;
    private VolumeInfo? _beforeFailure; // null unless a restored header may be the cause
    private bool _hasLeftRestoredHeader;

    private ServedVolume(GatewayCore core, MapRecord record, Initiator initiator, VolumeSession session)
    {
        (Core, _record, _initiator, Session) = (core, record, initiator, session);
        session.Revoked += reason => _revocation = reason;
        session.ReconnectAsked += () => WasAskedToReopen = true;
        session.Failed += () => _beforeFailure ??= session.HasLostLock || session.WasPassedOver ? null : session.Info;
    }

    public VolumeSession Session { get; }

    public GatewayCore Core { get; }

    /// <summary>An operator wants the volume closed and opened again, for example to move it.</summary>
    public bool WasAskedToReopen { get; private set; }

    /// <summary>Why the disk must never write again; null while it may. A file system that was shut out cannot know
    /// what others have written since, so it must not go on.</summary>
    public string? Failure =>
        _revocation
        ?? (
            Session.WasPassedOver
                ? $"another machine has written to volume {_record.Volume} while this one did not answer{MapAgain}"
            : (Session.IsLost || Session.HasLostLock) && !_hasLeftRestoredHeader
                ? $"this machine was fenced from volume {_record.Volume}, or the volume was removed{MapAgain}"
            : _attachedSince is { } since && !Attachments.Any(record => record.SinceUnixMilliseconds == since)
                ? $"volume {_record.Volume} was detached from this machine while it was mapped{MapAgain}"
            : null
        );

    /// <summary>A session that a protocol has opened still has a connection or requests.</summary>
    public bool HasOtherSessions => _others.Exists(session => !session.HasEnded);

    public RequestMemory Memory => Core.Memory;

    private IEnumerable<VolumeAttachment> Attachments =>
        Session.Info.Attachments.Active.Where(record => _record.SnapshotId == 0 && record.Matches(_initiator.Names));

    /// <summary>Opens a map's volume under whatever name it has now.</summary>
    /// <param name="store">The cluster's volumes.</param>
    /// <param name="record">The map.</param>
    /// <param name="identity">This machine's identity in the cluster; null if it has none.</param>
    /// <param name="keys">Gives the passphrase; null for a plain volume.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="MapException">The volume is gone, or is attached to others.</exception>
    /// <exception cref="VolumeException">The volume cannot be opened.</exception>
    public static async Task<ServedVolume> OpenAsync(
        VolumeStore store,
        MapRecord record,
        Principal? identity,
        IVolumeKeys? keys,
        CancellationToken cancellation
    )
    {
        if (await store.Lookup.FindAsync(record.Uuid, cancellation) is not { IsInTrash: false, Info: var info })
        {
            throw new MapException(MapProblem.Failed, $"volume {record.Volume} was removed");
        }

        string[] names = identity is null ? [.. record.NodeNames] : [identity.Name, .. record.NodeNames];
        if (record.SnapshotId == 0 && info.Attachments.AccessOf(names) == Access.None)
        {
            throw new MapException(MapProblem.Refused, info.Attachments.Refusal(info.Name, names).Message);
        }

        var options = new GatewayOptions(record.GatewayName!)
        {
            ClientIdentity = identity is { Role: EntityRole.Client } ? identity : null,
            Keys = keys,
            AdviceWithoutKeys = "no passphrase was given: map it with --key-file",
            UsesCaches = false, // a restart of the server would lose the cache, and the kernel would not know
            Warn = MapServer.Log,
        };
        var core = new GatewayCore(store, options);
        var initiator = new Initiator($"{Environment.MachineName}:{Environment.ProcessId}", names)
        {
            Kind = ClientKinds.Mapping,
        };
        return new ServedVolume(
            core,
            record,
            initiator,
            await OpenAsync(core, record, info.Name, initiator, keys, cancellation)
        );
    }

    /// <summary>Makes it a <see cref="Failure"/> if an attachment ends. While a map has no server, the volume may be
    /// detached by force, written by another machine, and attached here again. Only the attachment's time shows that.
    /// </summary>
    /// <param name="since">When the attachment was made, in Unix milliseconds; null for the present attachment.</param>
    /// <returns>That time; null if the volume is not attached to this machine.</returns>
    public long? BindToAttachment(long? since) =>
        _attachedSince = since ?? Attachments.FirstOrDefault()?.SinceUnixMilliseconds;

    /// <summary>Takes the <see cref="Failure"/> back if its only cause is that the volume's header was restored. This
    /// server is fenced then, so that none of its writes lands after the next server has repeated them.</summary>
    /// <returns>What the next server has to give to <see cref="ExpectUntouchedAsync"/>; otherwise null.</returns>
    public async Task<ulong?> TryLeaveRestoredHeaderAsync(CancellationToken cancellation)
    {
        if (_beforeFailure is not { } before || _hasLeftRestoredHeader)
        {
            return null;
        }

        try
        {
            var headers = new RestoredHeaders(Core.Store);
            ulong? restoration = await headers.FenceIfRestoredAsync(before, Session.LockOwner, cancellation);
            _hasLeftRestoredHeader = restoration is not null;
            return restoration;
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            MapServer.Log($"the mapping cannot go on: {e.Message}");
            return null;
        }
    }

    /// <summary>Refuses to serve a volume that others may have changed while its header did not list this machine.
    /// </summary>
    /// <exception cref="MapException">They may have.</exception>
    public async Task ExpectUntouchedAsync(ulong restoration, CancellationToken cancellation)
    {
        var headers = new RestoredHeaders(Core.Store);
        if (
            _record.SnapshotId == 0
            && !await headers.IsUntouchedAsync(Session.Info, restoration, _record.GatewayName!, cancellation)
        )
        {
            throw new MapException(
                MapProblem.Failed,
                $"the header of volume {_record.Volume} was lost and restored, and a command or another machine has "
                    + $"used the volume since{MapAgain}"
            );
        }
    }

    /// <summary>Opens one more session of the volume, whatever name is asked for.</summary>
    public async ValueTask<VolumeSession> OpenAsync(string name, Initiator initiator, CancellationToken cancellation)
    {
        VolumeSession session = await OpenAsync(Core, _record, Session.Info.Name, _initiator, null, cancellation);
        _others.Add(session);
        return session;
    }

    public ValueTask<VolumeDescription> InspectAsync(
        string name,
        Initiator initiator,
        CancellationToken cancellation
    ) => new(Session.Describe());

    public ValueTask<IReadOnlyList<string>> ListAsync(Initiator initiator, CancellationToken cancellation) =>
        new([_record.Volume]);

    /// <summary>Ends the session. The lock is given up once all other sessions have ended too.</summary>
    /// <param name="comesBack">The disk stays for another server. The volume's header then goes on listing this
    /// machine, so that nobody removes the volume or rolls it back between the two servers.</param>
    public void Close(bool comesBack)
    {
        Core.Stop();
        Session.WasCutOff = comesBack;
        Session.HangUp();
        Session.Dispose();
    }

    private static async ValueTask<VolumeSession> OpenAsync(
        GatewayCore core,
        MapRecord record,
        VolumeName name,
        Initiator initiator,
        IVolumeKeys? keys,
        CancellationToken cancellation
    )
    {
        name = name with { Snapshot = record.Name.Snapshot };
        VolumeSession session = await core.OpenAsync(name.ToString(), initiator, keys, cancellation);
        if (record.Matches(session.Info))
        {
            return session;
        }

        await session.CloseAsync();
        throw session.Info.Uuid == record.Uuid
            ? new MapException(MapProblem.Failed, $"snapshot {name} was replaced by another one of that name")
            : new VolumeException(VolumeProblem.Conflict, $"volume {name} was renamed just now");
    }
}
