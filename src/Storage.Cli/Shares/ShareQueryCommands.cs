using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Shares;

/// <summary><c>share ls</c> and <c>share info</c>.</summary>
internal static class ShareQueryCommands
{
    public static Verb List()
    {
        var verb = new Verb("ls", "The shares of all pools.", "storage share ls", "storage share ls fast --json");
        var pool = verb.Argument<string>("POOL", "Only this pool, or POOL/NAMESPACE.", byDefault: _ => "");
        return verb.Does(
            async (run, cancellation) =>
            {
                string[] place = run.Get(pool).Split('/', 2);
                List<ShareList> pages = await run.CallAsync(
                    (services, caller) =>
                        Pages.AllAsync(
                            token =>
                                services.ShareListing.ListAsync(
                                    new ListSharesRequest
                                    {
                                        Pool = place[0],
                                        Namespace = place.ElementAtOrDefault(1) ?? "",
                                        PageSize = Pages.Largest,
                                        PageToken = token,
                                    },
                                    caller,
                                    cancellation
                                ),
                            page => page.NextPageToken
                        ),
                    cancellation
                );
                Share[] shares = [.. pages.SelectMany(page => page.Shares)];
                run.Print(shares, console => Show(shares).Print(console));
                VolumeQueryCommands.FailForDamaged(pages.SelectMany(page => page.Damaged).Distinct());
            }
        );
    }

    public static Verb Info()
    {
        var verb = new Verb(
            "info",
            "How a share is mounted, whom it admits, and who serves it.",
            "storage share info team"
        );
        var name = verb.Takes(ShareCommands.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new GetShareRequest { Volume = run.Get(name), Measure = true };
                Share share = await run.CallAsync(
                    (services, caller) => services.Shares.GetAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(share, string.Join('\n', Describe(share)));
            }
        );
    }

    private static LongTable Show(Share[] shares)
    {
        var table = new LongTable("NAME", ">SIZE", ">USED", ">FREE", ">PORT", "STATE", "GATEWAY", "ADMITS");
        foreach (Share share in shares)
        {
            table.Row(
                share.FullName,
                Amount.Bytes(share.Size),
                ShareFill.UsedOf(share),
                ShareFill.FreeOf(share),
                share.Port == 0 ? "" : $"{share.Port}",
                share.State.Replace('_', ' '),
                share.Gateway,
                ShareMessages.AdmittedTo(share)
            );
        }

        return table;
    }

    private static IEnumerable<string> Describe(Share share)
    {
        (string Label, string Value)[] rows =
        [
            ("size", $"{Amount.Bytes(share.Size)} ({share.Size} bytes){(share.Encrypted ? ", encrypted" : "")}"),
            ("used", ShareFill.UsedOf(share)),
            ("free", ShareFill.FreeOf(share)),
            ("files", share.HasFiles ? Amount.Count(share.Files) : ""),
            ("stored", $"{Amount.Bytes(share.Stored)}, with its snapshots"),
            ("uuid", share.Uuid),
            ("created", share.Created),
            (
                "port",
                share.Port == 0 ? "" : $"{share.Port} at {string.Join(", ", share.Hosts.DefaultIfEmpty("no gateway"))}"
            ),
            (
                "path",
                share.CommonPort == 0 ? "" : $"{share.Path} at port {share.CommonPort}, which all shares have in common"
            ),
            ("admits", ShareMessages.AdmittedTo(share)),
            ("gateway", share.Gateway.Length > 0 ? share.Gateway : "none holds its lock"),
            ("open for", VolumeOutput.Describe(share.Openers)),
            ("mount", share.Mount),
            ("url", share.Url),
            ("note", share.Notice),
            .. share.PortProblems.Select(problem => ("note", problem)),
        ];
        return rows.Where(row => row.Value.Length > 0)
            .Select(row => $"  {row.Label + ":", -10}{row.Value}")
            .Prepend($"share {share.FullName}:");
    }
}
