using System.Buffers.Binary;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using static Storage.Nvme.NvmeCommandException;

namespace Storage.Nvme;

/// <summary>
/// A small NVMe/TCP host for tests and benchmarks: the queues of one controller, and common commands for namespace 1.
/// It neither reconnects nor repeats commands. All members are called on the loop, and fail with an
/// <see cref="IOException"/> once the connection has ended.
/// </summary>
public sealed class NvmeHost : IDisposable
{
    private const int IdentifyLength = 4096;
    private const uint Namespace = 1;

    private readonly IEventLoop _loop;
    private readonly NvmeHostOptions _options;
    private readonly List<HostQueue> _queues = [];
    private ILoopTimer? _keepAliveTimer;

    private NvmeHost(IEventLoop loop, NvmeHostOptions options) => (_loop, _options) = (loop, options);

    /// <summary>The admin queue.</summary>
    public HostQueue Admin => _queues[0];

    /// <summary>The I/O queues. The commands of this class use the first.</summary>
    public IReadOnlyList<HostQueue> Io => _queues[1..];

    /// <summary>CNTLID.</summary>
    public ushort ControllerId { get; private set; } = ConnectRequest.AnyController;

    /// <summary>Bytes of a block; 0 for a discovery controller.</summary>
    public int BlockSize { get; private set; }

    /// <summary>The namespace's blocks at the time of connecting.</summary>
    public long BlockCount { get; private set; }

    /// <summary>Connects all queues, authenticates them if the controller asks for it, and enables the
    /// controller.</summary>
    /// <param name="loop">The loop of the streams.</param>
    /// <param name="dial">Makes a stream for its handler, and starts to connect it; called once for each queue.</param>
    /// <param name="options">Who connects to what.</param>
    /// <exception cref="NvmeCommandException">The controller has refused a step.</exception>
    /// <exception cref="System.Security.Authentication.AuthenticationException">One end has not proved its
    /// key.</exception>
    public static async Task<NvmeHost> ConnectAsync(
        IEventLoop loop,
        Func<IStreamHandler, IByteStream> dial,
        NvmeHostOptions options
    )
    {
        var host = new NvmeHost(loop, options);
        try
        {
            await host.AddQueueAsync(dial);
            host.KeepAlive();
            await host.EnableAsync();
            if (options.SubsystemName != ConnectRequest.DiscoveryName)
            {
                await host.AddIoQueuesAsync(dial);
            }

            return host;
        }
        catch
        {
            host.Dispose();
            throw;
        }
    }

    /// <summary>Reads a structure of Identify.</summary>
    /// <param name="structure">CNS: 0 for a namespace, 1 for the controller, and so on.</param>
    /// <param name="namespaceId">NSID.</param>
    /// <exception cref="NvmeCommandException">The controller has refused.</exception>
    public async Task<byte[]> IdentifyAsync(byte structure, uint namespaceId = 0)
    {
        var data = new byte[IdentifyLength];
        var command = new NvmeCommand
        {
            Opcode = (byte)AdminOpcode.Identify,
            Namespace = namespaceId,
            Dword10 = structure,
        };
        ThrowIfFailed("Identify", await Admin.SubmitAsync(command, data));
        return data;
    }

    /// <summary>Reads the start of a log page.</summary>
    /// <param name="page">The page.</param>
    /// <param name="length">Bytes, a multiple of 4.</param>
    /// <exception cref="NvmeCommandException">The controller has refused.</exception>
    public async Task<byte[]> GetLogAsync(LogPage page, int length)
    {
        var data = new byte[length];
        uint words = (uint)(length / 4) - 1;
        var command = new NvmeCommand
        {
            Opcode = (byte)AdminOpcode.GetLogPage,
            Namespace = uint.MaxValue,
            Dword10 = (byte)page | (words << 16),
            Dword11 = words >> 16,
        };
        ThrowIfFailed("Get Log Page", await Admin.SubmitAsync(command, data));
        return data;
    }

    /// <summary>Reads whole blocks.</summary>
    public ValueTask<NvmeCompletion> ReadAsync(long block, Memory<byte> data) =>
        TransferAsync(IoOpcode.Read, block, data);

    /// <summary>Writes whole blocks.</summary>
    public ValueTask<NvmeCompletion> WriteAsync(long block, Memory<byte> data) =>
        TransferAsync(IoOpcode.Write, block, data);

    /// <summary>Compares whole blocks with the data.</summary>
    public ValueTask<NvmeCompletion> CompareAsync(long block, Memory<byte> data) =>
        TransferAsync(IoOpcode.Compare, block, data);

    /// <summary>Sends Compare and Write as fused commands.</summary>
    /// <returns>The completions of both.</returns>
    public async Task<(NvmeCompletion Compare, NvmeCompletion Write)> CompareAndWriteAsync(
        long block,
        Memory<byte> expected,
        Memory<byte> data
    )
    {
        NvmeCompletion[] both = await Task.WhenAll(
            TransferAsync(IoOpcode.Compare, block, expected, NvmeCommand.FusedFirst).AsTask(),
            TransferAsync(IoOpcode.Write, block, data, NvmeCommand.FusedSecond).AsTask()
        );
        return (both[0], both[1]);
    }

