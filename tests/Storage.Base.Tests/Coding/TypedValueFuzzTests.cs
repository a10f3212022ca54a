using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Coding.Tests;

/// <summary>Gives all readers of typed values texts that are nearly right.</summary>
public sealed class TypedValueFuzzTests
{
    private static readonly string[] s_valid =
    [
        "1.5GiB",
        "800Mbit/s",
        "100mbps",
        "1y 2mo 3d4h5m",
        "9223372036854775807",
        "1,000",
        "2026-12-24T20:50:00+01:00",
        "9998-12-31 23:59 Asia/Tokyo",
        "01/02/2027",
        "2:30pm",
    ];

    private static readonly string[] s_pieces =
    [
        .. "019.,:-+/ eEMmiBbTZ\0\n\u00a0٣ı".Select(c => $"{c}"),
        "bps",
        "/s",
        "9999999999999999999999999999",
        new('7', 300),
    ];

    private static readonly Func<string, Action<string>, long>[] s_readers =
    [
        (text, warn) => Amount.ParseBytes(text, warn),
        (text, _) => Amount.ParseCount(text),
        ByteRates.Parse,
        ByteRates.ParseForKubernetes,
        (text, warn) => Durations.Parse(text, warn: warn).Ticks,
        (text, warn) => Durations.ParseKept(text, warn).Ticks,
        (text, warn) => Dates.ParseMoment(text, warn).UtcTicks,
        (text, _) => Dates.ParseMonth(text).DayNumber,
        (text, _) => Dates.ParseTimeOfDay(text).Ticks,
    ];

    [Fact]
    [Sweep]
    public void AReaderGivesAValueOrARefusalOnOneLine()
    {
        int taken = 0;
        foreach (int seed in Effort.Seeds(sample: 400, full: 4000))
        {
            var random = new Random(seed);
            string text = s_valid[random.Next(s_valid.Length)];
            for (int edits = random.Next(4); edits > 0; edits--)
            {
                int at = random.Next(text.Length + 1);
                text = text[..at] + s_pieces[random.Next(s_pieces.Length)] + text[random.Next(at, text.Length + 1)..];
            }

            foreach (Func<string, Action<string>, long> read in s_readers)
            {
                var said = new List<string>();
                Exception? failure = Record.Exception(() => Assert.InRange(read(text, said.Add), 0, long.MaxValue));
                Assert.True(failure is null or OperatorException, $"seed {seed}, '{text}': {failure}");
                Assert.All(said.Append(failure?.Message ?? ""), line => Assert.Matches(@"\A\P{Cc}{0,500}\z", line));
                taken += failure is null ? 1 : 0;
            }
        }

        Assert.InRange(taken, 100, int.MaxValue);
    }
}
