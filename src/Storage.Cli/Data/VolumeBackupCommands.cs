using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using Spectre.Console;
using Storage.Backup;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Services;

namespace Storage.Cli.Data;

/// <summary><c>volume backup</c> and <c>volume restore</c>: volumes in buckets of any S3 store.</summary>
internal static class VolumeBackupCommands
{
    private const string BucketVariable = "STORAGE_BACKUP_BUCKET";

    private static readonly Option<string?> s_bucket = new("--bucket", "-b")
    {
        Description = $"The bucket, or a part of it: BUCKET/PREFIX. Default: ${BucketVariable}.",
        HelpName = "BUCKET",
    };

    private static readonly Option<string?> s_endpoint = new("--endpoint")
    {
        Description = "The S3 store. Default: $AWS_ENDPOINT_URL, else AWS.",
        HelpName = "URL",
    };

    private static readonly Option<string?> s_credentials = new("--credentials")
    {
        Description =
            "File with the store's keys, as of the AWS CLI. Default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, "
            + "else ~/.aws/credentials.",
        HelpName = "FILE",
    };

    private static readonly Option<string?> s_keyFile = new("--key-file")
    {
        Description =
            "File whose content is the backups' passphrase, every byte of it; '-' reads standard input. The first "
            + "backup in a bucket decides whether they are encrypted.",
        HelpName = "FILE",
    };

    private static readonly Option<int> s_last = Keep("last", "backups");
    private static readonly Option<int> s_hourly = Keep("hourly", "hours");
    private static readonly Option<int> s_daily = Keep("daily", "days");
    private static readonly Option<int> s_weekly = Keep("weekly", "weeks");
    private static readonly Option<int> s_monthly = Keep("monthly", "months");

    public static Command Build() =>
        StorageCommand.Group(
            "backup",
            "Backups of volumes in a bucket of any S3 store: only what has changed, each content once.",
            Create(),
            List(),
            Verify(),
            Remove(),
            Prune()
        );

    public static Verb Restore()
    {
        Argument<string> backup = Backup();
        Argument<string> name = new("NEW")
        {
            Description = "The volume to make; NAME, or POOL/NAME for another pool than 'volumes'.",
        };
        return WithBucket(
                new Verb(
                    "restore",
                    "Makes a volume of a backup. Nobody can open it before it is whole.",
                    "storage volume restore vm1 vm1-new",
                    "storage volume restore vm1@2026-12-24 vm1-old"
                )
                {
                    backup,
                    name,
                }
            )
            .Does((run, cancellation) => WithRepositoryAsync(run, false, cancellation, async repository =>
                    {
                        VolumeName wanted = VolumeName.Parse(run.Get(name));
                        BackupName from = await FindAsync(repository, run.Get(backup), false, cancellation)
                            .ConfigureAwait(false);
                        VolumeBackup content = await repository.ReadAsync(from, cancellation).ConfigureAwait(false);
                        using var progress = new Progress($"restoring {wanted}");
                        VolumeInfo info = await VolumeCommands
                            .RunOnLoopAsync(run, cancellation, volumes =>
                                volumes
                                    .Import.MakeOfPiecesAsync(
                                        wanted,
                                        content.Size,
                                        content.DataOffset,
                                        take =>
                                            new BackupReader(repository, content).ReadAsync(
                                                take,
                                                progress.Report,
                                                cancellation
                                            ),
                                        cancellation
                                    )
                                    .AsTask()
                            )
                            .ConfigureAwait(false);
                        VolumeCommands.Print(run, info, $"volume {wanted} is what {from} was");
                    }));
    }

