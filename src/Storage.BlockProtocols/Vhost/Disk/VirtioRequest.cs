using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Vhost;

/// <summary>
/// One request of a guest, from its buffers to the volume and back; pooled by its disk.
/// <code>
/// from the guest  u32 command, u32 unused, u64 sector; then a write's data, or u64 sector, u32 sectors, u32 flags
/// to the guest    a read's data or the serial number; then u8 status
/// </code>
/// </summary>
internal sealed class VirtioRequest
{
    private const int HeaderLength = 16; // a range has as many bytes
    private const uint MayUnmap = 1;
    private const int BytesPerBuffer = 32; // what remembering one takes, at most
    private const int BytesPerRequest = 512;

    private readonly VirtioDisk _disk;
    private readonly GuestBuffers _fromGuest;
    private readonly GuestBuffers _toGuest;
    private readonly VolumeRead _read = new();
    private readonly Action _onCompleted;
    private ValueTaskAwaiter<ResultCode> _awaiter;
    private PageBuffer? _payload;
    private VirtioCommand _command;
    private ResultCode _refusal;
    private ulong _sector;
    private ulong _statusAddress;
    private bool _mayUnmap;
    private bool _isFlushing; // also behind a change that has to be durable

    public VirtioRequest(VirtioDisk disk)
    {
        (_disk, _fromGuest, _toGuest) = (disk, new(disk.Memory), new(disk.Memory));
        _onCompleted = OnCompletedLater;
    }

    public VirtQueue Queue { get; private set; } = null!;

    public ushort Head { get; private set; }

    /// <summary>The session that it was started in; null if it was started to fail.</summary>
    public VolumeSession? Session { get; private set; }

    /// <summary>The bytes of its range.</summary>
    public long Length { get; private set; }

    /// <summary>The bytes that it counts for in the connection's memory.</summary>
    public long Cost { get; private set; }

    public TimeSpan Began { get; private set; }

    public VolumeOperation Operation =>
        _command switch
        {
            VirtioCommand.Read => VolumeOperation.Read,
            VirtioCommand.Write => VolumeOperation.Write,
            VirtioCommand.Discard or VirtioCommand.WriteZeroes => VolumeOperation.Discard,
            _ => VolumeOperation.Other,
        };

    /// <inheritdoc cref="VirtQueue.IsLeftover"/>
    public bool IsLeftover { get; private set; }

    private long Offset => (long)_sector * VirtioBlock.SectorSize;

    private bool IsChange => Operation is VolumeOperation.Write or VolumeOperation.Discard;

    /// <summary>Becomes a queue's next request, if there is one, without taking it.</summary>
    /// <exception cref="BrokenRingException">The guest has broken a rule.</exception>
    public bool TryPeek(VirtQueue queue)
    {
        _fromGuest.Clear();
        _toGuest.Clear();
        if (!queue.TryPeek(_fromGuest, _toGuest, out ushort head))
        {
            return false;
        }

        Span<byte> bytes = stackalloc byte[HeaderLength];
        SplitRing.Require(_toGuest.Left > 0 && _fromGuest.TryRead(bytes), "a request has no header or no status");
        _command = (VirtioCommand)BinaryPrimitives.ReadUInt32LittleEndian(bytes);
        _sector = BinaryPrimitives.ReadUInt64LittleEndian(bytes[8..]);
        (Queue, Head, Length, _statusAddress) = (queue, head, 0, _toGuest.CutLastByte());
        Cost = BytesPerRequest + (BytesPerBuffer * (_fromGuest.Count + _toGuest.Count));
        _refusal = _command switch
        {
            _ when IsChange && _disk.IsReadOnly => ResultCode.NotPermitted,
            VirtioCommand.Read => ParseTransfer(_toGuest, _fromGuest),
            VirtioCommand.Write => ParseTransfer(_fromGuest, _toGuest),
            VirtioCommand.Discard or VirtioCommand.WriteZeroes => ParseRange(bytes),
            VirtioCommand.Flush or VirtioCommand.GetId => ResultCode.Ok,
            _ => ResultCode.NotSupported,
        };
        return true;
    }

    /// <summary>Carries it out, and calls <see cref="VirtioDisk.OnEnded"/>, perhaps at once.</summary>
    /// <param name="session">The volume; null fails the request.</param>
    /// <param name="now">The loop's time.</param>
    public void Start(VolumeSession? session, TimeSpan now)
    {
        (Session, Began, _isFlushing) = (session, now, _command == VirtioCommand.Flush);
        IsLeftover = Queue.IsLeftover(Head);
        _disk.Leftovers.OnStarting(this);
        Continue();
    }

    /// <summary>Passes a write, a discard or zeroes to the session, once the request has been checked.</summary>
    public ValueTask<ResultCode> ChangeVolume() =>
        _command switch
        {
            VirtioCommand.Write => Write(Session!),
            VirtioCommand.Discard => Session!.DiscardAsync(Offset, Length),
            _ => Session!.ZeroAsync(Offset, Length, keepAllocated: !_mayUnmap),
        };

