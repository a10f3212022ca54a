using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>The records of buckets, users and keys outlive the loss of any one PG.</summary>
public sealed class SecondPlaceTests
{
    private const string Name = "remotes";
    private const string Tags = "<Tagging><TagSet><Tag><Key>kept</Key><Value>yes</Value></Tag></TagSet></Tagging>";

    [Fact]
    public void TheTwoPlacesLieInDifferentPgsAtEveryNumberOfPgs()
    {
        foreach (string name in Enumerable.Range(0, 200).Select(number => $"bucket.b{number}"))
        {
            string second = RecordPlace.SecondNameOf(name);
            Assert.Equal(name, RecordPlace.RecordOf(second));
            for (int count = 2; count <= 130; count++)
            {
                var pool = new PoolInfo
                {
                    Id = 1,
                    Name = "pool",
                    PgCount = count,
                };
                Assert.NotEqual(
                    ClusterMap.GroupOf(pool, Placement.HashName(name)),
                    ClusterMap.GroupOf(pool, Placement.HashName(second))
                );
            }
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task APgThatIsLostOrGoesBackCostsNoRecordAndRevivesNone(bool goesBack)
    {
        for (uint pg = 0; pg < 8; pg++)
        {
            AccountWorld accounts = await AccountWorld.CreateAsync();
            S3World world = accounts.World;
            RawClient bob = accounts.Bob;
            await bob.DoAsync("PUT /gone");
            await bob.DoAsync("PUT /again");
            await AccountWorld.NewUserAsync(accounts.Alice, "helper");
            RawClient dismissed = await AccountWorld.NewUserAsync(bob, "dismissed");
            Dictionary<string, MemoryObject> older = world.Save();

            await bob.DoAsync("DELETE /gone");
            await bob.DoAsync("DELETE /again");
            await bob.DoAsync("PUT /again");
            await bob.DoAsync("PUT /again?tagging=", Tags);
            await bob.DoAsync("PUT /again/own", "secret", "x-amz-server-side-encryption: AES256");
            await bob.DoAsync("PUT /again/kms", "secret", "x-amz-server-side-encryption: aws:kms");
            RawClient hired = await AccountWorld.NewUserAsync(bob, "hired");
            await bob.CallAsync("iam", "DeleteAccessKey", "UserName=dismissed", "AccessKeyId=" + dismissed.AccessKey);
            Assert.True(await world.Users().RemoveAsync("alice", default));
            string[] before = [.. world.Save().Keys.Where(IsPlace)];

            await world.LoseAsync(name => IsPlace(name) && world.PgOf(name) == pg, goesBack ? older : null);
            var buckets = new OperatorBuckets(world.Cluster, TimeProvider.System, NullLogger.Instance);
            Assert.Equal(["again", "box"], (await buckets.ListAsync(default)).Select(bucket => bucket.Name));
            Assert.Equal(["bob", "tester"], (await world.Users().ListAsync(default)).Select(user => user.Id));
            hired = accounts.Later(hired);
            Assert.Contains("kept", (await hired.DoAsync("GET /again?tagging=")).Text, StringComparison.Ordinal);
            Assert.Equal("secret", (await hired.DoAsync("GET /again/own")).Text);
            Assert.Equal("secret", (await hired.DoAsync("GET /again/kms")).Text);
            Assert.Equal(404, await hired.StatusAsync("HEAD /gone"));
            Assert.Equal(2, (await hired.DoAsync("GET /")).Text.Split("<Bucket>").Length - 1);
            Assert.Equal(403, await accounts.Later(dismissed).StatusAsync("GET /"));
            Assert.Equal(403, await accounts.Later(accounts.Alice).StatusAsync("GET /"));

            Assert.Empty((await world.Audit().RunAsync(default)).Losses);
            Assert.Equal(before, world.Save().Keys.Where(IsPlace));
            AssertBothPlacesAgree(world);
        }
    }

    [Theory]
    [InlineData("DiesBefore")]
    [InlineData("DiesAfter")]
    [InlineData("GivenUp")]
    [InlineData("Repeated")]
    public async Task WhatWasSeenAfterAKillAtAnyStepOutlivesEitherPlace(string fate)
    {
        bool wasCut = true;
        for (int write = 0; wasCut; write++)
        {
            S3World world = await S3World.CreateAsync();
            Pool index = IndexSteps.IndexOf(world.Cluster);
            var mortal = new MortalClient(world.Cluster, write, Enum.Parse<Fate>(fate));
            string?[] values = [null, "first", "second", null, "third"];
            int done = 0;
            Exception? failure = await Record.ExceptionAsync(async () =>
            {
                for (; done + 1 < values.Length; done++)
                {
                    await SetAsync(IndexSteps.IndexOf(mortal), values[done + 1]);
                }
            });
            Assert.True(failure is null or ObjectDisposedException or S3Exception, $"{failure}");
            wasCut = mortal.IsReached;

            string? seen = await GetAsync(index);
            Assert.Contains(seen, values[done..Math.Min(done + 2, values.Length)]);
            foreach (string place in (string[])[Name, RecordPlace.SecondNameOf(Name), Name])
            {
                await world.LoseAsync(name => name == place);
                Assert.Equal(seen, await GetAsync(index));
                await world.Audit().RunAsync(default);
            }

            AssertBothPlacesAgree(world);
        }
    }

    [Fact]
    public async Task ALargeRecordIsRestoredWholeAfterAKillAtAnyStep()
    {
        S3World world = await S3World.CreateAsync();
        Pool index = IndexSteps.IndexOf(world.Cluster);
        var fill = new ObjectOperation();
        for (int i = 0; i < 2100; i++)
        {
            fill.Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes($"k{i}"), value: BitConverter.GetBytes(~i));
        }

        Assert.True((await index.ExecuteAsync(Name, fill, default)).IsOk);
        foreach (string place in (string[])[Name, RecordPlace.SecondNameOf(Name)])
        {
            bool wasCut = true;
            for (int write = 0; wasCut; write++)
            {
                await world.LoseAsync(name => name == place);
                var mortal = new MortalClient(world.Cluster, write, Fate.DiesAfter);
                Exception? failure = await Record.ExceptionAsync(() =>
                    new KeptRecord(IndexSteps.IndexOf(mortal), Name).CheckAsync(default).AsTask()
                );
                Assert.Equal(wasCut = mortal.IsReached, failure is ObjectDisposedException);
                Assert.Equal(2100, await index.EnumerateOmapAsync(Name, "", 1000, default).CountAsync());
                AssertBothPlacesAgree(world);
            }
        }
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task RacingAndLateWritesLeaveBothPlacesEqual()
    {
        for (int seed = 0; seed < 150; seed++)
        {
            S3World world = await S3World.CreateAsync();
            Pool index = IndexSteps.IndexOf(world.Cluster);
            await SetAsync(index, "before");
            await world.LoseAsync(name => seed % 2 == 1 && name == Name);
            var run = new Interleaving(seed, world.Cluster) { LatePercent = 15 };
            var draws = new Random(seed);
            run.Run(() => Task.WhenAll(Enumerable.Range(0, 3).Select(WorkAsync)));

            string? seen = await GetAsync(index);
            await world.LoseAsync(name => name == Name);
            Assert.Equal((seed, seen), (seed, await GetAsync(index)));

            async Task WorkAsync(int process)
            {
                Pool own = run.Index;
                for (int i = 0; i < 4; i++)
                {
                    Exception? failure = await Record.ExceptionAsync(() =>
                        SetAsync(own, draws.Next(2) == 0 ? null : $"{process}.{i}")
                    );
                    Assert.True(failure is null or S3Exception { Error.Status: 503 }, $"{failure}");
                }
            }
        }
    }

    [Fact]
    public async Task AProcessThatStallsAtAnyStepRevivesNoRemovedRecord()
    {
        foreach (bool restores in (bool[])[false, true])
        {
            for (int step = 1, seen = 1; seen >= step; step++)
            {
                S3World world = await S3World.CreateAsync();
                Pool index = IndexSteps.IndexOf(world.Cluster);
                await (restores ? SetAsync(index, "old") : Task.CompletedTask);
                await world.LoseAsync(name => name == Name);
                seen = 0;
                bool wasSeen = false;
                Pool stalling = IndexSteps.IndexOf(
                    new WatchedClient(world.Cluster)
                    {
                        Before = async (_, _) =>
                        {
                            if (++seen == step && (wasSeen = await GetAsync(index) is not null))
                            {
                                await SetAsync(index, null);
                            }
                        },
                    }
                );
                Exception? failure = await Record.ExceptionAsync(() =>
                    restores ? GetAsync(stalling) : SetAsync(stalling, "old")
                );
                Assert.True(failure is null or S3Exception { Error.Status: 503 }, $"{failure}");
                await world.LoseAsync(name => name == Name);
                Assert.Equal((step, wasSeen ? null : "old"), (step, await GetAsync(index)));
            }
        }
    }

    [Fact]
    public async Task AWriteThatItsPgLosesAtAnyStepIsKeptOrNotAcknowledged()
    {
        int refused = 0;
        for (int step = 1, seen = 1; seen >= step; step++)
        {
            S3World world = await S3World.CreateAsync();
            Pool index = IndexSteps.IndexOf(world.Cluster);
            await SetAsync(index, "old");
            seen = 0;
            var watched = new WatchedClient(world.Cluster)
            {
                Before = async (_, _) =>
                {
                    if (++seen == step)
                    {
                        await world.LoseAsync(name => name == Name);
                        await GetAsync(index);
                    }
                },
            };
            Exception? failure = await Record.ExceptionAsync(() => SetAsync(IndexSteps.IndexOf(watched), "new"));
            refused += failure is S3Exception { Error.Status: 503 } ? 1 : 0;
            Assert.True(failure is S3Exception || await GetAsync(index) == "new", $"step {step}");
        }

        Assert.NotEqual(0, refused);
    }

    [Fact]
    public async Task RecordsGetTheirSecondPlaceAfterTheUpgradeAndOlderCommandsStillRemoveThem()
    {
        S3World world = await S3World.CreateAsync();
        await world.LoseAsync(name => name != RecordPlace.RecordOf(name));
        world.Cluster.SetLevel(FormatLevel.S3SecondPlaces - 1);
        S3User carol = await world.Users().CreateAsync("carol", "", "carol@example.com", "", default);
        await AccountWorld.NewUserAsync(ClientOf(world, carol), "helper");
        await ClientOf(world, carol).DoAsync("PUT /gone");
        await ClientOf(world, world.User).DoAsync("PUT /box");
        await world.Audit().RunAsync(default);
        Assert.All(world.Save().Keys, name => Assert.Equal(name, RecordPlace.RecordOf(name)));

        world.Cluster.SetLevel(FormatLevel.S3SecondPlaces);
        await world.Audit().RunAsync(default);
        AssertBothPlacesAgree(world);

        // At the older level this code does what a command of release 1.5 does.
        world.Cluster.SetLevel(FormatLevel.S3SecondPlaces - 1);
        await ClientOf(world, carol).DoAsync("DELETE /gone");
        await world.Users().RemoveAsync("carol", default);
        await ClientOf(world, world.User).DoAsync("PUT /box?tagging=", Tags);
        world.Cluster.SetLevel(FormatLevel.S3SecondPlaces);
        Assert.Empty((await world.Audit().RunAsync(default)).Losses);
        Assert.Equal(
            ["bucket.box", "key." + world.User.Keys[0].AccessKey, "removed-users", "user.tester"],
            world.Save().Keys.Where(BucketObjects.IsRecord)
        );
        AssertBothPlacesAgree(world);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task ABucketThatLosesBothPlacesAnswersErrorsUntilThatIsAccepted(bool goesBack)
    {
        S3World world = await S3World.CreateAsync();
        await ClientOf(world, world.User).DoAsync("PUT /box");
        await ClientOf(world, world.User).DoAsync("PUT /box/key", "content");
        await world.LoseAsync(name => RecordPlace.RecordOf(name) == "bucket.box", goesBack ? world.Save() : null);
        for (int audit = 0; audit < 2; audit++)
        {
            Assert.Equal(
                new IndexLoss("box", "bucket.box", goesBack, null),
                Assert.Single((await world.Audit().RunAsync(default)).Losses)
            );
            await world.CollectAllAsync();
            Assert.Equal(500, await ClientOf(world, world.User).StatusAsync("GET /box/key"));
            Assert.Equal(500, await ClientOf(world, world.User).StatusAsync("PUT /box"));
        }

        Assert.True(await world.Audit().AcceptAsync("box", default));
        Assert.Empty((await world.Audit().RunAsync(default)).Losses);
        Assert.Equal(goesBack ? 200 : 404, await ClientOf(world, world.User).StatusAsync("GET /box/key"));
        await ClientOf(world, world.User).DoAsync("PUT /box");
    }

    private static bool IsPlace(string name) => BucketObjects.IsRecord(RecordPlace.RecordOf(name));

    private static RawClient ClientOf(S3World world, S3User user) =>
        RawClient.Of(new S3Gateway(world.Cluster, world.Options, TimeProvider.System, NullLogger.Instance), user);

    // The value stands in the data and in the omap; null removes the record.
    private static async Task SetAsync(Pool index, string? value)
    {
        using var operation = new PooledOperation();
        byte[] bytes = Encoding.UTF8.GetBytes(value ?? "");
        _ = value is null
            ? operation.Value.Add(OperationCode.Remove)
            : operation
                .Value.AddData(OperationCode.WriteFull, 0, bytes)
                .Add(OperationCode.SetOmap, key: "k"u8, value: bytes);
        PoolResult result = await index.ExecuteAsync(Name, operation.Value, default);
        Assert.True(result.IsOk || (value is null && result.Code == ResultCode.NotFound));
    }

    private static async Task<string?> GetAsync(Pool index)
    {
        ObjectOperation read = new ObjectOperation()
            .Add(OperationCode.Read, 0, 100)
            .Add(OperationCode.GetOmap, key: "k"u8);
        using OperationResult result = await index.RunAsync(Name, read, default);
        if (result is { Result: ResultCode.NotFound, StepCount: 1 })
        {
            return null;
        }

        Assert.Equal(result.DataOf(0).Span.ToArray(), result.InlineOf(1).ToArray());
        return Encoding.UTF8.GetString(result.InlineOf(1));
    }

    private static void AssertBothPlacesAgree(S3World world)
    {
        Dictionary<string, MemoryObject> all = world.Save();
        foreach (string record in all.Keys.Where(IsPlace).Select(RecordPlace.RecordOf))
        {
            Assert.Equal(Describe(all[record]), Describe(all[RecordPlace.SecondNameOf(record)]));
        }

        static string Describe(MemoryObject place)
        {
            var data = new byte[place.Size];
            place.Read(0, data);
            return string.Join(
                '\n',
                place
                    .Attributes.Where(one => one.Key is not ("state" or "touched" or "restored"))
                    .Select(one => $"{one.Key}={Convert.ToHexString(one.Value)}")
                    .Order(StringComparer.Ordinal)
                    .Concat(place.Omap.Select(one => Convert.ToHexString([.. one.Key, 0, .. one.Value])))
                    .Append(Convert.ToHexString(data))
            );
        }
    }
}
