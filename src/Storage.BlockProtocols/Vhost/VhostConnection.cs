using System.Numerics;
using Microsoft.Win32.SafeHandles;
using Storage.Gateway;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Reactor.Descriptors;
using Storage.Volumes;

namespace Storage.Vhost;

/// <summary>One hypervisor's connection. Its messages only set a disk up; the guest's requests go through shared
/// memory. A hypervisor that breaks the protocol loses its connection and nothing else.</summary>
internal sealed class VhostConnection : IDisposable
{
    // VHOST_USER_PROTOCOL_F_: MQ, LOG_SHMFD, REPLY_ACK, BACKEND_REQ, CONFIG, INFLIGHT_SHMFD, CONFIGURE_MEM_SLOTS
    private const ulong ProtocolFeatures = (1 << 0) | (1 << 1) | (1 << 3) | (1 << 5) | (1 << 9) | (1 << 12) | (1 << 15);
    private const uint ConfigChanged = 2; // VHOST_USER_BACKEND_CONFIG_CHANGE_MSG
    private const uint HasNoDescriptor = 1 << 8;
    private const int FirstRegion = 8;
    private const int RegionLength = 32;
    private const int MostRetiredRegions = 16;

    private readonly VhostLoop _home;
    private readonly VhostExport _export;
    private readonly DescriptorSocket _socket;
    private readonly VirtioDisk _disk;
    private DescriptorSocket? _toHypervisor;
    private InflightArea? _area;
    private ILoopTimer? _retirement;
    private VirtioFeatures _features;
    private long? _toldSize;
    private bool _isClosed;

    public VhostConnection(VhostLoop home, VhostExport export, SafeFileHandle socket)
    {
        (_home, _export, _socket) = (home, export, new DescriptorSocket(home.Loop, socket));
        var guest = Initiator.At(new LocalClient(_socket.PeerProcess), home.Options.HostNames) with
        {
            Kind = ClientKinds.Vhost,
        };
        var sightings = new SightingFile(home.Options, export, home.Options.IdentifyProcess(_socket.PeerProcess));
        _disk = new VirtioDisk(home, export, guest, sightings);
        _disk.Volume.Changed += TellOfSize;
        _disk.Volume.Changed += RememberShutOut;
        _disk.Failed += Fail;
    }

    /// <inheritdoc cref="VirtioDisk.Problem"/>
    public string? Problem => _disk.Problem;

    /// <inheritdoc cref="VirtioDisk.LastFailure"/>
    public string? LastFailure => _disk.LastFailure;

    /// <summary>What was wrong when the connection ended; null until then, or if nothing was.</summary>
    public string? FinalProblem { get; private set; }

    /// <inheritdoc cref="VirtioDisk.TryDrain"/>
    public bool TryDrain() => _disk.TryDrain();

    /// <summary>Serves the hypervisor until the connection ends.</summary>
    public async Task RunAsync()
    {
        _disk.Volume.Open();
        Task<VhostMessage?> next = ReceiveAsync();
        while (await next is { } message)
        {
            next = ReceiveAsync(); // so the hypervisor's death is noticed while an answer waits for the cluster
            try
            {
                await (_isClosed ? Task.CompletedTask : AnswerAsync(message));
            }
#pragma warning disable CA1031 // logged, and the other guests are served on
            catch (Exception failure)
#pragma warning restore CA1031
            {
                Fail(failure);
            }

            message.Dispose();
        }
    }

    public void Dispose()
    {
        if (!_isClosed)
        {
            _isClosed = true;
            FinalProblem ??= (Problem ?? LastFailure) is { } last ? $"when its last hypervisor left: {last}" : null;
            _retirement?.Cancel();
            _disk.Dispose();
            _area?.Dispose();
            _toHypervisor?.Dispose();
            _socket.Dispose();
        }
    }

    private static void Require(bool rule, string otherwise)
    {
        if (!rule)
        {
            throw new VhostProtocolException(otherwise);
        }
    }

    private void Fail(Exception failure)
    {
        _home.Failures += failure is IOException ? 0 : 1;
        if (failure is VhostProtocolException && !_isClosed)
        {
            _home.Options.ProtocolViolated(new("vhost-user", $"at the socket {_export.FileName}", failure.Message));
        }

        FinalProblem ??= _isClosed ? null : $"its last hypervisor was disconnected: {failure.Message}";
        _disk.Volume.Warn($"it is disconnected: {(failure is IOException ? failure.Message : failure)}");
        Dispose();
    }

    private async Task<VhostMessage?> ReceiveAsync()
    {
        try
        {
            VhostMessage? message = await VhostMessage.ReceiveAsync(_socket);
            if (message is null && !_isClosed)
            {
                _disk.Volume.HasSaidGoodbye = !_disk.IsBusy;
                Dispose();
            }

            return message;
        }
        catch (IOException e)
        {
            Fail(e);
            return null;
        }
    }

