using System.Buffers.Binary;
using Storage.Block;
using Storage.Gateway;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using static Storage.Nbd.NbdProtocol;

namespace Storage.Nbd;

// Requests and replies. A write's payload is received into buffers of its own and passed on as it is; what a read
// brought is sent from the buffers it came in. Replies go out in the order they are done, all of one pass of the loop
// in one send.
internal sealed partial class NbdConnection
{
    private const long LongestStatusQuery = uint.MaxValue & ~4095L;
    private const long CostPerRequest = 256;

    // Changes are looked for in all of the range before the first are known.
    private const long LongestChangesQuery = 1 << 30;
    private const long MemoryForChanges = LongestChangesQuery / 8192 * 24; // where every other block has changed
    private const long MemoryPerContext = MostExtents * 16; // what its answer takes in the socket

    private readonly Stack<NbdRequest> _free = new();
    private NbdRequest? _receiving; // a write whose payload is on its way
    private long _discarding; // payload bytes of a refused write still to come
    private long _sending; // bytes of answers that the socket still holds
    private long _wanted; // what the next request needs, while it waits
    private int _underWay;
    private bool _asksForChanges;
    private bool _paused;
    private bool _disconnecting;

    private void ReceivedPayload()
    {
        NbdRequest request = _receiving!;
        int rest = (int)request.Length - request.FirstLength;
        if (rest > 0 && request.Rest is null)
        {
            request.Rest = BufferPool.Shared.Rent(rest);
            _socket.ReceiveInto(request.Rest.Slice(0, rest));
            return;
        }

        _receiving = null;
        Start(request);
        EndIfAsked();
        HandOverIfIdle();
        PauseIfFull();
    }

    private int ReceiveRequest(ReadOnlySpan<byte> data)
    {
        if (_discarding > 0)
        {
            int count = (int)Math.Min(_discarding, data.Length);
            _discarding -= count;
            if (_discarding == 0)
            {
                NbdRequest refused = _receiving!;
                _receiving = null;
                Complete(refused, refused.Refusal);
            }

            return count;
        }

        int headerLength = _extended ? ExtendedHeaderLength : RequestLength;
        if (data.Length < headerLength)
        {
            return 0;
        }

        if (BinaryPrimitives.ReadUInt32BigEndian(data) != (_extended ? ExtendedRequestMagic : RequestMagic))
        {
            FailForViolation("no request magic where one belongs");
            return data.Length;
        }

        NbdRequest request = _free.TryPop(out NbdRequest? pooled) ? pooled : new NbdRequest(this);
        request.Flags = (NbdCommandFlags)BinaryPrimitives.ReadUInt16BigEndian(data[4..]);
        request.Command = (NbdCommand)BinaryPrimitives.ReadUInt16BigEndian(data[6..]);
        request.Cookie = BinaryPrimitives.ReadUInt64BigEndian(data[8..]);
        ulong offset = BinaryPrimitives.ReadUInt64BigEndian(data[16..]);
        ulong length = _extended
            ? BinaryPrimitives.ReadUInt64BigEndian(data[24..])
            : BinaryPrimitives.ReadUInt32BigEndian(data[24..]);
        request.Offset = (long)offset;
        request.Length = (long)Math.Min(length, long.MaxValue);
        if (request.Command == NbdCommand.Disconnect)
        {
            _free.Push(request);
            _saidGoodbye = true;
            BeginDisconnect();
            return headerLength;
        }

        // Before anything is set aside for it: the memory for requests holds none of this size.
        if (HasPayload(request) && request.Length > LongestPayload)
        {
            _free.Push(request);
            FailForViolation($"a request with {request.Length} bytes of data; the limit is {LongestPayload}");
            return data.Length;
        }

        request.Refusal = Check(request, offset);
        request.Cost = CostOf(request);
        if (!_memory.TryTake(request.Cost))
        {
            // The same bytes come again.
            _wanted = request.Cost;
            request.Clear();
            _free.Push(request);
            Pause();
            return 0;
        }

        _underWay++;
        if (HasPayload(request) && request.Length > 0)
        {
            ReceivePayload(request);
        }
        else if (request.Refusal != NbdError.None)
        {
            Complete(request, request.Refusal);
        }
        else
        {
            Start(request);
        }

        PauseIfFull();
        return headerLength;
    }

