using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Targets.Tests.Paths;
using Storage.Volumes;
using Xunit;
using static Storage.Volumes.ReservationAction;

namespace Storage.Targets.Tests.Reservations;

/// <summary>Reservations of two hosts, one on each of two gateways.</summary>
public sealed class SharedReservationTests
{
    private const ReservationType Type = ReservationType.WriteExclusiveRegistrantsOnly;

    private readonly TargetWorld _world = new();
    private Target _target = null!;
    private TargetSession _one = null!;
    private TargetSession _two = null!;

    [Fact]
    public void AHostOnAnotherGatewayIsFencedAndIsToldWhileItIsIdle() =>
        Run(async () =>
        {
            await RegisterBothAsync();
            Assert.Equal(TargetStatus.Ok, await _two.FillAsync(0, 2));

            await DoAsync(_one, new(PreemptAndAbort, 1, 2, Type));
            await _world.WaitAsync(1.2);

            Assert.Equal([ReservationNotice.RegistrationPreempted], NoticesOf(_two));
            Assert.Equal((1, 0), (_two.Reservations.Aborts, _one.Reservations.Aborts));
            Assert.Equal(TargetStatus.ReservationConflict, await _two.FillAsync(0, 3));
            Assert.Equal(2, await _two.ValueAtAsync(0));
        });

    [Theory]
    [InlineData(Preempt, TargetStatus.ReservationConflict)]
    [InlineData(PreemptAndAbort, TargetStatus.Aborted)]
    public void APreemptionWaitsForTheWritesUnderWayAndKeepsLaterOnesOut(
        ReservationAction action,
        TargetStatus later
    ) =>
        Run(async () =>
        {
            _two = await _world.A.OpenAsync(_target, 1);
            await RegisterBothAsync();
            var slowDisk = new TaskCompletionSource();
            _world.Gate = (name, _) =>
                name.StartsWith("volume_data.", StringComparison.Ordinal) ? slowDisk.Task : Task.CompletedTask;

            Task<TargetStatus> running = _two.FillAsync(0, 2);
            Task preempting = DoAsync(_one, new(action, 1, 2, Type));
            await _world.WaitAsync(1);
            Task<TargetStatus> waiting = _two.FillAsync(0, 3);
            Assert.False(preempting.IsCompleted);
            Assert.Equal(2, (await _one.Reservations.ReadAsync())!.Registrations.Length);
            slowDisk.SetResult();
            await preempting;

            Assert.Equal((TargetStatus.Ok, later), (await running, await waiting));
            Assert.Equal(2, await _one.ValueAtAsync(0));
        });

    [Fact]
    public void ReportsAndCommandsThatChangeNothingAreCurrentAndLeaveTheLockWhereItIs() =>
        Run(async () =>
        {
            await RegisterBothAsync();
            await DoAsync(_one, new(Register, 1, 7));
            ulong owner = await LockOwnerAsync();

            Assert.Equal(7UL, (await _two.Reservations.ReadAsync())!.HolderKey);
            Assert.Equal(ReservationOutcome.Conflict, await _two.Reservations.ChangeAsync(new(Reserve, 2, 0, Type)));
            await DoAsync(_two, new(Release, 2, 0, Type));
            Assert.True(await _two.Reservations.AllowsAsync(ReservationAccess.Write));
            Assert.Equal(owner, await LockOwnerAsync());
        });

    [Fact]
    public void RegistrationsOutlastSessionsAndTheGatewayThatStoredThem() =>
        Run(async () =>
        {
            await RegisterBothAsync();
            _two.Dispose();
            _world.Kill(_world.A);

            TargetSession again = await _world.B.OpenAsync(_target, 1);
            TargetSession otherPath = await _world.B.OpenAsync(_target, 0);

            Assert.Equal(TargetStatus.Ok, await again.FillAsync(0, 2));
            Assert.Equal(TargetStatus.ReservationConflict, await otherPath.FillAsync(0, 1));
            Assert.Equal(1UL, (await again.Reservations.ReadAsync())!.HolderKey);
        });

    [Fact]
    public void ACommandWhoseHostHasHungUpIsNeverCarriedOut() =>
        Run(async () =>
        {
            await RegisterBothAsync();
            _world.Freeze(_world.A);
            Task<ReservationOutcome> clearing = _two.Reservations.ChangeAsync(new(Clear, 2)).AsTask();
            await _world.WaitAsync(1);

            _two.HangUp();
            _world.Thaw(_world.A);

            Assert.Equal(ReservationOutcome.PathError, await clearing);
            await _world.WaitAsync(2);
            Assert.Equal(Type, (await _one.Reservations.ReadAsync())!.Type);
        });

