using FsCheck.Xunit;
using Xunit;
using static Storage.Volumes.ReservationAction;
using static Storage.Volumes.ReservationOutcome;
using static Storage.Volumes.ReservationType;
using static Storage.Volumes.Tests.Reservations.ReservedUnit;

namespace Storage.Volumes.Tests.Reservations;

/// <summary>The rules of SPC-4's persistent reservations, of RESERVE(6), and of NVMe's reservations.</summary>
public sealed class ReservationMachineTests
{
    [Theory]
    [InlineData(WriteExclusive, "r", "r")]
    [InlineData(ExclusiveAccess, "", "")]
    [InlineData(WriteExclusiveRegistrantsOnly, "rw", "r")]
    [InlineData(ExclusiveAccessRegistrantsOnly, "rw", "")]
    [InlineData(WriteExclusiveAllRegistrants, "rw", "r")]
    [InlineData(ExclusiveAccessAllRegistrants, "rw", "")]
    public void EachTypeAdmitsWhomTheStandardSays(ReservationType type, string registrant, string stranger)
    {
        ReservedUnit unit = HeldByA(type);

        Assert.Equal(("rw", registrant, stranger), (unit.AccessOf(A), unit.AccessOf(B), unit.AccessOf(C)));
        Assert.Equal(stranger, unit.AccessOf(A2));
        Assert.True(unit.State.Allows(C, ReservationAccess.Status));
    }

    [Theory]
    [InlineData(WriteExclusive, false, "")]
    [InlineData(ExclusiveAccess, false, "")]
    [InlineData(WriteExclusiveRegistrantsOnly, false, "ReservationReleased")]
    [InlineData(ExclusiveAccessRegistrantsOnly, false, "ReservationReleased")]
    [InlineData(WriteExclusiveAllRegistrants, true, "")]
    [InlineData(ExclusiveAccessAllRegistrants, true, "")]
    public void AReservationEndsWithItsLastHoldersRegistration(ReservationType type, bool stays, string told)
    {
        ReservedUnit unit = HeldByA(type).Do(A, new(Register, 0xA, 0));

        Assert.Equal((stays ? type : None, told, ""), (unit.State.Type, unit.Told(B), unit.Told(A)));
        Assert.Equal(None, unit.Do(B, new(Register, 0xB, 0)).State.Type);
    }

    [Theory]
    [InlineData(WriteExclusive, "")]
    [InlineData(ExclusiveAccessRegistrantsOnly, "ReservationReleased")]
    [InlineData(WriteExclusiveAllRegistrants, "ReservationReleased")]
    public void OnlyAHolderReleasesAndOnlyWithItsKeyAndType(ReservationType type, string told)
    {
        ReservedUnit unit = HeldByA(type);

        Assert.Equal(Conflict, unit.Send(C, new(Release, 0, 0, type)));
        Assert.Equal(Conflict, unit.Send(A, new(Release, 0xB, 0, type)));
        Assert.Equal(InvalidRelease, unit.Send(A, new(Release, 0xA, 0, ExclusiveAccess)));
        unit.Do(A, new(Release, 0xA, 0, type));
        Assert.Equal((None, told, 2u), (unit.State.Type, unit.Told(B), unit.State.Generation));
    }

    [Fact]
    public void RegisteringNeedsTheCurrentKeyUnlessItIsIgnored()
    {
        var unit = new ReservedUnit();

        Assert.Equal(Conflict, unit.Send(A, new(Register, 5, 6)));
        Assert.Empty(unit.Do(A, new(Register, 0, 0)).State.Registrations);
        unit.Do(A, new(Register, 0, 5));
        Assert.Equal(Conflict, unit.Send(A, new(Register, 0, 6)));
        unit.Do(A, new(Register, 5, 6) { Persists = true }).Do(A, new(Register, 1, 7) { IgnoresKey = true });
        Assert.Equal([new Registration(A, 7)], unit.State.Registrations.ToArray());
        Assert.Equal((4u, true), (unit.State.Generation, unit.State.Persists));
    }

    [Fact]
    public void ASecondReservationIsRefusedUnlessItRepeatsTheFirst()
    {
        ReservedUnit unit = HeldByA(WriteExclusive);

        Assert.Same(unit.State, unit.Do(A, new(Reserve, 0xA, 0, WriteExclusive)).State);
        Assert.Equal(Conflict, unit.Send(A, new(Reserve, 0xA, 0, ExclusiveAccess)));
        Assert.Equal(Conflict, unit.Send(B, new(Reserve, 0xB, 0, WriteExclusive)));
        Assert.Equal(InvalidType, unit.Send(A, new(Reserve, 0xA, 0, (ReservationType)2)));
        Assert.Same(unit.State, unit.Do(B, new(Release, 0xB, 0, WriteExclusive)).State);
    }

