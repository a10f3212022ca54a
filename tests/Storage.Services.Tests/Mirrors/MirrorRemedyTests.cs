using Storage.Block;
using Storage.Contracts;
using Storage.Mirror;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>What mirrors refuse or warn of, and whether the printed steps lead to the end.</summary>
[Trait("Length", "long")]
public sealed class MirrorRemedyTests
{
    private const string Db = "pool/db";
    private const string Data = "pool/data";
    private const string Extra = "pool/extra";

    private readonly JobWorld _world = new();
    private readonly PairedSite _home;
    private readonly PairedSite _away;

    public MirrorRemedyTests() => (_home, _away) = (new(_world, 1), new(_world, 2));

    [Fact]
    public void OnlyThePrimaryPutsVolumesIntoGroups() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            await _away.CreateAsync("pool/local", 3);
            ServiceException refusal = await Assert.ThrowsAsync<ServiceException>(() => AddAsync(_away, Extra));
            Assert.Contains($"'storage volume group add {Db} {Extra}' there", refusal.Message);
            await Assert.ThrowsAsync<ServiceException>(() => AddAsync(_away, "pool/local"));
            await Assert.ThrowsAsync<ServiceException>(() =>
                _away.Services.Groups.CreateAsync(new() { Group = "pool/g", Volumes = { Extra } }, Caller.Self, default)
            );
            Assert.Single((await AddAsync(_away, Data)).Volumes);

