using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Daemons.Flight;
using Storage.Daemons.Osds;
using Storage.Daemons.Web;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Faults;
using Storage.Hosting.Folders;
using Storage.Machine.Disks;
using Storage.Machine.Smart;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Osd;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.Daemons;

/// <summary>An OSD as a process: its loop, its store, its messenger.</summary>
public sealed class OsdProcess(
    DaemonContext context,
    string folder,
    DaemonFile file,
    string? faultFolder,
    string? bind = null
) : IDaemon
{
    private const long DatabaseReserveBytes = 64 << 20;

    private static readonly TimeSpan s_hopelessStall = TimeSpan.FromSeconds(10);

    private FaultSocket? _faults;
    private DaemonWeb? _web;
    private IdentityKeeper? _keeper;
    private LoopThread? _thread;
    private LoopLoad? _load;
    private DiskObjectStore? _store;
    private OsdDaemon? _daemon;
    private OsdDiskIndicator? _indicator;
    private int _recounted = -1; // percent
    private SmartWatch? _smart;
    private bool _isStuck; // the loop has requests that may never end

    private void LogRecount(double share)
    {
        context.StillStarting();
        if ((int)(share * 100) > _recounted)
        {
            _recounted = (int)(share * 100);
            context.Log.LogInformation(
                "{Daemon} counts the space in use, once after an earlier release: {Percent} %",
                context.Name,
                _recounted
            );
        }
    }

    // A journal of its own means a fast device, and the database lies on that device too.
    private IBlockDevice? OpenReadCache()
    {
        try
        {
            return File.Exists(Path.Combine(folder, DiskObjectStore.JournalFileName))
                ? BlockDevices.CreateReadCache(_thread!.Loop, Path.Combine(folder, DiskObjectStore.DatabaseName))
                : null;
        }
        catch (IOException error)
        {
            context.Warn($"{context.Name} runs without a read cache until it is started again: {error.Message}");
            return null;
        }
    }

    private IBlockDevice? OpenDatabaseProbe()
    {
        try
        {
            return BlockDevices.CreateDatabaseProbe(_thread!.Loop, Path.Combine(folder, DiskObjectStore.DatabaseName));
        }
        catch (IOException error)
        {
            context.Warn($"{context.Name} cannot probe the device of its database: {error.Message}");
            return null;
        }
    }

    // A local cluster shares a developer's machine, so only the OSDs of a node grow with their data.
    private (long HostBytes, long LimitBytes) ReadHostMemory() =>
        context.Home.Node is not null && Machine.HostMemory.Read() is var memory
            ? (memory.SharedBytes, memory.OwnLimitBytes)
            : (0, long.MaxValue);

    private void CheckOtherFiles(FileFindings findings)
    {
        FolderCheck.Run(
            folder,
            context.Home,
            () => DaemonFile.Read(folder, file.Role) is var now && (now.Fsid, now.Id) == (file.Fsid, file.Id),
            findings
        );
        if (OsdDisk.IdOf(folder) is { } store)
        {
            var headers = new KeyHeaders(SmartSource.Installed.Folder);
            findings.Check("its encryption", () => headers.ReadDamage(store).FirstOrDefault());
        }
    }

    // A last checkpoint only shortens the next start. Whoever replaces a hanging disk must not wait for it.
    private async Task CloseStoreAsync(DiskObjectStore store)
    {
        if (store.Devices.Any(device => device.Stall >= s_hopelessStall))
        {
            context.Warn($"{context.Name} stops without a checkpoint, because a device does not answer");
            _isStuck = true;

            // The process may outlive its end, and the next OSD needs its partitions on a sound fast device.
            if (
                store.HasSeparateJournal
                && store.Devices.All(one => one.Role == DeviceRole.Data || one.Stall < DeviceFigures.LongStall)
            )
            {
                store.Abandon();
            }

            return;
        }

        await store.CloseAsync();
    }

    /// <inheritdoc/>
    public async Task StartAsync(CancellationToken cancellation)
    {
        await ListenAddresses
            .AwaitAsync(context, [bind ?? AddressRules.Parse(file.Listen).Host], cancellation)
            .ConfigureAwait(false);
        OsdDisk.Relink(folder);
        ulong instance = ClientSession.RandomId();
        SmartWatch smart = _smart = SmartWatch.Of(folder, context.Warn);
        var options = new OsdOptions
        {
            Instance = instance,
            ListenAddress = AddressRules.Parse(file.Listen),
            BindHost = bind,
            MachineAddresses = new Machine.MachineAddresses(context.WarnOfConnection).Get,
            Device = OsdDiskIndicator.Describe(folder),
            MetadataDevice = OsdDiskIndicator.DescribeMetadata(folder),
            IsUnconverted = OsdDisk.IdOf(folder) is not null && !OsdDisk.IsOnDisk(folder),
            HostMemory = ReadHostMemory,
            Disks = () => smart.Disks,
            EmptyDisks = () => smart.EmptyDisks,
            Blink = length => _indicator!.Blink(length),
            TimeZone = TimeZoneInfo.Local,
            MonitorAddresses = context.Home.MonitorsOf(file),
        };
        _thread = context.Shared?.Thread ?? new LoopThread(context.Name, context.Fail, context.Warn);
        var joining = new StartupAdmission(context, file.Fsid);
        FaultPoints? points = faultFolder is null ? null : new FaultPoints(_thread.Loop);
        await _thread
            .InvokeAsync(async () =>
            {
                _store = await OsdFolder.OpenStoreAsync(
                    _thread.Loop,
                    folder,
                    points,
                    device => _indicator = new OsdDiskIndicator(_thread.Loop, device),
                    new DiskStoreOptions
                    {
                        RecountProgress = LogRecount,
                        OpenReadCache = OpenReadCache,
                        OpenDatabaseProbe = OpenDatabaseProbe,
                        DatabaseReserveBytes = DatabaseReserveBytes,
                        CheckOtherFiles = CheckOtherFiles,
                    }
                );
                context.Web = WebPort.Open(context, options.ListenAddress, bind);
                OsdIdentity identity = OsdDaemon.ReadIdentity(_store)
                    ?? throw new InvalidOperationException(
                        $"the store in {folder} belongs to no OSD; make it again with storage osd mkfs"
                    );
                if (identity.Fsid != file.Fsid || identity.Osd.Value != file.Id)
                {
                    throw new InvalidOperationException(
                        $"the store in {folder} is {identity.Osd} of cluster {identity.Fsid}, but "
                            + $"{DaemonFile.FileName} says osd.{file.Id} of {file.Fsid}"
                    );
                }

                var self = new PeerIdentity(EntityKind.Osd, (ulong)file.Id, instance);
                TcpTransport transport = context.NewTransport(_thread.Loop, self, joining, points);
                transport.Map = () => _daemon?.Map;
                var sampler = new OsdSampler(context.Recorder, _thread.Loop, () => _daemon!);
                _daemon = new OsdDaemon(
                    _thread.Loop,
                    context.Shared?.Join(transport) ?? transport,
                    _store,
                    options with
                    {
                        ClientTransport = NewMoverTransport,
                        Observer = sampler,
                    },
                    ClientSession.NewRandom(),
                    context.Log
                );
                _daemon.Failed += failure =>
                {
                    if (context.IsPart && failure is OsdExcludedException)
                    {
                        context.Warn($"{context.Name} has ended, the other daemons go on: {failure.Message}");
                    }
                    else if (_store.Failure is not null)
                    {
                        _thread.Loop.Schedule(OsdDaemon.LastReportTime, _ => joining.Fail(failure), null);
                    }
                    else
                    {
                        joining.Fail(failure);
                    }
                };
                _daemon.Start();
                sampler.Start();

                ITransport NewMoverTransport(ulong id)
                {
                    var mover = new PeerIdentity(EntityKind.Client, id, instance);
                    TcpTransport own = context.NewTransport(_thread.Loop, mover, joining, points);
                    own.Map = transport.Map;
                    return context.Shared?.Join(own) ?? own;
                }
            })
            .ConfigureAwait(false);
        _keeper = context.NewKeeper(() => _daemon!.Map);
        _keeper.Start();
        _web = new DaemonWeb(context, () => _daemon!.Map)
        {
            Metrics = (page, _) =>
                _thread.InvokeAsync(() =>
                {
                    _daemon!.WriteMetrics(page);
                    OsdDiskIndicator.Write(page, _store!);
                    LoadMetrics.WriteLoop(page, 0, (_load ??= new LoopLoad(_thread.Loop)).Worked);
                }),
        }.Start();
        if (points is not null)
        {
            points.Store = _store;
            _faults = FaultSocket.TryStart(context, _thread, points, faultFolder!);
        }

        await joining.AwaitAsync(_thread, () => _daemon!.IsUp || _daemon.IsSettling).ConfigureAwait(false);
        context.Log.LogInformation("{Daemon} listens on {Address}", context.Name, options.ListenAddress);
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (_smart is not null)
        {
            await _smart.DisposeAsync().ConfigureAwait(false);
        }

        if (_web is not null)
        {
            await _web.DisposeAsync().ConfigureAwait(false);
        }

        if (_thread is null)
        {
            return;
        }

        if (_keeper is not null)
        {
            await _keeper.DisposeAsync().ConfigureAwait(false);
        }

        if (_faults is not null)
        {
            await _faults.DisposeAsync().ConfigureAwait(false);
        }

        await _thread
            .InvokeAsync(async () =>
            {
                _indicator?.Blink(TimeSpan.Zero);
                if (_daemon is not null)
                {
                    var stopped = new TaskCompletionSource();
                    _daemon.Stop(static state => ((TaskCompletionSource)state!).SetResult(), stopped);
                    await stopped.Task;
                }

                if (_store is { Failure: null })
                {
                    await CloseStoreAsync(_store);
                }
            })
            .ConfigureAwait(false);
        if (context.Shared is null && !_isStuck)
        {
            _thread.Dispose();
        }
    }
}
