using System.Runtime.InteropServices;
using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.MappedVolumes.Shares;
using Storage.Reactor;
using Storage.Services;
using Storage.Volumes;

namespace Storage.MappedVolumes.Servers;

/// <summary>
/// The process that serves one mapped volume to ublk, NBD or FUSE. It opens the volume once. Whatever
/// would need more ends the process: the kernel keeps the disk and its requests, and the next server takes both over.
/// For a mounted share the process is a <see cref="RelayServer"/>.
/// </summary>
public sealed class MapServer
{
    private const int StaysAway = 0;
    private const int StartsAgain = 75; // EX_TEMPFAIL

    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_watch = TimeSpan.FromSeconds(2);
    private static string s_logPrefix = ""; // the servers of a container share one log

    private readonly MapFolder _map;
    private readonly ServerLock _lock;
    private readonly ILocalKernel _kernel;
    private readonly CancellationToken _signalled;
    private long? _attachedSince;

    private MapServer(MapFolder map, ILocalKernel kernel, ServerLock held, CancellationToken signalled) =>
        (_map, _kernel, _lock, _signalled) = (map, kernel, held, signalled);

    /// <summary>How long each of the steps may take by which a server ends.</summary>
    internal static TimeSpan StopLimit { get; } = TimeSpan.FromSeconds(5);

    private bool IsEnding => _signalled.IsCancellationRequested || _map.IsStopping;

    private bool HasDisk => _kernel.FindDisk(_map.Record.Cookie, _map.Status.Disk) is not null;

    /// <summary>Serves a map until it is unmapped or a signal comes. The process has to end afterwards, because only
    /// that lets the kernel accept another server.</summary>
    /// <param name="folder">The map's folder.</param>
    /// <returns>The exit code: 0 unless the server is to be started again.</returns>
    public static async Task<int> RunAsync(string folder)
    {
        MemoryGuard.Protect(Log);
        if (
            MapFolder.TryOpen(folder) is not { } map
            || (map.Record.Mount is null && LocalKernels.Of(map.Record.Via) is null)
        )
        {
            Log($"{folder} has no map that needs a server");
            return StaysAway;
        }

        s_logPrefix = $"{map.Record.Volume}: ";
        if (map.Record.Via == MapTransport.Fuse && !FuseKeeper.TryAdopt(map))
        {
            Log("this process does not have the map's FUSE connection; 'storage volume map' starts the server");
            return StaysAway;
        }

        using var signalled = new CancellationTokenSource();
        bool isSupervised = Environment.GetEnvironmentVariable(ServerShell.SupervisedVariable) is not null;
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, OnSignal);
        using var dismiss = PosixSignalRegistration.Create((PosixSignal)SystemCalls.User2, OnSignal);

        // The mapper sets the mark before it looks at the lock, so a server that it misses sees the mark.
        using ServerLock? held = ServerLock.TryTake(map);
        if (held is null || map.IsStopping)
        {
            return StaysAway;
        }

        // A mapper in another PID namespace cannot send a signal, and the server may be waiting for the cluster.
        await using var watch = new Timer(
            _ =>
            {
                if (map.IsStopping)
                {
                    signalled.Cancel();
                }
            },
            null,
            s_watch,
            s_watch
        );
        if (LocalKernels.Of(map.Record.Via) is { } kernel)
        {
            return await new MapServer(map, kernel, held, signalled.Token).RunAsync();
        }

        await RelayServer.RunAsync(map, held, signalled.Token);
        return map.IsStopping ? StaysAway : StartsAgain;