    // The specification has a write with extended headers announce its data by the flag, but QEMU never sets it. Data
    // that is not taken as such, also that of a refused request, would be read as the next requests.
    private bool HasPayload(NbdRequest request) =>
        request.Command == NbdCommand.Write || (_extended && (request.Flags & NbdCommandFlags.PayloadLength) != 0);

    private long CostOf(NbdRequest request) =>
        CostPerRequest
        + (
            request.Refusal != NbdError.None
                ? 0
                : request.Command switch
                {
                    NbdCommand.Read or NbdCommand.Write => request.Length,
                    NbdCommand.WriteZeroes => RequestMemory.CostOfRange(
                        request.Length,
                        writesZeroes: (request.Flags & NbdCommandFlags.NoHole) != 0 || !_session!.ZeroesFast
                    ),
                    NbdCommand.Trim => RequestMemory.CostOfRange(request.Length, writesZeroes: false),
                    NbdCommand.BlockStatus => _session!.MemoryForExtents(request.Length)
                        + (_contexts.Count * MemoryPerContext)
                        + (_asksForChanges ? MemoryForChanges : 0),
                    _ => 0,
                }
        );

    private void ReceivePayload(NbdRequest request)
    {
        _receiving = request;
        if (request.Refusal != NbdError.None)
        {
            _discarding = request.Length;
            return;
        }

        request.Payload = BufferPool.Shared.Rent(request.FirstLength);
        _socket.ReceiveInto(request.Payload.Slice(0, request.FirstLength));
    }

    private void Start(NbdRequest request)
    {
        if (request.Length == 0 || request.Command == NbdCommand.Cache)
        {
            // Nothing to do; a flush has no length and goes on.
            if (request.Command != NbdCommand.Flush)
            {
                Complete(request, NbdError.None);
                return;
            }
        }

        request.Began = _server.Loop.Now;
        request.Start(_session!);
    }

    private NbdError Check(NbdRequest request, ulong offset)
    {
        NbdCommandFlags allowed = request.Command switch
        {
            NbdCommand.Read => NbdCommandFlags.Fua | (_structured ? NbdCommandFlags.DontFragment : 0),
            NbdCommand.WriteZeroes => NbdCommandFlags.Fua | NbdCommandFlags.NoHole | NbdCommandFlags.FastZero,
            NbdCommand.BlockStatus => NbdCommandFlags.Fua | NbdCommandFlags.RequestOne,
            NbdCommand.Write when _extended => NbdCommandFlags.Fua | NbdCommandFlags.PayloadLength,
            _ => NbdCommandFlags.Fua,
        };
        if ((request.Flags & ~allowed) != 0)
        {
            return NbdError.Invalid;
        }

        switch (request.Command)
        {
            case NbdCommand.Flush:
                (request.Offset, request.Length) = (0, 0); // they should be, but QEMU's server takes any range
                return NbdError.None;
            case NbdCommand.Read when request.Length > LongestPayload:
                return _structured ? NbdError.Overflow : NbdError.Invalid;
            case NbdCommand.BlockStatus when _contexts.Count == 0 || request.Length == 0:
                return NbdError.Invalid;
            case NbdCommand.Read
            or NbdCommand.Write
            or NbdCommand.Trim
            or NbdCommand.Cache
            or NbdCommand.WriteZeroes
            or NbdCommand.BlockStatus:
                break;
            default:
                return NbdError.Invalid;
        }

        if (request.Command is NbdCommand.Write or NbdCommand.Trim or NbdCommand.WriteZeroes && _session!.IsReadOnly)
        {
            return NbdError.NotPermitted;
        }

        ulong size = (ulong)_session!.Size;
        if (offset > size || (ulong)request.Length > size - offset)
        {
            return request.Command is NbdCommand.Write or NbdCommand.WriteZeroes ? NbdError.NoSpace : NbdError.Invalid;
        }

        if (
            (request.Flags & NbdCommandFlags.FastZero) != 0
            && ((request.Flags & NbdCommandFlags.NoHole) != 0 || !_session.ZeroesFast)
        )
        {
            return NbdError.NotSupported; // zeroes that take space are not faster than a write
        }

        if (request.Command == NbdCommand.BlockStatus && !_extended)
        {
            // An answer may cover less than was asked for; its lengths have 32 bits.
            request.Length = Math.Min(request.Length, LongestStatusQuery);
        }

        if (request.Command == NbdCommand.BlockStatus && _asksForChanges)
        {
            request.Length = Math.Min(request.Length, LongestChangesQuery);
        }

        return NbdError.None;
    }

