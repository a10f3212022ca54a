using System.Net;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;

namespace Storage.Nvme;

/// <summary>
/// One TCP connection, which is one queue. This class follows the connection's life. Bytes go to the
/// <see cref="PduReader"/>, commands from there to the <see cref="CommandQueue"/>, and from there through the
/// <see cref="QueueAdmission"/> to a controller.
/// </summary>
internal sealed partial class NvmeConnection : IStreamHandler, IServedConnection
{
    private static readonly TimeSpan s_lastWords = TimeSpan.FromSeconds(2);

    private readonly PduReader _reader;
    private readonly StallWatch _stalls;
    private ILoopTimer? _deadline;
    private string? _problem;

    public NvmeConnection(NvmeServer server)
    {
        Server = server;
        AcceptedAt = server.Loop.Now;
        Writer = new PduWriter(this);
        Admission = new QueueAdmission(this);
        Queue = new CommandQueue(this);
        _reader = new PduReader(this);
        _stalls = new StallWatch(server.Options.StallTimeout);
    }

    public NvmeServer Server { get; private set; }

    public PduWriter Writer { get; }

    public CommandQueue Queue { get; }

    public QueueAdmission Admission { get; }

    /// <summary>The socket, or TLS on it.</summary>
    public IByteStream Stream { get; private set; } = null!;

    public EndPoint? Remote { get; private set; }

    /// <summary>When the host came, by the loop's clock.</summary>
    public TimeSpan AcceptedAt { get; private set; }

    /// <summary>Nothing more is read, started or answered.</summary>
    public bool IsEnding { get; private set; }

    /// <summary>Whether it may make room for a newer connection: it serves no allowed host.</summary>
    public bool MayBeDisplaced => Stream is not null && !IsEnding && !Admission.ServesSubsystem;

    public void OnConnected(IByteStream stream)
    {
        Stream = stream;
        if (stream is StreamSocket)
        {
            Remote = stream.RemoteEndPoint;
            LimitConnecting(TimeSpan.Zero);
        }
    }

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        try
        {
            if (IsEnding)
            {
                return data.Length;
            }

            if (!_reader.IsInitialized && NvmeTls.Begins(data) && stream is StreamSocket socket)
            {
                return Server.Tls.Start(socket, this, data, CloseWhenFlushed);
            }

            return _reader.Read(data.Span);
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            OnFailure(failure);
            return data.Length;
        }
    }

    public void OnPayload(IByteStream stream, BufferSegment payload)
    {
        try
        {
            if (!IsEnding)
            {
                _reader.OnData(payload);
            }
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            OnFailure(failure);
        }
    }

    public void OnWritable(IByteStream stream) => Queue.OnSent();

    public void OnDrained(IByteStream stream) => Queue.OnSent();

    public void OnClosed(IByteStream stream, IoError error)
    {
        BeginEnding(null);
        _deadline?.Cancel();
        Queue.OnClosed();
        Server.Remove(this);
        Home?.Dispose();
        if (Queue.Connect is null && (stream as TlsStream)?.Failure is { } failure)
        {
            Server.ReportRefusal("", Remote, $"TLS has failed: {failure}");
        }

        if ((_problem ?? (stream as TlsStream)?.Failure) is { } problem)
        {
            Server.Report(Remote, problem);
        }
    }

    /// <summary>The queue is connected and authenticated, so the time limit for that is over.</summary>
    public void OnAdmitted() => _deadline?.Cancel();

    /// <summary>Ends the connection at once.</summary>
    /// <param name="problem">The reason for the log; null if all is in order.</param>
    public void Close(string? problem = null)
    {
        BeginEnding(problem);
        Stream?.Close();
    }

    public void Displace() => Close($"another connection took its place among {Server.Options.MaxConnections}");

    /// <summary>Ends the connection once the host has taken what was sent, or has had its time for that.</summary>
    /// <param name="problem">The reason for the log; null if all is in order.</param>
    public void CloseWhenFlushed(string? problem)
    {
        if (!IsEnding)
        {
            CloseAfter(s_lastWords, problem);
            Stream.CloseWhenFlushed();
            BeginEnding(problem);
        }
    }

    /// <summary>Tells the host that it has broken the protocol, and ends the connection.</summary>
    /// <param name="error">The kind of error.</param>
    /// <param name="information">What the kind of error defines.</param>
    /// <param name="header">The offending header.</param>
    /// <param name="problem">The reason for the log.</param>
    public void Terminate(FatalError error, uint information, ReadOnlySpan<byte> header, string problem)
    {
        if (_reader.IsInitialized)
        {
            string place = ProtocolViolation.PlaceOf(Remote);
            Server.ReportViolation(Queue.Connect is { } connect ? $"{connect.HostName} {place}" : place, problem);
        }

        Writer.SendTermination(new TerminationHeader(error, information), header);
        CloseWhenFlushed(problem);
    }

    /// <summary>Serving the host has thrown an unexpected exception. The connection ends, and with it all others to the
    /// same volume, whose state can no longer be trusted.</summary>
    public void OnFailure(Exception failure)
    {
        if (Admission.Controller?.TryReportFailure(failure) != true)
        {
            Server.ReportFailure("a connection", failure);
        }

        Abandon();
    }

    /// <summary>Ends the connection without waiting for its commands, which may never end.</summary>
    public void Abandon()
    {
        Close("the gateway has failed to serve it; its log says why");
        Queue.Abandon();
    }

    /// <summary>Ends the connection if its host has been too slow in the middle of a command since the last
    /// call.</summary>
    public void EndIfStalled()
    {
        if (Stream is null || IsEnding)
        {
            return;
        }

        bool owesData = _reader.IsInPdu || Queue.AwaitsData;
        bool holdsUpOthers = Queue.HoldsUpOthers;

        // Other commands are no progress for a host that withholds the data of one.
        long moved = Queue.AwaitsData ? _reader.SolicitedBytes : Stream.BytesReceived + Stream.BytesSent;
        if (_stalls.IsOverdue(moved, owesData || Stream.QueuedBytes > 0, holdsUpOthers))
        {
            Close(
                $"the host stands still in the middle of a {(owesData ? "write" : "read")}"
                    + (holdsUpOthers ? ", and others wait for the memory" : "")
            );
        }
    }

    private void BeginEnding(string? problem)
    {
        if (!IsEnding)
        {
            IsEnding = true;
            _problem = problem;
            Admission.OnEnding();
        }
    }

    private void LimitConnecting(TimeSpan spent) =>
        CloseAfter(
            spent < Server.Options.ConnectTimeout ? Server.Options.ConnectTimeout - spent : TimeSpan.Zero,
            "the host took too long to connect and authenticate"
        );

    private void CloseAfter(TimeSpan delay, string? problem)
    {
        _deadline?.Cancel();
        _deadline = Server.Loop.Schedule(delay, _ => Close(problem), null);
    }
}
