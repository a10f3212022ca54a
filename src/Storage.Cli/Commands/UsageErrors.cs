using System.CommandLine;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using Storage.Monitor.Core;

namespace Storage.Cli.Commands;

/// <summary>What is wrong with a command line, in one line for each mistake and one on how it is written, on standard
/// error.</summary>
internal static class UsageErrors
{
    /// <summary>Reports mistakes; where no verb is named the list of verbs is the better answer, which is left to the
    /// caller.</summary>
    /// <returns>Whether there were any.</returns>
    public static bool Report(ParseResult parsed)
    {
        IReadOnlyList<string> lines = Find(parsed);
        foreach (string line in lines)
        {
            Console.Error.WriteLine(line);
        }

        return lines.Count > 0;
    }

    /// <summary>The lines of the report; none if nothing is wrong.</summary>
    public static IReadOnlyList<string> Find(ParseResult parsed)
    {
        CommandResult result = parsed.CommandResult;
        if (parsed.Action is SynchronousCommandLineAction and not ParseErrorAction)
        {
            // Help, or the version. The help of a group would look like that of a command that it lacks.
            return parsed.UnmatchedTokens is [[not '-', ..], ..] ? UnknownCommand(parsed) : [];
        }

        string path = Path(result);
        string[] options = [.. UnknownOptions(parsed)];
        if (options.Length > 0)
        {
            // What follows such a word was taken for something that it is not: no word about that.
            string[] known = [.. OptionsOf(result).Distinct(StringComparer.Ordinal)];
            return
            [
                .. options.Select(option =>
                    $"storage: {path} has no option '{option}'{NearestName.Suggest(option, known)}"
                ),
                Usage(path, result.Command),
            ];
        }

        if (parsed.Action is not ParseErrorAction)
        {
            return [];
        }

        if (UnknownCommand(parsed) is [_, ..] unknown)
        {
            return unknown;
        }

        if (result.Command.Subcommands.Count > 0)
        {
            return [];
        }

        string[] surplus = [.. parsed.UnmatchedTokens];
        IEnumerable<string> errors = parsed
            .Errors.Where(error =>
                !Array.Exists(surplus, word => error.Message.Contains($"'{word}'", StringComparison.Ordinal))
            )
            .Select(Describe)
            .Concat(surplus.Select(word => $"'{word}' is one word too many"))
            .Distinct(StringComparer.Ordinal);
        return [.. errors.Select(text => $"storage: {text}"), Usage(path, result.Command)];
    }

    private static string[] UnknownCommand(ParseResult parsed)
    {
        if (parsed.UnmatchedTokens is not [string word, ..] || GroupBefore(parsed, word) is not { } group)
        {
            return [];
        }

        string path = Path(group);
        IEnumerable<string> names = group
            .Command.Subcommands.Where(command => !command.Hidden)
            .Select(command => command.Name);
        return
        [
            $"storage: {path} has no command '{word}'{NearestName.Suggest(word, names)}",
            $"{path} --help tells more",
        ];
    }

    // The group that a word stands behind, if it is one: the parser passes over a word that is no command, and takes a
    // later one that is.
    private static CommandResult? GroupBefore(ParseResult parsed, string word)
    {
        int commands = parsed
            .Tokens.TakeWhile(token => token.Type != TokenType.Argument || token.Value != word)
            .Count(token => token.Type == TokenType.Command);
        CommandResult result = parsed.CommandResult;
        for (int depth = Depth(result); depth > commands; depth--)
        {
            result = (CommandResult)result.Parent!;
        }

        return result.Command.Subcommands.Count > 0 ? result : null;
    }

    private static int Depth(CommandResult result) => result.Parent is CommandResult above ? Depth(above) + 1 : 0;

