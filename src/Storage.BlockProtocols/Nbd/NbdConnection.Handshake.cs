using System.Buffers.Binary;
using System.Text;
using Storage.Block;
using Storage.Gateway;
using Storage.Reactor.Sockets;
using Storage.Wire;
using static Storage.Nbd.NbdProtocol;

namespace Storage.Nbd;

// The handshake. One option at a time: while one waits for the cluster, nothing more is read.
internal sealed partial class NbdConnection
{
    private const int LongestName = 4096;
    private const int LongestMessage = 1024;

    // Bytes; from there on the client has to read before it is listened to.
    private const int MostUntakenReplies = 64 << 10;
    private HandshakeFlags _clientFlags;
    private bool _structured;
    private bool _extended; // 64-bit headers both ways; _structured is true as well then
    private string? _contextExport; // export that the contexts were agreed on for
    private IReadOnlyList<MetaContext> _contexts = [];
    private uint _skipping; // bytes of an option that is too long

    // An answer to a read is always one piece, so not to fragment costs nothing; but the flag belongs to structured
    // replies.
    private TransmissionFlags FlagsOf(VolumeDescription volume) =>
        TransmissionFlags.HasFlags
        | TransmissionFlags.SendFlush
        | TransmissionFlags.SendFua
        | TransmissionFlags.SendCache
        | TransmissionFlags.CanMultiConn
        | (_structured ? TransmissionFlags.SendDf : 0)
        | (
            volume.IsReadOnly
                ? TransmissionFlags.ReadOnly
                : TransmissionFlags.SendTrim
                    | TransmissionFlags.SendWriteZeroes
                    | (volume.ZeroesFast ? TransmissionFlags.SendFastZero : 0)
        );

    private void SendGreeting()
    {
        Span<byte> greeting = stackalloc byte[18];
        BinaryPrimitives.WriteUInt64BigEndian(greeting, InitMagic);
        BinaryPrimitives.WriteUInt64BigEndian(greeting[8..], OptionMagic);
        BinaryPrimitives.WriteUInt16BigEndian(
            greeting[16..],
            (ushort)(HandshakeFlags.FixedNewstyle | HandshakeFlags.NoZeroes)
        );
        _socket.Send(greeting);
    }

    private int ReceiveClientFlags(ReadOnlySpan<byte> data)
    {
        if (data.Length < 4)
        {
            return 0;
        }

        _clientFlags = (HandshakeFlags)BinaryPrimitives.ReadUInt32BigEndian(data);
        if ((_clientFlags & ~(HandshakeFlags.FixedNewstyle | HandshakeFlags.NoZeroes)) != 0)
        {
            Fail($"unknown client flags 0x{(uint)_clientFlags:x}");
            return 4;
        }

        _phase = Phase.Options;
        return 4;
    }

    private int ReceiveOption(ReadOnlySpan<byte> data)
    {
        if (_socket.QueuedBytes > MostUntakenReplies)
        {
            Pause();
            return 0;
        }

        if (_skipping > 0)
        {
            uint count = Math.Min(_skipping, (uint)data.Length);
            _skipping -= count;
            return (int)count;
        }

        if (data.Length < OptionHeaderLength)
        {
            return 0;
        }

        if (BinaryPrimitives.ReadUInt64BigEndian(data) != OptionMagic)
        {
            FailForViolation("no option magic where one belongs");
            return data.Length;
        }

        var option = (NbdOption)BinaryPrimitives.ReadUInt32BigEndian(data[8..]);
        uint length = BinaryPrimitives.ReadUInt32BigEndian(data[12..]);
        if (length > LongestOption)
        {
            return RefuseLong(option, length, data.Length);
        }

        int total = OptionHeaderLength + (int)length;
        if (data.Length < total)
        {
            return 0;
        }

        ReadOnlySpan<byte> content = data[OptionHeaderLength..total];
        switch (option)
        {
            case NbdOption.ExportName when NeedsTls:
                Fail(ReportIfRefusal(new NotAllowedException("it asks for an export without TLS")));
                break;
            case not (NbdOption.StartTls or NbdOption.Abort) when NeedsTls:
                _server.ReportRefusal("", _remote, "it does not use TLS");
                Refuse(option, NbdOptionReply.TlsRequired, "this server needs TLS and an identity (nbds://)");
                break;
            case NbdOption.ExportName when !_extended:
                string export = Encoding.UTF8.GetString(content);
                Await(() => ServeExportNameAsync(export));
                break;
            case NbdOption.Abort:
                Reply(option, NbdOptionReply.Ack);
                _phase = Phase.Ending;
                _socket.CloseWhenFlushed();
                break;
            case NbdOption.List when length == 0:
                Await(ServeListAsync);
                break;
            case NbdOption.Info or NbdOption.Go:
                ReceiveInfo(option, content);
                break;
            case NbdOption.ExportName:
                FailForViolation("NBD_OPT_EXPORT_NAME cannot be used with extended headers");
                break;
            case NbdOption.ExtendedHeaders when length == 0:
                _structured = _extended = true;
                Reply(option, NbdOptionReply.Ack);
                break;
            case NbdOption.StructuredReply when length == 0 && _extended:
                Refuse(option, NbdOptionReply.ExtendedHeadersRequired, "extended headers are agreed on already");
                break;
            case NbdOption.StructuredReply when length == 0:
                _structured = true;
                Reply(option, NbdOptionReply.Ack);
                break;
            case NbdOption.ListMetaContext or NbdOption.SetMetaContext:
                ReceiveMetaContext(option, content);
                break;
            case NbdOption.List or NbdOption.StructuredReply or NbdOption.ExtendedHeaders:
                Refuse(option, NbdOptionReply.Invalid, $"this option has no data, {length} bytes came");
                break;
            case NbdOption.Share when _server.Shares is { } shares && RelayRequest.TryDecode(content) is { } request:
                Await(() => ServeShareAsync(shares, request));
                break;
            case NbdOption.StartTls:
                StartTls(length);
                break;
            default:
                Refuse(option, NbdOptionReply.Unsupported, $"option {(uint)option} is not supported");
                break;
        }

        return total;
    }