    /// <summary><c>volume group backup</c>.</summary>
    public static Verb OfGroup(Argument<string> name)
    {
        var verb = new Verb(
            "backup",
            "Backs a group's volumes up as they are at one instant. Restore each of them to the time that it prints.",
            "storage volume group backup db --bucket backups --keep-daily 7"
        )
        {
            name,
        };
        return WithRetention(WithBucket(verb))
            .Does(
                (run, cancellation) =>
                    WithRepositoryAsync(run, true, cancellation, repository => RunAsync(run, repository, cancellation))
            );

        async Task<int> RunAsync(Invocation run, Repository repository, CancellationToken cancellation)
        {
            VolumeName group = VolumeName.Parse(run.Get(name));
            if (group.Snapshot is not null)
            {
                throw new OperatorException("name the group alone: its backup takes a snapshot of its own.");
            }

            ClientSession session = await DataSession.OpenAsync(run, cancellation).ConfigureAwait(false);
            await using (session.ConfigureAwait(false))
            {
                var job = new VolumeBackupJob(session, VolumeCommands.CreateStore(run, session.Inner), repository);
                bool isWhole = await job.RunForGroupAsync(
                        group,
                        snapshots => BackUpAsync(run, repository, job, snapshots, true, cancellation),
                        cancellation
                    )
                    .ConfigureAwait(false);
                return isWhole ? 0 : Verb.Failure;
            }
        }
    }

    private static Verb Create()
    {
        var names = new Argument<string[]>("VOLUME")
        {
            Description =
                "Volumes: NAME, or POOL/NAME for another pool than 'volumes'. VOLUME@SNAPSHOT backs that one up.",
            DefaultValueFactory = _ => [],
        };
        var all = new Option<string?>("--all")
        {
            Description = "All volumes of a pool, or of a POOL/NAMESPACE.",
            HelpName = "POOL",
        };
        return WithRetention(
                WithBucket(
                    new Verb(
                        "create",
                        "Backs volumes up, while guests go on. If it is interrupted, repeat it: it sends only what is "
                            + "missing.",
                        "storage volume backup create vm1 --bucket backups",
                        "storage volume backup create --all volumes --keep-daily 7 --keep-weekly 5"
                    )
                    {
                        names,
                        all,
                    }
                )
            )
            .Does(
                (run, cancellation) =>
                    WithRepositoryAsync(run, true, cancellation, repository =>
                        CreateAsync(run, repository, run.Get(names), run.Get(all), cancellation)
                    )
            );
    }

    private static async Task<int> CreateAsync(
        Invocation run,
        Repository repository,
        string[] names,
        string? pool,
        CancellationToken cancellation
    )
    {
        ClientSession session = await DataSession.OpenAsync(run, cancellation).ConfigureAwait(false);
        await using (session.ConfigureAwait(false))
        {
            VolumeStore volumes = VolumeCommands.CreateStore(run, session.Inner);
            List<VolumeName> wanted = [.. names.Select(VolumeName.Parse)];
            if (pool is not null)
            {
                wanted.AddRange(
                    await session
                        .Thread.InvokeAsync(() => ListWholeAsync(volumes, pool, cancellation))
                        .ConfigureAwait(false)
                );
            }

            if (wanted.Count == 0 && pool is null)
            {
                throw new OperatorException("name volumes, or a pool with --all.");
            }

            var job = new VolumeBackupJob(session, volumes, repository);
            return await BackUpAsync(run, repository, job, wanted, false, cancellation).ConfigureAwait(false)
                ? 0
                : Verb.Failure;
        }
    }

