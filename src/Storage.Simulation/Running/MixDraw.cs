namespace Storage.Simulation.Running;

/// <summary>
/// A share of a scenario's runs has another mix than its own. Monitors' elections, a lock that changes hands, or PGs
/// that split under load are too rare beside everything else for a bug there to show; and nobody runs every mix after
/// every change.
/// </summary>
public static class MixDraw
{
    private static readonly (string Name, double Weight)[] s_mixes =
    [
        ("elections", 4),
        ("raft", 4),
        ("leases", 3),
        ("locks", 3),
        ("pools", 1),
        ("breaks", 1),
        ("flags", 1),
    ];

    /// <summary>What a seed runs.</summary>
    /// <param name="scenario">The scenario that was asked for.</param>
    /// <param name="seed">The seed.</param>
    /// <returns>The scenario, or another mix under its name.</returns>
    public static Scenario Choose(Scenario scenario, ulong seed)
    {
        ArgumentNullException.ThrowIfNull(scenario);
        var draws = new Random(unchecked((int)(seed ^ (seed >> 32)) * 15485863));
        if (scenario.DrawsTiers)
        {
            return TieringScenarios.Draw(scenario, draws);
        }

        if (scenario.DrawsCode)
        {
            return ErasureScenarios.Draw(scenario, draws);
        }

        if (draws.NextDouble() >= scenario.OtherMixShare || scenario.Plan is not null)
        {
            return scenario with { OtherMixShare = 0 };
        }

        double at = draws.NextDouble() * s_mixes.Sum(mix => mix.Weight);
        foreach ((string name, double weight) in s_mixes)
        {
            at -= weight;
            if (at >= 0)
            {
                continue;
            }

            Scenario other = Scenario.Load(name) with { Name = scenario.Name };
            if (scenario.Layout is not { } code)
            {
                return other;
            }

            if (ErasureScenarios.MayHaveCode(other))
            {
                return ErasureScenarios.WithCode(other, code);
            }
        }

        return scenario with
        {
            OtherMixShare = 0,
        };
    }
}