            await AddAsync(_home, Extra);
            await _away.AwaitCopyAsync(Db, Extra);
        });

    [Fact]
    public void AVolumeThatJoinsAMirroredGroupIsSaidToBeCopiedInSpiteOfItsNote() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            await _home.DisableAsync(Extra);
            await AddAsync(_home, Extra);
            Assert.Contains(_home.Told, line => line.Contains($"{Extra} is copied") && line.Contains("mirror=off"));
            await _away.AwaitCopyAsync(Db, Extra);
        });

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AReturningSiteFollowsAMirrorThatHasReplacedItsOwnAndKeepsItsWrites(bool isGrouped) =>
        Run(async () =>
        {
            await MirrorBothAsync();
            await _home.StopAsync();
            await _away.StopAsync();
            await _home.WriteAsync(Extra, 8);
            await _away.PromoteByForceAsync("pool/");
            if (isGrouped)
            {
                await AddAsync(_away, Extra);
                await _away.EnableAsync(Db);
            }
            else
            {
                await _away.DisableAsync(Extra);
                await _away.EnableAsync(Extra, 5);
            }

            await _away.WriteAsync(Extra, 9);
            _away.Start();
            await _away.AwaitLookAsync();
            await _home.Admin.DemoteAsync(Db);
            await _home.Admin.DemoteAsync(Extra);
            await _home.Admin.ResyncAsync(Db);
            MirrorRecord own = (await _home.FindAsync(Extra))!;
            string kept = $"{Extra}@{await _home.Admin.ForeseeHandOverAsync(own)}";
            string id = (await _home.Store.GetAsync(Name(Extra))).Id;

            _home.Start();
            await _home.AwaitCopyAsync(isGrouped ? Db : Extra, Extra);
            await _away.AwaitLookAsync();
            Assert.Equal(await _home.MirrorsAsync(), await _away.MirrorsAsync());
            MirrorRecord heir = (await _home.FindAsync(isGrouped ? Db : Extra))!;
            Assert.Contains(Name(kept), await _home.Admin.ListDivergedAsync(heir));
            await _home.PromoteByForceAsync("pool/");
            Assert.Equal((9L, 8L), (await _home.ReadAsync(Extra), await _home.ReadAsync(kept)));
            Assert.Equal(id, (await _home.Store.GetAsync(Name(Extra))).Id);
        });

    [Fact]
    public void AVolumeThatHasJoinedAGroupOnlyAtTheLostSiteReturnsToItsOwnMirror() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            await _away.StopAsync();
            await AddAsync(_home, Extra);
            await _home.EnableAsync(Db);
            await _home.StopAsync();
            await _home.WriteAsync(Extra, 8);
            string id = (await _home.Store.GetAsync(Name(Extra))).Id;
            await _away.PromoteByForceAsync("pool/");
            await _away.WriteAsync(Extra, 9);
            _away.Start();

            await _home.Admin.DemoteAsync(Db);
            string kept = $"{Extra}@{await _home.Admin.ResyncAsync(Db)}";
            _home.Start();
            await _home.AwaitCopyAsync(Extra, Extra);
            await _home.AwaitCopyAsync(Db, Data);
            Assert.Equal([Name(Data), Name(Extra)], (await _home.Store.ListAsync("pool")).OrderBy(one => one.Name));
            await _home.PromoteByForceAsync("pool/");
            Assert.Equal((9L, 8L), (await _home.ReadAsync(Extra), await _home.ReadAsync(kept)));
            Assert.Equal(id, (await _home.Store.GetAsync(Name(Extra))).Id);
            Assert.Single((await _home.Store.Groups.GetGroupAsync(Name(Db))).Members);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AGroupOfAnotherPoolIsNamedUntilItIsCopiedAsOne(bool hasOwnMirror) =>
        Run(async () =>
        {
            const string Guest = "fast/guest";
            const string Log = "fast/log";
            await _home.CreateAsync(Log, 2);
            if (hasOwnMirror)
            {
                await _home.EnableAsync("pool/", 5);
                await _away.AwaitCopyAsync(Data, Data);
            }

            await _home.Store.Groups.CreateGroupAsync(Name(Guest), [Name(Data), Name(Log)]);
            ServiceException refusal = await Assert.ThrowsAsync<ServiceException>(() => _home.EnableAsync("pool/", 5));
            await _home.AwaitLookAsync();
            Assert.Contains(Assert.Single(_home.Missing), refusal.Message);
            Assert.Equal(Guest, Assert.Single((await _home.StatusAsync()).LeftOut).Name);
            Assert.Equal(hasOwnMirror ? [Data] : [], await _home.MirrorsAsync());

            await _home.FollowAsync(_home.Missing[0]);
            await _away.AwaitCopyAsync(Guest, Data);
            await _home.AwaitLookAsync();
            Assert.Empty(_home.Missing);
            Assert.Equal(5, (await _away.FindAsync(Guest))!.Plan.Every.TotalSeconds);
            await _away.PromoteByForceAsync(Guest);
            Assert.Equal((1L, 2L), (await _away.ReadAsync(Data), await _away.ReadAsync(Log)));

            await _home.DisableAsync(Guest);
            Assert.Equal("mirror disable", Assert.Single((await _home.StatusAsync()).LeftOut).AskedBy);
        });

    [Fact]
    public void ADemotionDoesNotClaimAVolumeThatOnlyHasTheMirrorsName() =>
        Run(async () =>
        {
            await _away.CreateAsync(Data, 3);
            await _home.EnableAsync(Data, 5);
            await _away.UntilAsync("the offer", async () => await _away.FindAsync(Data) is not null);
            MirrorResults reply = await _away.Services.Mirrors.DemoteAsync(new() { Name = Data }, Caller.Self, default);
            Assert.Contains("stays writable", Assert.Single(reply.Results).Message);
            await _away.WriteAsync(Data, 4);
        });

    [Fact]
    public void ACopyWhosePeerWasRemovedCanBeDisabled() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            await _away.Site.Peers.PutAsync(_home.Fsid.ToString(), null, default);
            await _away.DisableAsync(Extra);
            Assert.Equal(2, await _away.ReadAsync(Extra));
        });

    [Fact]
    public void SingleMirrorsWhosePeerWasRemovedAreAProblemUntilEachHasAnother()
    {
        var third = new PairedSite(_world, 3);
        Run(async () =>
        {
            await MirrorBothAsync(Db, Extra);
            await _home.Site.Peers.PutAsync(_away.Fsid.ToString(), null, default);
            await _home.PairAsync(third);
            foreach (string subject in (string[])[$"{Db} and 1 more:", $"{Extra}:"])
            {
                await _home.UntilAsync(subject, () => Task.FromResult(Problems().Contains(subject)));
                await _home.FollowAsync(Problems());
            }

            await _home.UntilAsync("the end", () => Task.FromResult(!Problems().Contains("was removed")));
            Assert.All((await _home.Site.Mirrors.ListAsync(default)).Values, one =>
                Assert.Equal((third.Fsid, 5.0), (one.Plan.Peer, one.Plan.Every.TotalSeconds))
            );
        });

        string Problems() => string.Join('\n', _home.Agent!.Problems.Select(one => one.Problem));
    }

    [Fact]
    public void ANoteThatDoesNotEndAMirrorSaysWhatDoes() =>
        Run(async () =>
        {
            await MirrorBothAsync(Db, Extra);
            await _home.CreateAsync("pool/local", 3);
            _home.Told.Clear();
            foreach (string volume in (string[])["pool/local", Data])
            {
                await _home.Services.VolumeMetadata.ChangeAsync(
                    new() { Volume = volume, Set = { ["mirror"] = "off" } },
                    _home.Operator,
                    default
                );
            }

            Assert.StartsWith($"volume {Data} is still copied", Assert.Single(_home.Told));
            await _home.FollowAsync(_home.Told[0]);
            Assert.Equal([Extra], await _home.MirrorsAsync());
        });

    [Fact]
    public void APeerThatStillTakesWritesIsNamedBeforeAForcedPromotion() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            Assert.Contains($"site1 still answers, and takes writes to {Db} and 1 more", await WarningsAsync());
            await _home.Admin.DemoteAsync(Db);
            Assert.Contains($"takes writes to {Extra}, so", await WarningsAsync());
            await _home.Admin.DemoteAsync(Extra);
            Assert.Empty(await WarningsAsync());

            async Task<string> WarningsAsync()
            {
                _away.Told.Clear();
                IEnumerable<MirrorRecord> copies = (await _away.Site.Mirrors.ListAsync(default)).Values;
                await MirrorAdvice.WarnOfLivingPrimariesAsync(_away.Site, copies, _away.Operator, default);
                return string.Join('\n', _away.Told);
            }
        });

    [Fact]
    public void ThePromotionOfAnOrphanSaysHowToKeepItOutOfTheFailback() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            await _home.DisableAsync(Extra);
            await _away.AwaitLookAsync();
            await _home.StopAsync();
            MirrorResults reply = await _away.Services.Mirrors.PromoteAsync(
                new() { Name = "pool/", Force = true },
                Caller.Self,
                default
            );
            MirrorResult orphan = Assert.Single(reply.Results, one => one.Message.Contains("mirror disable"));
            Assert.Equal(Extra, orphan.Name);
            await _away.FollowAsync(orphan.Message);
            Assert.Equal([Db], await _away.MirrorsAsync());
        });

    [Fact]
    public void TheStepsForAMirroredVolumeInTheWayOfACopyEndWithBothCopied() =>
        Run(async () =>
        {
            await _away.CreateAsync(Data, 7);
            await _away.Store.Groups.CreateGroupAsync(Name(Db), [Name(Data)]);
            await _away.EnableAsync(Db, 5);
            await _home.EnableAsync(Data, 5);
            await _away.UntilAsync("the advice", () => Task.FromResult(_away.Agent!.Problems.Any(IsAdvice)));
            await _away.FollowAsync(_away.Agent!.Problems.First(IsAdvice).Problem);
            await _away.AwaitCopyAsync(Data, Data);
            await _home.AwaitCopyAsync(Db, $"{Data}-local");

            static bool IsAdvice((string Name, string Problem) one) => one.Problem.Contains("another volume");
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheEndOfARehearsalRemovesTheClonesOfAnEarlierMirror(bool isRenamed) =>
        Run(async () =>
        {
            await MirrorBothAsync();
            VolumeName clone = Assert.Single(await _away.Admin.TestAsync(Db));
            uint first = (await _home.FindAsync(Db))!.Id;
            await _home.DisableAsync(Db);
            if (isRenamed)
            {
                await _home.Store.RenameAsync(Name(Data), Name("pool/next"), default);
            }

            await _home.EnableAsync(Db);
            await _away.UntilAsync("the next mirror", async () =>
                await _away.FindAsync(Db) is { Newest: not null } next && next.Id != first
            );
            await _away.Services.Mirrors.TestFailoverAsync(new() { Name = Db, End = true }, Caller.Self, default);
            Assert.DoesNotContain(clone, await _away.Store.ListAsync("pool"));
        });

    [Fact]
    public void TheEndOfAMirrorSaysHowToRemoveTheClonesOfItsRehearsal() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            VolumeName clone = Assert.Single(await _away.Admin.TestAsync(Extra));
            await _home.DisableAsync(Extra);

            string advice = await _away.DisableAsync(Extra, force: true);

            Assert.Equal(2, await _away.ReadAsync($"{clone}"));
            await _away.FollowAsync(advice);
            Assert.DoesNotContain(clone, await _away.Store.ListAsync("pool"));
            Assert.Equal(2, await _away.ReadAsync(Extra));
        });

    [Fact]
    public void OtherObstaclesAreNamedBeforeTheMirror() =>
        Run(async () =>
        {
            await MirrorBothAsync();
            Assert.Equal(VolumeProblem.Exists, (await RenameAsync(Data)).Problem);
            Assert.Contains("mirror disable", (await Assert.ThrowsAsync<VolumeException>(RemoveAsync)).Message);

            await _home.Store.CreateSnapshotAsync(Name($"{Extra}@mine"));
            ServiceException refusal = await Assert.ThrowsAsync<ServiceException>(RemoveAsync);
            Assert.Contains("1 snapshots (mine)", refusal.Message);

            Task RemoveAsync() => _home.Services.Volumes.RemoveAsync(new() { Volume = Extra }, Caller.Self, default);

            async Task<VolumeException> RenameAsync(string next) =>
                await RefusalAsync(() =>
                    _home.Services.Volumes.RenameAsync(new() { Volume = Extra, NewName = next }, Caller.Self, default)
                );
        });

    private static Task<Group> AddAsync(PairedSite site, string volume) =>
        site.Services.Groups.AddVolumesAsync(new() { Group = Db, Volumes = { volume } }, site.Operator, default);

    // Mirrors a group of one volume, and another volume by itself: by these names, or else with their pool.
    private async Task MirrorBothAsync(params string[] names)
    {
        await _home.Store.Groups.CreateGroupAsync(Name(Db), [Name(Data)]);
        await _home.CreateAsync(Extra, 2);
        foreach (string name in names.DefaultIfEmpty("pool/"))
        {
            await _home.EnableAsync(name, 5);
        }

        await _away.AwaitCopyAsync(Db, Data);
        await _away.AwaitCopyAsync(Extra, Extra);
    }

    private void Run(Func<Task> test) =>
        _world.Run(async () =>
        {
            await PairedSite.PrepareAsync(_world);
            await _home.PairAsync(_away);
            await _home.CreateAsync(Data, 1);
            _home.Start();
            _away.Start();
            await test();
            await Task.WhenAll(_home.StopAsync(), _away.StopAsync());
        });
}
