using System.Text;
using Storage.Crush;
using Storage.Crush.Testing;
using Storage.Tests.Kit.Crush;
using Xunit;

namespace Storage.Crush.Tests;

/// <summary>
/// Damaged, cut and made-up maps, drawn from seeds: each is read or refused with a message, within bounds.
/// </summary>
public class CrushFuzzTests
{
    private const int Rounds = 400;
    private const long MostAllocated = 64 << 20;

    // The one with 500 devices would take most of the time.
    private static readonly string[] s_maps =
    [
        .. CrushVectors.MapNames.Where(name => !name.Contains("500", StringComparison.Ordinal)),
    ];

    private static readonly string[] s_words =
    [
        "{",
        "}",
        "[",
        "]",
        "#",
        "\n",
        "-1",
        "0",
        "1",
        "2147483647",
        "-2147483648",
        "18446744073709551615",
        "1e30",
        "0.00001",
        "65535.99999",
        "tunable",
        "device",
        "type",
        "id",
        "alg",
        "straw2",
        "uniform",
        "tree",
        "list",
        "item",
        "weight",
        "pos",
        "hash",
        "class",
        "rule",
        "step",
        "take",
        "choose",
        "firstn",
        "indep",
        "emit",
        "choose_args",
        "bucket_id",
        "weight_set",
        "ids",
        "osd.0",
        "host0",
        "default",
        "ssd",
    ];

    // Each takes one value.
    private static readonly string[] s_options =
    [
        "--rule",
        "--min-rule",
        "--max-rule",
        "--ruleset",
        "--num-rep",
        "--min-rep",
        "--max-rep",
        "--min-x",
        "--max-x",
        "--x",
        "--pool-id",
        "--compare",
        "--set-choose-total-tries",
        "--set-chooseleaf-stable",
        "--set-nonsense",
        "--output-csv",
        "--nonsense",
    ];

