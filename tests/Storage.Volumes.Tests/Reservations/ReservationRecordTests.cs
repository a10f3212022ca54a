using Storage.Wire;
using Xunit;
using static Storage.Volumes.Tests.Reservations.ReservedUnit;

namespace Storage.Volumes.Tests.Reservations;

public sealed class ReservationRecordTests
{
    [Fact]
    public void StoredRecordsKeepTheirBytes()
    {
        Nexus a = new("a", 1);
        Nexus b = new("b", 2);
        ReservedUnit persistent = new ReservedUnit()
            .Do(a, new(ReservationAction.Register, 0, 0xA) { Persists = true })
            .Register(b, 0xB)
            .Do(b, new(ReservationAction.Reserve, 0xB, 0, ReservationType.ExclusiveAccess))
            .Do(b, new(ReservationAction.PreemptAndAbort, 0xB, 0xA));
        ReservedUnit legacy = new ReservedUnit().Do(a, new(ReservationAction.ReserveUnit));

        Expect(
            "01 0400000000000000 03000000 01 01000000 01000000 62 0200 0b00000000000000 03 00000000 00 "
                + "01000000 0400000000000000 01 01 ca978112ca1bbdca 0100",
            persistent.State
        );
        Expect(
            "01 0100000000000000 00000000 00 00000000 00 ffffffff 01 01000000 61 0100 0700000000000000 "
                + "0900000000000000 00000000",
            legacy.State
        );
        Expect("", ReservationState.None);

        static void Expect(string hex, ReservationState state)
        {
            byte[] golden = Convert.FromHexString(hex.Replace(" ", "", StringComparison.Ordinal));
            Assert.Equal(golden, ReservationRecord.Encode(state));
            Assert.Equal(golden, ReservationRecord.Encode(ReservationRecord.Decode(golden)));
        }
    }

    /// <summary>Tenants can write any bytes there. A record that is accepted has to pack to the same bytes, or guarded
    /// writes would never succeed, and no command may stumble over it.</summary>
    [Fact]
    public void ADamagedRecordIsRefusedOrIsAStateLikeAnyOther()
    {
        var random = new Random(3);
        (int accepted, int refused) = (0, 0);
        foreach ((ReservedUnit unit, Nexus sender, ReservationCommand command, _) in Wander(seed: 1, steps: 3000))
        {
            byte[] packed = ReservationRecord.Encode(unit.State);
            packed = random.Next(8) == 0 ? packed[..random.Next(packed.Length + 1)] : packed;
            for (int changes = random.Next(1, 3); changes > 0 && packed.Length > 0; changes--)
            {
                packed[random.Next(Math.Min(packed.Length, 200))] = (byte)random.Next(random.Next(2) == 0 ? 9 : 256);
            }

            ReservationState state;
            try
            {
                state = ReservationRecord.Decode(packed);
            }
            catch (MalformedDataException)
            {
                refused++;
                continue;
            }

            accepted++;
            Assert.Equal(packed, ReservationRecord.Encode(state));
            ReservationRecord.Decode(
                ReservationRecord.Encode(ReservationMachine.Apply(state, new(sender, 1, 1), command).After)
            );
        }

        Assert.True(accepted > 300 && refused > 300, $"{accepted} accepted, {refused} refused");
    }
}