    /// <summary>The volume is done with a request.</summary>
    internal void Count(NbdRequest request, NbdError error)
    {
        TimeSpan took = _server.Loop.Now - request.Began;
        VolumeOperation operation = request.Command switch
        {
            NbdCommand.Read => VolumeOperation.Read,
            NbdCommand.Write => VolumeOperation.Write,
            NbdCommand.Trim or NbdCommand.WriteZeroes => VolumeOperation.Discard,
            _ => VolumeOperation.Other,
        };
        ResultCode result = error switch
        {
            NbdError.None => ResultCode.Ok,
            NbdError.NotSupported => ResultCode.NotSupported,
            NbdError.NoSpace => ResultCode.NoSpace,
            _ => ResultCode.IoError,
        };
        _session!.Count(operation, request.Length, result, took);
        if (error == NbdError.None)
        {
            _server.Latency.Add(operation, took);
        }
    }

    /// <summary>Answers a request and forgets it.</summary>
    internal void Complete(NbdRequest request, NbdError error)
    {
        if (!_closed)
        {
            if (request.Command == NbdCommand.Read && _structured)
            {
                SendStructuredRead(request, error);
            }
            else if (request.Command == NbdCommand.BlockStatus && _structured && error == NbdError.None)
            {
                SendBlockStatus(request, isLast: true);
            }
            else if (request.Command == NbdCommand.BlockStatus && _structured)
            {
                SendErrorChunk(request, error);
            }
            else if (_extended)
            {
                SendDone(request, error);
            }
            else
            {
                SendSimple(request, error);
            }
        }

        EndRequest(request);
        EndIfAsked();
        if (_disconnecting && _underWay == 0 && !_closed)
        {
            _socket.CloseWhenFlushed();
        }

        ReleaseSessionIfIdle();
        ResumeIfRoom();
        HandOverIfIdle();
    }

    private void EndRequest(NbdRequest request)
    {
        _underWay--;
        Invariant.Holds(_underWay >= 0);

        // What was read is in the socket's hands now, until the client has taken it.
        _sending += request.Cost;
        request.Clear();
        _free.Push(request);
        Settle();
    }

    private void Settle()
    {
        long left = _closed ? 0 : Math.Min(_sending, _socket.QueuedBytes);
        if (left < _sending)
        {
            long sent = _sending - left;
            _sending = left;
            _memory.Give(sent);
        }
    }

    private void SendSimple(NbdRequest request, NbdError error)
    {
        Span<byte> header = _socket.Reserve(SimpleReplyLength);
        BinaryPrimitives.WriteUInt32BigEndian(header, SimpleReplyMagic);
        BinaryPrimitives.WriteUInt32BigEndian(header[4..], (uint)error);
        BinaryPrimitives.WriteUInt64BigEndian(header[8..], request.Cookie);
        _socket.Commit(SimpleReplyLength);
        if (error == NbdError.None && request.Command == NbdCommand.Read)
        {
            SendData(request);
        }
    }

