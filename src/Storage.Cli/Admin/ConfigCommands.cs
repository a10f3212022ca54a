using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>config</c>: settings kept in the cluster map.</summary>
internal static class ConfigCommands
{
    public static Command Build() =>
        StorageCommand.Group("config", "Settings kept in the cluster map.", Get(), Set(), Reset(), List(), Explain());

    private static Argument<string> Section() => new("WHO") { Description = "global, mon, osd, or one OSD as osd.3." };

    private static Argument<string> Key() => new("KEY") { Description = "The setting's name." };

    private static Verb Get()
    {
        var verb = new Verb("get", "The value in effect for somebody.", "storage config get osd.3 osd_max_backfills");
        var section = verb.Takes(Section());
        var key = verb.Takes(Key());
        return verb.Does(
            async (run, cancellation) =>
            {
                ConfigGetReply reply = await run
                    .Admin.ConfigGetAsync(
                        new ConfigGetRequest { Section = run.Get(section), Key = run.Get(key) },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                if (reply.Entries.Count == 0)
                {
                    throw new OperatorException(
                        $"{run.Get(key)} is not set for {run.Get(section)}; its default is in effect (storage "
                            + "config explain)."
                    );
                }

                run.Print(reply, string.Join('\n', reply.Entries.Select(entry => entry.Value)));
            }
        );
    }

    private static Verb Set()
    {
        var verb = new Verb("set", "Changes a setting.", "storage config set global mon_osd_down_out_interval 600");
        var section = verb.Takes(Section());
        var key = verb.Takes(Key());
        var value = verb.Argument<string>(
            "VALUE",
            "The new value; a time or a size may have a unit, as in 10m or 2GiB."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run
                    .Admin.ConfigSetAsync(
                        new ConfigSetRequest
                        {
                            Section = run.Get(section),
                            Key = run.Get(key),
                            Value = run.Get(value),
                        },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                string understood = KnownSettings.Understood(run.Get(key), run.Get(value));
                run.Print(reply, ChangeText.Of(reply, $"{run.Get(section)}/{run.Get(key)} = {understood}"));
            }
        );
    }

    private static Verb Reset()
    {
        var verb = new Verb(
            "reset",
            "Goes back to a setting's default.",
            "storage config reset global mon_osd_down_out_interval"
        );
        var section = verb.Takes(Section());
        var key = verb.Takes(Key());
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run
                    .Admin.ConfigSetAsync(
                        new ConfigSetRequest { Section = run.Get(section), Key = run.Get(key) },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, $"{run.Get(section)}/{run.Get(key)} removed"));
            }
        );
    }

    private static Verb List() =>
        new Verb(
            "ls",
            "All settings that differ from their defaults; 'explain' has the rest.",
            "storage config ls"
        ).Does(
            async (run, cancellation) =>
            {
                ConfigGetReply reply = await run
                    .Admin.ConfigGetAsync(new ConfigGetRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table("WHO", "KEY", "VALUE");
                    foreach (ConfigEntry entry in reply.Entries)
                    {
                        table.Row(entry.Section, entry.Key, entry.Value);
                    }

                    console.Write(table);
                });
            }
        );

    private static Verb Explain()
    {
        var verb = new Verb(
            "explain",
            "Meaning, unit, default and range of settings, and when each takes effect.",
            "storage config explain",
            "storage config explain osd_max_backfills"
        );
        var key = verb.Argument<string>("KEY", "A setting's name; default all.", byDefault: _ => "");
        return verb.Does(
            (run, _) =>
            {
                string name = run.Get(key);
                IReadOnlyList<Setting> settings =
                    name.Length == 0
                        ? KnownSettings.All
                        :
                        [
                            KnownSettings.Find(name)
                                ?? throw new OperatorException(
                                    KnownSettings.Judge("global", name) ?? $"{name} is a note of an operator's."
                                ),
                        ];
                ExplainedSetting[] rows =
                [
                    .. settings.Select(setting => new ExplainedSetting
                    {
                        Key = setting.Name,
                        Who = setting.Reader,
                        Applies = setting.IsLive ? "live" : "after restart",
                        Default = setting.Default,
                        Unit = setting.Unit,
                        Range = setting.Range,
                        Meaning = setting.Meaning.ToString(),
                        Reason = setting.Reason,
                    }),
                ];
                Table table = Terminal.Table("KEY", "WHO", "~APPLIES", "DEFAULT", "~UNIT", "~RANGE", "~MEANING");
                foreach (ExplainedSetting row in rows)
                {
                    table.Row(row.Key, row.Who, row.Applies, row.Default, row.Unit, row.Range, row.Meaning);
                }

                run.Print(rows, console =>
                {
                    console.Write(table);
                    if (rows is [var only])
                    {
                        console.WriteLine($"Why this default: {only.Reason}");
                    }
                });
                return Task.CompletedTask;
            }
        );
    }
}