    private int RefuseLong(NbdOption option, uint length, int available)
    {
        if (length > LongestPayload || option == NbdOption.ExportName)
        {
            FailForViolation($"option {option} of {length} bytes; the limit is {LongestOption}");
            return available;
        }

        _contextExport = option == NbdOption.SetMetaContext ? null : _contextExport;
        _skipping = length;
        Refuse(option, NbdOptionReply.TooBig, $"an option of {length} bytes; the limit is {LongestOption}");
        return OptionHeaderLength;
    }

    /// <summary>Reads no further until an answer that takes time is given.</summary>
    private void Await(Func<Task> serve)
    {
        Task answer = serve();
        if (answer.IsCompletedSuccessfully)
        {
            return;
        }

        _socket.PauseReceiving();
        Resume(answer);

        async void Resume(Task task)
        {
            TimeSpan began = _server.Loop.Now;
            _isAnswering = true;
            try
            {
                try
                {
                    await task;
                }
                finally
                {
                    OnAnswered(_server.Loop.Now - began);
                }
            }
            catch (OperationCanceledException)
            {
                return; // the client went away
            }
            catch (OtherLoopException elsewhere)
            {
                MoveAndRepeat(elsewhere.Home, serve);
                return;
            }
            catch (Exception exception)
                when (exception is IOException or MalformedDataException or ObjectDisposedException)
            {
                Fail(ReportIfRefusal(exception));
                return;
            }
#pragma warning disable CA1031 // logged, and the other clients are served on
            catch (Exception failure)
#pragma warning restore CA1031
            {
                OnFailure(failure);
                return;
            }

            if (!_closed)
            {
                _socket.ResumeReceiving();
            }
        }
    }

    private async Task ServeExportNameAsync(string name)
    {
        // This old option has no way to say no but to hang up.
        VolumeSession session = await _server.Volumes.OpenAsync(name, await IdentifyAsync(), _gone.Token);
        if (_closed)
        {
            session.Dispose();
            return;
        }

        Begin(session, name);
        int zeroes = (_clientFlags & HandshakeFlags.NoZeroes) != 0 ? 0 : 124;
        var reply = new byte[10 + zeroes];
        BinaryPrimitives.WriteUInt64BigEndian(reply, (ulong)session.Size);
        BinaryPrimitives.WriteUInt16BigEndian(reply.AsSpan(8), (ushort)FlagsOf(session.Describe()));
        _socket.Send(reply);
    }

    private async Task ServeShareAsync(IRelayedShares shares, RelayRequest request)
    {
        await Task.Yield(); // the connection must not change hands within a delivery
        Func<IStreamHandler?> accept;
        try
        {
            accept = await shares.AdmitAsync(_server.Volumes.Loop, request, Initiator.Principal);
        }
        catch (NotAllowedException e)
        {
            Refuse(NbdOption.Share, NbdOptionReply.Policy, ReportIfRefusal(e));
            return;
        }

        if (_closed || _phase == Phase.Ending || accept() is not { } handler)
        {
            Fail("the gateway has no room for another client of a share");
            return;
        }

        Reply(NbdOption.Share, NbdOptionReply.Ack);
        _phase = Phase.Ending;
        OnClosed(_socket, default);
        NbdShareCall.HandOver(_socket, handler);
    }

