using System.Globalization;
using System.Text;
using Storage.Gateway;
using Storage.Volumes;
using Storage.Wire;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Iscsi;

/// <summary>Takes one connection from its first PDU to the full feature phase (RFC 7143 §6.3).</summary>
internal sealed class LoginPhase(IscsiConnection connection, PduWriter writer)
{
    private const int SecurityStage = 0,
        OperationalStage = 1,
        FullFeaturePhase = 3;
    private const int MostRequests = 64;
    private const int MostKeys = 256;

    private readonly TextKeys _text = new();
    private readonly SessionParameters _agreed = new();
    private readonly HashSet<string> _settled = [];
    private Authentication? _authentication; // null until the host has said who it is
    private Target? _target; // null in a discovery session
    private int _requests;
    private int _stage;
    private ulong _sessionId; // ISID and TSIH
    private ushort _connectionId;
    private bool _hasDeclaredSegment;

    private IscsiServer Server => connection.Server;

    private string HostName => connection.HostName;

    /// <summary>Answers a login request. Afterwards the connection is logged in, ends, or waits for the next.</summary>
    /// <param name="request">A copy of the header.</param>
    /// <param name="text">A copy of the data segment.</param>
    /// <param name="cancellation">The connection has ended.</param>
    public Task AnswerAsync(byte[] request, byte[] text, CancellationToken cancellation) =>
        RefuseIfFailsAsync(request, async () =>
        {
            CheckHeader(new PduHeader(request));
            _text.Append(text);
            if ((request[1] & PduHeader.Continues) != 0)
            {
                Respond(request, _stage << 2, LoginStatus.Success, []);
                return;
            }

            await AnswerKeysAsync(request, _text.Take(), cancellation);
        });

    private async Task RefuseIfFailsAsync(byte[] request, Func<Task> step)
    {
        try
        {
            await step();
        }
        catch (Exception e) when (StatusOf(e) is { } status)
        {
            Server.RefusedLogins++;
            Server.ReportRefusal(HostName, connection.Remote, e.Message);
            if (e is IscsiProtocolException)
            {
                connection.ReportViolation(e.Message);
            }

            Respond(request, 0, status, []);
            connection.EndWhenFlushed($"the login{(HostName == "" ? "" : $" of {HostName}")} is refused: {e.Message}");
        }
    }

    private static LoginStatus? StatusOf(Exception failure) =>
        failure switch
        {
            LoginRefusedException refusal => refusal.Status,
            IscsiProtocolException => LoginStatus.InitiatorError,
            IOException or MalformedDataException or ObjectDisposedException => LoginStatus.ServiceUnavailable,
            _ => null,
        };

    private static string NameIn(OrderedDictionary<string, string> keys, string key) =>
        keys.GetValueOrDefault(key) switch
        {
            null or "" => throw new LoginRefusedException(LoginStatus.MissingParameter, $"it has no {key}"),
            var name when Encoding.UTF8.GetByteCount(name) <= HostNames.LongestBytes => name,
            _ => throw new IscsiProtocolException($"its {key} is longer than {HostNames.LongestBytes} bytes"),
        };

    private void CheckHeader(PduHeader header)
    {
        (int stage, int next) = ((header.Flags >> 2) & 3, header.Flags & 3);
        ushort connectionId = ReadUInt16BigEndian(header.Bytes[20..]);
        if (_requests++ == 0)
        {
            (_stage, _sessionId, _connectionId) = (stage, header.Lun, connectionId);
        }

        if (header.Bytes[3] != 0)
        {
            throw new LoginRefusedException(LoginStatus.UnsupportedVersion, "it needs a newer version of iSCSI");
        }

        bool transitsWrongly =
            header.IsFinal && ((header.Flags & PduHeader.Continues) != 0 || next <= stage || next == 2);
        if (stage != _stage || stage > OperationalStage || transitsWrongly)
        {
            throw new IscsiProtocolException("it takes the stages in a wrong order");
        }

        if (header.Lun != _sessionId || connectionId != _connectionId || _requests > MostRequests)
        {
            throw new IscsiProtocolException($"it changes its identifiers, or needs more than {MostRequests} requests");
        }
    }

