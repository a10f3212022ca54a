using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.S3.Backend;

/// <summary>A caller's operation on the first place of a <see cref="KeptRecord"/>. Guards before its steps expect a
/// state, and steps behind them note a change in the same transaction. The caller sees nothing of either.</summary>
internal sealed class GuardedOperation : IDisposable
{
    // The entries of that many keys fit into one answer and one write.
    private const int MostTouched = 16;

    private readonly int _guards;
    private readonly int _count;

    /// <summary>Makes the operation.</summary>
    /// <param name="inner">The caller's steps.</param>
    /// <param name="state">The state that the object has to be in; null if it has to be missing.</param>
    internal GuardedOperation(ObjectOperation inner, string? state)
    {
        Value = RecordPlace.While(state);
        (_guards, _count) = (Value.Count, inner.Count);
        bool exists = state is not null;
        bool isWhole = !exists;
        var touched = new WireWriter();
        var reader = new WireReader(inner.EncodedSteps);
        for (int i = 0, data = 0, keys = 0; i < inner.Count; i++)
        {
            OperationStep step = OperationStep.Decode(ref reader);
            _ =
                OperationStep.CarriesData(step.Code) && step.Length > 0
                    ? Value.AddData(step.Code, step.Offset, inner.Data[data++])
                    : Value.Add(step.Code, step.Offset, step.Length, step.Key, step.Value);
            if (step.Code is OperationCode.SetOmap or OperationCode.RemoveOmap or OperationCode.AddToOmap)
            {
                touched.WriteBytes(step.Key);
                isWhole |= ++keys > MostTouched;
            }

            isWhole |= step.Code is OperationCode.Remove or OperationCode.RemoveOmapRange or OperationCode.ClearOmap;
            exists = step.Code != OperationCode.Remove && (exists || Creates(step.Code));
        }

        if (inner.IsWrite && (exists || state is not null))
        {
            Removes = !exists;
            Changes = true;
            RecordPlace
                .Become(Value, $"{(exists ? KeptRecord.Changed : KeptRecord.Removed)} {RandomText.Hex(16)}")
                .AddAttribute(
                    OperationCode.SetAttribute,
                    RecordPlace.TouchedAttribute,
                    isWhole ? [] : [1, .. touched.WrittenSpan]
                );
        }
    }

    internal ObjectOperation Value { get; }

    /// <summary>Whether the second place has to follow if the operation succeeds.</summary>
    internal bool Changes { get; }

    /// <summary>Whether it ends the record.</summary>
    internal bool Removes { get; }

    /// <summary>The omap keys that the last change of a first place has touched; null if all have to be
    /// copied.</summary>
    internal static List<byte[]>? TouchedIn(RecordPlace first)
    {
        if (first.BytesOf(RecordPlace.TouchedAttribute) is not [1, .. var encoded])
        {
            return null;
        }

        var keys = new List<byte[]>();
        for (var reader = new WireReader(encoded); reader.Remaining > 0; )
        {
            keys.Add(reader.ReadBytes().ToArray());
        }

        return keys;
    }

    /// <summary>Whether the object was not in the expected state, so that none of the caller's steps has run.</summary>
    internal bool IsStopped(in OperationResult result) =>
        result.Result is ResultCode.GuardFailed or ResultCode.NotFound or ResultCode.Exists
        && result.StepCount > 0
        && result.StepCount <= _guards;

    /// <summary>The answers to the caller's steps, as a result of its own.</summary>
    internal OperationResult Unwrap(in OperationResult result)
    {
        var answers = new WireWriter();
        int count = Math.Clamp(result.StepCount - _guards, 0, _count);
        for (int i = _guards; i < _guards + count; i++)
        {
            OperationReply.EncodeStep(answers, result.ResultOf(i), result.DataOf(i).Length, result.InlineOf(i));
        }

        return OperationResult.Create(result.Result, result.Version, count, answers.WrittenSpan, result.AllData);
    }

    public void Dispose() => Value.Clear();

    private static bool Creates(OperationCode code) =>
        OperationStep.Changes(code)
        && code
            is not (
                OperationCode.Zero
                or OperationCode.RemoveAttribute
                or OperationCode.RemoveOmap
                or OperationCode.RemoveOmapRange
                or OperationCode.ClearOmap
            );
}
