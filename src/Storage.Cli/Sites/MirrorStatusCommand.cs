using System.CommandLine;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging.Abstractions;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Data;
using Storage.Mirror;
using Storage.S3.Replication;
using Storage.S3.Users;
using Storage.Services;

namespace Storage.Cli.Sites;

/// <summary><c>storage mirror status</c>.</summary>
internal sealed class MirrorStatusCommand(CancellationToken cancellation)
{
    // Longer than the wait for one monitor that does not answer.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(7);

    private readonly Table _table = Terminal.Table(
        "NAME",
        "KIND",
        "ROLE",
        "PEER",
        "STATE",
        ">AGE",
        ">PROMISE",
        ">TO SEND",
        ">CATCH UP"
    );
    private readonly JsonArray _mirrors = [];
    private readonly JsonArray _buckets = [];
    private SortedDictionary<string, string> _problems = [];

    public static Verb Build()
    {
        var name = new Argument<string>("NAME")
        {
            Description = "A mirror or a pool; default all, with replicated buckets.",
            DefaultValueFactory = _ => "",
        };
        return new Verb(
            "status",
            "How old each copy is: what the loss of its primary would cost now.",
            "storage mirror status"
        )
        {
            name,
        }.Does((run, cancellation) => new MirrorStatusCommand(cancellation).RunAsync(run, run.Get(name)));
    }

    private static string Seconds(double? seconds) =>
        seconds is { } known ? FormattableString.Invariant($"{Math.Ceiling(known)} s") : "-";

    private async Task RunAsync(Invocation run, string name)
    {
        if (name.Length > 0)
        {
            await MirrorSession.RunAsync(run, site => AddMirrorsAsync(site, name), cancellation);
        }
        else
        {
            await MirrorSession.LookAsync(
                run,
                site => site is null ? Task.CompletedTask : AddMirrorsAsync(site, name),
                cancellation
            );
            await DataSession.RunAsync(run, cancellation, async client =>
                (
                    await new OperatorBuckets(client, TimeProvider.System, NullLogger.Instance).ListBacklogsAsync(
                        cancellation
                    )
                ).ForEach(Add)
            );
        }

        string[] notes = [.. _problems.Select(one => $"{one.Key}: {one.Value}")];
        run.Print(
            new JsonObject
            {
                ["mirrors"] = _mirrors,
                ["buckets"] = _buckets,
                ["problems"] = new JsonArray([.. notes]),
            },
            _table
        );
        Array.ForEach(run.Json ? [] : notes, Console.Out.WriteLine);
    }

    private async Task AddMirrorsAsync(MirrorSite site, string name)
    {
        _problems = await site.Problems.ListAsync(cancellation);
        SortedDictionary<string, MirrorPeer> peers = await site.Peers.ListAsync(cancellation);
        SortedDictionary<string, MirrorRecord> before = await site.Mirrors.ListAsync(cancellation);
        Dictionary<Guid, SiteState?> heard = (
            await Task.WhenAll(peers.Values.Select(async peer => (peer.Site.Fsid, await TryAskAsync(site, peer))))
        ).ToDictionary();
        ICollection<MirrorRecord> after = (await site.Mirrors.ListAsync(cancellation)).Values;
        foreach (MirrorRecord own in name.Length == 0 ? after : MirrorCommands.Choose(site, after, name).Mirrors)
        {
            // The peer has answered between the two looks, and fits one of them.
            var status = new MirrorStatus(own, heard.GetValueOrDefault(own.Plan.Peer), site.Time.GetUtcNow());
            Add(
                status.IsSplit
                    ? new MirrorStatus(before.GetValueOrDefault(own.Name, own), status.Site, status.Now)
                    : status,
                peers.GetValueOrDefault(own.Plan.Peer.ToString())?.Site.Name ?? "(removed)"
            );
        }
    }

    private async Task<SiteState?> TryAskAsync(MirrorSite site, MirrorPeer peer)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_patience);
        try
        {
            return await site.AskAsync(peer, patience.Token);
        }
        catch (Exception e)
            when (!cancellation.IsCancellationRequested
                && (e is OperationCanceledException || Failures.Describe(e) is not null)
            )
        {
            _problems[$"peer {peer.Site.Name}"] = Failures.Describe(e) ?? "no answer in time";
            return null;
        }
    }

    private void Add(MirrorStatus status, string peer)
    {
        MirrorRecord own = status.Own;
        string kind = own.IsGroup ? "group" : "volume",
            role = own.Role.ToString().ToLowerInvariant();
        _table.Row(
            own.Name,
            kind,
            role,
            peer,
            status.State,
            Seconds(status.Age?.TotalSeconds),
            Seconds(own.Plan.Promise.TotalSeconds),
            status.BytesLeft is { } left ? Amount.Bytes(left) : "-",
            Seconds(status.SecondsLeft)
        );
        _mirrors.Add(
            (JsonNode)
                new JsonObject
                {
                    ["name"] = own.Name,
                    ["kind"] = kind,
                    ["volumes"] = new JsonArray([.. own.Members]),
                    ["role"] = role,
                    ["peer"] = peer,
                    ["state"] = status.State,
                    ["snapshot"] = status.Common?.Name,
                    ["age_seconds"] = status.Age?.TotalSeconds,
                    ["every_seconds"] = own.Plan.Every.TotalSeconds,
                    ["promise_seconds"] = own.Plan.Promise.TotalSeconds,
                    ["bytes_left"] = status.BytesLeft,
                    ["catch_up_seconds"] = status.SecondsLeft,
                    ["last_changed_bytes"] = status.Cost?.Bytes,
                    ["last_sent_bytes"] = status.Cost?.SentBytes,
                    ["last_seconds"] = status.Cost?.Seconds,
                }
        );
        if (status.Advice is { } advice)
        {
            _problems.TryAdd(own.Name, advice);
        }
    }

    private void Add(BucketBacklog bucket)
    {
        double? age = bucket.Versions == 0 ? 0 : (DateTimeOffset.UtcNow - bucket.Oldest)?.TotalSeconds;
        _table.Row(
            bucket.Bucket,
            "bucket",
            "primary",
            string.Join(' ', bucket.Destinations),
            bucket.Versions == 0 ? "ok" : "behind",
            Seconds(age),
            "-",
            $"{bucket.Versions} versions",
            "-"
        );
        _buckets.Add(
            (JsonNode)
                new JsonObject
                {
                    ["name"] = bucket.Bucket,
                    ["destinations"] = new JsonArray([.. bucket.Destinations]),
                    ["versions_left"] = bucket.Versions,
                    ["age_seconds"] = age,
                }
        );
    }
}