    private static readonly string[] s_values =
    [
        "0",
        "1",
        "3",
        "10",
        "255",
        "256",
        "-1",
        "2147483647",
        "2147483648",
        "1e3",
        "",
        "x",
    ];

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 8)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void Text_maps(int seed)
    {
        var random = new Random(seed);
        string[] maps = [.. s_maps.Select(CrushVectors.Text)];
        for (int round = 0; round < Rounds; round++)
        {
            List<string> words = [.. maps[random.Next(maps.Length)].Split(' ')];
            for (int change = random.Next(1, 5); change > 0; change--)
            {
                int at = random.Next(words.Count);
                switch (random.Next(4))
                {
                    case 0:
                        words[at] = s_words[random.Next(s_words.Length)];
                        break;
                    case 1:
                        words.Insert(at, s_words[random.Next(s_words.Length)]);
                        break;
                    case 2:
                        words.RemoveRange(at, Math.Min(words.Count - at, random.Next(1, 20)));
                        words.Add("");
                        break;
                    default:
                        words.InsertRange(at, words.GetRange(at, Math.Min(words.Count - at, random.Next(1, 60))));
                        break;
                }
            }

            Read(Encoding.UTF8.GetBytes(string.Join(' ', words)), seed, round);
        }
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public void Binary_maps(int seed)
    {
        var random = new Random(seed);
        byte[][] maps = [.. s_maps.Select(CrushVectors.Binary)];
        byte[] extremes = [0, 1, 2, 0x7f, 0x80, 0xff];
        for (int round = 0; round < Rounds; round++)
        {
            byte[] map = [.. maps[random.Next(maps.Length)]];
            for (int change = random.Next(1, 8); change > 0; change--)
            {
                map[random.Next(4, map.Length)] = extremes[random.Next(extremes.Length)];
            }

            Read(random.Next(4) == 0 ? map[..random.Next(map.Length)] : map, seed, round);
        }
    }

    [Theory]
    [MemberData(nameof(Seeds))]
    public void Noise(int seed)
    {
        var random = new Random(seed);
        for (int round = 0; round < Rounds; round++)
        {
            var bytes = new byte[random.Next(3000)];
            random.NextBytes(bytes);
            Read(bytes, seed, round);
            Read([0, 0, 1, 0, .. bytes], seed, round);
        }
    }

    // However an option is spelled, it means the same; what is wrong is refused in both spellings alike.
    [Theory]
    [MemberData(nameof(Seeds))]
    public void Arguments(int seed)
    {
        var random = new Random(seed);
        int understood = 0;
        for (int round = 0; round < Rounds; round++)
        {
            List<string> plain = [];
            List<string> respelled = [];
            for (int count = random.Next(1, 5); count > 0; count--)
            {
                string option = s_options[random.Next(s_options.Length)];
                string[] values = count == 1 && random.Next(4) == 0 ? [] : [s_values[random.Next(s_values.Length)]];
                plain.AddRange([option, .. values]);
                string other = "--" + (random.Next(2) == 0 ? option[2..].Replace('-', '_') : option[2..]);
                respelled.AddRange(
                    values.Length > 0 && random.Next(2) == 0 ? [$"{other}={values[0]}"] : [other, .. values]
                );
            }

            string words = string.Join(' ', plain);
            string? meaning = Meaning(plain);
            understood += meaning is null ? 0 : 1;
            Assert.True(
                meaning == Meaning(respelled),
                $"seed {seed}, round {round}: '{words}' is not '{string.Join(' ', respelled)}'"
            );
        }

        Assert.InRange(understood, Rounds / 20, Rounds - (Rounds / 20));

        static string? Meaning(List<string> words)
        {
            try
            {
                CrushTestOptions options = CrushCommand.ParseTest(words);
                Assert.True(options.MinX <= options.MaxX && options.MinRule <= options.MaxRule);
                return $"{options} {string.Join(' ', options.Weights)} {string.Join(' ', options.Tunables)}";
            }
            catch (ArgumentException e)
            {
                Assert.InRange(e.Message.Length, 10, 2000);
                return null;
            }
        }
    }

    // Few bytes that ask for much memory, a deep recursion, or a tree without end.
    [Fact]
    public void Small_maps_that_would_grow_without_bound_are_refused()
    {
        const string head = "type 1 host\n";
        Refused(head + "host a { id -9000000 alg straw2 }", "too far from zero");
        Refused("device 2000000000 far\n" + head + "host a { id -1 alg straw2 item far }", "Device numbers run up to");
        Refused(head + "host a { id -1000000 alg straw2 }" + Sets(100), "sets of choose_args");
        Refused(head + Chain(50_000, 1, upwards: true), "one in another");
        Refused(head + Chain(50_000, 1, upwards: false), "one in another");
        Refused(head + Chain(60, 2, upwards: true), "so many places");
        Refused(new string('x', 1 << 20), "a word of 1048576 characters");

        static void Refused(string text, string reason) =>
            Assert.Contains(
                reason,
                Assert.Throws<CrushFormatException>(() => CrushMap.CompileText(text)).Message,
                StringComparison.Ordinal
            );

        static string Sets(int count) =>
            string.Concat(
                Enumerable.Range(0, count).Select(id => $"\nchoose_args {id} {{ {{ bucket_id -1000000 }} }}")
            );

        // Each bucket holds the one before, as often as said.
        static string Chain(int buckets, int times, bool upwards)
        {
            IEnumerable<string> texts = Enumerable
                .Range(0, buckets)
                .Select(i =>
                {
                    string items = string.Concat(Enumerable.Repeat(i == 0 ? "" : $"item h{i - 1} weight 0 ", times));
                    return $"host h{i} {{ alg straw2 {items}}}\n";
                });
            return string.Concat(upwards ? texts : texts.Reverse());
        }
    }

    [Fact]
    public void A_large_map_is_read_in_a_moment()
    {
        const int hosts = 20_000;
        var text = new StringBuilder("type 0 osd\ntype 1 host\n");
        for (int i = 0; i < hosts; i++)
        {
            text.Append(System.Globalization.CultureInfo.InvariantCulture, $"device {i} osd.{i} class c{i % 3}\n");
        }

        for (int i = 0; i < hosts; i++)
        {
            text.Append(
                System.Globalization.CultureInfo.InvariantCulture,
                $"host h{i} {{ alg straw2 item osd.{i} weight 1 }}\n"
            );
        }

        // Trees for the device classes are made before the first rule.
        text.Append("rule r { id 0 type replicated step take h0 step emit }");
        Assert.Equal(4 * hosts, CrushMap.CompileText(text.ToString()).Buckets.Count());
    }

    private static void Read(byte[] bytes, int seed, int round)
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        try
        {
            CrushMap map = CrushCommand.Parse(bytes);
            Span<int> result = stackalloc int[3];
            uint[] weights = [CrushMap.WeightOne, CrushMap.WeightOne, CrushMap.WeightOne];
            foreach (CrushRule rule in map.Rules)
            {
                map.Map(rule.Id, 1, result, weights);
            }

            // What was understood can be written, and is the same then.
            Assert.Equal(map.Encode(), CrushMap.Decode(map.Encode()).Encode());
        }
        catch (CrushFormatException e)
        {
            Assert.InRange(e.Message.Length, 10, 2000);
        }
        catch (Exception e)
        {
            throw new InvalidOperationException($"seed {seed}, round {round}: {e.Message}", e);
        }

        long allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        Assert.True(
            allocated < MostAllocated,
            $"seed {seed}, round {round}: {bytes.Length} bytes made {allocated} bytes of memory"
        );
    }
}
