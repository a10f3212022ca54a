using System.Net.Sockets;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>Tells a host the subsystems that allow it, at each portal that is up. A host that stays connected gets a
/// notice when that changes.</summary>
internal sealed class DiscoveryController : NvmeController
{
    private const int RecordLength = 1024; // of the log's header, and of each entry

    private IDisposable? _watch;
    private IReadOnlyList<Target>? _targets;
    private TargetPortal[] _portals = [];
    private ulong _generation;

    public DiscoveryController(NvmeConnection admin, ConnectRequest connect)
        : base(admin, connect, admin.Server.Controllers.NextDiscoveryId())
    {
        SetKeepAlive(connect.KeepAliveMilliseconds);
        Server.Targets.Portals.Changed += OnChanged;
    }

    protected override int LongestTransfer => NvmeLimits.LongestDiscoveryTransfer;

    protected override TimeSpan IdleTimeout => TimeSpan.FromMinutes(2);

    protected override NvmeStatus Identify(in NvmeCommand command, Span<byte> data) =>
        IdentifyData.OfDiscovery(this, command, data);

    protected override async ValueTask<NvmeStatus> ReadLogAsync(LogPage page, ulong offset, NvmeRequest request)
    {
        if (page == LogPage.SupportedPages)
        {
            return LogPages.Answer(request, offset, LogPages.Supported([LogPage.SupportedPages, LogPage.Discovery]));
        }

        if (page != LogPage.Discovery)
        {
            return NvmeStatus.InvalidLogPage;
        }

        // A host reads the header, the entries in pieces, and the header again to see whether they belong together.
        if ((offset == 0 || _targets is null) && !await TryRefreshAsync())
        {
            return NvmeStatus.InternalPathError;
        }

        long entries = (long)_targets!.Count * _portals.Length;
        if (offset > (ulong)(entries + 1) * RecordLength)
        {
            return NvmeStatus.InvalidField;
        }

        WriteLog((long)offset, entries, request.BeginAnswer());
        return NvmeStatus.Success;
    }

    protected override void OnEnded()
    {
        Server.Targets.Portals.Changed -= OnChanged;
        _watch?.Dispose();
    }

    private void OnChanged() => Events.Raise(LogPage.Discovery);

    private async ValueTask<bool> TryRefreshAsync()
    {
        ITargetDirectory directory = Server.Targets.Directory;
        _watch ??= directory.WatchDiscovery(TargetProtocol.Nvme, Connect.HostName, OnChanged);
        try
        {
            _targets = await directory.DiscoverAsync(TargetProtocol.Nvme, Connect.HostName, default);
        }
        catch (IOException e)
        {
            Server.Report(Admin.Remote, $"the targets of {Connect.HostName} cannot be listed now: {e.Message}");
            return false;
        }

        ushort own = Server.Targets.Portals.Own(TargetProtocol.Nvme).Id;
        _portals = [.. Server.Targets.Portals.All(TargetProtocol.Nvme).Where(one => one.IsUp || one.Id == own)];
        _generation = Server.Generations.Of(Connect.HostName, _targets, _portals, Server.Loop.TimeProvider);
        return true;
    }

    // Only the records that the host asks for are made: a host may have thousands.
    private void WriteLog(long offset, long entries, Span<byte> answer)
    {
        Span<byte> record = stackalloc byte[RecordLength];
        int skipped = (int)(offset % RecordLength);
        for (long index = (offset / RecordLength) - 1; index < entries && !answer.IsEmpty; index++)
        {
            record.Clear();
            if (index < 0)
            {
                record.Put64(0, _generation);
                record.Put64(8, (ulong)entries);
            }
            else
            {
                WriteEntry(_targets![(int)(index / _portals.Length)], _portals[index % _portals.Length], record);
            }

            int count = Math.Min(RecordLength - skipped, answer.Length);
            record.Slice(skipped, count).CopyTo(answer);
            answer = answer[count..];
            skipped = 0;
        }
    }

    private void WriteEntry(Target target, TargetPortal portal, Span<byte> entry)
    {
        bool needsTls = target.FindHost(Connect.HostName)?.TlsKey is not null;
        entry[0] = 3; // TRTYPE: TCP
        entry[1] = portal.Address.AddressFamily == AddressFamily.InterNetworkV6 ? (byte)2 : (byte)1; // ADRFAM
        entry[2] = 2; // SUBTYPE: an NVM subsystem
        entry[3] = (byte)((needsTls ? 1 : 2) | 4); // TREQ: TLS is required or not; flow control may be turned off
        entry.Put16(4, portal.Id); // PORTID
        entry.Put16(6, ConnectRequest.AnyController); // CNTLID
        entry.Put16(8, NvmeLimits.QueueSize); // ASQSZ
        entry.PutPadded(32, 32, $"{portal.Port}"); // TRSVCID
        entry.PutName(256, target.Name); // SUBNQN
        entry.PutPadded(512, 256, portal.Address.ToString()); // TRADDR
        entry[768] = needsTls ? (byte)2 : (byte)0; // SECTYPE: TLS 1.3
    }
}
