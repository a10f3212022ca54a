using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;

namespace Storage.Client;

/// <summary>Requests by class, and their data.</summary>
[Experimental(NoPromise.Id)]
public readonly record struct UsageCounts(
    long Reads = 0,
    long Writes = 0,
    long Lists = 0,
    long Deletes = 0,
    long BytesIn = 0,
    long BytesOut = 0
)
{
    /// <summary>The counts, in the order in which <see cref="Of"/> takes them.</summary>
    public long[] All => [Reads, Writes, Lists, Deletes, BytesIn, BytesOut];

    /// <summary>Takes the six counts of <see cref="All"/>.</summary>
    public static UsageCounts Of(IReadOnlyList<long> all) => new(all[0], all[1], all[2], all[3], all[4], all[5]);

    /// <summary>The sum of both.</summary>
    public UsageCounts Plus(UsageCounts other) => With(other, (one, another) => one + another);

    /// <summary>Combines each count with the other's.</summary>
    public UsageCounts With(UsageCounts other, Func<long, long, long> combine) => Of([.. All.Zip(other.All, combine)]);
}
