using Storage.Coding;
using Storage.Faults;
using Storage.Faults.Running;
using Storage.Faults.Scenarios;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>A run of faults does no damage that an erasure code does not promise to survive.</summary>
public sealed class DamageBudgetTests
{
    [Theory]
    [InlineData(0, 3, 2, "kill", 6)]
    [InlineData(4, 6, 5, "bit-flip", 2)]
    [InlineData(4, 6, 5, "kill", 1)]
    [InlineData(2, 3, 2, "bit-flip", 1)]
    [InlineData(2, 3, 2, "kill", 0)]
    [InlineData(0, 3, 2, "kill", 1, "4+2")]
    public void BitsFlipOnNoMoreOsdsThanTheCodeSurvives(
        uint data,
        uint size,
        uint minSize,
        string other,
        int victims,
        string? slowTier = null
    )
    {
        StepFile[] steps =
        [
            new() { Fault = "bit-flip", Target = "osd.any" },
            new() { Fault = other, Target = "osd.any" },
        ];
        var file = new ScenarioFile
        {
            Version = 1,
            Description = "",
            Duration = "5s",
            Steps = steps,
        };
        var pool = new PoolInfo
        {
            DataChunks = data,
            Size = size,
            MinSize = minSize,
            Tiers =
            {
                slowTier is null
                    ? []
                    : (PoolTierInfo[])[new() { Redundancy = "3" }, new() { Redundancy = slowTier, MinSize = 5 }],
            },
        };
        var budget = new DamageBudget(Scenario.From("test", "test.json", file), [pool]);
        for (int i = 0; i < 12; i++)
        {
            var flip = new FaultRequest
            {
                Kind = FaultKind.BitFlip,
                Targets = [$"osd.{i % 6}"],
                Duration = default,
            };
            Exception? refusal = Record.Exception(() => budget.Spend(flip));
            Assert.Equal(i % 6 < victims ? null : typeof(OperatorException), refusal?.GetType());
            budget.Spend(flip with { Kind = FaultKind.Kill });
        }
    }
}
