using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// Reads ahead of a client that reads in order with small requests, if the volume's header asks for a cache. It does so
/// only where nobody else can write: in a snapshot, or while this gateway holds the lock.
/// </summary>
public sealed class ReadAheadVolume : VolumeLayer, IEncryptsOnSending
{
    private const int WindowBytes = 512 << 10;
    private const int LongestRequest = WindowBytes / 4;
    private const int RequestsInOrder = 8;

    // Bounds what an idle volume holds, and what a gateway serves that has not learned yet that it lost the lock.
    private static readonly TimeSpan s_lifetime = TimeSpan.FromSeconds(1);

    private readonly Volume _image;
    private readonly VolumeGateway _gateway;
    private readonly Window?[] _windows = new Window?[2]; // the one being read and the next, by their numbers' last bit
    private long _next;
    private long _inOrder;

    /// <summary>Creates the layer.</summary>
    /// <param name="image">The volume; all of the gateway's writes to it go through this layer.</param>
    /// <param name="gateway">Whose memory it uses.</param>
    public ReadAheadVolume(Volume image, VolumeGateway gateway)
        : base(image) => (_image, _gateway) = (image, gateway);

    /// <summary>Nothing is read ahead, and nothing that was read ahead is served. Multipath hosts need that: another
    /// gateway may serve their writes before this one has learned that it is fenced.</summary>
    public bool IsSuspended { get; set; }

    bool IEncryptsOnSending.HasHelpers => _image.Route.HasHelpers;

    // The same as long as nobody else can have written; null if somebody can.
    private int? Tenure =>
        _image.IsLost ? null
        : _image.IsReadOnly ? 0
        : _image.Lock is { AllowsWrites: true } held ? held.Tenure
        : null;

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    )
    {
        if (_image.Info.CacheBytes == 0 || IsSuspended)
        {
            return _image.ReadAsync(offset, length, into, cancellation);
        }

        _inOrder = offset == _next ? _inOrder + 1 : 0;
        _next = offset + length;
        if (_inOrder >= RequestsInOrder && length <= LongestRequest && Tenure is { } tenure)
        {
            long number = offset / WindowBytes;
            Fetch(number + 1, tenure);
            if (
                _windows[number & 1] is { } window
                && window.Tenure == tenure
                && window.Start <= offset
                && _next <= window.End
            )
            {
                return ReadAsync(window, offset, length, into, cancellation);
            }
        }

        return _image.ReadAsync(offset, length, into, cancellation);
    }

    /// <inheritdoc/>
    public override ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    )
    {
        Spoil(offset, data.Length);
        return _image.WriteAsync(offset, data, cancellation);
    }

    ValueTask<ResultCode> IEncryptsOnSending.WriteAsync(
        long offset,
        BufferSegment plain,
        SectorCipher cipher,
        CancellationToken cancellation
    )
    {
        Spoil(offset, plain.Length);
        return ((IEncryptsOnSending)_image).WriteAsync(offset, plain, cipher, cancellation);
    }

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    )
    {
        Spoil(offset, length);
        return _image.ZeroAsync(offset, length, keepAllocated, cancellation);
    }

    /// <inheritdoc/>
    public override ValueTask<ResultCode> DiscardAsync(
        long offset,
        long length,
        CancellationToken cancellation = default
    )
    {
        Spoil(offset, length);
        return _image.DiscardAsync(offset, length, cancellation);
    }

    private async ValueTask<ResultCode> ReadAsync(
        Window window,
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation
    )
    {
        await window.Fetched;
        if (window.IsSpoiled)
        {
            return await _image.ReadAsync(offset, length, into, cancellation);
        }

        into.AddPart(window.Data, (int)(offset - window.Start), length);
        return ResultCode.Ok;
    }

    private void Fetch(long number, int tenure)
    {
        long start = number * WindowBytes;
        ref Window? place = ref _windows[number & 1];

        // One that was spoiled keeps its place: it is not fetched again for each request.
        if (place?.Start != start && start < _image.Size && _gateway.CacheMemory.TryTake(WindowBytes))
        {
            place?.Spoil();
            place = new Window(start, Math.Min(start + WindowBytes, _image.Size), tenure, _gateway.CacheMemory);
            place.Fetch(_image, _gateway.Time);
        }
    }

    private void Spoil(long offset, long length)
    {
        foreach (Window? window in _windows)
        {
            if (window is not null && offset < window.End && window.Start - offset < length)
            {
                window.Spoil();
            }
        }
    }

    private sealed class Window(long start, long end, int tenure, CacheMemory memory)
    {
        private ITimer? _expiry; // from when the data has come until it is given back

        public long Start => start;

        public long End => end;

        public int Tenure => tenure;

        public VolumeRead Data { get; } = new();

        public Task Fetched { get; private set; } = Task.CompletedTask;

        public bool IsSpoiled { get; private set; }

        public void Fetch(Volume image, TimeProvider time) => Fetched = FetchAsync(image, time);

        public void Spoil()
        {
            IsSpoiled = true;
            if (_expiry is not null)
            {
                _expiry.Dispose();
                _expiry = null;
                Data.Clear();
                memory.Give(WindowBytes);
            }
        }

        private async Task FetchAsync(Volume image, TimeProvider time)
        {
            ResultCode result;
            try
            {
                await image.FlushAsync(); // writes that began earlier are in it; later ones spoil it
                result = await image.ReadAsync(start, (int)(end - start), Data);
            }
            catch (Exception e) when (ClusterFailure.Is(e))
            {
                result = ResultCode.IoError; // who wants these bytes asks for them itself, and is told
            }

            _expiry = time.CreateTimer(_ => Spoil(), null, s_lifetime, Timeout.InfiniteTimeSpan);
            if (IsSpoiled || result != ResultCode.Ok)
            {
                Spoil();
            }
        }
    }
}
