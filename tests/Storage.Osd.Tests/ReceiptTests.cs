using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class ReceiptTests
{
    private OsdCluster _cluster = ScrubTests.Filled();

    private ReceiptBook Book => BookOf(_cluster.Group);

    [Theory]
    [InlineData(0, 1, "Recovery")]
    [InlineData(2, 1, "Recovery")]
    [InlineData(0, 60, "Backfill")]
    [InlineData(2, 60, "Backfill")]
    public void WhatWasCopiedIsComparedAndNothingElse(int member, int rounds, string cause)
    {
        Receipt before = Book.All[^1];
        WriteWithout(Member(member), rounds);

        Receipt receipt = AwaitReceipt();
        Assert.Equal(
            (cause, 2, 3, before.Since),
            ($"{receipt.Cause}", receipt.Objects, receipt.Copies.Length, receipt.Since)
        );
        Assert.True(receipt.Follows(before));
        Assert.False(receipt.Follows(before with { Objects = 1 }));
    }

    [Fact]
    public void ADoubtOutlivesTheDeathOfAllMembers()
    {
        SetFlags(ClusterFlags.NoDeepScrub);
        WriteWithout(Member(1), 1);
        _cluster.RunFor(1);
        Array.ForEach([0, 1, 2], _cluster.Crash);
        Array.ForEach([0, 1, 2], _cluster.Start);
        _cluster.RunFor(10);
        _cluster.WaitClean();
        Assert.Equal(ProofState.Comparing, Book.Proof.State);

        SetFlags(ClusterFlags.None);
        Assert.Equal((2, 60), (AwaitReceipt().Number, Book.All[^1].Objects));
    }

    [Fact]
    public void ACopyThatArrivedWrongIsRepairedBeforeThereIsAReceipt()
    {
        SetFlags(ClusterFlags.NoDeepScrub);
        WriteWithout(Member(2), 1);
        ScrubTests.Harm(_cluster, Member(2), "object7", ScrubTests.Damage.ChangedData);
        SetFlags(ClusterFlags.None);

        Assert.Equal(ReceiptCause.Repair, AwaitReceipt().Cause);
        Assert.Equal(2, Book.All.Count);
        _cluster.AssertCopiesEqual(_cluster.Group, ["object7"]);
    }

    [Fact]
    public void CopiesThatDifferGetNone()
    {
        _cluster = ScrubTests.Filled(size: 2);
        ScrubTests.Harm(_cluster, Member(1), "object7", ScrubTests.Damage.ChangedData);
        ScrubTests.Scrub(_cluster, deep: true);
        _cluster.RunFor(30);

        Assert.Equal(ProofState.Unequal, Book.Proof.State);
        Assert.Equal(ReceiptCause.Creation, Assert.Single(Book.All).Cause);
    }

    [Fact]
    public void ANewMemberMakesEverythingBeCompared()
    {
        _cluster = ScrubTests.Filled(osds: 4);
        var gone = new OsdId(Member(0));
        Receipt before = Book.All[^1];
        _cluster.Monitor.Edit(gone, osd => osd with { Weight = 0 });
        _cluster.RunFor(2);
        _cluster.WaitClean();

        Receipt receipt = AwaitReceipt();
        Assert.Equal(60, receipt.Objects);
        Assert.DoesNotContain(gone, receipt.Copies);
        Assert.True(receipt.Since > before.Since && receipt.Follows(before));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void WhatCameFromAnotherTierIsComparedAlsoAfterItsPrimaryDied(bool isCoded)
    {
        (long tier, ObjectMover mover) = AddTier(isCoded ? new StripeLayout(2, 1, 4096) : null);
        SetFlags(ClusterFlags.NoDeepScrub);
        PgId group = Move(mover, "object7", tier);
        Assert.Equal(ProofState.Comparing, BookOf(group).Proof.State);
        int primary = _cluster.Primary(group);
        _cluster.Crash(primary);
        _cluster.RunFor(6);
        Assert.True(BookOf(group).WantsComparison);
        _cluster.Start(primary);
        _cluster.WaitClean();

        SetFlags(ClusterFlags.None);
        _cluster.RunUntil(() => BookOf(group).Proof.State == ProofState.Verified, "verified");
        Assert.Equal((ReceiptCause.Move, 1), (BookOf(group).All[^1].Cause, BookOf(group).All[^1].Objects));
    }

    [Fact]
    public void WhatArrivesDuringAComparisonWaitsForTheNextReceipt()
    {
        (long tier, ObjectMover mover) = AddTier(null);
        ReceiptBook book = BookOf(GroupIn(tier, "object7"));
        book.OnComparing();
        var scrub = new Scrub(ScrubWish.None, deep: true, requested: false, []) { DoubtsBefore = book.Changes };
        Move(mover, "object7", tier);

        Assert.True(book.OnCompared(scrub));
        Assert.Equal(ProofState.Comparing, book.Proof.State);
        Assert.Equal([Placement.ObjectOf("object7").SortHash], book.Places!);
    }

    private (long Tier, ObjectMover Mover) AddTier(StripeLayout? layout)
    {
        long tier = _cluster.AddTier(layout);
        _cluster.WaitClean();
        return (tier, _cluster.NewMover(20));
    }

    private PgId Move(ObjectMover mover, string name, long tier)
    {
        MoveResult move = _cluster.Loop.Run(
            () => mover.MoveAsync(OsdCluster.Pool, name, OsdCluster.Pool, tier),
            TimeSpan.FromSeconds(60)
        );
        Assert.Equal(MoveOutcome.Moved, move.Outcome);
        return GroupIn(tier, name);
    }

    private PgId GroupIn(long tier, string name) =>
        ClusterMap.GroupOf(_cluster.Monitor.Map.FindPool(tier)!, Placement.HashName(name));

    private ReceiptBook BookOf(PgId group) => _cluster.Daemon(_cluster.Primary(group)).FindGroup(group)!.Receipts;

    private int Member(int position) => _cluster.Monitor.Map.Locate(_cluster.Group).Acting[position].Value;

    private void SetFlags(ClusterFlags flags) => _cluster.Monitor.ChangeNow(change => change.Flags = flags);

    private void WriteWithout(int osd, int rounds)
    {
        _cluster.Crash(osd);
        for (int i = 0; i < 2 * rounds; i++)
        {
            Assert.Equal(ResultCode.Ok, _cluster.Write($"object{7 + (i % 2)}", [(byte)i]));
        }

        Assert.Equal(ProofState.CopiesMissing, Book.Proof.State);
        _cluster.Start(osd);
        _cluster.WaitClean();
    }

    private Receipt AwaitReceipt()
    {
        _cluster.RunUntil(() => Book.Proof.State == ProofState.Verified, "verified");
        return Book.All[^1];
    }
}
