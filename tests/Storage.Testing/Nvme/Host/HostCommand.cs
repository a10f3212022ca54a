using System.Threading.Tasks.Sources;

namespace Storage.Nvme;

/// <summary>A command identifier of a <see cref="HostQueue"/>, and the command that uses it now.</summary>
/// <param name="id">The identifier.</param>
/// <param name="idle">Where it returns once its completion has been taken.</param>
internal sealed class HostCommand(ushort id, Stack<HostCommand> idle) : IValueTaskSource<NvmeCompletion>
{
    private ManualResetValueTaskSourceCore<NvmeCompletion> _source;

    public ushort Id => id;

    public bool IsUnderWay { get; private set; }

    public bool SendsData { get; private set; }

    public Memory<byte> Data { get; private set; }

    /// <summary>Bytes of <see cref="Data"/> that have been sent or received.</summary>
    public int Transferred { get; set; }

    public ValueTask<NvmeCompletion> Start(Memory<byte> data, bool sendsData)
    {
        (IsUnderWay, Data, SendsData, Transferred) = (true, data, sendsData, 0);
        return new ValueTask<NvmeCompletion>(this, _source.Version);
    }

    public void Complete(NvmeCompletion completion)
    {
        (IsUnderWay, Data) = (false, default);
        _source.SetResult(completion);
    }

    public void Fail(Exception reason)
    {
        (IsUnderWay, Data) = (false, default);
        _source.SetException(reason);
    }

    public NvmeCompletion GetResult(short token)
    {
        NvmeCompletion completion = _source.GetResult(token);
        _source.Reset();
        idle.Push(this);
        return completion;
    }

    public ValueTaskSourceStatus GetStatus(short token) => _source.GetStatus(token);

    // Without the flag for the scheduling context: completions come on the loop, where the caller waits.
    public void OnCompleted(
        Action<object?> continuation,
        object? state,
        short token,
        ValueTaskSourceOnCompletedFlags flags
    ) => _source.OnCompleted(continuation, state, token, flags & ~ValueTaskSourceOnCompletedFlags.UseSchedulingContext);
}
