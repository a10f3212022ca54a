using Storage.Nvme;

namespace Storage.Tests.Kit.Nvme;

/// <summary>An enabled controller, made of <see cref="RawQueue"/>s.</summary>
internal sealed class RawHost : IDisposable
{
    private readonly List<RawQueue> _queues = [];
    private readonly Func<RawQueue> _dial;

    public RawHost(int port, ConnectRequest request, int digests = 0, int alignment = 0)
    {
        _dial = () => new RawQueue(port).Initialize(digests, alignment);
        Request = request;
        Admin = Dial();
        ControllerId = (ushort)Admin.Connect(request).Ok().Result;
        Admin.Do(Commands.Configure(Commands.Enabled)).Ok();
        if (request.SubsystemName != ConnectRequest.DiscoveryName)
        {
            Io = AddQueue(1);
        }
    }

    public ConnectRequest Request { get; }

    public ushort ControllerId { get; }

    public RawQueue Admin { get; }

    /// <summary>Queue 1; a discovery controller has none.</summary>
    public RawQueue Io { get; } = null!;

    /// <summary>A further connection, which is no queue yet.</summary>
    public RawQueue Dial()
    {
        _queues.Add(_dial());
        return _queues[^1];
    }

    public ConnectRequest RequestFor(ushort queueId) =>
        Request with
        {
            QueueId = queueId,
            QueueSize = 128,
            ControllerId = ControllerId,
        };

    public RawQueue AddQueue(ushort id)
    {
        RawQueue queue = Dial();
        queue.Connect(RequestFor(id)).Ok();
        return queue;
    }

    public byte[] Identify(uint subject, uint space = 0) => Admin.Do(Commands.Identify(subject, space)).Ok().Data;

    public byte[] Log(uint page, uint length, uint offset = 0) =>
        Admin.Do(Commands.GetLog(page, length, offset)).Ok().Data;

    /// <summary>Chooses the notices, and asks for the next event.</summary>
    /// <returns>The id of that request.</returns>
    public ushort RequestEvent(uint notices = 0x8000_0900)
    {
        Admin.Do(Commands.Admin(AdminOpcode.SetFeatures, 0x0B, notices)).Ok();
        ushort id = Admin.Submit(Commands.Admin(AdminOpcode.AsyncEventRequest));
        Admin.Do(Commands.Admin(AdminOpcode.KeepAlive)).Ok();
        return id;
    }

    public byte[] Read(ulong block, uint blocks) => Io.Do(Commands.Read(block, blocks)).Ok().Data;

    public RawAnswer Write(ulong block, byte[] data) =>
        Io.Do(Commands.Io(IoOpcode.Write, block, (uint)data.Length / 512), data);

    public void Dispose() => _queues.ForEach(queue => queue.Dispose());
}
