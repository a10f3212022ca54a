using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>A health code is declared once. The compiler finds a mistyped declaration, but no mistyped string.
/// </summary>
public sealed partial class HealthCodeTests
{
    [Fact]
    public void NoHealthCodeIsABareString()
    {
        string declarations = string.Concat(Repository.Files(".cs").Where(DeclaresCodes).Select(Repository.Read));
        string[] codes = [.. Literal().Matches(declarations).Select(NameOf)];
        Assert.Distinct(codes);
        Assert.Contains("OSD_DOWN", codes);
        Repository.ExpectNone(
            from file in Repository.Files(".cs", ".razor", ".js")
            where file.StartsWith("src/", StringComparison.Ordinal) && !DeclaresCodes(file)
            from Match literal in Literal().Matches(Repository.Read(file))
            where codes.Contains(NameOf(literal)) || literal.Groups["compared"].Success
            select $"{file} has the string {NameOf(literal)}: use its declaration in HealthCodes"
        );
    }

    private static bool DeclaresCodes(string file) =>
        file.StartsWith("src/Storage.Cluster/Health/HealthCodes.", StringComparison.Ordinal);

    private static string NameOf(Match literal) => literal.Groups["name"].Value;

    // A string of that form which is compared with a check's code is a fault even if no such code is declared.
    [GeneratedRegex(@"(?<compared>\bCode(:| is| ==| !=) )?""(?<name>[A-Z]+(_[A-Z]+)+)""")]
    private static partial Regex Literal();
}