    /// <summary>The nodes of a Windows cluster register each path with their key. A challenger preempts the owner's
    /// key, which has to remove all of the owner's paths.</summary>
    [Fact]
    public void PreemptingTheHoldersKeyRemovesAllItsPathsAndTakesTheReservation()
    {
        ReservedUnit unit = HeldByA(WriteExclusiveRegistrantsOnly).Register(A2, 0xA).Register(C, 0xC);

        unit.Do(B, new(PreemptAndAbort, 0xB, 0xA, ExclusiveAccess));

        Assert.Equal((B, 0xBUL, ExclusiveAccess), (unit.State.Holder!.Value, unit.State.HolderKey, unit.State.Type));
        Assert.Equal([B, C], unit.State.Registrations.Select(registration => registration.Nexus));
        Assert.Equal(
            ["RegistrationPreempted!", "RegistrationPreempted!", "", "ReservationReleased"],
            ((Nexus[])[A, A2, B, C]).Select(unit.Told)
        );
    }

    /// <summary>Linux's multipath tools move a reservation from a dead path like this.</summary>
    [Fact]
    public void AHostTakesItsOwnReservationToAnotherPathByPreemptingItsKey()
    {
        ReservedUnit unit = HeldByA(WriteExclusive).Register(A2, 0xA).Do(A2, new(Preempt, 0xA, 0xA, WriteExclusive));

        Assert.Equal(("rw", "r", ""), (unit.AccessOf(A2), unit.AccessOf(A), unit.Told(B)));
        Assert.Null(unit.State.Find(A));
    }

    [Fact]
    public void PreemptingAnotherKeyRemovesOnlyThatRegistration()
    {
        ReservedUnit unit = HeldByA(WriteExclusiveRegistrantsOnly);

        Assert.Equal(InvalidKey, unit.Send(A, new(Preempt, 0xA, 0, WriteExclusive)));
        Assert.Equal(Conflict, unit.Send(A, new(Preempt, 0xA, 0xC, WriteExclusive)));
        unit.Do(A, new(Preempt, 0xA, 0xB, (ReservationType)15));
        Assert.Equal(
            (WriteExclusiveRegistrantsOnly, "r", "RegistrationPreempted"),
            (unit.State.Type, unit.AccessOf(B), unit.Told(B))
        );
    }

    [Fact]
    public void TheKeyZeroPreemptsAllOtherHoldersOfAReservationForAllRegistrants()
    {
        ReservedUnit unit = HeldByA(ExclusiveAccessAllRegistrants).Register(C, 0xC);
        Assert.Equal(0UL, unit.State.HolderKey);

        unit.Do(B, new(Preempt, 0xB, 0xA, WriteExclusive));
        Assert.Equal((ExclusiveAccessAllRegistrants, 2), (unit.State.Type, unit.State.Registrations.Length));
        unit.Do(B, new(Preempt, 0xB, 0, WriteExclusive));
        Assert.Equal((WriteExclusive, B), (unit.State.Type, Assert.Single(unit.State.Registrations).Nexus));
    }

    [Fact]
    public void ClearingRemovesEverythingAndTellsTheOthers()
    {
        ReservedUnit unit = HeldByA(ExclusiveAccess).Do(B, new(Clear, 0xB));

        Assert.Equal((None, 0, 3u), (unit.State.Type, unit.State.Registrations.Length, unit.State.Generation));
        Assert.Equal(("ReservationPreempted", ""), (unit.Told(A), unit.Told(B)));
    }

    [Fact]
    public void ARegistrationForAllPortsHoldsAtEveryPortalAndReplacesThoseForSingleOnes()
    {
        ReservedUnit unit = HeldByA(ExclusiveAccess).Register(A2, 0xA).Register(A2, 0xAA, allPorts: true);

        Assert.Equal((2, 0xAAUL), (unit.State.Registrations.Length, unit.State.HolderKey));
        Assert.Equal("rw", unit.AccessOf(A with { Port = 9 }));
        unit.Do(B, new(Preempt, 0xB, 0xAA, ExclusiveAccess));
        Assert.Equal(("RegistrationPreempted", "RegistrationPreempted"), (unit.Told(A), unit.Told(A2)));
    }

    [Fact]
    public void NvmeHostsRegisterReplaceAndUnregisterByTheirOwnRules()
    {
        var unit = new ReservedUnit();

        Assert.Equal(Conflict, unit.Send(ReservedUnit.Nvme, new(Replace, 0, 5) { IgnoresKey = true }));
        Assert.Equal(Conflict, unit.Send(ReservedUnit.Nvme, new(Unregister)));
        Assert.Equal(InvalidKey, unit.Send(ReservedUnit.Nvme, new(RegisterNew)));
        unit.Do(ReservedUnit.Nvme, new(RegisterNew, 0, 5)).Do(ReservedUnit.Nvme, new(RegisterNew, 0, 5));
        Assert.Equal(Conflict, unit.Send(ReservedUnit.Nvme, new(RegisterNew, 5, 6) { IgnoresKey = true }));
        Assert.Equal(Conflict, unit.Send(ReservedUnit.Nvme, new(Replace, 4, 6)));
        Assert.Equal(6UL, unit.Do(ReservedUnit.Nvme, new(Replace, 5, 6)).State.Find(ReservedUnit.Nvme)!.Value.Key);
        Assert.Empty(unit.Do(ReservedUnit.Nvme, new(Unregister, 6, 9)).State.Registrations);
        Assert.Equal(Guid.Parse("01020304-0506-0708-090a-0b0c0d0e0f10"), ReservedUnit.Nvme.HostId);
    }

