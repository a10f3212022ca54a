using System.CommandLine;
using System.Reflection;
using Storage.Cli.Commands;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>What the help shows in brackets can be left out.</summary>
public sealed class OptionalArgumentTests
{
    [Fact]
    public void EveryVerbReadsItsOptionalArgumentsWhenTheyAreLeftOut()
    {
        MethodInfo get = typeof(Invocation)
            .GetMethods()
            .Single(method => method.Name == nameof(Invocation.Get) && method.GetParameters()[0].Name == "argument");
        RootCommand root = StorageCommand.Build();
        List<string> read = [];
        foreach ((string[] path, Command verb) in Verbs(root, []))
        {
            string[] required = [.. verb.Arguments.Where(argument => !IsOptional(argument)).Select(_ => "1")];
            using var run = new Invocation(root.Parse([.. path, .. required]));
            foreach (Argument argument in verb.Arguments.Where(IsOptional))
            {
                string what = $"{string.Join(' ', path)} {argument.Name}";
                object? value = null;
                Exception? failure = Record.Exception(() =>
                    value = get.MakeGenericMethod(argument.ValueType).Invoke(run, [argument])
                );
                Assert.True(failure is null, $"{what}: {failure?.InnerException?.Message}");
                Assert.True(value is not null || !argument.ValueType.IsArray, $"{what} is null, not empty");
                read.Add(what);
            }
        }

        Assert.Contains("volume trash purge VOLUME", read);
        Assert.Contains("s3 kms create KEY", read);
    }

    private static bool IsOptional(Argument argument) =>
        argument.Arity.MinimumNumberOfValues == 0 || argument.HasDefaultValue;

    private static IEnumerable<(string[] Path, Command Verb)> Verbs(Command command, string[] path) =>
        command.Subcommands.SelectMany(below => Verbs(below, [.. path, below.Name])).Prepend((path, command));
}