    // False if one has failed. Of volumes that belong together nothing is pruned then: the last whole set stays.
    private static async Task<bool> BackUpAsync(
        Invocation run,
        Repository repository,
        VolumeBackupJob job,
        List<VolumeName> wanted,
        bool belongTogether,
        CancellationToken cancellation
    )
    {
        var made = new List<(BackupName, VolumeBackup)>();
        int failed = 0;
        foreach (VolumeName name in wanted)
        {
            using var progress = new Progress($"backing up {name}");
            try
            {
                (BackupName backup, VolumeBackup content) = await job.RunAsync(
                        name,
                        progress.Report,
                        Notice,
                        cancellation
                    )
                    .ConfigureAwait(false);
                made.Add((backup, content));
                progress.Dispose();
                if (!run.Json)
                {
                    run.Out.WriteLine(
                        $"{backup}: {Amount.Bytes(content.ReadBytes)} read, "
                            + $"{Amount.Bytes(content.AddedBytes)} added"
                    );
                }
            }
            catch (Exception e) when (wanted.Count > 1 && Failures.Describe(e) is { } text)
            {
                // The others are to have their backups all the same.
                progress.Dispose();
                await Console.Error.WriteLineAsync($"storage: {name}: {text}").ConfigureAwait(false);
                failed++;
            }
        }

        if (run.Json)
        {
            Print(made);
        }

        Retention rules = Rules(run);
        if (!rules.KeepsAll && (failed == 0 || !belongTogether))
        {
            await ExpireAsync(repository, rules, made.Select(backup => backup.Item1.Volume), cancellation)
                .ConfigureAwait(false);
            if (await new ExpiredBackups(repository).IsCollectionDueAsync(cancellation).ConfigureAwait(false))
            {
                await CollectAsync(repository, cancellation).ConfigureAwait(false);
            }
        }

        return failed == 0;
    }

    // Neither what is being removed or imported, nor old names of moved volumes.
    private static async Task<List<VolumeName>> ListWholeAsync(
        VolumeStore volumes,
        string place,
        CancellationToken cancellation
    )
    {
        var whole = new List<VolumeName>();
        foreach (VolumeName name in await VolumeCommands.ListAsync(volumes, place, cancellation).ConfigureAwait(true))
        {
            try
            {
                VolumeInfo info = await volumes.GetAsync(name, cancellation).ConfigureAwait(true);
                if (info is { IsRemoving: false, IsImporting: false, MovedTo: null, Mirror.IsCopy: false })
                {
                    whole.Add(name);
                }
            }
            catch (VolumeException e) when (e.Problem is VolumeProblem.NotFound or VolumeProblem.Removing)
            {
                // Removed since it was listed.
            }
            catch (Wire.MalformedDataException)
            {
                whole.Add(name); // its own backup reports that, and the others are made
            }
        }

        return whole;
    }

    private static Verb List()
    {
        var volume = new Argument<string?>("VOLUME")
        {
            Description = "Only this volume's.",
            DefaultValueFactory = _ => null,
        };
        return WithBucket(
                new Verb("ls", "The backups in a bucket.", "storage volume backup ls", "storage volume backup ls vm1")
                {
                    volume,
                }
            )
            .Does((run, cancellation) => WithRepositoryAsync(run, false, cancellation, async repository =>
                    {
                        IReadOnlyList<BackupName> names = await repository
                            .ListAsync(run.Get(volume), cancellation)
                            .ConfigureAwait(false);
                        List<(BackupName, VolumeBackup)> backups = await ReadAllAsync(repository, names, cancellation)
                            .ConfigureAwait(false);
                        int code = backups.Count == names.Count ? 0 : Verb.Failure;
                        if (run.Json)
                        {
                            Print(backups);
                            return code;
                        }

                        Table table = Terminal.Table("BACKUP", ">SIZE", ">READ", ">ADDED");
                        foreach ((BackupName name, VolumeBackup backup) in backups)
                        {
                            table.Row(
                                name,
                                Amount.Bytes(backup.Size - backup.DataOffset),
                                Amount.Bytes(backup.ReadBytes),
                                Amount.Bytes(backup.AddedBytes)
                            );
                        }

                        run.Out.Write(table);
                        return code;
                    }));
    }

