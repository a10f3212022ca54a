using Google.Protobuf;
using Storage.Block;
using Storage.Client;
using Storage.Contracts.Records;
using Storage.Volumes;
using Step = Storage.Contracts.Records.FreezeCallRecord.Types.Step;

namespace Storage.Services;

/// <summary>
/// The calls to one agent about the volumes of one pool: <see cref="FreezeCallRecord"/>s under random keys in the omap
/// of the object <c>volume_freezes.AGENT</c>. OSDs let only those write it who may write all volumes of the pool, and
/// so may take their snapshots. Tenants of a namespace call through a gateway, which checks their rights.
/// </summary>
internal sealed class FreezeMailbox(VolumeStore store, FreezeOptions options, long pool, string agent)
{
    private const int MostRead = 1000;

    private readonly RecordObject _records = new(store.Client, pool, $"volume_freezes.{agent}");

    public long Pool => pool;

    /// <summary>Reads the calls. One that cannot be read has no guest.</summary>
    public async ValueTask<Dictionary<string, FreezeCallRecord>> ListAsync(
        ObjectWatch watch,
        CancellationToken cancellation
    ) =>
        (await _records.ListAsync("", cancellation, MostRead, watch: watch)).ToDictionary(
            entry => entry.Key,
            entry => Decode(entry.Value)
        );

    /// <summary>Stores a new call.</summary>
    public async ValueTask AddAsync(string key, FreezeCallRecord call, CancellationToken cancellation) =>
        await _records.TryChangeAsync(new RecordChanges().Set(key, call.ToByteArray()), cancellation);

    /// <summary>Takes a call to another step.</summary>
    /// <returns>The call at that step; null if the other side has changed or removed it.</returns>
    public async ValueTask<FreezeCallRecord?> TryMoveAsync(
        string key,
        FreezeCallRecord call,
        Step step,
        CancellationToken cancellation,
        string reason = ""
    )
    {
        var next = new FreezeCallRecord(call) { Step = step, Reason = FreezeResults.Printable(reason) };
        RecordChanges change = new RecordChanges().Expect(key, call.ToByteArray()).Set(key, next.ToByteArray());
        return await _records.TryChangeAsync(change, cancellation) ? next : null;
    }

    /// <summary>Waits until a call has left a step.</summary>
    /// <param name="key">The call.</param>
    /// <param name="step">The step.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="unless">Ends the waiting when it completes; may be null.</param>
    /// <returns>The call as it was last read; null if it is gone.</returns>
    public async ValueTask<FreezeCallRecord?> WaitAsync(
        string key,
        Step step,
        CancellationToken cancellation,
        Task? unless = null
    )
    {
        while (true)
        {
            var watch = new ObjectWatch();
            FreezeCallRecord? call = await _records.ListAsync(key, cancellation, 1, watch: watch) is [var entry]
                ? Decode(entry.Value)
                : null;
            do
            {
                if (call?.Step != step || unless is { IsCompleted: true })
                {
                    return call;
                }

                await Task.Delay(options.Poll, store.Time, cancellation);
            } while (watch.IsQuiet);
        }
    }

    /// <summary>Removes a call, if it is there.</summary>
    public async ValueTask RemoveAsync(string key, CancellationToken cancellation) =>
        await _records.TryChangeAsync(new RecordChanges().Remove(key), cancellation);

    private static FreezeCallRecord Decode(byte[] bytes)
    {
        try
        {
            return FreezeCallRecord.Parser.ParseFrom(bytes);
        }
        catch (InvalidProtocolBufferException)
        {
            return new FreezeCallRecord { Step = Step.Failed, Reason = "the record of the call is damaged" };
        }
    }
}
