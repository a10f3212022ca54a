using Storage.Cli.Offline;
using Storage.Crush;
using Storage.Crush.Testing;
using Storage.Tests.Kit.Crush;
using Storage.Tests.Kit.Text;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary><c>storage crush</c> on files, as an operator types it.</summary>
public sealed class CrushCommandTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("crush").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [MemberData(nameof(SavedText.Encodings), MemberType = typeof(SavedText))]
    public void Every_verb_reads_a_text_map_in_every_encoding(string encoding, bool mark)
    {
        CrushMap map = CrushMap.CreateFlat(3, 1);
        string file = Path.Combine(_folder, "map.txt");
        string text = map.DecompileText()
            .Replace("\n", "\r\n", StringComparison.Ordinal)
            .Replace(" weight ", "\tweight\t", StringComparison.Ordinal);
        File.WriteAllBytes(file, SavedText.Encode(text, encoding, mark));

        string binary = Path.Combine(_folder, "map.bin");
        Assert.Equal((0, "", ""), Run($"compile {file} -o {binary}"));
        Assert.Equal(map.Encode(), File.ReadAllBytes(binary));
        Assert.Equal((0, map.DecompileText(), ""), Run($"decompile {file}"));
        Assert.Equal(
            Run($"test {binary} --rule 0 --num-rep 2 --show-mappings"),
            Run($"test {file} --rule 0 --num-rep 2 --show-mappings")
        );
    }

    [Theory]
    [InlineData("--num-rep=3 --min_x 4 --max_x=9 --show_mappings --rule=0")]
    [InlineData("--test --num_rep 3 --min-x=4 --max-x 9 --show-mappings --min-rule 0 --max_rule=0")]
    [InlineData("-t --min-rep 3 --max-rep 3 --min-x 4 --max-x 9 --show-mappings --ruleset 0")]
    public void Options_may_be_spelled_in_every_way_that_crushtool_takes(string options)
    {
        (int code, string output, string error) = Run($"test {Vector("s03_host8x4_uneven")} {options}");
        Assert.Equal((0, ""), (code, error));
        Assert.Equal(
            Run($"test {Vector("s03_host8x4_uneven")} --rule 0 --num-rep 3 --min-x 4 --max-x 9 --show-mappings").Output,
            output
        );
        Assert.Equal(6, output.Split('\n').Length - 1);
    }

    [Fact]
    public void A_weight_may_follow_after_an_equals_sign()
    {
        string map = Vector("s01_flat10");
        Assert.Equal(
            Run($"test {map} --weight 3 0 --num-rep 2 --show-utilization-all"),
            Run($"test {map} --weight=3 0 --num-rep 2 --show-utilization-all")
        );
    }

    [Theory]
    [InlineData("-c map.txt -o map.bin", "compile map.txt -o map.bin")]
    [InlineData("-o map.bin --compile=map.txt", "compile map.txt -o map.bin")]
    [InlineData("--decompile map.bin", "decompile map.bin")]
    [InlineData("-i map.bin --test --show-mappings", "test map.bin --test --show-mappings")]
    [InlineData("--test --num-rep 3 --infn map.bin", "test map.bin --test --num-rep 3")]
    [InlineData("test -i map.bin --rule 0", "test map.bin --rule 0")]
    [InlineData("test map.txt --rule 0", "test map.txt --rule 0")]
    public void Whole_command_lines_of_crushtool_are_understood(string theirs, string ours) =>
        Assert.Equal(ours, string.Join(' ', CrushOffline.Translate([.. theirs.Split(' ')])));

    // What crushtool 16.2.15 says to: -i MAP --set-choose-total-tries 3 --compare MAP --num-rep 5 --min-x 0 --max-x 500
    [Fact]
    public void Comparing_maps_prints_crushtools_lines()
    {
        string map = Vector("s03_host8x4_uneven");
        (int code, string output, string error) = Run(
            $"test {map} --set-choose-total-tries 3 --compare {map} --num-rep 5 --max-x 500"
        );
        Assert.Equal(1, code);
        Assert.Equal(
            "rule 0 had 142/501 mismatched mappings (0.283433)\nrule 5 had 10/501 mismatched mappings (0.0199601)\n",
            output
        );
        Assert.Equal("warning: maps are NOT equivalent\n", error);
        (code, output, error) = Run($"test {map} --compare {map} --rule 0 --num-rep 3");
        Assert.Equal(
            (0, "rule 0 had 0/1024 mismatched mappings (0)\nmaps appear equivalent\n", ""),
            (code, output, error)
        );
    }

    [Fact]
    public void A_rule_without_any_size_is_compared_too()
    {
        string map = Path.Combine(_folder, "map.txt");
        string text = CrushMap.Decode(File.ReadAllBytes(Vector("s01_flat10"))).DecompileText();
        // Max_size is 20.
        File.WriteAllText(map, text.Replace("min_size 1\n", "min_size 21\n", StringComparison.Ordinal));
        Assert.Equal(
            (0, "rule 0 had 0/0 mismatched mappings (0)\nmaps appear equivalent\n", ""),
            Run($"test {map} --compare {map} --rule 0")
        );
    }

    [Theory]
    [InlineData("--simulate", "crush test does not take --simulate: only this map's own placement")]
    [InlineData("--output_csv", "crush test does not take --output-csv: no CSV")]
    [InlineData("--add-item 3 1 osd.3", "crush test does not take --add-item: a test changes no map")]
    [InlineData("--nonsense", "Unknown option '--nonsense'")]
    [InlineData("--num-rep", "--num-rep needs a value")]
    [InlineData("--num-rep=3x", "--num-rep needs a number, not '3x'")]
    [InlineData("--num-rep 2000000000", "--num-rep runs from 0 to 1024")]
    [InlineData("--show-mappings=yes", "--show-mappings takes no value")]
    [InlineData("--min-x 5 --max-x 4", "--min-x 5 is above --max-x 4")]
    [InlineData("--min-rep 3 --max-rep 2", "--min-rep 3 is above --max-rep 2")]
    [InlineData("--min-rule 3 --max-rule 2", "--min-rule 3 is above --max-rule 2")]
    [InlineData("--rule 9 --show-mappings", "has no rule 9; it has 0")]
    [InlineData("--weight 99 0 --show-mappings", "has no device 99")]
    [InlineData("--weight 1 NaN", "--weight needs a device and a number, not 'NaN'")]
    [InlineData("--set-chooseleaf-vary-r 256", "--set-chooseleaf-vary-r runs from 0 to 255, not 256")]
    [InlineData("--compare /nonexistent", "/nonexistent")]
    public void What_a_test_cannot_do_is_refused_by_name(string options, string reason)
    {
        (int code, string output, string error) = Run($"test {Vector("s01_flat10")} {options}");
        Assert.Equal((1, ""), (code, output));
        Assert.Contains(reason, error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("test --rule 0", "A map file is missing before '--rule'")]
    [InlineData("compile MAP", "compile needs -o FILE")]
    [InlineData("compile MAP -o", "-o needs a file name")]
    [InlineData("decompile MAP --bogus", "Unknown argument '--bogus'")]
    [InlineData("test /dev/zero --show-mappings", "more than 64 MiB")]
    public void Incomplete_commands_say_what_is_missing(string command, string reason)
    {
        (int code, string output, string error) = Run(
            command.Replace("MAP", Vector("s01_flat10"), StringComparison.Ordinal)
        );
        Assert.Equal((1, ""), (code, output));
        Assert.Contains(reason, error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_test_that_shows_nothing_says_so() =>
        Assert.Contains(
            "Nothing to show",
            Run($"test {Vector("s01_flat10")} --rule 0").Error,
            StringComparison.Ordinal
        );

    [Fact]
    public void The_last_input_is_where_a_test_ends()
    {
        string output = Run(
            $"test {Vector("s01_flat10")} --rule 0 --x {int.MaxValue} --num-rep 2 --show-mappings"
        ).Output;
        Assert.Single(output.TrimEnd().Split('\n'));
    }

    private static string Vector(string name) => Path.Combine(CrushVectors.SourceDirectory, name + ".bin");

    private static (int Code, string Output, string Error) Run(string command)
    {
        using var output = new StringWriter();
        using var error = new StringWriter { NewLine = "\n" };
        int code = CrushCommand.Run(command.Split(' '), output, error);
        return (code, output.ToString(), error.ToString());
    }
}