    // What has nothing to say but that it is done, or why it is not.
    private void SendDone(NbdRequest request, NbdError error)
    {
        if (error == NbdError.None)
        {
            SendChunk(request, NbdChunk.None, 0, []);
        }
        else
        {
            SendErrorChunk(request, error);
        }
    }

    private void SendStructuredRead(NbdRequest request, NbdError error)
    {
        if (error != NbdError.None || request.Length == 0)
        {
            SendDone(request, error);
            return;
        }

        Span<byte> content = stackalloc byte[12];
        BinaryPrimitives.WriteUInt64BigEndian(content, (ulong)request.Offset);
        if (IsHole(request))
        {
            BinaryPrimitives.WriteUInt32BigEndian(content[8..], (uint)request.Length);
            SendChunk(request, NbdChunk.OffsetHole, content.Length, content);
            return;
        }

        SendChunk(request, NbdChunk.OffsetData, 8 + request.Length, content[..8]);
        SendData(request);
    }

    private static bool IsHole(NbdRequest request)
    {
        foreach (VolumePiece piece in request.Read.Pieces)
        {
            if (!piece.Data.IsEmpty)
            {
                return false;
            }
        }

        return true;
    }

    private void SendData(NbdRequest request)
    {
        foreach (VolumePiece piece in request.Read.Pieces)
        {
            _socket.Send(piece.Data);
            for (int rest = piece.Length - piece.Data.Length; rest > 0; )
            {
                int count = Math.Min(rest, Volume.Zeroes.Capacity);
                _socket.Send(Volume.Zeroes.Slice(0, count));
                rest -= count;
            }
        }
    }

    private void SendErrorChunk(NbdRequest request, NbdError error)
    {
        Span<byte> content = stackalloc byte[6]; // ends with the length of a message, which there is not
        content.Clear();
        BinaryPrimitives.WriteUInt32BigEndian(content, (uint)error);
        SendChunk(request, NbdChunk.Error, content.Length, content);
    }

    /// <summary>Answers a question about block status for one context, and goes on to the next.</summary>
    /// <returns>False if it was the last one: that one's answer ends the request.</returns>
    internal bool TryNextContext(NbdRequest request)
    {
        if (request.Context == _contexts.Count - 1)
        {
            return false;
        }

        if (!_closed)
        {
            SendBlockStatus(request, isLast: false);
        }

        request.Extents.Clear();
        request.Context++;
        return true;
    }

    /// <summary>The context that a request about block status is at.</summary>
    internal MetaContext ContextOf(NbdRequest request) => _contexts[request.Context];

    private void SendBlockStatus(NbdRequest request, bool isLast)
    {
        bool isAllocation = ContextOf(request).IsAllocation;
        int count = request.Extents.Count;
        Span<byte> start = stackalloc byte[8];
        BinaryPrimitives.WriteInt32BigEndian(start, request.Context + 1);
        BinaryPrimitives.WriteUInt32BigEndian(start[4..], (uint)count);
        if (_extended)
        {
            SendChunk(request, NbdChunk.ExtendedBlockStatus, 8 + (16L * count), start, isLast);
        }
        else
        {
            SendChunk(request, NbdChunk.BlockStatus, 4 + (8L * count), start[..4], isLast);
        }

        foreach (VolumeExtent extent in request.Extents)
        {
            const uint Hole = 1,
                Zero = 2, // NBD_STATE_HOLE, NBD_STATE_ZERO
                Dirty = 1; // NBD_STATE_DIRTY
            uint state = isAllocation
                ? extent.IsAllocated
                    ? 0
                    : Hole | Zero
                : extent.IsAllocated
                    ? Dirty
                    : 0;
            int length = _extended ? 16 : 8;
            Span<byte> entry = _socket.Reserve(length);
            if (_extended)
            {
                BinaryPrimitives.WriteUInt64BigEndian(entry, (ulong)extent.Length);
                BinaryPrimitives.WriteUInt64BigEndian(entry[8..], state);
            }
            else
            {
                BinaryPrimitives.WriteUInt32BigEndian(entry, (uint)extent.Length);
                BinaryPrimitives.WriteUInt32BigEndian(entry[4..], state);
            }

            _socket.Commit(length);
        }
    }