    [Theory]
    [InlineData("logout", 1)]
    [InlineData("reset", 1)]
    [InlineData("kill", 3)]
    [InlineData("freeze", 8)]
    public void Reserve6HoldsOnAllGatewaysAndEndsWithItsSession(string ending, double seconds) =>
        Run(async () =>
        {
            await DoAsync(_one, new(ReserveUnit));
            await _world.WaitAsync(30);
            Assert.False(await _two.Reservations.AllowsAsync(ReservationAccess.Status));
            Assert.Equal(TargetStatus.ReservationConflict, await _two.FillAsync(0, 2)); // B has the lock now

            Action end = ending switch
            {
                "logout" => _one.Dispose,
                "kill" => () => _world.Kill(_world.A),
                "freeze" => () => _world.Freeze(_world.A),
                _ => () => _ = DoAsync(_two, new(Reset)),
            };
            end();
            await _world.WaitAsync(seconds);

            Assert.Equal(TargetStatus.Ok, await _two.FillAsync(0, 2));
            if (ending == "freeze")
            {
                _world.Thaw(_world.A);
            }

            if (ending is "reset" or "freeze")
            {
                await _one.Reservations.AllowsAsync(ReservationAccess.Status);
                Assert.Equal([ReservationNotice.Reset], NoticesOf(_one));
            }
        });

    [Fact]
    public void AnOperatorClearsThemWhileHostsAreConnected() =>
        Run(async () =>
        {
            await DoAsync(_one, new(Register, 0, 1));
            await DoAsync(_one, new(Reserve, 1, 0, Type));
            Assert.Equal(TargetStatus.ReservationConflict, await _two.FillAsync(0, 2));

            await new ReservationStore(_world.Store).ClearAsync(_one.Info);
            await _world.WaitAsync(1);

            Assert.Equal([ReservationNotice.ReservationPreempted], NoticesOf(_one));
            Assert.Equal(TargetStatus.Ok, await _two.FillAsync(0, 2));
        });

    [Fact]
    public void ADamagedRecordKeepsAllHostsOutUntilItIsCleared() =>
        Run(async () =>
        {
            await RegisterBothAsync();
            using OperationResult damaged = await _world.Store.Client.ExecuteAsync(
                _one.Info.PoolId,
                _one.Info.HeaderObject,
                new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "reservations", [1, 2, 3])
            );

            Assert.Equal(TargetStatus.ReservationConflict, await _two.FillAsync(0, 2));
            Assert.Null(await _two.Reservations.ReadAsync());
            Assert.Contains(_world.Warnings, text => text.Contains("target reservations", StringComparison.Ordinal));
            await new ReservationStore(_world.Store).ClearAsync(_one.Info);
            await _world.WaitAsync(1);
            Assert.Equal(TargetStatus.Ok, await _two.FillAsync(0, 2));
        });

    [Fact]
    public void AHostThatMayOnlyReadKeepsNobodyOut() =>
        Run(async () =>
        {
            await _world.Store.CreateSnapshotAsync(_world.NameOf("disk@a"));
            Target snapshot = await _world.ExportAsync("disk@a", TargetProtocol.Iscsi, Blocks.Hosts);
            await DoAsync(_one, new(ReserveUnit));
            TargetSession reader = await _world.B.OpenAsync(snapshot, 1);

            Assert.Equal(0, await reader.ValueAtAsync(0));
            Assert.Equal(ReservationOutcome.ReadOnly, await reader.Reservations.ChangeAsync(new(Register, 0, 2)));
            await DoAsync(reader, new(Reset));
            Assert.Equal([ReservationNotice.Reset], NoticesOf(reader));
            Assert.NotNull((await _one.Reservations.ReadAsync())!.UnitHolder);
        });

    [Fact]
    public void APathCheckIsAnsweredWhileTheHeaderCannotBeRead() =>
        Run(async () =>
        {
            _world.CutOff(_world.B);
            TimeSpan began = _world.Now;

            Assert.True(await _two.Reservations.AllowsAsync(ReservationAccess.Status));
            Assert.InRange((_world.Now - began).TotalSeconds, 1.9, 2.1);
        });

    private static async Task DoAsync(TargetSession session, ReservationCommand command) =>
        Assert.Equal(ReservationOutcome.Ok, await session.Reservations.ChangeAsync(command));

    private static List<ReservationNotice> NoticesOf(TargetSession session)
    {
        var all = new List<ReservationNotice>();
        while (session.Reservations.TryTakeNotice(out ReservationNotice notice))
        {
            all.Add(notice);
        }

        return all;
    }

    private async Task<ulong> LockOwnerAsync()
    {
        using OperationResult result = await _world.Store.Client.ExecuteAsync(
            _one.Info.PoolId,
            _one.Info.HeaderObject,
            new ObjectOperation().Add(OperationCode.GetAttributes)
        );
        return VolumeLockRecord.Decode(_target.Volume, result.AttributesOf(0)["lock"])!.Owner;
    }

    // The first host has the key 1 and the reservation, and its gateway has the lock.
    private async Task RegisterBothAsync()
    {
        await DoAsync(_two, new(Register, 0, 2));
        await DoAsync(_one, new(Register, 0, 1));
        await DoAsync(_one, new(Reserve, 1, 0, Type));
    }

    private void Run(Func<Task> test) =>
        _world.Run(async () =>
        {
            _target = await _world.AddDiskAsync();
            (_one, _two) = (await _world.A.OpenAsync(_target, 0), await _world.B.OpenAsync(_target, 1));
            await test();
        });
}
