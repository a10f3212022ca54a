using System.CommandLine;
using Google.Protobuf;
using Spectre.Console;
using Storage.Rpc.Admin;

namespace Storage.Cli.Commands;

/// <summary>One run of a command: its arguments, the cluster it talks to and how it prints. What is costly is made on
/// first use.</summary>
internal sealed class Invocation(ParseResult parsed) : IDisposable
{
    private AdminClient? _admin;
    private ClusterFile? _cluster;
    private IAnsiConsole? _console;

    public bool Json => parsed.GetValue(CommonOptions.Json);

    public string? Data => parsed.GetValue(CommonOptions.Data);

    /// <summary>The cluster's description.</summary>
    /// <exception cref="OperatorException">There is none where it was looked for.</exception>
    public ClusterFile Cluster
    {
        get => _cluster ??= ClusterFile.Find(Data);
        set => _cluster = value;
    }

    /// <summary>The cluster, if the command has asked for it.</summary>
    public ClusterFile? UsedCluster => _cluster;

    /// <summary>The folder of <see cref="Cluster"/>; null if the command has not looked for it.</summary>
    public string? FoundFolder => _cluster?.Folder;

    /// <summary>The monitors' admin API. A request that would stop clients is announced before it is sent.</summary>
    public AdminClient Admin => _admin ??= Cluster.ConnectAdmin().With(new BeforeCalls(Outages.BeforeRequestAsync));

    /// <summary>Tells the operator before clients are stopped.</summary>
    public OutagePrompt Outages => field ??= new OutagePrompt(this);

    /// <summary>Whether the operator has answered all questions in advance.</summary>
    public bool IsConfirmed => parsed.GetValue<bool>(Verb.Confirmation);

    /// <summary>The command's client of the OSDs, once it has opened one.</summary>
    public ClientSession? Session { get; set; }

    /// <summary>Standard output.</summary>
    public IAnsiConsole Out => _console ??= Terminal.Create(Console.Out, Console.IsOutputRedirected);

    /// <summary>An argument's value; null for an optional argument without a default that was left out.</summary>
    public T Get<T>(Argument<T> argument) =>
        argument.Arity.MinimumNumberOfValues == 0 ? parsed.GetValue(argument)! : parsed.GetRequiredValue(argument);

    public T? Get<T>(Option<T> option) => parsed.GetValue(option);

    public bool Has(Option option) => parsed.GetResult(option) is { Implicit: false };

    /// <summary>Prints a reply: as JSON if that was asked for, else by the given function.</summary>
    public void Print(IMessage reply, Action<IAnsiConsole> text)
    {
        if (Json)
        {
            Console.Out.WriteLine(MessageJson.Write(reply));
        }
        else
        {
            text(Out);
        }
    }

    /// <summary>Prints results: as a JSON array if that was asked for, else by the given function.</summary>
    public void Print(IEnumerable<IMessage> results, Action<IAnsiConsole> text)
    {
        if (Json)
        {
            Console.Out.WriteLine(MessageJson.Write(results));
        }
        else
        {
            text(Out);
        }
    }

    /// <summary>Prints a reply's map: as a JSON object if that was asked for, else by the given function.</summary>
    public void Print(IEnumerable<KeyValuePair<string, string>> map, Action<IAnsiConsole> text)
    {
        if (Json)
        {
            Console.Out.WriteLine(MessageJson.Write(map));
        }
        else
        {
            text(Out);
        }
    }

    /// <summary>Prints a text, or with --json the object. It is not wrapped, so a token can be copied.</summary>
    public void Print(IMessage reply, string text) => Console.Out.WriteLine(Json ? MessageJson.Write(reply) : text);

    /// <summary>Prints a text, or with --json the results as an array.</summary>
    public void Print(IEnumerable<IMessage> results, string text) =>
        Console.Out.WriteLine(Json ? MessageJson.Write(results) : text);

    /// <summary>Prints a text, or with --json an array of strings.</summary>
    public void PrintStrings(IEnumerable<string> strings, string text) =>
        Console.Out.WriteLine(Json ? MessageJson.Write(strings) : text);

    public void Dispose() => _admin?.Dispose();
}