    private async Task AnswerAsync(VhostMessage message)
    {
        switch (message.Request)
        {
            case VhostRequest.GetFeatures:
                Reply(message, (ulong)VirtioBlock.FeaturesOf(_disk.IsReadOnly));
                break;
            case VhostRequest.GetProtocolFeatures:
                Reply(message, ProtocolFeatures);
                break;
            case VhostRequest.GetQueueNum:
                Reply(message, VirtioBlock.MostQueues);
                break;
            case VhostRequest.GetMaxMemSlots:
                Reply(message, GuestMemory.MostRegions);
                break;
            case VhostRequest.GetConfig:
                Reply(message, await ReadConfigAsync(message));
                break;
            case VhostRequest.GetInflightFd:
                ReplyWithInflightArea(message);
                break;
            case VhostRequest.GetVringBase:
                VirtQueue queue = QueueOf(message);
                await _disk.StopAsync(queue);
                Reply(message, ((ulong)queue.NextAvailable << 32) | (uint)queue.Number);
                break;
            default:
                Apply(message);
                if (message.WantsAcknowledgement || message.Request == VhostRequest.SetLogBase)
                {
                    Reply(message, message.Request == VhostRequest.SetConfig ? 1u : 0); // no field can be set
                }

                break;
        }
    }

    private void Apply(VhostMessage message)
    {
        switch (message.Request)
        {
            case VhostRequest.SetFeatures:
                SetFeatures((VirtioFeatures)message.UInt64At(0));
                break;
            case VhostRequest.SetBackendReqFd:
                _toHypervisor?.Dispose();
                _toHypervisor = new DescriptorSocket(_home.Loop, message.TakeDescriptor());
                break;
            case VhostRequest.SetMemTable:
                _disk.Memory.Retire(static _ => true);
                AddRegions(message, message.UInt32At(0));
                DropRetiredRegions();
                break;
            case VhostRequest.AddMemReg:
                AddRegions(message, 1);
                break;
            case VhostRequest.RemMemReg:
                ulong address = message.UInt64At(FirstRegion);
                _disk.Memory.Retire(region => region.GuestAddress == address);
                DropRetiredRegions(MostRetiredRegions);
                _retirement?.Cancel();
                _retirement = _home.Loop.Schedule(_home.Options.Patience, _ => DropRetiredRegions(), null);
                break;
            case VhostRequest.SetLogBase:
                _disk.Memory.SetDirtyLog(message.UInt64At(0) == 0 ? null : message.Map(lengthField: 0, offsetField: 8));
                _disk.Schedule();
                break;
            case VhostRequest.SetInflightFd:
                SetInflightArea(message);
                break;
            case VhostRequest.SetOwner or VhostRequest.ResetOwner or VhostRequest.SetProtocolFeatures:
            case VhostRequest.SetLogFd or VhostRequest.SetVringErr or VhostRequest.SetConfig:
                break;
            case (>= VhostRequest.SetVringNum and <= VhostRequest.SetVringCall) or VhostRequest.SetVringEnable:
                ApplyToQueue(message, QueueOf(message));
                break;
            default:
                throw new VhostProtocolException($"request {message.Request} of vhost-user is not supported");
        }
    }

    private void ApplyToQueue(VhostMessage message, VirtQueue queue)
    {
        uint value = message.UInt32At(4);
        switch (message.Request)
        {
            case VhostRequest.SetVringNum or VhostRequest.SetVringBase when queue.IsStarted:
                throw new VhostProtocolException($"{message.Request} came for a queue that runs");
            case VhostRequest.SetVringNum:
                Require(
                    BitOperations.IsPow2(value) && value <= SplitRing.LargestSize,
                    $"a queue's size is {value}, and has to be a power of two up to {SplitRing.LargestSize}"
                );
                queue.Size = (int)value;
                break;
            case VhostRequest.SetVringBase:
                queue.NextAvailable = (ushort)value;
                break;
            case VhostRequest.SetVringAddr:
                ulong? inLog = (value & 1) != 0 ? message.UInt64At(32) : null; // VHOST_VRING_F_LOG
                queue.Addresses = new(message.UInt64At(8), message.UInt64At(16), message.UInt64At(24), inLog);
                _disk.ChangeRing(queue, queue.FindRingAgain);
                break;
            case VhostRequest.SetVringEnable:
                _disk.ChangeRing(queue, () => queue.IsEnabled = value != 0);
                break;
            case VhostRequest.SetVringCall:
                queue.SetCall((message.UInt32At(0) & HasNoDescriptor) != 0 ? null : new(message.TakeDescriptor()));
                break;
            default:
                var kick = new EventDescriptor(message.TakeDescriptor());
                kick.Watch(_home.Loop, () => _disk.Wake(queue));
                bool hasEventIndex = _features.HasFlag(VirtioFeatures.EventIndex);
                _disk.ChangeRing(queue, () => queue.Start(kick, hasEventIndex));
                _disk.Leftovers.OnQueueStarted();
                TellOfSize();
                break;
        }
    }

