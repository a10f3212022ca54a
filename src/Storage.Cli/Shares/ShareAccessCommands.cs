using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Shares;

/// <summary><c>share allow</c> and <c>share deny</c>.</summary>
internal static class ShareAccessCommands
{
    public static Option<bool> ReadOnly { get; } =
        new("--read-only") { Description = "The hosts that this command admits may change nothing." };

    public static Option<bool> NoRootSquash { get; } =
        new("--no-root-squash")
        {
            Description = "Root of these hosts is root in the share too; otherwise it counts as the user nobody.",
        };

    public static Option<int> Port { get; } =
        new("--port")
        {
            Description = "The share's own TCP port, from 1024 on. A mount by the share's name does not use it.",
            HelpName = "PORT",
        };

    /// <summary>Makes a rule of each network, with what the options say.</summary>
    public static ShareAccess[] RulesOf(Invocation run, string[] networks) =>
        networks.Length == 0 && (run.Get(ReadOnly) || run.Get(NoRootSquash))
            ? throw new OperatorException("--read-only and --no-root-squash describe the hosts of --allow: name some.")
            :
            [
                .. Split(networks)
                    .Select(network => new ShareAccess
                    {
                        Network = network,
                        ReadOnly = run.Get(ReadOnly),
                        NoRootSquash = run.Get(NoRootSquash),
                    }),
            ];

    public static Verb Allow()
    {
        var verb = new Verb(
            "allow",
            "Admits a network to a share, or changes its rule or its port. A clone is served from then on.",
            "storage share allow team 10.0.1.0/24",
            "storage share allow team 10.0.1.7 --read-only"
        );
        var name = verb.Takes(ShareCommands.Name());
        var networks = verb.Takes(Networks());
        networks.Arity = ArgumentArity.ZeroOrOne;
        verb.Add(ReadOnly);
        verb.Add(NoRootSquash);
        verb.Add(Port);
        return verb.Does(
            async (run, cancellation) =>
            {
                string[] admitted =
                    run.Get(networks) is { } text ? [text]
                    : run.Get(Port) != 0 ? []
                    : throw new OperatorException("name the NETWORK to admit, as in 10.0.0.0/24, or a new --port.");
                var request = new AllowShareClientsRequest
                {
                    Volume = run.Get(name),
                    Rules = { RulesOf(run, admitted) },
                    Port = run.Get(Port),
                };
                Share share = await run.CallAsync(
                    (services, caller) => services.ShareAccess.AllowAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(share, ShareMessages.Tell(share));
            }
        );
    }

    public static Verb Deny()
    {
        var verb = new Verb("deny", "Takes a network's rule away from a share.", "storage share deny team 10.0.1.0/24");
        var name = verb.Takes(ShareCommands.Name());
        var networks = verb.Takes(Networks());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new DenyShareClientsRequest
                {
                    Volume = run.Get(name),
                    Networks = { Split([run.Get(networks)]) },
                    MustExist = true,
                };
                Share share = await run.CallAsync(
                    (services, caller) => services.ShareAccess.DenyAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(share, $"share {share.FullName} admits {ShareMessages.AdmittedTo(share)}");
            }
        );
    }

    private static Argument<string> Networks() =>
        new("NETWORK") { Description = "As in 10.0.0.0/24, or one host's address; several are separated by commas." };

    private static IEnumerable<string> Split(string[] networks) =>
        networks.SelectMany(text => text.Split(',', StringSplitOptions.TrimEntries));
}