    // A damaged backup must not hide the others.
    private static async Task<List<(BackupName, VolumeBackup)>> ReadAllAsync(
        Repository repository,
        IReadOnlyList<BackupName> names,
        CancellationToken cancellation
    )
    {
        var backups = new VolumeBackup?[names.Count];
        var options = new ParallelOptions
        {
            MaxDegreeOfParallelism = Repository.Parallelism,
            CancellationToken = cancellation,
        };
        await Parallel.ForAsync(0, names.Count, options, ReadAsync).ConfigureAwait(false);
        return
        [
            .. names.Zip(backups).Where(pair => pair.Second is not null).Select(pair => (pair.First, pair.Second!)),
        ];

        async ValueTask ReadAsync(int i, CancellationToken stop)
        {
            try
            {
                backups[i] = await repository.ReadAsync(names[i], stop).ConfigureAwait(false);
            }
            catch (Wire.MalformedDataException e)
            {
                Notice($"{names[i]} is damaged: {e.Message}");
            }
        }
    }

    private static Verb Verify()
    {
        var names = new Argument<string[]>("BACKUP")
        {
            Description = "VOLUME for its newest backup, or VOLUME@TIME; all backups without.",
            DefaultValueFactory = _ => [],
        };
        return WithBucket(
                new Verb(
                    "verify",
                    "Reads backups back and compares their content with what it was.",
                    "storage volume backup verify",
                    "storage volume backup verify vm1"
                )
                {
                    names,
                }
            )
            .Does(
                (run, cancellation) =>
                    WithRepositoryAsync(run, false, cancellation, repository =>
                        VerifyAsync(run, repository, run.Get(names), cancellation)
                    )
            );
    }

    private static async Task<int> VerifyAsync(
        Invocation run,
        Repository repository,
        string[] wanted,
        CancellationToken cancellation
    )
    {
        var backups = new List<BackupName>();
        foreach (string text in wanted)
        {
            backups.Add(await FindAsync(repository, text, false, cancellation).ConfigureAwait(false));
        }

        if (wanted.Length == 0)
        {
            backups.AddRange(await repository.ListAsync(null, cancellation).ConfigureAwait(false));
        }

        var verifier = new BackupVerifier(repository);
        var problems = new List<(BackupName Backup, string? Problem)>();
        foreach (BackupName backup in backups)
        {
            using var progress = new Progress($"verifying {backup}");
            problems.Add(
                (backup, await verifier.CheckAsync(backup, progress.Report, cancellation).ConfigureAwait(false))
            );
        }

        int damaged = problems.Count(found => found.Problem is not null);
        if (run.Json)
        {
            Console.Out.WriteLine(
                MessageJson.Write(writer =>
                {
                    writer.WriteStartArray();
                    foreach ((BackupName backup, string? problem) in problems)
                    {
                        writer.WriteStartObject();
                        WriteName(writer, backup);
                        writer.WriteBoolean("whole", problem is null);
                        writer.WriteString("problem", problem);
                        writer.WriteEndObject();
                    }

                    writer.WriteEndArray();
                })
            );
        }
        else
        {
            foreach ((BackupName backup, string? problem) in problems.Where(found => found.Problem is not null))
            {
                run.Out.WriteLine($"{backup} is damaged: {problem}");
            }

            run.Out.WriteLine(
                $"{backups.Count - damaged} of {backups.Count} backups are whole; "
                    + $"{Amount.Bytes(verifier.Bytes)} compared"
            );
        }

        if (damaged > 0)
        {
            Notice(
                verifier.NotNoted is { } reason
                    ? $"the next backups cannot heal this, because it cannot be noted in the bucket ({reason}): "
                        + "verify again with keys that may write"
                    : "back the volumes up again: that writes the damaged parts anew, as far as the volumes still "
                        + "have them"
            );
        }

        return damaged == 0 ? 0 : Verb.Failure;
    }