    private async Task ServeListAsync()
    {
        IReadOnlyList<string> names;
        try
        {
            names = await _server.Volumes.ListAsync(await IdentifyAsync(), _gone.Token);
        }
        catch (Exception exception) when (exception is IOException or MalformedDataException)
        {
            Refuse(NbdOption.List, NbdOptionReply.Policy, exception.Message);
            return;
        }

        foreach (string name in names)
        {
            byte[] text = Encoding.UTF8.GetBytes(name);
            var entry = new byte[4 + text.Length];
            BinaryPrimitives.WriteUInt32BigEndian(entry, (uint)text.Length);
            text.CopyTo(entry, 4);
            Reply(NbdOption.List, NbdOptionReply.Server, entry);
        }

        Reply(NbdOption.List, NbdOptionReply.Ack);
    }

    private void ReceiveInfo(NbdOption option, ReadOnlySpan<byte> content)
    {
        // Name length u32, name, count u16, that many u16.
        if (!TryReadName(ref content, out string name) || content.Length < 2)
        {
            Refuse(option, NbdOptionReply.Invalid, "malformed export name");
            return;
        }

        int count = BinaryPrimitives.ReadUInt16BigEndian(content);
        if (content.Length != 2 + (count * 2))
        {
            Refuse(
                option,
                NbdOptionReply.Invalid,
                $"{count} information requests announced in {content.Length - 2} bytes"
            );
            return;
        }

        bool wantsName = false;
        for (int i = 0; i < count; i++)
        {
            wantsName |= BinaryPrimitives.ReadUInt16BigEndian(content[(2 + (i * 2))..]) == (ushort)NbdInfo.Name;
        }

        Await(() => ServeInfoAsync(option, name, wantsName));
    }

    private async Task ServeInfoAsync(NbdOption option, string name, bool wantsName)
    {
        VolumeSession? session;
        VolumeDescription volume;
        try
        {
            Initiator client = await IdentifyAsync();
            session = option == NbdOption.Go ? await _server.Volumes.OpenAsync(name, client, _gone.Token) : null;
            volume = session?.Describe() ?? await _server.Volumes.InspectAsync(name, client, _gone.Token);
        }
        catch (VolumeException exception)
            when (exception.Problem is not (VolumeProblem.InUse or VolumeProblem.Interrupted))
        {
            Refuse(option, NbdOptionReply.Unknown, exception.Message);
            return;
        }
        catch (Exception exception) when (exception is IOException or MalformedDataException)
        {
            Refuse(option, NbdOptionReply.Policy, ReportIfRefusal(exception));
            return;
        }

        if (_closed)
        {
            session?.Dispose();
            return;
        }

        var export = new byte[12];
        BinaryPrimitives.WriteUInt16BigEndian(export, (ushort)NbdInfo.Export);
        BinaryPrimitives.WriteUInt64BigEndian(export.AsSpan(2), (ulong)volume.Size);
        BinaryPrimitives.WriteUInt16BigEndian(export.AsSpan(10), (ushort)FlagsOf(volume));
        Reply(option, NbdOptionReply.Info, export);
        var sizes = new byte[14];
        BinaryPrimitives.WriteUInt16BigEndian(sizes, (ushort)NbdInfo.BlockSize);
        BinaryPrimitives.WriteUInt32BigEndian(sizes.AsSpan(2), 1);
        BinaryPrimitives.WriteUInt32BigEndian(sizes.AsSpan(6), 4096);
        BinaryPrimitives.WriteUInt32BigEndian(sizes.AsSpan(10), LongestPayload);
        Reply(option, NbdOptionReply.Info, sizes);
        if (wantsName)
        {
            byte[] text = Encoding.UTF8.GetBytes(volume.Info.Name.ToString());
            var info = new byte[2 + text.Length];
            BinaryPrimitives.WriteUInt16BigEndian(info, (ushort)NbdInfo.Name);
            text.CopyTo(info, 2);
            Reply(option, NbdOptionReply.Info, info);
        }

        Reply(option, NbdOptionReply.Ack);
        if (session is not null)
        {
            Begin(session, name);
        }
    }