    // Words with two dashes that were taken for an argument, or for nothing. After a '--' any word may stand.
    private static IEnumerable<string> UnknownOptions(ParseResult parsed)
    {
        if (parsed.Tokens.Any(token => token.Type == TokenType.DoubleDash))
        {
            return [];
        }

        return parsed
            .CommandResult.Children.OfType<ArgumentResult>()
            .SelectMany(argument => argument.Tokens)
            .Select(token => token.Value)
            .Concat(parsed.UnmatchedTokens)
            .Where(word => word.Length > 2 && word.StartsWith("--", StringComparison.Ordinal))
            .Select(word => word.Split('=')[0])
            .Distinct();
    }

    private static IEnumerable<string> OptionsOf(CommandResult result)
    {
        IEnumerable<string> own = result.Command.Options.Where(option => !option.Hidden).Select(option => option.Name);
        for (SymbolResult? above = result.Parent; above is CommandResult { Command: { } command }; above = above.Parent)
        {
            own = own.Concat(command.Options.Where(option => option.Recursive).Select(option => option.Name));
        }

        return own;
    }

    private static string Usage(string path, Command command)
    {
        IEnumerable<string> words = command
            .Arguments.Select(Word)
            .Concat(
                command
                    .Options.Where(option => option.Required)
                    .Select(option =>
                        $"{option.Name} {option.HelpName ?? option.Name.TrimStart('-').ToUpperInvariant()}"
                    )
            );
        return $"usage: {string.Join(' ', [path, .. words])} [options]; {path} --help tells more";
    }

    private static string Describe(ParseError error)
    {
        switch (error.SymbolResult)
        {
            case ArgumentResult { Argument: { } argument } result
                when error.Message.StartsWith("Required argument", StringComparison.Ordinal):
                return result.Parent is OptionResult of
                    ? $"{of.Option.Name} needs a value"
                    : $"{argument.Name} is missing";
            case ArgumentResult { Argument: { } argument } result
                when error.Message.StartsWith("Cannot parse", StringComparison.Ordinal):
                string name = result.Parent is OptionResult holder ? holder.Option.Name : argument.Name;
                return $"'{string.Join(' ', result.Tokens.Select(token => token.Value))}' is no value for {name}, "
                    + $"which is {Kind(argument.ValueType)}";
            case OptionResult { Option: { } option } result
                when error.Message.StartsWith("Cannot parse", StringComparison.Ordinal):
                return $"'{string.Join(' ', result.Tokens.Select(token => token.Value))}' is no value for "
                    + $"{option.Name}, which is {Kind(option.ValueType)}";
            case OptionResult { Option: { } option }
                when error.Message.StartsWith("Required argument", StringComparison.Ordinal):
                return $"{option.Name} needs a value";
            default:
                if (
                    error.Message.StartsWith("Option '", StringComparison.Ordinal)
                    && error.Message.EndsWith("' is required.", StringComparison.Ordinal)
                )
                {
                    return $"{error.Message.Split('\'')[1]} is missing";
                }

                return error.Message.Replace("\n\t", " ", StringComparison.Ordinal).TrimEnd('.');
        }
    }

    private static string Kind(Type type)
    {
        Type value = Nullable.GetUnderlyingType(type) ?? type;
        return value == typeof(uint) || value == typeof(ulong) ? "a whole number from 0"
            : value == typeof(int) || value == typeof(long) ? "a whole number"
            : value == typeof(Guid) ? "a UUID"
            : value.IsEnum ? $"one of {string.Join(", ", Enum.GetNames(value).Select(name => name.ToLowerInvariant()))}"
            : "of another form";
    }

    /// <summary>How a line of usage writes an argument.</summary>
    public static string Word(Argument argument)
    {
        string name = argument.Name + (argument.Arity.MaximumNumberOfValues > 1 ? "..." : "");
        return argument.Arity.MinimumNumberOfValues > 0 && !argument.HasDefaultValue ? name : $"[{name}]";
    }

    private static string Path(CommandResult result) =>
        result.Parent is CommandResult above ? $"{Path(above)} {result.Command.Name}" : "storage";
}