    /// <summary>Closes all connections, without a shutdown of the controller.</summary>
    public void Dispose() => Close("the host has closed the connection");

    private void Close(string reason)
    {
        _keepAliveTimer?.Cancel();
        _queues.ForEach(queue => queue.Close(reason));
    }

    private ValueTask<NvmeCompletion> TransferAsync(IoOpcode opcode, long block, Memory<byte> data, byte flags = 0) =>
        _queues[1]
            .SubmitAsync(
                new NvmeCommand
                {
                    Opcode = (byte)opcode,
                    Flags = flags,
                    Namespace = Namespace,
                    FirstBlock = (ulong)block,
                    Dword12 = (uint)(data.Length / BlockSize) - 1,
                },
                data
            );

    private async Task<HostQueue> AddQueueAsync(Func<IStreamHandler, IByteStream> dial)
    {
        const int AdminQueueSize = 32;
        bool isAdmin = _queues.Count == 0;
        var request = new ConnectRequest(_options.SubsystemName, _options.HostName, _options.HostId)
        {
            QueueId = (ushort)_queues.Count,
            QueueSize = isAdmin ? AdminQueueSize : _options.QueueSize,
            ControllerId = ControllerId,
            KeepAliveMilliseconds = isAdmin ? (uint)_options.KeepAlive.TotalMilliseconds : 0,
            DisablesFlowControl = _options.DisablesFlowControl,
        };
        HostQueue queue = await HostQueue.OpenAsync(dial, _options);
        _queues.Add(queue);
        ulong result = ThrowIfFailed("Connect", await queue.ConnectAsync(request)).Result;
        ControllerId = isAdmin ? (ushort)result : ControllerId;
        if ((result & ConnectRequest.AuthenticationRequired) != 0)
        {
            await HostAuthentication.RunAsync(queue.SubmitAsync, _options);
        }

        return queue;
    }

    private async Task EnableAsync()
    {
        const uint EnabledWithUsualEntrySizes = 0x0046_0001;
        var command = new NvmeCommand
        {
            Opcode = NvmeCommand.FabricsOpcode,
            Namespace = (uint)FabricsCommand.PropertySet,
            Dword11 = (uint)NvmeProperty.Configuration,
            Dword12 = EnabledWithUsualEntrySizes,
        };
        ThrowIfFailed("Property Set", await Admin.SubmitAsync(command));
        command = command with
        {
            Namespace = (uint)FabricsCommand.PropertyGet,
            Dword11 = (uint)NvmeProperty.Status,
            Dword12 = 0,
        };
        if ((ThrowIfFailed("Property Get", await Admin.SubmitAsync(command)).Result & 1) == 0)
        {
            throw new IOException("the controller is not ready after it was enabled");
        }
    }

    private async Task AddIoQueuesAsync(Func<IStreamHandler, IByteStream> dial)
    {
        const int CapsuleSizeOffset = 1792, // IOCCSZ, in units of 16 bytes
            FormatIndexOffset = 26, // FLBAS
            BlockShiftOffset = 130; // LBADS of the first format
        byte[] controller = await IdentifyAsync(1);
        int capsule = 16 * BinaryPrimitives.ReadInt32LittleEndian(controller.AsSpan(CapsuleSizeOffset));
        byte[] disk = await IdentifyAsync(0, Namespace);
        BlockCount = BinaryPrimitives.ReadInt64LittleEndian(disk);
        BlockSize = 1 << disk[BlockShiftOffset + (4 * (disk[FormatIndexOffset] & 0xF))];

        var command = new NvmeCommand
        {
            Opcode = (byte)AdminOpcode.SetFeatures,
            Dword10 = (uint)NvmeFeature.NumberOfQueues,
            Dword11 = (uint)Math.Max(0, _options.IoQueues - 1) * 0x1_0001,
        };
        ThrowIfFailed("Set Features", await Admin.SubmitAsync(command));
        while (_queues.Count <= _options.IoQueues)
        {
            HostQueue queue = await AddQueueAsync(dial);
            queue.InCapsuleLimit = Math.Min(capsule - NvmeCommand.Size, _options.InCapsuleLimit);
        }
    }

    // As Linux does it: the next Keep Alive leaves half a timeout after the last answer.
    private void KeepAlive()
    {
        if (_options.KeepAlive > TimeSpan.Zero && !Admin.Closed.IsCompleted)
        {
            _keepAliveTimer = _loop.Schedule(_options.KeepAlive / 2, state => SendKeepAliveAsync().Watch(), null);
        }
    }

    private async Task SendKeepAliveAsync()
    {
        _keepAliveTimer = _loop.Schedule(_options.KeepAlive, _ => Close("Keep Alive has stayed unanswered"), null);
        try
        {
            ThrowIfFailed(
                "Keep Alive",
                await Admin.SubmitAsync(new NvmeCommand { Opcode = (byte)AdminOpcode.KeepAlive })
            );
            _keepAliveTimer.Cancel();
            KeepAlive();
        }
        catch (IOException failure)
        {
            Close(failure.Message);
        }
    }
}
