using System.Globalization;

namespace Storage.Tests.Kit.Tools;

/// <summary>
/// How many seeds and steps a test with <see cref="SweepAttribute"/> tries. It tries a sample unless
/// <c>STORAGE_TEST_EFFORT</c> is <c>full</c>, as in <c>tests/run --long</c>. All seeds are fixed, so that no run fails
/// by chance. A soak also sets <c>STORAGE_TEST_SEED</c>, and gets as many fresh seeds again from that one on.
/// </summary>
internal static class Effort
{
    private static readonly bool s_isFull = Environment.GetEnvironmentVariable("STORAGE_TEST_EFFORT") switch
    {
        null or "" or "sample" => false,
        "full" => true,
        string other => throw new FormatException($"STORAGE_TEST_EFFORT is '{other}'; write 'sample' or 'full'"),
    };

    /// <summary>The first of a soak's fresh seeds, 0 to a billion; null in other runs.</summary>
    public static int? FreshSeed { get; } =
        Environment.GetEnvironmentVariable("STORAGE_TEST_SEED") is { Length: > 0 } text
            ? (int)(ulong.Parse(text, CultureInfo.InvariantCulture) % 1_000_000_000)
            : null;

    /// <summary>Whether the test tries all that it has, and so can expect what only many tries reach.</summary>
    /// <exception cref="InvalidOperationException">The test has no <see cref="SweepAttribute"/>, and so would never
    /// be run in full.</exception>
    public static bool IsFull =>
        SweepAttribute.IsRunning
            ? s_isFull
            : throw new InvalidOperationException("a test that asks for the effort needs the attribute [Sweep]");

    /// <summary>The seeds to try.</summary>
    /// <param name="sample">How many a short run tries.</param>
    /// <param name="full">How many a full run tries.</param>
    /// <param name="first">The first of the fixed seeds.</param>
    public static int[] Seeds(int sample, int full, int first = 1) =>
        [.. SeedsOfEveryRun(IsFull ? full : sample, first)];

    /// <summary>The seeds of a test that tries as many in a short run as in a full one, and so needs no
    /// <see cref="SweepAttribute"/>. A soak's fresh seeds follow the fixed ones.</summary>
    /// <param name="count">How many are fixed.</param>
    /// <param name="first">The first of the fixed seeds. It shifts the fresh ones too, so that tests with different
    /// fixed seeds get different fresh ones.</param>
    public static IEnumerable<int> SeedsOfEveryRun(int count, int first = 1) =>
        Enumerable.Range(first, count).Union(FreshSeed is { } fresh ? Enumerable.Range(fresh + first, count) : []);

    /// <summary>From one step at which a command is cut off to the next: 1 in a full run.</summary>
    /// <param name="sample">The distance in a short run.</param>
    public static int Stride(int sample) => IsFull ? 1 : sample;
}
