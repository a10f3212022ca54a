using System.Globalization;
using Storage.Cluster;

namespace Storage.Monitor.Core;

/// <summary>A PG's copy, or its lead, that moves.</summary>
/// <param name="Group">The PG.</param>
/// <param name="From">Where it is.</param>
/// <param name="To">Where it goes.</param>
public readonly record struct UpmapMove(PgId Group, OsdId From, OsdId To);

/// <summary>How many PGs an OSD has, gets, and should have.</summary>
/// <param name="Osd">The OSD.</param>
/// <param name="Groups">Now.</param>
/// <param name="After">After the moves.</param>
/// <param name="Share">By its weight.</param>
public readonly record struct UpmapShare(OsdId Osd, int Groups, int After, double Share)
{
    /// <summary>PGs that it leads now.</summary>
    public int Primaries { get; init; }

    /// <summary>PGs that it leads after the moves.</summary>
    public int PrimariesAfter { get; init; }

    /// <summary>PGs that it should lead by its weight.</summary>
    public double PrimaryShare { get; init; }
}

/// <summary>How evenly a pool lies on its OSDs, if all of them are up.</summary>
/// <param name="Copies">The most PGs that an OSD has, over its share: 1 at best.</param>
/// <param name="Primaries">The same for the PGs that an OSD leads.</param>
/// <param name="Usable">How much of its OSDs' writes the pool can use until the busiest is at its limit, 0 to 1.
/// </param>
public readonly record struct PoolEvenness(double Copies, double Primaries, double Usable);

/// <summary>Moves that even out PGs and primaries.</summary>
/// <param name="Moves">The copies that move, pool by pool.</param>
/// <param name="Items">For each PG whose exceptions to CRUSH change, those afterwards; empty where there are none
/// left.</param>
/// <param name="Shares">Each OSD that takes data.</param>
public sealed record UpmapPlan(
    IReadOnlyList<UpmapMove> Moves,
    IReadOnlyDictionary<PgId, (OsdId From, OsdId To)[]> Items,
    IReadOnlyList<UpmapShare> Shares
)
{
    /// <summary>The PGs whose lead goes from one member to another.</summary>
    public required IReadOnlyList<UpmapMove> PrimaryMoves { get; init; }

    /// <summary>The changes of <see cref="ClusterMap.UpmapPrimaries"/>.</summary>
    public required IReadOnlyDictionary<PgId, OsdId> Primaries { get; init; }

    /// <summary>Each pool and tier whose rule the balancer understands.</summary>
    public required IReadOnlyList<(PoolInfo Pool, PoolEvenness Before, PoolEvenness After)> Pools { get; init; }

    /// <summary>Whether a copy or a lead moves.</summary>
    public bool HasMoves => Moves.Count + PrimaryMoves.Count > 0;

    /// <summary>Farthest that an OSD is from its share now, in PGs.</summary>
    public double WorstBefore => Shares.Count == 0 ? 0 : Shares.Max(share => Math.Abs(share.Groups - share.Share));

    /// <summary>Farthest that an OSD is from its share after the moves, in PGs.</summary>
    public double WorstAfter => Shares.Count == 0 ? 0 : Shares.Max(share => Math.Abs(share.After - share.Share));

    /// <summary>Puts the plan into a draft, with a line for the cluster log.</summary>
    /// <param name="draft">The draft; the plan was made from its base.</param>
    /// <returns>The verdict.</returns>
    public Verdict AddTo(MapDraft draft)
    {
        if (!HasMoves)
        {
            return Verdict.NoChange;
        }

        SetExceptions(draft);
        draft.Log(EventLevel.Info, "balancer", Summarize("move"));
        return Verdict.Drafted;
    }

    internal void SetExceptions(MapDraft draft)
    {
        foreach ((PgId group, (OsdId From, OsdId To)[] items) in Items)
        {
            draft.SetUpmap(group, items);
        }

        foreach ((PgId group, OsdId primary) in Primaries)
        {
            draft.SetPrimary(group, primary);
        }
    }

    internal string Summarize(string verb) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{Moves.Count} pg copies and {PrimaryMoves.Count} primaries {verb}: farthest from its share "
                + $"{WorstBefore:0.0} pgs, then {WorstAfter:0.0}"
        );
}
