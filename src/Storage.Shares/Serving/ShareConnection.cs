using System.Buffers.Binary;
using System.Net;
using Storage.Gateway;
using Storage.Nfs;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Shares;

/// <summary>One connection of an NFS client, or of a relay that carries one. It goes to the loop of its share, and is
/// served or relayed there as the share's host says.</summary>
/// <param name="owner">The loop that has accepted it.</param>
/// <param name="share">The share's UUID.</param>
/// <param name="judge">Says what the peer at an address may do by the newest map; null if it is not admitted.</param>
internal sealed class ShareConnection(ShareLoop owner, Guid share, Func<IPAddress?, RelayRequest?> judge)
    : IStreamHandler,
        IShareClient,
        IMovingConnection
{
    // A node's relay may reach any gateway, whose news of the owner may be one failover old.
    private const int MostHops = 2;

    private readonly StallWatch _stalls = new(ShareLoop.StallPeriod);
    private ShareLoop _owner = owner;
    private IPAddress? _address;
    private RelayRequest? _grant;
    private ShareHost? _host;
    private RpcStream? _calls;
    private StreamRelay? _relay;
    private bool _hasBegun;

    public IByteStream Stream { get; private set; } = null!;

    public bool IsEnding { get; private set; }

    public TimeSpan AcceptedAt { get; private set; } = owner.Loop.Now;

    public bool MayBeDisplaced => Stream is not null && _grant is null;

    public bool IsRelayed => _grant is { Hops: > 0 };

    public ShareGrant Grant => field ??= ShareGrant.Of(_grant!);

    private bool IsRouted => _calls is not null || _relay is { IsConnected: true };

    public void OnConnected(IByteStream stream)
    {
        (Stream, _address) = (stream, (stream.RemoteEndPoint as IPEndPoint)?.Address);
        _grant = judge(_address);
        if (_grant is null)
        {
            _owner.Options.Refused($"{_address}", $"no rule of share {share} admits it");
            stream.ResumeReceiving();
            return;
        }

        stream.PauseReceiving();
        VolumeHome? home = _owner.Core.Loop?.All.Claim(share);
        if (home is null || home.Number == _owner.Core.Loop!.Number)
        {
            Join(home, null);
        }
        else
        {
            ConnectionMove.Start(this, _owner.Loop, home, failure => Join(home, failure));
        }
    }

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        if (_grant is null)
        {
            return Refuse(data.Span);
        }

        if (_relay is { IsConnected: true } && _host!.HasStalled)
        {
            Close();
        }

        if (IsEnding || !IsRouted)
        {
            stream.PauseReceiving();
            return 0;
        }

        return !_hasBegun && !TryBegin(data.Span) ? 0 : _calls?.OnReceived(data) ?? _relay!.OnClientReceived(data);
    }

    public void OnPayload(IByteStream stream, BufferSegment payload) => _calls!.OnPayload();

    public void OnWritable(IByteStream stream)
    {
        _calls?.OnWritable();
        _relay?.OnClientWritable();
    }

    public void OnClosed(IByteStream stream, IoError error)
    {
        IsEnding = true;
        _calls?.OnClosed();
        _relay?.Close();
        _host?.Detach(this);
        _owner.Table.Remove(this);
    }

    public void Serve(ShareTenure tenure)
    {
        _calls = new RpcStream(Stream, tenure, tenure.Server.Connect(Grant), _owner);
        Stream.ResumeReceiving();
    }

    public void RelayTo(string holder)
    {
        if (_grant!.Hops < MostHops)
        {
            StreamRelay relay = _relay = new StreamRelay(Stream);
            _owner.DialAsync(holder, _grant, relay, isWanted: () => _relay == relay && !IsEnding).Watch();
        }
    }

    public bool TryWaitAgain()
    {
        if (IsRouted)
        {
            Close();
        }

        _relay?.Close();
        _relay = IsEnding ? _relay : null;
        return !IsEnding;
    }

    /// <summary>Ends the connection if the newest map gives it other rights. Its client is judged anew when it returns.
    /// </summary>
    public void FollowRights()
    {
        if (Stream is not null && judge(_address) != _grant)
        {
            Close();
        }
    }

    public void Close()
    {
        IsEnding = true;
        Stream?.Close();
    }

    public void Displace() => Close();

    public void EndIfStalled()
    {
        bool isStalled = _stalls.IsOverdue(
            Stream.BytesSent + Stream.BytesReceived,
            _calls?.WaitsForClient ?? Stream.QueuedBytes > 0,
            _calls?.HoldsUpOthers == true
        );
        if (isStalled || (_grant is null && _owner.Loop.Now - AcceptedAt > ShareLoop.StallPeriod))
        {
            _owner.Options.ConnectionFailed($"{_address}", "it has stood still in the middle of a call");
            Close();
        }
        else if (_host is not null && !IsRouted && _owner.Loop.Now - AcceptedAt > ShareLoop.StallPeriod)
        {
            // A connection that waits reads nothing, and so would never learn that its client has left.
            _host.NoteWaiting();
            Close();
        }
    }

    void IMovingConnection.Depart() => _owner.Table.Depart(this);

    bool IMovingConnection.Arrive(GatewayLoop loop, TimeSpan age)
    {
        _owner = _owner.Server.On(loop);
        _owner.Table.Arrive(this);
        AcceptedAt = _owner.Loop.Now - age;
        return !_owner.Table.IsClosed;
    }

    private void Join(VolumeHome? home, IOException? failure)
    {
        using (home)
        {
            _host = failure is null && !IsEnding && judge(_address) == _grant ? _owner.TryGetHost(share) : null;
        }

        if (_host is null)
        {
            Close();
        }
        else
        {
            _host.Attach(this);
        }
    }

    // While a connection has waited, its client may have sent the same calls another way, and newer ones after them.
    // Sessions protect NFS 4 from that. A client of NFS 3 has to connect again, and send what it still wants.
    private bool TryBegin(ReadOnlySpan<byte> call)
    {
        const int ProgramAt = 16;
        if (_owner.Loop.Now - AcceptedAt <= _host!.LongestStall)
        {
            return _hasBegun = true;
        }

        if (call.Length >= ProgramAt + (3 * sizeof(uint)))
        {
            _hasBegun =
                BinaryPrimitives.ReadUInt32BigEndian(call[ProgramAt..]) != RpcLimits.NfsProgram
                || BinaryPrimitives.ReadUInt32BigEndian(call[(ProgramAt + 4)..]) != 3
                || BinaryPrimitives.ReadUInt32BigEndian(call[(ProgramAt + 8)..]) == 0;
            if (!_hasBegun)
            {
                Close();
            }
        }

        return _hasBegun;
    }

    private int Refuse(ReadOnlySpan<byte> call)
    {
        const int MarkAndIdBytes = 8;
        if (call.Length >= MarkAndIdBytes && !IsEnding)
        {
            using var reply = new XdrWriter();
            RpcExchange.Deny(reply.WriteFixed(call[4..MarkAndIdBytes])).SendTo(Stream);
            IsEnding = true;
            Stream.CloseWhenFlushed();
        }

        return IsEnding ? call.Length : 0;
    }
}
