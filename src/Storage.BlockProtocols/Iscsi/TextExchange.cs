using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Iscsi;

/// <summary>Answers the text requests of a session, above all SendTargets (RFC 7143 §11.10, appendix C). Requests and
/// answers may each span several PDUs.</summary>
/// <param name="targets">What the gateway serves.</param>
/// <param name="writer">The connection.</param>
/// <param name="hostName">The host's name.</param>
/// <param name="own">The session's target; null in a discovery session.</param>
internal sealed class TextExchange(ITargetProvider targets, PduWriter writer, string hostName, Target? own)
{
    private const string SendTargets = "SendTargets";

    private readonly TextKeys _request = new();
    private ReadOnlyMemory<byte> _unsent;
    private (uint Task, uint Transfer)? _open; // the tags with which the host goes on
    private uint _lastTransferTag;

    /// <summary>Answers one PDU.</summary>
    /// <param name="request">A copy of the header.</param>
    /// <param name="text">A copy of the data segment.</param>
    /// <param name="cancellation">The connection has ended.</param>
    /// <exception cref="IOException">The cluster cannot list the targets now.</exception>
    public async Task AnswerAsync(byte[] request, byte[] text, CancellationToken cancellation)
    {
        (uint taskTag, uint transferTag) = (new PduHeader(request).TaskTag, new PduHeader(request).TransferTag);
        if (transferTag == PduHeader.NoTag)
        {
            _request.Clear();
            _unsent = default;
        }
        else if (_open != (taskTag, transferTag))
        {
            writer.Reject(new PduHeader(request), RejectReason.InvalidField);
            return;
        }

        bool isComplete = (request[1] & PduHeader.Continues) == 0;
        _request.Append(text);
        if (isComplete && _unsent.IsEmpty)
        {
            var answers = new List<(string, string)>();
            OrderedDictionary<string, string> keys = _request.Take();
            foreach ((string key, string value) in keys)
            {
                answers.AddRange(key == SendTargets ? await ListAsync(value, cancellation) : Renegotiate(key, value));
            }

            // Linux's target rejects the PDU of a request that asks for nothing valid. libiscsi counts on that: it
            // takes an answer that lists no targets, but has other keys, for a broken connection.
            if (keys.Count > 0 && answers.Count(IsRefusal) == keys.Count)
            {
                _open = null;
                writer.Reject(new PduHeader(request), RejectReason.ProtocolError);
                return;
            }

            _unsent = TextKeys.Encode(answers);
        }

        SendNextPart(taskTag, mayEnd: isComplete && (request[1] & PduHeader.Final) != 0);
    }

    private static bool IsRefusal((string Key, string Value) answer) =>
        answer is (_, OperationalKeys.NotUnderstood) or (SendTargets, OperationalKeys.Reject);

    private void SendNextPart(uint taskTag, bool mayEnd)
    {
        ReadOnlySpan<byte> part = _unsent.Span[..Math.Min(_unsent.Length, writer.Parameters.HostSegment)];
        _unsent = part.Length == _unsent.Length ? default : _unsent[part.Length..];
        int flags =
            !_unsent.IsEmpty ? PduHeader.Continues
            : mayEnd ? PduHeader.Final
            : 0;
        _open = flags == PduHeader.Final ? null : (taskTag, ++_lastTransferTag & int.MaxValue);
        PduHeader response = writer.BeginStatus(Opcode.TextResponse, flags, taskTag);
        response.TransferTag = _open?.Transfer ?? PduHeader.NoTag;
        writer.Send(part);
    }

    // Of the operational keys, only the length of the host's segments may change after the login.
    private (string, string)[] Renegotiate(string key, string value)
    {
        bool mayChange = key == OperationalKeys.SegmentLength;
        return OperationalKeys.Answer(mayChange ? writer.Parameters : new SessionParameters(), key, value) switch
        {
            null => [],
            OperationalKeys.NotUnderstood => [(key, OperationalKeys.NotUnderstood)],
            _ => [(key, OperationalKeys.Reject)],
        };
    }

    private async Task<(string, string)[]> ListAsync(string which, CancellationToken cancellation)
    {
        // In a session with a target, "All" names only that target, as the empty value does.
        bool isName = which.Contains('.', StringComparison.Ordinal);
        if (!isName && which != "All" && (which != "" || own is null))
        {
            return [(SendTargets, OperationalKeys.Reject)];
        }

        IEnumerable<Target> allowed = own is null
            ? await targets.Directory.DiscoverAsync(TargetProtocol.Iscsi, hostName, cancellation)
            : [own];

        // Some hosts try only the first address, and this gateway is known to be reachable.
        ushort ownPortal = targets.Portals.Own(TargetProtocol.Iscsi).Id;
        (string, string)[] addresses =
        [
            .. targets
                .Portals.All(TargetProtocol.Iscsi)
                .OrderBy(portal => portal.Id != ownPortal)
                .Select(portal => ("TargetAddress", $"{portal.EndPoint},{portal.Id}")),
        ];
        return
        [
            .. allowed
                .Where(target => !isName || target.Name.Equals(which, StringComparison.OrdinalIgnoreCase))
                .SelectMany(target => addresses.Prepend(("TargetName", target.Name))),
        ];
    }
}
