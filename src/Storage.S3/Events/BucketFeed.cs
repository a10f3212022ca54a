using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Events;

/// <summary>What a feed says of itself.</summary>
/// <param name="Next">The number that its next event gets.</param>
/// <param name="Until">When its lease ends, unless a listener renews it.</param>
internal readonly record struct FeedState(long Next, DateTimeOffset Until);

/// <summary>
/// The latest events of a bucket, which any gateway writes and any listener reads: the object <c>feed.ID</c>. Its omap
/// is a ring, in which event N has the key N modulo <see cref="Backlog"/>, so it cannot grow whoever dies. The
/// attributes <c>next</c> and <c>until</c> (Unix milliseconds) hold its <see cref="FeedState"/>. Numbers rather than
/// clocks give the order, and tell a listener whether it has missed an event.
/// </summary>
internal sealed class BucketFeed(Pool pool, FeedMark mark)
{
    /// <summary>How many events a listener may be behind.</summary>
    internal const int Backlog = 10_000;

    /// <summary>How long a feed outlives its last listener at most.</summary>
    internal static readonly TimeSpan Lease = TimeSpan.FromMinutes(2);

    private const string NextAttribute = "next";
    private const string UntilAttribute = "until";
    private const int PageSize = 500;
    private const int PageBytes = 512 << 10;

    private readonly string _name = "feed." + mark.Id;

    internal FeedMark Mark => mark;

    // A full cluster takes changes too, since clients have to delete objects there.
    private bool WritesEvenIfFull => mark.Setting == FeedMark.Changes;

    /// <summary>Creates it, unless it exists. Its numbers begin far beyond those of an earlier feed of its name.
    /// </summary>
    internal async ValueTask CreateAsync(DateTimeOffset now, CancellationToken cancellation)
    {
        ObjectOperation create = new ObjectOperation()
            .Add(OperationCode.AssertMissing)
            .AddAttribute(OperationCode.SetAttribute, NextAttribute, Digits(now.UtcTicks))
            .AddAttribute(OperationCode.SetAttribute, UntilAttribute, Digits(now + Lease));
        await TryChangeAsync(create, evenIfFull: false, cancellation);
    }

    /// <summary>Renews its lease; false if it is gone.</summary>
    internal ValueTask<bool> TryRenewAsync(DateTimeOffset now, CancellationToken cancellation) =>
        TryChangeAsync(
            new ObjectOperation()
                .Add(OperationCode.AssertExists)
                .AddAttribute(OperationCode.SetAttribute, UntilAttribute, Digits(now + Lease)),
            WritesEvenIfFull,
            cancellation
        );

    /// <summary>Its state; null if it is gone.</summary>
    internal async ValueTask<FeedState?> ReadStateAsync(CancellationToken cancellation, ObjectWatch? watch = null)
    {
        ObjectOperation read = new ObjectOperation().Add(OperationCode.GetAttributes);
        using OperationResult result = await pool.RunAsync(_name, read, cancellation, watch: watch);
        return StateOf(result);
    }

    /// <summary>The first page of the events in [start, end); null if they are lost.</summary>
    internal async ValueTask<ObjectEvent[]?> ReadAsync(long start, long end, CancellationToken cancellation)
    {
        if (end <= start)
        {
            return null;
        }

        ObjectOperation read = new ObjectOperation()
            .Add(OperationCode.GetAttributes)
            .Add(OperationCode.ListOmap, length: (int)Math.Min(end - start, PageSize), key: KeyOf(start));
        using OperationResult result = await pool.RunAsync(_name, read, cancellation);
        return StateOf(result)?.Next - start is > 0 and <= Backlog && result.OmapOf(1) is { Entries.Count: > 0 } page
            ? [.. page.Entries.Select(entry => Json.Read(entry.Value, RecordContext.Default.ObjectEvent))]
            : null;
    }

    /// <summary>Appends as many of some events as fit into one operation.</summary>
    /// <param name="state">The state that was read.</param>
    /// <param name="events">Loses those that were appended.</param>
    /// <param name="afterGap">Events before these are lost: skips a whole ring, which ends all listeners.</param>
    /// <param name="cancellation">Gives up; they may have been appended.</param>
    /// <returns>False if another gateway was faster.</returns>
    internal async ValueTask<bool> TryAppendAsync(
        FeedState state,
        List<byte[]> events,
        bool afterGap,
        CancellationToken cancellation = default
    )
    {
        long first = state.Next + (afterGap ? Backlog + 1 : 0);
        ObjectOperation append = new ObjectOperation().AddAttribute(
            OperationCode.CompareAttribute,
            NextAttribute,
            Digits(state.Next)
        );
        int count = 0;
        for (int bytes = 0; count < events.Count && bytes < PageBytes; count++)
        {
            append.Add(OperationCode.SetOmap, key: KeyOf(first + count), value: events[count]);
            bytes += events[count].Length;
        }

        append.AddAttribute(OperationCode.SetAttribute, NextAttribute, Digits(first + count));
        if (!await TryChangeAsync(append, WritesEvenIfFull, cancellation))
        {
            return false;
        }

        events.RemoveRange(0, count);
        return true;
    }

    /// <summary>Removes it; false if its lease was renewed since a state was read.</summary>
    internal ValueTask<bool> TryRemoveAsync(FeedState state, CancellationToken cancellation) =>
        TryChangeAsync(
            new ObjectOperation()
                .AddAttribute(OperationCode.CompareAttribute, UntilAttribute, Digits(state.Until))
                .Add(OperationCode.Remove),
            evenIfFull: true,
            cancellation
        );

    /// <summary>Removes it, whoever listens.</summary>
    internal async ValueTask RemoveAsync(CancellationToken cancellation) =>
        await TryChangeAsync(new ObjectOperation().Add(OperationCode.Remove), evenIfFull: true, cancellation);

    private async ValueTask<bool> TryChangeAsync(
        ObjectOperation operation,
        bool evenIfFull,
        CancellationToken cancellation
    )
    {
        PoolResult result = await pool.ExecuteAsync(_name, operation, cancellation, evenIfFull);
        if (result.Code is not (ResultCode.GuardFailed or ResultCode.NotFound or ResultCode.Exists))
        {
            result.ThrowUnlessOk(_name);
        }

        return result.IsOk;
    }

    private FeedState? StateOf(OperationResult result)
    {
        if (result.Result == ResultCode.NotFound)
        {
            return null;
        }

        PoolResult.ThrowUnlessOk(result.Result, _name);
        Dictionary<string, byte[]> attributes = result.AttributesOf(0);
        return new FeedState(Number(NextAttribute), DateTimeOffset.FromUnixTimeMilliseconds(Number(UntilAttribute)));

        long Number(string name) => long.Parse(attributes[name], CultureInfo.InvariantCulture);
    }

    private static byte[] KeyOf(long number) => Encoding.ASCII.GetBytes($"{number % Backlog:x4}");

    private static byte[] Digits(DateTimeOffset time) => Digits(time.ToUnixTimeMilliseconds());

    private static byte[] Digits(long number) => Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture));
}
