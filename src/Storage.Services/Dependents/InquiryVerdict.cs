using Storage.Block;
using Storage.Cluster;

namespace Storage.Services;

/// <summary>Judges a change by what an <see cref="Inquiry"/> has found, and puts that into words for its caller.
/// </summary>
internal static class InquiryVerdict
{
    private const int MostNamed = 10;

    /// <summary>The refusal of the change; null if it may be made.</summary>
    public static ServiceException? RefusalOf(Inquiry inquiry)
    {
        PlannedChange change = inquiry.Change;
        string[] obstacles = Describe(inquiry, inquiry.Found.Where(one => one.Fate == DependentFate.Refuses), true);
        if (obstacles.Length > 0 && change.Waiver != Waiver.Dependents)
        {
            string last =
                change.Kind == ChangeKind.RemovePool
                    ? ". 'storage pool rm --abandon-dependents' gives all of that up instead"
                    : "";
            return new ServiceException(ErrorCode.InUse, $"{change.Denial}: {string.Join("; ", obstacles)}{last}");
        }

        (string Pool, string Why, bool Matters)[] gaps = [.. inquiry.Gaps.Where(gap => Stops(change, gap))];
        return gaps.Length == 0
            ? null
            : new ServiceException(
                ErrorCode.Unavailable,
                $"{change.Denial}, because {string.Join(" and ", gaps.Select(gap => gap.Why))}, and something "
                    + "there may depend on it. Try again when 'storage health --detail' shows that this is over"
                    + (Array.TrueForAll(gaps, gap => CanSkip(change, gap.Pool)) ? ", or add --skip-unreadable" : "")
            );
    }

    /// <summary>What the caller is told when the change is made, or would be.</summary>
    /// <param name="inquiry">What was found.</param>
    /// <param name="unsettled">The dependents whose fates have not come about.</param>
    public static IEnumerable<string> NoticesOf(Inquiry inquiry, IEnumerable<FoundDependent> unsettled)
    {
        PlannedChange change = inquiry.Change;
        IEnumerable<string> notices = inquiry
            .Found.Except(unsettled)
            .Where(one => one.Fate != DependentFate.Refuses || change.Waiver == Waiver.Dependents)
            .GroupBy(one => (one.Kind, one.Fate))
            .SelectMany(alike =>
                Describe(inquiry, alike, countsHidden: false)
                    .Select(text => alike.Key.Fate == DependentFate.Refuses ? $"given up: {text}" : text)
            );
        IEnumerable<string> gaps = inquiry
            .Gaps.Where(gap => !Stops(change, gap) && Reads(inquiry, gap.Pool, null))
            .Select(gap => $"{gap.Why}, so nothing there was checked")
            .Distinct();
        string[] forbidden =
            inquiry.WasForbidden && change.Kind == ChangeKind.RemoveNamespace
                ? ["this identity cannot read schedules, jobs and backup targets, so those were not checked"]
                : [];
        return [.. notices, .. gaps, .. forbidden];
    }

    /// <summary>Names what was ended ahead of a change, and stays so if the change fails.</summary>
    public static string[] EndingsOf(Inquiry inquiry, IEnumerable<FoundDependent> unsettled) =>
        Describe(
            inquiry,
            inquiry.Found.Except(unsettled).Where(one => one is { Fate: DependentFate.Ends, Settle: not null }),
            countsHidden: false
        );

    /// <summary>Whether the caller may learn a dependent's name.</summary>
    public static bool MayKnow(Inquiry inquiry, FoundDependent dependent) =>
        dependent.Home is { } home
            ? MayRead(inquiry, home)
            : inquiry.Caller.Principal.RightsIn(inquiry.Map) is { IsOperator: true };

    /// <summary>Whether the caller may read the pool or the namespace in which a name lies.</summary>
    public static bool MayRead(Inquiry inquiry, VolumeName name) => Reads(inquiry, name.Pool, name.Namespace);

    // A pool is often removed because it is lost. Its clones are then looked for in the other pools.
    private static bool Stops(PlannedChange change, (string Pool, string Why, bool Matters) gap) =>
        change.NeedsAnswers
        && gap.Matters
        && !(change.Kind == ChangeKind.RemovePool && gap.Pool == change.Name)
        && !(change.Waiver > Waiver.None && CanSkip(change, gap.Pool));

    // A namespace's own pool has its trash, which no option may hand to the next tenant.
    private static bool CanSkip(PlannedChange change, string pool) =>
        change.Waiver is not null && pool != change.Pool?.Name;

    private static bool Reads(Inquiry inquiry, string pool, string? inside) =>
        new ReadableVolumes(
            inquiry.Caller.Principal.RightsIn(inquiry.Map) ?? new Capabilities([]),
            inquiry.Map
        ).Contains(pool, inside);

    private static string[] Describe(Inquiry inquiry, IEnumerable<FoundDependent> dependents, bool countsHidden)
    {
        ILookup<bool, string> texts = dependents
            .Where(one => one.Text is not null)
            .DistinctBy(one => one.Text)
            .ToLookup(one => MayKnow(inquiry, one), one => one.Text!);
        (int known, int hidden) = (texts[true].Count(), texts[false].Count());
        return
        [
            .. texts[true].Order(StringComparer.Ordinal).Take(MostNamed),
            .. known > MostNamed ? [$"the same holds for {known - MostNamed} more"] : Array.Empty<string>(),
            .. hidden > 0 && countsHidden
                ?
                [
                    $"it has dependents that {inquiry.Caller.Principal.Name} may not see ({hidden}): ask an "
                        + "administrator",
                ]
                : Array.Empty<string>(),
        ];
    }
}
