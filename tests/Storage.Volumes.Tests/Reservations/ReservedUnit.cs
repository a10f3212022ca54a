using Xunit;

namespace Storage.Volumes.Tests.Reservations;

/// <summary>The state machine with its current state, for tests that send one command after the other.</summary>
internal sealed class ReservedUnit
{
    public static Nexus A { get; } = Nexus.OfIscsi("iqn.2026-01.test:a", 0x4000_0137_0001, 1);

    /// <summary>The initiator port of <see cref="A"/> at another portal.</summary>
    public static Nexus A2 { get; } = A with { Port = 2 };

    public static Nexus B { get; } = Nexus.OfIscsi("iqn.2026-01.test:b", 0x4000_0137_0001, 1);

    public static Nexus C { get; } = Nexus.OfIscsi("iqn.2026-01.test:c", 0x4000_0137_0001, 2);

    public static Nexus Nvme { get; } =
        Nexus.OfNvme("nqn.2026-01.test:host", [.. Enumerable.Range(1, 16).Select(i => (byte)i)]);

    public ReservationState State { get; private set; } = ReservationState.None;

    /// <summary>The state before the last command.</summary>
    public ReservationState Before { get; private set; } = ReservationState.None;

    /// <summary>A unit at which <see cref="A"/> has the key 0xA and holds a reservation, and <see cref="B"/> has the
    /// key 0xB.</summary>
    public static ReservedUnit HeldByA(ReservationType type) =>
        new ReservedUnit().Register(A, 0xA).Register(B, 0xB).Do(A, new(ReservationAction.Reserve, 0xA, 0, type));

    /// <summary>Sends random commands to a new unit. Hosts and keys are few, so that many commands succeed.</summary>
    public static IEnumerable<(
        ReservedUnit Unit,
        Nexus Sender,
        ReservationCommand Command,
        ReservationOutcome Outcome
    )> Wander(int seed, int steps)
    {
        var random = new Random(seed);
        var unit = new ReservedUnit();
        for (int i = 0; i < steps; i++)
        {
            Nexus sender = random.GetItems([A, A2, B, C, Nvme], 1)[0];
            var command = new ReservationCommand(
                random.Next(3) == 0
                    ? ReservationAction.Register
                    : random.GetItems(Enum.GetValues<ReservationAction>(), 1)[0],
                random.Next(5) == 0 ? (ulong)random.Next(4) : unit.State.Find(sender)?.Key ?? 0,
                (ulong)random.Next(4),
                random.Next(3) == 0 ? unit.State.Type : (ReservationType)random.Next(10)
            )
            {
                IgnoresKey = random.Next(4) == 0,
                AllPorts = random.Next(4) == 0,
                Persists = random.Next(2) == 0,
            };
            yield return (unit, sender, command, unit.Send(sender, command));
        }
    }

    public ReservationOutcome Send(Nexus sender, ReservationCommand command)
    {
        Before = State;
        (ReservationOutcome outcome, State) = ReservationMachine.Apply(State, new(sender, 7, 9), command);
        return outcome;
    }

    /// <summary>Sends a command that has to succeed.</summary>
    public ReservedUnit Do(Nexus sender, ReservationCommand command)
    {
        Assert.Equal(ReservationOutcome.Ok, Send(sender, command));
        return this;
    }

    public ReservedUnit Register(Nexus sender, ulong key, bool allPorts = false) =>
        Do(sender, new(ReservationAction.Register, 0, key) { IgnoresKey = true, AllPorts = allPorts });

    /// <summary>What the last command has to tell a session. An exclamation mark stands for an abort.</summary>
    public string Told(Nexus nexus) =>
        string.Join(' ', State.NoticesFor(nexus, Before.Revision).Select(n => $"{n.Notice}{(n.Aborts ? "!" : "")}"));

    /// <summary>What a session may do: <c>rw</c>, <c>r</c> or nothing.</summary>
    public string AccessOf(Nexus nexus) =>
        (State.Allows(nexus, ReservationAccess.Read) ? "r" : "")
        + (State.Allows(nexus, ReservationAccess.Write) ? "w" : "");
}