    /// <summary>Writes the outcome to the guest's buffers.</summary>
    /// <returns>The bytes that were written; 0 if not even the status has a place.</returns>
    public uint WriteAnswer(ResultCode result)
    {
        long room = _toGuest.Left;
        VirtioStatus status =
            result == ResultCode.Ok && TryWriteData() ? VirtioStatus.Ok
            : result == ResultCode.NotSupported ? VirtioStatus.Unsupported
            : VirtioStatus.IoError;
        long data = status == VirtioStatus.Ok ? room - _toGuest.Left : 0;
        return _disk.Memory.TryWrite(_statusAddress, 1, [(byte)status]) ? (uint)data + 1 : 0;
    }

    public void ReleaseBuffers()
    {
        _payload?.Release();
        (_payload, Session) = (null, null);
        _read.Clear();
    }

    private ResultCode ParseTransfer(GuestBuffers data, GuestBuffers otherWay)
    {
        if (data.Left > VirtioBlock.LongestTransfer || data.Left % VirtioBlock.SectorSize != 0 || otherWay.Left > 0)
        {
            return ResultCode.Invalid;
        }

        Length = data.Left;
        Cost += Length;
        return ResultCode.Ok;
    }

    private ResultCode ParseRange(Span<byte> range)
    {
        if (!_fromGuest.TryRead(range))
        {
            return ResultCode.Invalid;
        }

        _sector = BinaryPrimitives.ReadUInt64LittleEndian(range);
        long length = (long)BinaryPrimitives.ReadUInt32LittleEndian(range[8..]) * VirtioBlock.SectorSize;
        uint flags = BinaryPrimitives.ReadUInt32LittleEndian(range[12..]);
        _mayUnmap = flags == MayUnmap && _command == VirtioCommand.WriteZeroes;
        Length = Math.Min(length, VirtioBlock.LongestRange);
        bool frees = _command == VirtioCommand.Discard || (_mayUnmap && _disk.Volume.Session is { ZeroesFast: true });
        Cost += RequestMemory.CostOfRange(Length, writesZeroes: !frees);
        return _fromGuest.Left > 0 || (flags != 0 && !_mayUnmap) ? ResultCode.NotSupported
            : length > Length ? ResultCode.Invalid
            : ResultCode.Ok;
    }

    private void Continue()
    {
#pragma warning disable CA2012 // the awaiter is used once, in OnCompleted
        _awaiter = Issue().GetAwaiter();
#pragma warning restore CA2012
        if (_awaiter.IsCompleted)
        {
            OnCompleted();
        }
        else
        {
            _awaiter.UnsafeOnCompleted(_onCompleted);
        }
    }

    private ValueTask<ResultCode> Issue() =>
        _command switch
        {
            _ when _refusal != ResultCode.Ok => new(_refusal),
            _ when Session is null => new(ResultCode.IoError),
            _ when _isFlushing => Session.FlushAsync(),
            _ when Length == 0 => new(ResultCode.Ok),
            _ when _sector > long.MaxValue / VirtioBlock.SectorSize || Offset > Session.Size - Length => new(
                ResultCode.Invalid
            ),
            VirtioCommand.Read => Session.ReadAsync(Offset, (int)Length, _read),
            _ => _disk.Leftovers.RunAsync(this),
        };

    // The data is copied first. A guest that changes it meanwhile would otherwise make it differ from its checksum.
    private ValueTask<ResultCode> Write(VolumeSession session)
    {
        _payload = BufferPool.Shared.Rent((int)Length);
        BufferSegment data = _payload.Slice(0, (int)Length);
        return _fromGuest.TryRead(data.Span) ? session.WriteAsync(Offset, data) : new(ResultCode.Invalid);
    }

    private bool TryWriteData()
    {
        foreach (VolumePiece piece in _read.Pieces)
        {
            if (!_toGuest.TryWrite(piece.Data.Span, piece.Length))
            {
                return false;
            }
        }

        return _command != VirtioCommand.GetId
            || _toGuest.TryWrite(_disk.Serial, (int)Math.Min(_disk.Serial.Length, _toGuest.Left));
    }

    private void OnCompletedLater()
    {
        VolumeSession? session = Session;
        try
        {
            OnCompleted();
        }
#pragma warning disable CA1031 // logged, and the other volumes are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _disk.OnFailure(session, failure);
        }
    }

    private void OnCompleted()
    {
        ResultCode result;
        try
        {
            result = _awaiter.GetResult();
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            result = ResultCode.IoError; // the cluster has refused a step that a layer needed
        }

        _awaiter = default;
        if (result == ResultCode.Ok && !_disk.GuestFlushes && IsChange && !_isFlushing && Session!.HasUnflushedWrites)
        {
            _isFlushing = true;
            Continue();
            return;
        }

        _disk.OnEnded(this, result);
    }
}