    private VirtQueue QueueOf(VhostMessage message) =>
        _disk.QueueOf(
            message.Request is VhostRequest.SetVringKick or VhostRequest.SetVringCall
                ? message.UInt32At(0) & ~HasNoDescriptor
                : message.UInt32At(0)
        );

    // QEMU also passes on features that it serves itself, so only those that would change the rings are refused.
    private void SetFeatures(VirtioFeatures features)
    {
        Require(
            (features & (VirtioFeatures.PackedRing | VirtioFeatures.AccessPlatform)) == 0,
            "packed rings and an IOMMU are not supported"
        );
        _features = features;
        _disk.GuestFlushes = features.HasFlag(VirtioFeatures.Flush);
        _disk.Memory.IsLogging = features.HasFlag(VirtioFeatures.LogAll);
        _disk.Schedule();
    }

    // A region has four words: its address in the guest, its length, its address in the hypervisor, its file offset.
    private void AddRegions(VhostMessage message, uint count)
    {
        for (int at = FirstRegion; count > 0; count--, at += RegionLength)
        {
            _disk.Memory.Add(new(message.UInt64At(at), message.UInt64At(at + 16), message.Map(at + 8, at + 24)));
        }
    }

    private void DropRetiredRegions(int kept = 0)
    {
        _disk.Memory.DropRetired(kept);
        foreach (VirtQueue queue in _disk.Queues)
        {
            _disk.ChangeRing(queue, queue.FindRingAgain);
        }
    }

    // Only a hypervisor that starts asks this before the volume is open. A refusal keeps it from starting, and QEMU
    // tries only four times. So the answer waits for as long as the cluster is away.
    private async Task<byte[]> ReadConfigAsync(VhostMessage message)
    {
        (uint offset, uint length, _) = (message.UInt32At(0), message.UInt32At(4), message.UInt32At(8));
        Require((long)offset + length <= VirtioBlock.ConfigLength, "a disk's configuration has no such bytes");
        await _disk.Volume.Decision;
        if (_area is null && !_disk.Leftovers.IsHypervisorNew) // QEMU does not ask this when it connects again
        {
            await _disk.Leftovers.OnHypervisorStartingAsync();
        }

        _toldSize = _disk.Volume.Size
            ?? throw new IOException($"its volume could not be opened: {_disk.Volume.Refusal ?? Problem}");
        return [.. message.Body[..12], .. VirtioBlock.ConfigOf(_toldSize.Value).AsSpan((int)offset, (int)length)];
    }

    // Also after each reconnect, because the volume may have grown while there was no gateway.
    private void TellOfSize()
    {
        if (_disk.Volume.Size != _toldSize && _disk.Queues.Any(queue => queue.IsStarted))
        {
            _toHypervisor?.TrySend(VhostMessage.Encode(ConfigChanged, 0, [])); // if it is full, it has one already
        }
    }

    private void SetInflightArea(VhostMessage message)
    {
        Require(!_disk.Queues.Any(queue => queue.IsStarted), "the in-flight area was changed while in use");
        Require(
            message.UInt64At(0) == InflightArea.Length && message.UInt64At(8) == 0,
            "the in-flight area is not one of this server's"
        );
        _area?.Dispose();
        _area = new InflightArea(message.Map(lengthField: 0, offsetField: 8));
        _disk.Leftovers.Area = _area;
        if (_area.IsShutOut && !_disk.Volume.IsShutOut)
        {
            _disk.Volume.ShutOut("it was fenced, detached or superseded before the gateway restarted");
        }

        RememberShutOut();
    }

    private void RememberShutOut()
    {
        if (_disk.Volume.IsShutOut && !_isClosed)
        {
            _area?.IsShutOut = true;
        }
    }

    // The request and its reply: u64 length, u64 offset, u16 queues, u16 their size.
    private void ReplyWithInflightArea(VhostMessage message)
    {
        int queues = (ushort)message.UInt32At(16);
        Require(queues is > 0 and <= VirtioBlock.MostQueues, $"a disk cannot have {queues} queues");
        using SafeFileHandle file = SharedMemory.CreateFile(InflightArea.Length);
        Reply(message, [.. BitConverter.GetBytes(InflightArea.Length), .. new byte[8], .. message.Body[16..]], file);
    }

    private void Reply(VhostMessage message, ulong value) => Reply(message, BitConverter.GetBytes(value));

    private void Reply(VhostMessage message, byte[] body, params ReadOnlySpan<SafeFileHandle> descriptors)
    {
        byte[] reply = VhostMessage.Encode((uint)message.Request, VhostMessage.IsReply, body);
        if (!_isClosed && !_socket.TrySend(reply, descriptors))
        {
            throw new IOException("it does not take its answers");
        }
    }
}