    private async Task AnswerKeysAsync(
        byte[] request,
        OrderedDictionary<string, string> keys,
        CancellationToken cancellation
    )
    {
        var answers = new List<(string Key, string Value)>();
        if (_authentication is null)
        {
            _authentication = await IdentifyAsync(keys, cancellation);
            if (_target is not null)
            {
                answers.Add(("TargetPortalGroupTag", OwnPortal.ToString(CultureInfo.InvariantCulture)));
            }
        }

        if (_stage == SecurityStage && keys.Keys.Any(Authentication.Owns))
        {
            answers.AddRange(_authentication.Answer(keys));
        }

        bool transits = (request[1] & PduHeader.Final) != 0 && !_authentication.IsUnderWay;
        if ((transits || _stage != SecurityStage) && !_authentication.IsSatisfied)
        {
            throw new LoginRefusedException(LoginStatus.AuthenticationFailed, "it has to use CHAP");
        }

        byte[] text = TextKeys.Encode([.. answers, .. Negotiate(keys)]);
        if (text.Length > SessionParameters.LoginSegment)
        {
            throw new IscsiProtocolException("the answers to its keys do not fit into one PDU");
        }

        int next = transits ? request[1] & 3 : _stage;
        int flags = (_stage << 2) | (transits ? PduHeader.Final | next : 0);
        _stage = next;
        if (next != FullFeaturePhase)
        {
            Respond(request, flags, LoginStatus.Success, text);
        }
        else if (_target is null || !connection.MoveIfNeeded(_target, () => RefuseIfFailsAsync(request, FinishAsync)))
        {
            await FinishAsync();
        }

        async Task FinishAsync()
        {
            await OpenSessionAsync(cancellation);
            Respond(request, flags, LoginStatus.Success, text);
            connection.EnterFullFeaturePhase(_agreed);
        }
    }

    private ushort OwnPortal => Server.Targets.Portals.Own(TargetProtocol.Iscsi).Id;

    private async Task<Authentication> IdentifyAsync(
        OrderedDictionary<string, string> keys,
        CancellationToken cancellation
    )
    {
        connection.HostName = NameIn(keys, "InitiatorName");
        ITargetDirectory directory = Server.Targets.Directory;
        switch (keys.GetValueOrDefault("SessionType", "Normal"))
        {
            case "Discovery":
                IReadOnlyList<Target> targets = await directory.DiscoverAsync(
                    TargetProtocol.Iscsi,
                    HostName,
                    cancellation
                );
                IEnumerable<TargetHost> entries = targets
                    .Select(target => target.FindHost(HostName))
                    .OfType<TargetHost>();
                return new Authentication([.. entries.Where(entry => entry.Secret is not null)], isRequired: false);
            case "Normal":
                // A stranger gets the same status for a target that exists as for one that does not.
                string name = NameIn(keys, "TargetName");
                _target = await directory.FindAsync(TargetProtocol.Iscsi, name, cancellation);
                TargetHost host = _target?.FindHost(HostName)
                    ?? throw new LoginRefusedException(
                        LoginStatus.NotFound,
                        _target is null ? $"there is no target {name}" : $"target {name} does not allow this initiator"
                    );
                return new Authentication(host.Secret is null ? [] : [host], isRequired: host.Secret is not null);
            default:
                throw new LoginRefusedException(LoginStatus.UnsupportedSessionType, "its SessionType is unknown");
        }
    }

    private IEnumerable<(string, string)> Negotiate(OrderedDictionary<string, string> keys)
    {
        foreach ((string key, string offer) in keys)
        {
            // Some hosts, such as libiscsi, repeat their names in each stage. Only the first request's count.
            if (key is "InitiatorName" or "InitiatorAlias" or "TargetName" or "SessionType" || Authentication.Owns(key))
            {
                continue;
            }

            if (!_settled.Add(key) || _settled.Count > MostKeys)
            {
                throw new IscsiProtocolException($"it offers {key} twice, or more than {MostKeys} keys");
            }

            if (OperationalKeys.Answer(_agreed, key, offer) is { } answer)
            {
                yield return (key, answer);
            }
        }

        if (_stage == OperationalStage && !_hasDeclaredSegment)
        {
            _hasDeclaredSegment = true;
            yield return (
                OperationalKeys.SegmentLength,
                SessionParameters.LongestSegment.ToString(CultureInfo.InvariantCulture)
            );
        }
    }

    private async Task OpenSessionAsync(CancellationToken cancellation)
    {
        var nexus = Nexus.OfIscsi(HostName, _sessionId >> 16, OwnPortal);
        if ((ushort)_sessionId == 0)
        {
            _sessionId |= Server.Sessions.NextHandle();
        }
        else if (_target is null || Server.Sessions.Find(_target, nexus) is not { } old || old.SessionId != _sessionId)
        {
            throw new LoginRefusedException(LoginStatus.NoSuchSession, "it names a session that has ended");
        }
        else if (old.ConnectionId != _connectionId)
        {
            throw new LoginRefusedException(LoginStatus.TooManyConnections, "a session has only one connection");
        }

        (connection.SessionId, connection.ConnectionId) = (_sessionId, _connectionId);
        if (_target is not null)
        {
            await connection.OpenTargetAsync(_target, _target.FindHost(HostName)!, nexus, cancellation);
        }
    }

    private void Respond(byte[] request, int flags, LoginStatus status, ReadOnlySpan<byte> text)
    {
        PduHeader response = writer.BeginStatus(Opcode.LoginResponse, flags, new PduHeader(request).TaskTag);
        response.Lun = _sessionId;
        WriteUInt16BigEndian(response.Bytes[36..], (ushort)status);
        writer.Send(text);
    }
}