    // A chunk's header, and the first bytes of its content. Most answers are one chunk.
    private void SendChunk(NbdRequest request, NbdChunk type, long length, ReadOnlySpan<byte> first, bool isLast = true)
    {
        int headerLength = _extended ? ExtendedHeaderLength : ChunkHeaderLength;
        Span<byte> header = _socket.Reserve(headerLength + first.Length);
        BinaryPrimitives.WriteUInt32BigEndian(header, _extended ? ExtendedReplyMagic : StructuredReplyMagic);
        BinaryPrimitives.WriteUInt16BigEndian(header[4..], isLast ? (ushort)1 : (ushort)0); // NBD_REPLY_FLAG_DONE
        BinaryPrimitives.WriteUInt16BigEndian(header[6..], (ushort)type);
        BinaryPrimitives.WriteUInt64BigEndian(header[8..], request.Cookie);
        if (_extended)
        {
            BinaryPrimitives.WriteUInt64BigEndian(header[16..], (ulong)request.Offset);
            BinaryPrimitives.WriteUInt64BigEndian(header[24..], (ulong)length);
        }
        else
        {
            BinaryPrimitives.WriteUInt32BigEndian(header[16..], (uint)length);
        }

        first.CopyTo(header[headerLength..]);
        _socket.Commit(headerLength + first.Length);
    }

    private void BeginDisconnect()
    {
        // Everything under way is done and answered before the connection ends.
        _disconnecting = true;
        _phase = Phase.Ending;
        if (_underWay == 0)
        {
            _socket.CloseWhenFlushed();
        }
    }

    private void PauseIfFull()
    {
        if (_phase == Phase.Transmission && _receiving is null && !HasRoom())
        {
            Pause();
        }
    }

    private void Pause()
    {
        if (!_paused)
        {
            _paused = true;
            _socket.PauseReceiving();
        }
    }

    private void ResumeIfRoom()
    {
        if (_paused && !_closed && HasRoom() && _memory.MayTry(_wanted))
        {
            _paused = false;
            _wanted = 0;
            _socket.ResumeReceiving();
        }
    }

    private bool HasRoom() =>
        _handingOver is null
        && _underWay < _server.Options.MaxRequestsPerConnection
        && !_socket.IsCongested
        && !(_memory.Held > RequestMemory.MostHeldBack && _session is { IsHoldingBack: true });

    /// <summary>Ends the connection if its client has been too slow in the middle of a request since the last
    /// call.</summary>
    public void EndIfStalled()
    {
        if (_session is null || _socket is null)
        {
            return; // the handshake has a time limit of its own
        }

        bool holdsUpOthers = _memory.HoldsUpOthers;
        bool isInRequest = _receiving is not null || _socket.QueuedBytes > 0;
        if (_stalls.IsOverdue(_socket.BytesReceived + _socket.BytesSent, isInRequest, holdsUpOthers))
        {
            Fail(
                $"the client stands still in the middle of a {(_receiving is not null ? "write" : "read")}"
                    + (holdsUpOthers ? ", and others wait for the memory" : "")
            );
        }
    }

    private void ReleasePayload()
    {
        if (_receiving is { } request)
        {
            _receiving = null;
            _discarding = 0;
            if (HasAbandonedRequests)
            {
                request.Clear();
            }
            else
            {
                EndRequest(request);
            }
        }
    }
}
