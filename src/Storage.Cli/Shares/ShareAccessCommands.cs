using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Shares;

/// <summary><c>share allow</c> and <c>share deny</c>.</summary>
internal static class ShareAccessCommands
{
    public static Option<int> Port { get; } =
        new("--port")
        {
            Description = "The share's own TCP port, from 1024 on. A mount by the share's name does not use it.",
            HelpName = "PORT",
        };

    public static Verb Allow()
    {
        var verb = new Verb(
            "allow",
            "Admits a network to a share, or changes its rule or its port. A clone is served from then on.",
            "storage share allow team 10.0.1.0/24",
            "storage share allow team 10.0.1.7 --read-only",
            "storage share allow team 10.0.2.0/24 --all-squash --anonuid 1000 --anongid 1000"
        );
        var name = verb.Takes(ShareCommands.Name());
        var networks = verb.Takes(Networks());
        networks.Arity = ArgumentArity.ZeroOrOne;
        ShareRuleOptions.AddTo(verb);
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
                    Rules = { ShareRuleOptions.RulesOf(run, admitted) },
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
                    Networks = { ShareRuleOptions.Split([run.Get(networks)]) },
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
}
