using Storage.Crush;

namespace Storage.Monitor.Pools;

/// <summary>What a CRUSH rule of one of the usual forms promises: all members of a PG lie below one bucket, and no
/// failure domain holds more than so many of them.</summary>
/// <param name="Root">The bucket that the rule takes.</param>
/// <param name="DomainType">The type of the failure domains; 0 if each OSD is one.</param>
/// <param name="PerDomain">The most members of a PG in one failure domain.</param>
internal sealed record RuleShape(int Root, int DomainType, int PerDomain)
{
    /// <summary>Reads a rule.</summary>
    /// <returns>Null if there is no such rule, or if it has another form.</returns>
    public static RuleShape? Of(CrushMap crush, int rule) => Of(StepsOf(crush, rule));

    /// <summary>Reads one half of a stretched cluster's rule.</summary>
    /// <param name="crush">The CRUSH map.</param>
    /// <param name="rule">The rule's id.</param>
    /// <param name="site">0 or 1.</param>
    /// <returns>The shape of that half, and its number of copies; null if the rule has another form.</returns>
    public static (RuleShape Shape, int Copies)? OfSite(CrushMap crush, int rule, int site) =>
        StepsOf(crush, rule) is { Length: 4 } steps && Of(steps.AsSpan(2 * site, 2)) is { } shape
            ? (shape, steps[(2 * site) + 1].Argument1)
            : null;

    private static RuleShape? Of(ReadOnlySpan<CrushStep> steps) =>
        steps switch
        {
            [{ Kind: CrushStepKind.Take } take, var choice] when ReachesOsds(choice) => new RuleShape(
                take.Argument1,
                choice.Argument2,
                1
            ),
            [
                { Kind: CrushStepKind.Take } take,
                { Kind: CrushStepKind.ChooseFirstN or CrushStepKind.ChooseIndep, Argument2: > 0 } domains,
                { Argument1: > 0, Argument2: 0 } osds,
            ] when ReachesOsds(osds) => new RuleShape(take.Argument1, domains.Argument2, osds.Argument1),
            _ => null,
        };

    private static bool ReachesOsds(CrushStep step) =>
        step.Kind is CrushStepKind.ChooseLeafFirstN or CrushStepKind.ChooseLeafIndep
        || (step.Kind is CrushStepKind.ChooseFirstN or CrushStepKind.ChooseIndep && step.Argument2 == 0);

    private static CrushStep[] StepsOf(CrushMap crush, int rule) =>
        Array.FindAll(crush.GetRule(rule)?.Steps.ToArray() ?? [], step =>
            step.Kind
                is CrushStepKind.Take
                    or CrushStepKind.ChooseFirstN
                    or CrushStepKind.ChooseIndep
                    or CrushStepKind.ChooseLeafFirstN
                    or CrushStepKind.ChooseLeafIndep
        );
}