        void OnSignal(PosixSignalContext signal)
        {
            signal.Cancel = true;
            if (signal.Signal != PosixSignal.SIGTERM || !isSupervised || map.IsStopping)
            {
                signalled.CancelAsync().Watch();
            }
        }
    }

    /// <summary>Writes a line to the server's log.</summary>
    internal static void Log(string text) => Console.Error.WriteLine(s_logPrefix + text);

    private async Task<int> RunAsync()
    {
        MapStatus status = _map.Status;
        _attachedSince = status.AttachedSince;
        if (!HasDisk && (status.Disk ?? status.Failure) is not null)
        {
            Fail(status.Failure ?? $"somebody has removed the device {status.Disk}");
            return StaysAway;
        }

        try
        {
            await (status.Failure is null ? ConnectAndServeAsync() : FailRequestsAsync());
        }
        catch (OperationCanceledException) when (_signalled.IsCancellationRequested)
        {
            Log("the server ends before it has served");
        }
        catch (Exception e) when (Failures.Describe(e) is { } reason)
        {
            // Without a disk, the command that waits is told. With one, requests wait for as long as there is hope.
            if (!HasDisk || IsLasting(e))
            {
                Fail(reason, KindOf(e));
            }
            else
            {
                Log(reason);
                _map.Status = _map.Status with { Trouble = reason };
            }
        }

        // A failed FUSE disk gives errors once its connection has ended, and an NBD disk once it was disconnected.
        bool isDone = _kernel.Transport switch
        {
            MapTransport.Fuse => _map.Status.Failure is not null,
            MapTransport.Nbd => status.Failure is not null,
            _ => false,
        };
        return _map.IsStopping || isDone ? StaysAway : StartsAgain;
    }

    private static bool IsLasting(Exception failure) =>
        failure
            is MapException
                or VolumeException
                {
                    Problem: VolumeProblem.Invalid or VolumeProblem.NotFound or VolumeProblem.Removing
                };

    // A kernel may have a driver and still refuse a device, as ublk does beyond its parameter ublks_max. The mapper
    // then tries the next transport.
    private static MapProblem? KindOf(Exception failure) =>
        failure switch
        {
            MapException refusal => refusal.Problem,
            VolumeException { Problem: VolumeProblem.Invalid } => MapProblem.Invalid,
            IoException => MapProblem.NotSupported,
            _ => null,
        };

    private void Fail(string reason, MapProblem? kind = null)
    {
        Log(reason);
        MapStatus status = _map.Status;
        _map.Status = status with { Failure = reason, FailureKind = kind ?? status.FailureKind };
    }

    // Neither the client nor its loop is disposed of: the loop would wait for ublk's commands, which end with the
    // process.
    private async Task ConnectAndServeAsync()
    {
        var cluster = ClusterFile.Find(_map.Record.ClusterFolder);
        ClientSession client = await CommandSession.OpenAsync(cluster, _signalled);
        MapAdmin admin = client.NewAdmin();
        ReactorLoop loop = client.Thread.Loop;
        await client.Thread.InvokeAsync(async () =>
        {
            var authority = new AdminVolumeAuthority(() => admin.Client);
            var store = new VolumeStore(client.Inner, loop.TimeProvider, ClientSession.NewRandom(), authority);
            IVolumeKeys? keys = File.Exists(_map.PassphraseFile) ? new PassphraseFile(_map.PassphraseFile) : null;
            ServedVolume volume = await ServedVolume.OpenAsync(store, _map.Record, client.Principal, keys, _signalled);
            var chores = new GatewayChores(volume.Core, Log);
            chores.StartMetering();
            MemoryGuard.TrimWhileIdleAsync(loop.TimeProvider, Log).Watch();
            bool comesBack = false;
            try
            {
                BindToAttachment(volume);
                if (volume.Failure is { } failure)
                {
                    throw new MapException(MapProblem.Failed, failure);
                }

                if (_map.Status.Restoration is { } restoration)
                {
                    await volume.ExpectUntouchedAsync(restoration, _signalled);
                }

                await ServeAsync(loop, await _kernel.ServeAsync(loop, _map, volume), volume);
                comesBack = !_map.IsStopping && volume.Failure is null;
            }
            finally
            {
                volume.Close(comesBack);
                await chores.FinishAsync(StopLimit);
            }
        });
    }

    private async Task ServeAsync(ReactorLoop loop, IServedDisk disk, ServedVolume volume)
    {
        if (_kernel.Transport != MapTransport.Fuse)
        {
            await Task.Run(() => RequestTimeout.Shorten(disk.Name));
        }

        _map.Status = new MapStatus { Disk = disk.Name, AttachedSince = _attachedSince };
        _lock.ShowServing();
        Log($"volume {volume.Session.Info.Name} is served as /dev/{disk.Name} by process {Environment.ProcessId}");
        long size = new BlockDevices().SizeOf(disk.Name);
        Task resizing = Task.CompletedTask;
        while (!IsEnding && !disk.IsCutOff && !volume.WasAskedToReopen && volume.Failure is null)
        {
            long wanted = volume.Session.Size - (volume.Session.Size % _map.Record.BlockSize);
            if (wanted != size && resizing.IsCompleted)
            {
                resizing = ResizeAsync(disk, size = wanted);
            }

            BindToAttachment(volume);
            await Task.Delay(s_poll, loop.TimeProvider);
        }

        bool hasFailed = await NoteFailureAsync(volume);

        // Requests that do not end in time are sent to the next server, which fences this one before it writes.
        if (await Task.WhenAny(disk.DrainAsync(), Task.Delay(StopLimit)) is var first && first.IsFaulted)
        {
            await first;
        }

        // The last requests may have been the first to find that this machine was fenced.
        if (!hasFailed)
        {
            await NoteFailureAsync(volume);
        }
    }

    // True if the map has failed for good.
    private async Task<bool> NoteFailureAsync(ServedVolume volume)
    {
        if (await volume.TryLeaveRestoredHeaderAsync(_signalled) is { } restoration)
        {
            _map.Status = _map.Status with { Restoration = restoration };
        }

        if (volume.Failure is not { } failure)
        {
            return false;
        }

        Fail(failure);
        return true;
    }

    // A volume may also be attached after it was mapped.
    private void BindToAttachment(ServedVolume volume)
    {
        if (volume.BindToAttachment(_attachedSince) is { } since && _attachedSince is null)
        {
            _attachedSince = since;
            _map.Status = _map.Status with { AttachedSince = since };
        }
    }

    private async Task ResizeAsync(IServedDisk disk, long size)
    {
        string? trouble;
        try
        {
            trouble = await disk.TryResizeAsync(size) ? null : _kernel.WhyNotResizable();
        }
        catch (Exception e) when (e is IoException or OperatorException)
        {
            trouble = e.Message;
        }

        Log($"the volume has {Amount.Bytes(size)} now{(trouble is null ? "" : $", but {trouble}")}");
        _map.Status = _map.Status with
        {
            Trouble = trouble is null ? null : $"the volume has {Amount.Bytes(size)}, but {trouble}",
        };
    }

    private async Task FailRequestsAsync()
    {
#pragma warning disable CA2000 // the loop ends with the process
        var thread = new LoopThread("failing", failure => Environment.FailFast(failure.Message, failure));
#pragma warning restore CA2000
        await thread.InvokeAsync(async () =>
        {
            IServedDisk? disk = await _kernel.FailAsync(thread.Loop, _map);
            while (disk is { IsCutOff: false } && !IsEnding)
            {
                await Task.Delay(s_poll);
            }
        });
    }

    private sealed class PassphraseFile(string path) : IVolumeKeys
    {
        public Task<byte[]> FindAsync(VolumeName volume, CancellationToken cancellation) =>
            Task.FromResult(UserText.ReadFile(path, MapFolder.LongestPassphrase));
    }
}