    private static Verb Remove()
    {
        var names = new Argument<string[]>("VOLUME@TIME")
        {
            Description = "Backups, as 'volume backup ls' shows them.",
            Arity = ArgumentArity.OneOrMore,
        };
        return WithBucket(
                new Verb(
                    "rm",
                    "Removes backups, and frees what only they need.",
                    "storage volume backup rm vm1@2026-12-24T20:50:00Z"
                )
                {
                    names,
                }
            )
            .Does((run, cancellation) => WithRepositoryAsync(run, false, cancellation, async repository =>
                    {
                        var backups = new List<BackupName>();
                        foreach (string text in run.Get(names))
                        {
                            backups.Add(await FindAsync(repository, text, true, cancellation).ConfigureAwait(false));
                        }

                        foreach (BackupName backup in backups)
                        {
                            await repository.RemoveAsync(backup, cancellation).ConfigureAwait(false);
                        }

                        await CollectAsync(repository, cancellation).ConfigureAwait(false);
                    }));
    }

    private static Verb Prune() =>
        WithRetention(
                WithBucket(
                    new Verb(
                        "prune",
                        "Removes backups that no rule keeps, and frees what only they need. Of each volume the newest "
                            + "backup always stays.",
                        "storage volume backup prune --keep-daily 7 --keep-weekly 5 --keep-monthly 12"
                    )
                )
            )
            .Does((run, cancellation) => WithRepositoryAsync(run, false, cancellation, async repository =>
                    {
                        IReadOnlyList<BackupName> all = await repository
                            .ListAsync(null, cancellation)
                            .ConfigureAwait(false);
                        await ExpireAsync(repository, Rules(run), all.Select(backup => backup.Volume), cancellation)
                            .ConfigureAwait(false);
                        await CollectAsync(repository, cancellation).ConfigureAwait(false);
                    }));

    private static async Task ExpireAsync(
        Repository repository,
        Retention rules,
        IEnumerable<string> volumes,
        CancellationToken cancellation
    )
    {
        foreach (string volume in volumes.Distinct().ToArray())
        {
            foreach (
                BackupName expired in await new ExpiredBackups(repository)
                    .ExpireAsync(volume, rules, cancellation)
                    .ConfigureAwait(false)
            )
            {
                Notice($"removed {expired}");
            }
        }
    }

    private static async Task CollectAsync(Repository repository, CancellationToken cancellation)
    {
        GarbageReport report = await new ExpiredBackups(repository)
            .CollectAsync(Notice, cancellation)
            .ConfigureAwait(false);
        if (report.Waiting > 0)
        {
            Notice($"{report.Waiting} chunks are freed the next time, because backups are running");
        }
    }

    private static void Notice(string text) => Console.Error.WriteLine($"storage: {text}");

    private static Argument<string> Backup() =>
        new("VOLUME[@TIME]")
        {
            Description =
                "The volume's newest backup, or the newest one not after a time (UTC unless it says otherwise).",
        };

    private static Option<int> Keep(string rule, string units) =>
        new($"--keep-{rule}")
        {
            Description =
                rule == "last"
                    ? "Keep so many of each volume's newest backups."
                    : $"Keep the newest backup of each of so many {units} that have one.",
            HelpName = "N",
            Validators =
            {
                result =>
                {
                    if (result.Tokens is [{ Value: ['-', ..] }])
                    {
                        result.AddError($"--keep-{rule} takes a number from 0 on.");
                    }
                },
            },
        };

    private static Retention Rules(Invocation run) =>
        new(run.Get(s_last), run.Get(s_hourly), run.Get(s_daily), run.Get(s_weekly), run.Get(s_monthly));

    private static Verb WithBucket(Verb verb)
    {
        verb.Add(s_bucket);
        verb.Add(s_endpoint);
        verb.Add(s_credentials);
        verb.Add(s_keyFile);
        return verb;
    }

    private static Verb WithRetention(Verb verb)
    {
        foreach (Option<int> rule in (Option<int>[])[s_last, s_hourly, s_daily, s_weekly, s_monthly])
        {
            verb.Add(rule);
        }

        return verb;
    }

#pragma warning disable CA1068 // a function reads best as the last argument
    private static Task<int> WithRepositoryAsync(
        Invocation run,
        bool create,
        CancellationToken cancellation,
        Func<Repository, Task> function
    ) => WithRepositoryAsync(run, create, cancellation, async repository =>
        {
            await function(repository).ConfigureAwait(false);
            return 0;
        });

