using System.Text.Json;
using System.Text.RegularExpressions;

namespace Storage.Coding;

/// <summary>Says what is wrong in a user's JSON file, without .NET's type names and advice to programmers.</summary>
public static partial class JsonProblem
{
    /// <summary>Describes a failure of reading.</summary>
    /// <returns>The line, counted from 1, and the cause.</returns>
    public static string Describe(JsonException problem)
    {
        ArgumentNullException.ThrowIfNull(problem);
        string text = problem.Message;
        string place = problem.Path is null or "$" ? "the file" : $"the value of '{problem.Path.TrimStart('$', '.')}'";
        string cause =
            UnknownKey().Match(text) is { Success: true } unknown ? $"unknown key '{unknown.Groups[1].Value}'."
            : MissingKeys().Match(text) is { Success: true } missing ? $"missing: {missing.Groups[1].Value}."
            : Has("could not be converted") ? $"{place} is not of the kind or the form that belongs there."
            : Has("trailing comma") ? "a comma stands before a closing bracket."
            : Has("'/' is an invalid") || Has("'/' is invalid") || Has("'#' is an invalid")
                ? "comments are not allowed."
            : Has("does not contain any JSON") ? "the file is empty."
            : Has("end of data") || Has("Expected depth to be zero") ? "the file ends too early."
            : Position().Replace(text, "");
        return problem.LineNumber is { } line ? $"line {line + 1}: {cause}" : cause;

        bool Has(string words) => text.Contains(words, StringComparison.Ordinal);
    }

    [GeneratedRegex("property '(.*?)' could not be mapped")]
    private static partial Regex UnknownKey();

    [GeneratedRegex(@"missing required properties.*?: ([^.]*)")]
    private static partial Regex MissingKeys();

    [GeneratedRegex(@" (Path|LineNumber): .*$")]
    private static partial Regex Position();
}