    private void ReceiveMetaContext(NbdOption option, ReadOnlySpan<byte> content)
    {
        if (option == NbdOption.SetMetaContext)
        {
            _contextExport = null;
        }

        if (option == NbdOption.SetMetaContext && !_structured)
        {
            Refuse(option, NbdOptionReply.Invalid, "structured replies must be agreed on first");
            return;
        }

        if (!TryReadName(ref content, out string name) || content.Length < 4)
        {
            Refuse(option, NbdOptionReply.Invalid, "malformed export name");
            return;
        }

        uint queries = BinaryPrimitives.ReadUInt32BigEndian(content);
        content = content[4..];
        var wanted = new List<string>();
        for (uint i = 0; i < queries; i++)
        {
            if (!TryReadName(ref content, out string query))
            {
                Refuse(option, NbdOptionReply.Invalid, $"malformed query {i} of {queries}");
                return;
            }

            wanted.Add(query);
        }

        if (!content.IsEmpty)
        {
            Refuse(option, NbdOptionReply.Invalid, $"{content.Length} bytes too many");
            return;
        }

        Await(() => ServeMetaContextAsync(option, name, wanted));
    }

    private async Task ServeMetaContextAsync(NbdOption option, string name, List<string> wanted)
    {
        VolumeInfo volume;
        try
        {
            volume = (await _server.Volumes.InspectAsync(name, await IdentifyAsync(), _gone.Token)).Info;
        }
        catch (VolumeException exception)
        {
            Refuse(option, NbdOptionReply.Unknown, exception.Message);
            return;
        }
        catch (Exception exception) when (exception is IOException or MalformedDataException)
        {
            Refuse(option, NbdOptionReply.Policy, exception.Message);
            return;
        }

        bool lists = option == NbdOption.ListMetaContext;
        MetaContext[] found =
        [
            .. MetaContext
                .Of(volume)
                .Where(context =>
                    (lists && wanted.Count == 0) || wanted.Exists(query => context.Matches(query, lists))
                ),
        ];
        if (!lists && found.Length > MetaContext.Most)
        {
            Refuse(option, NbdOptionReply.TooBig, $"{found.Length} metadata contexts; the limit is {MetaContext.Most}");
            return;
        }

        for (int i = 0; i < found.Length; i++)
        {
            var context = new byte[4 + Encoding.UTF8.GetByteCount(found[i].Name)];
            BinaryPrimitives.WriteInt32BigEndian(context, lists ? 0 : i + 1);
            Encoding.UTF8.GetBytes(found[i].Name, context.AsSpan(4));
            Reply(option, NbdOptionReply.MetaContext, context);
        }

        if (!lists)
        {
            (_contextExport, _contexts) = (name, found);
        }

        Reply(option, NbdOptionReply.Ack);
    }

    private void Begin(VolumeSession session, string name)
    {
        _session = session;
        _export = name;
        _memory.ChargeTo(session.Info);
        session.ReconnectAsked += EndForReconnect;
        session.Revoked += Fail;
        session.Failed += Abandon;
        _contexts = _contextExport == name ? _contexts : [];
        _asksForChanges = _contexts.Any(context => !context.IsAllocation);
        _phase = Phase.Transmission;
        _deadline?.Cancel();
    }

    private static bool TryReadName(ref ReadOnlySpan<byte> content, out string name)
    {
        name = "";
        if (content.Length < 4)
        {
            return false;
        }

        uint length = BinaryPrimitives.ReadUInt32BigEndian(content);
        if (length > LongestName || length > content.Length - 4)
        {
            return false;
        }

        name = Encoding.UTF8.GetString(content.Slice(4, (int)length));
        content = content[(4 + (int)length)..];
        return true;
    }

    // The message may repeat what the client wrote, and is to be shown as it is.
    private void Refuse(NbdOption option, NbdOptionReply reply, string message) =>
        Reply(
            option,
            reply,
            Encoding.UTF8.GetBytes(
                string.Create(Math.Min(message.Length, LongestMessage), message, static (shown, text) =>
                {
                    for (int i = 0; i < shown.Length; i++)
                    {
                        shown[i] = char.IsControl(text[i]) ? '?' : text[i];
                    }
                })
            )
        );

    private void Reply(NbdOption option, NbdOptionReply reply, ReadOnlySpan<byte> content = default)
    {
        if (_closed)
        {
            return;
        }

        Span<byte> header = stackalloc byte[20];
        BinaryPrimitives.WriteUInt64BigEndian(header, OptionReplyMagic);
        BinaryPrimitives.WriteUInt32BigEndian(header[8..], (uint)option);
        BinaryPrimitives.WriteUInt32BigEndian(header[12..], (uint)reply);
        BinaryPrimitives.WriteUInt32BigEndian(header[16..], (uint)content.Length);
        _socket.Send(header);
        if (!content.IsEmpty)
        {
            _socket.Send(content);
        }
    }
}