    private static async Task<int> WithRepositoryAsync(
        Invocation run,
        bool create,
        CancellationToken cancellation,
        Func<Repository, Task<int>> function
    )
#pragma warning restore CA1068
    {
        string place = run.Get(s_bucket)
            ?? Environment.GetEnvironmentVariable(BucketVariable)
            ?? throw new OperatorException($"name a bucket with --bucket, or in ${BucketVariable}.");
        byte[]? passphrase = run.Get(s_keyFile) is { } file ? VolumeKeyCommands.ReadPassphrase(file, "") : null;
        using var bucket = S3Bucket.Open(place, run.Get(s_endpoint), run.Get(s_credentials), Notice);
        using Repository repository = await Repository
            .OpenAsync(bucket, passphrase, create, TimeProvider.System, new SessionOptions(), cancellation)
            .ConfigureAwait(false);
        return await function(repository).ConfigureAwait(false);
    }

    // A volume's newest backup, or the newest one not after a time; a day means its end.
    private static async Task<BackupName> FindAsync(
        Repository repository,
        string text,
        bool isExact,
        CancellationToken cancellation
    )
    {
        int at = text.IndexOf('@', StringComparison.Ordinal);
        string volume = VolumeName.Parse(at < 0 ? text : text[..at]).ToString();
        IReadOnlyList<BackupName> backups = await repository.ListAsync(volume, cancellation).ConfigureAwait(false);
        if (at < 0)
        {
            return backups.Count > 0 && !isExact
                ? backups[^1]
                : throw new OperatorException(
                    isExact ? $"'{text}' names no backup: write VOLUME@TIME." : $"there is no backup of {volume}."
                );
        }

        string wanted = text[(at + 1)..];
        const DateTimeStyles Universal = DateTimeStyles.AssumeUniversal;
        bool isDay = DateTimeOffset.TryParseExact(
            wanted,
            "yyyy-MM-dd",
            CultureInfo.InvariantCulture,
            Universal,
            out DateTimeOffset time
        );
        if (!isDay && !DateTimeOffset.TryParse(wanted, CultureInfo.InvariantCulture, Universal, out time))
        {
            throw new OperatorException($"'{wanted}' is no time; write for example 2026-12-24T20:50:00Z.");
        }

        time = isDay ? time.AddDays(1).AddTicks(-1) : time;
        return backups.LastOrDefault(backup => isExact ? backup.Time == time : backup.Time <= time)
            ?? throw new OperatorException(
                backups.Count == 0
                    ? $"there is no backup of {volume}."
                    : $"there is no backup {text}; the oldest is {backups[0]}, the newest {backups[^1]}."
            );
    }

    private static void Print(IEnumerable<(BackupName, VolumeBackup)> backups) =>
        Console.Out.WriteLine(
            MessageJson.Write(writer =>
            {
                writer.WriteStartArray();
                foreach ((BackupName name, VolumeBackup backup) in backups)
                {
                    writer.WriteStartObject();
                    WriteName(writer, name);
                    writer.WriteNumber("size", backup.Size - backup.DataOffset);
                    writer.WriteBoolean("encrypted_volume", backup.DataOffset > 0);
                    writer.WriteString("snapshot", backup.Snapshot);
                    writer.WriteNumber("read_bytes", backup.ReadBytes);
                    writer.WriteNumber("added_bytes", backup.AddedBytes);
                    writer.WriteEndObject();
                }

                writer.WriteEndArray();
            })
        );

    private static void WriteName(Utf8JsonWriter writer, BackupName name)
    {
        writer.WriteString("volume", name.Volume);
        writer.WriteString("time", name.Time.ToString("yyyy-MM-ddTHH:mm:ssZ", CultureInfo.InvariantCulture));
    }
}