    [Fact]
    public void Reserve6KeepsEverybodyElseOutUntilItsHolderReleasesOrAnybodyResets()
    {
        ReservedUnit unit = new ReservedUnit().Do(A, new(ReserveUnit)).Do(B, new(ReleaseUnit));

        Assert.Equal(("rw", "", ""), (unit.AccessOf(A), unit.AccessOf(A2), unit.AccessOf(B)));
        Assert.False(unit.State.Allows(B, ReservationAccess.Status));
        Assert.Equal(Conflict, unit.Send(B, new(ReserveUnit)));
        Assert.Equal(Conflict, unit.Send(A, new(Register, 0, 0xA)));
        unit.Do(A, new(ReleaseUnit)).Do(B, new(ReserveUnit)).Do(C, new(Reset));
        Assert.Equal(("rw", "Reset!"), (unit.AccessOf(A), unit.Told(B)));
    }

    [Fact]
    public void PersistentReservationsOutlastResetsAndExcludeReserve6()
    {
        ReservedUnit unit = HeldByA(WriteExclusive).Do(C, new(Reset));

        Assert.Equal((WriteExclusive, 2), (unit.State.Type, unit.State.Registrations.Length));
        Assert.Equal(Conflict, unit.Send(B, new(ReserveUnit)));
        Assert.Equal(Conflict, unit.Send(C, new(ReleaseUnit)));
        Assert.Same(unit.State, unit.Do(A, new(ReserveUnit)).Do(A, new(ReleaseUnit)).State);
    }

    [Fact]
    public void RegistrationsAndTheirRecordHaveALimit()
    {
        var unit = new ReservedUnit();
        for (int round = 0; round < 4; round++)
        {
            unit.Register(A, 0xA).Do(A, new(Clear, 0xA));
            for (int i = 0; i < ReservationState.MostRegistrations; i++)
            {
                unit.Register(Nexus.OfIscsi(new string('h', 223), (ulong)((round << 16) + i), 1), 1);
            }

            Assert.Equal(TooManyRegistrations, unit.Send(A, new(Register, 0, 0xA)));
            Nexus first = unit.State.Registrations[0].Nexus;
            unit.Do(first, new(Register, 1, 2)).Do(first, new(Register, 2, 0));
        }

        byte[] packed = ReservationRecord.Encode(unit.State);
        Assert.InRange(packed.Length, 32_000, 41_000);
        Assert.Equal(packed, ReservationRecord.Encode(ReservationRecord.Decode(packed)));
    }

    [Property(MaxTest = 50)]
    public void RefusalsChangeNothingAndEveryChangeIsCountedAndCanBeStored(int seed)
    {
        foreach ((ReservedUnit unit, _, ReservationCommand command, ReservationOutcome outcome) in Wander(seed, 100))
        {
            bool isChanged = !ReferenceEquals(unit.Before, unit.State);
            bool counts =
                outcome == Ok && command.Action is not (Reserve or Release or ReserveUnit or ReleaseUnit or Reset);
            Assert.True(outcome == Ok || !isChanged);
            Assert.Equal(unit.Before.Revision + (isChanged ? 1UL : 0), unit.State.Revision);
            Assert.Equal(unit.Before.Generation + (counts ? 1u : 0), unit.State.Generation);

            // Decoding checks that holders are registered, that no host is registered twice, and that no key is 0.
            ReservationState stored = ReservationRecord.Decode(ReservationRecord.Encode(unit.State));
            Assert.Equal(unit.State.Registrations.ToArray(), stored.Registrations.ToArray());
            Assert.Equal(
                (unit.State.Type, unit.State.Holder, unit.State.UnitHolder, unit.State.Persists),
                (stored.Type, stored.Holder, stored.UnitHolder, stored.Persists)
            );
        }
    }

    [Property(MaxTest = 50)]
    public void AHostThatAnotherOneUnregistersIsToldAndOnlyRegistrantsCanDoThat(int seed)
    {
        foreach ((ReservedUnit unit, Nexus sender, ReservationCommand command, _) in Wander(seed, 100))
        {
            foreach (
                Nexus other in ((Nexus[])[A, A2, B, C, ReservedUnit.Nvme]).Where(other => other.Host != sender.Host)
            )
            {
                bool wasRemoved = unit.Before.Find(other) is not null && unit.State.Find(other) is null;
                Assert.Equal(wasRemoved, unit.Told(other).Contains("Preempted", StringComparison.Ordinal));
                Assert.True(!wasRemoved || unit.Before.Find(sender)?.Key == command.Key);
                Assert.Equal(
                    command.Action == Reset || (wasRemoved && command.Action == PreemptAndAbort),
                    unit.Told(other).Contains('!')
                );
            }
        }
    }
}
